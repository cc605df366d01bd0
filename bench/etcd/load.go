// Load for etcd's API through etcd's own client library, with the keys and options of `torc bench`.
//
//	load set|get|txn|page|watch|fill|deaf [options] host:port
//
// Each client has its own connection and one request in flight. Reads are linearizable. txn compares a key's revision and
// puts it, and page reads 500 keys. watch puts, and counts the events that its watchers get. fill writes each key once, in
// transactions. deaf does so beside a watcher that never reads, and reports what Torc's nodes hold for it.
// Prints one JSON object; any error ends the program.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"net"
	"os"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/etcdserverpb"
)

const (
	prefix    = "bench:"
	fillBatch = 100 // etcd allows 128 operations in a transaction
	pageKeys  = 500
)

var (
	clients    = flag.Int("c", 1, "clients")
	first      = flag.Int("first", 0, "the first key that fill writes")
	keys       = flag.Int("keys", 1000000, "keys")
	valueBytes = flag.Int("value-bytes", 100, "bytes of a value")
	watchers   = flag.Int("watchers", 0, "watchers of all keys, spread over the clients")
	infoPorts  = flag.String("info", "", "for deaf: the RESP ports of Torc's nodes on 127.0.0.1")
	duration   = flag.Duration("for", 10*time.Second, "duration")
	background = context.Background()
	noise      = make([]byte, 16<<20) // values that don't compress
)

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(2)
	}
}

func key(number int) string {
	return fmt.Sprintf(prefix+"%012d", number)
}

func put(number int, random *rand.Rand) clientv3.Op {
	at := random.Intn(len(noise) - *valueBytes)
	return clientv3.OpPut(key(number), string(noise[at:at+*valueBytes]))
}

func connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: flag.Args(), DialTimeout: 5 * time.Second})
	check(err)
	_, err = client.Get(background, key(0), clientv3.WithSerializable()) // connects before the clock starts
	check(err)
	return client
}

func fill(client *clientv3.Client, from, to, batch int) {
	random := rand.New(rand.NewSource(int64(from)))
	for ; from < to; from += batch {
		var puts []clientv3.Op
		for number := from; number < from+batch && number < to; number++ {
			puts = append(puts, put(number, random))
		}
		_, err := client.Txn(background).Then(puts...).Commit()
		check(err)
	}
}

func fillShares(all []*clientv3.Client) {
	var done sync.WaitGroup
	count := *keys - *first
	for i := range all {
		done.Add(1)
		go func(i int) {
			defer done.Done()
			fill(all[i], *first+count*i/len(all), *first+count*(i+1)/len(all), fillBatch)
		}(i)
	}
	done.Wait()
}

func request(load string, random *rand.Rand) clientv3.Op {
	number := random.Intn(*keys)
	switch load {
	case "get":
		return clientv3.OpGet(key(number))
	case "page":
		return clientv3.OpGet(key(number), clientv3.WithRange(key(number+pageKeys)), clientv3.WithLimit(pageKeys))
	case "txn":
		exists := clientv3.Compare(clientv3.ModRevision(key(number)), ">", 0)
		return clientv3.OpTxn([]clientv3.Cmp{exists}, []clientv3.Op{put(number, random)}, []clientv3.Op{clientv3.OpGet(key(number))})
	}
	return put(number, random)
}

// The memory of responses that clients have not taken, over all nodes.
func unsentBytes() (sum int) {
	for _, port := range strings.Split(*infoPorts, ",") {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		check(err)
		fmt.Fprint(conn, "INFO everything\r\nQUIT\r\n")
		info, err := io.ReadAll(conn)
		check(err)
		bytes, err := strconv.Atoi(string(regexp.MustCompile(`client_output_bytes:(\d+)`).FindSubmatch(info)[1]))
		check(err)
		sum += bytes
	}
	return sum
}

// The library's own watchers always read, so this one is a bare stream.
func deaf(client *clientv3.Client) {
	stream, err := etcdserverpb.NewWatchClient(connect().ActiveConnection()).Watch(background)
	check(err)
	create := &etcdserverpb.WatchCreateRequest{Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix))}
	check(stream.Send(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{CreateRequest: create}}))
	_, err = stream.Recv()
	check(err)
	fill(client, 0, *keys/2, 1)
	half := unsentBytes()
	fill(client, *keys/2, *keys, 1)
	fmt.Printf("{\"half\": %d, \"all\": %d}\n", half, unsentBytes())
}

func watch(client *clientv3.Client, events *int64) {
	responses := client.Watch(background, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-responses
	go func() {
		for response := range responses {
			check(response.Err())
			atomic.AddInt64(events, int64(len(response.Events)))
		}
	}()
}

func measure(load string, all []*clientv3.Client) {
	var events int64
	var done sync.WaitGroup
	for i := 0; i < *watchers; i++ {
		watch(all[i%len(all)], &events)
	}
	times := make([][]float64, len(all))
	began := time.Now()
	for i := range all {
		done.Add(1)
		go func(i int, random *rand.Rand) {
			defer done.Done()
			for sent := time.Now(); sent.Sub(began) < *duration; sent = time.Now() {
				_, err := all[i].Do(background, request(load, random))
				check(err)
				times[i] = append(times[i], time.Since(sent).Seconds()*1000)
			}
		}(i, rand.New(rand.NewSource(rand.Int63())))
	}
	done.Wait()
	var ms []float64
	for _, some := range times {
		ms = append(ms, some...)
	}
	requests := int64(len(ms))
	if *watchers > 0 {
		requests *= int64(*watchers)
		for atomic.LoadInt64(&events) < requests {
			time.Sleep(time.Millisecond)
		}
	}
	perS := float64(requests) / time.Since(began).Seconds()
	sort.Float64s(ms)
	fmt.Printf("{\"requests\": %d, \"per_s\": %f, \"p99_ms\": %f}\n", requests, perS, ms[len(ms)*99/100])
}

func main() {
	load := os.Args[1]
	check(flag.CommandLine.Parse(os.Args[2:]))
	rand.Read(noise)
	all := make([]*clientv3.Client, *clients)
	for i := range all {
		all[i] = connect()
	}
	switch load {
	case "fill":
		fillShares(all)
		fmt.Printf("{\"requests\": %d}\n", *keys-*first)
	case "deaf":
		deaf(all[0])
	default:
		measure(load, all)
	}
}
