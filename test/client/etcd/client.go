// etcd's Go client against the endpoints in the arguments. Workers count under a lock, and candidates take turns in an election,
// while a watcher follows the counter. It prints "working", goes on until its input ends, and checks what it saw.
// Some workers use the client's own recipes, and the others the server's Lock and Election services.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/etcdserver/api/v3lock/v3lockpb"
)

const roundsAfter = 10 // of each worker, once the input has ended

var (
	background = context.Background()
	ending     int32
	holders    [2]int32 // of the lock, and of the leadership
)

func check(ok bool, what ...interface{}) {
	if !ok {
		fmt.Fprintln(os.Stderr, what...)
		os.Exit(1)
	}
}

// Repeats what a failover may fail.
func until(try func() error) {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		check(time.Since(began) < 2*time.Minute, err)
	}
}

func connect() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:], DialTimeout: time.Minute})
	check(err == nil, err)
	return client
}

// The put is repeated only if it has had no effect.
func count(client *clientv3.Client) {
	var got *clientv3.GetResponse
	until(func() (err error) { got, err = client.Get(background, "counter"); return })
	number, _ := strconv.Atoi(string(got.Kvs[0].Value))
	same := clientv3.Compare(clientv3.ModRevision("counter"), "=", got.Kvs[0].ModRevision)
	repeated := false
	until(func() error {
		put, err := client.Txn(background).If(same).Then(clientv3.OpPut("counter", strconv.Itoa(number+1))).Commit()
		check(err != nil || put.Succeeded || repeated, "the counter was changed under the lock")
		repeated = true
		return err
	})
}

func work(elects, byService bool, counted *int64) {
	client := connect()
	var session *concurrency.Session
	until(func() (err error) { session, err = concurrency.NewSession(client, concurrency.WithTTL(120)); return })
	mutex, election := concurrency.NewMutex(session, "lock"), concurrency.NewElection(session, "leader")
	take, give, held := mutex.Lock, mutex.Unlock, &holders[0]
	if elects {
		take, held = func(ctx context.Context) error { return election.Campaign(ctx, "me") }, &holders[1]
		give = func(ctx context.Context) error { // Resign() forgets its key even when it fails
			_, err := client.Delete(ctx, fmt.Sprintf("leader/%x", session.Lease()))
			return err
		}
	}
	if lease := int64(session.Lease()); byService && elects {
		service := v3electionpb.NewElectionClient(client.ActiveConnection())
		take = func(ctx context.Context) error {
			_, err := service.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("leader"), Lease: lease})
			return err
		}
	} else if byService {
		service := v3lockpb.NewLockClient(client.ActiveConnection())
		var locked *v3lockpb.LockResponse
		take = func(ctx context.Context) (err error) {
			locked, err = service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("lock"), Lease: lease})
			return
		}
		give = func(ctx context.Context) error {
			_, err := service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: locked.Key})
			return err
		}
	}
	for left := roundsAfter; left > 0; left -= int(atomic.LoadInt32(&ending)) {
		until(func() error { return take(background) })
		check(atomic.AddInt32(held, 1) == 1, "two hold it at once; an election:", elects)
		if !elects {
			count(client)
			atomic.AddInt64(counted, 1)
		}
		time.Sleep(5 * time.Millisecond)
		atomic.AddInt32(held, -1)
		until(func() error { return give(background) })
	}
	session.Close()
}

func main() {
	client := connect()
	first, err := client.Put(background, "counter", "0")
	check(err == nil, err)
	responses := client.Watch(background, "counter", clientv3.WithRev(first.Header.Revision))
	var counted int64
	var workers sync.WaitGroup
	for i := 0; i < 8; i++ {
		workers.Add(1)
		go func(i int) { defer workers.Done(); work(i >= 5, i%2 == 0, &counted) }(i)
	}
	for atomic.LoadInt64(&counted) < roundsAfter {
		time.Sleep(10 * time.Millisecond)
	}
	fmt.Println("working")
	io.ReadAll(os.Stdin)
	atomic.StoreInt32(&ending, 1)
	workers.Wait()
	for next := int64(0); next <= counted; {
		response, open := <-responses
		check(open && response.Err() == nil, "the watch has ended:", response.Err())
		for _, event := range response.Events {
			check(string(event.Kv.Value) == strconv.FormatInt(next, 10), "the watcher expected", next, "and got", event.Kv)
			next++
		}
	}
	fmt.Println("counted", counted)
}
