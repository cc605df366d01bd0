// Load for etcd through its own client library, with the keys, values and options of `torc bench`.
//
//	load set|get|fill [-c clients] [--keys count] [--for duration] host:port
//
// Each client has its own connection and one request in flight. get is linearizable. fill writes each key once, in
// transactions. Prints one JSON object; any error ends the program.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const fillBatch = 100 // etcd allows 128 operations in a transaction

var value = strings.Repeat("x", 100)

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(2)
	}
}

func key(number int) string {
	return fmt.Sprintf("bench:%012d", number)
}

func fill(client *clientv3.Client, keys int) {
	for first := 0; first < keys; first += fillBatch {
		var puts []clientv3.Op
		for number := first; number < first+fillBatch && number < keys; number++ {
			puts = append(puts, clientv3.OpPut(key(number), value))
		}
		_, err := client.Txn(context.Background()).Then(puts...).Commit()
		check(err)
	}
}

func main() {
	clients := flag.Int("c", 1, "clients")
	keys := flag.Int("keys", 1000000, "keys")
	duration := flag.Duration("for", 10*time.Second, "duration")
	load := os.Args[1]
	check(flag.CommandLine.Parse(os.Args[2:]))
	all := make([]*clientv3.Client, *clients)
	for i := range all {
		client, err := clientv3.New(clientv3.Config{Endpoints: flag.Args(), DialTimeout: 5 * time.Second})
		check(err)
		_, err = client.Get(context.Background(), key(0), clientv3.WithSerializable()) // connects before the clock starts
		check(err)
		all[i] = client
	}
	if load == "fill" {
		fill(all[0], *keys)
		fmt.Printf("{\"requests\": %d}\n", *keys)
		return
	}
	var requests int64
	var done sync.WaitGroup
	began := time.Now()
	for _, client := range all {
		done.Add(1)
		go func(client *clientv3.Client, random *rand.Rand) {
			defer done.Done()
			for time.Since(began) < *duration {
				request := clientv3.OpGet(key(random.Intn(*keys)))
				if load == "set" {
					request = clientv3.OpPut(key(random.Intn(*keys)), value)
				}
				_, err := client.Do(context.Background(), request)
				check(err)
				atomic.AddInt64(&requests, 1)
			}
		}(client, rand.New(rand.NewSource(rand.Int63())))
	}
	done.Wait()
	fmt.Printf("{\"requests\": %d, \"per_s\": %f}\n", requests, float64(requests)/time.Since(began).Seconds())
}
