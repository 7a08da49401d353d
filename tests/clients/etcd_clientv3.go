// etcd's own client for Go, and what CoreDNS and Vitess ask by it. etcd_clients.py compiles and runs it.
//
//	etcd_clientv3 PART FOLLOWER FOLLOWER LEADER
//
// It says KILL LEADER when it wants that, and goes on when it reads a line.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc/metadata"
)

const ttl = 120 // of leases that aren't to expire

var (
	ctx       = context.Background()
	endpoints []string
	checks    atomic.Int64
)

func fail(format string, values ...any) {
	stack := make([]byte, 4096)
	fmt.Printf("%.1000s\n%s\n", fmt.Sprintf(format, values...), stack[:runtime.Stack(stack, false)])
	os.Exit(1)
}

func check(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal[T any](actual, expected T, what string) {
	if !reflect.DeepEqual(actual, expected) {
		fail("%s: expected %.300s, got %.300s", what, fmt.Sprint(expected), fmt.Sprint(actual))
	}
	checks.Add(1)
}

func waitFor(what string, condition func() bool) {
	for deadline := time.Now().Add(80 * time.Second); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			fail("waited in vain for: %s", what)
		}
	}
}

func together(count int, work func(int)) {
	var all sync.WaitGroup
	all.Add(count)
	for i := 0; i < count; i++ {
		go func(i int) {
			defer all.Done()
			work(i)
		}(i)
	}
	all.Wait()
}

// The channel is closed when the work is done.
func meanwhile(work func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		work()
		close(done)
	}()
	return done
}

func isDone(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func connect(to ...string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: to, DialTimeout: time.Minute}))
}

func followers() (*clientv3.Client, *clientv3.Client) {
	return connect(endpoints[0]), connect(endpoints[1])
}

func session(c *clientv3.Client) *concurrency.Session {
	return must(concurrency.NewSession(c, concurrency.WithTTL(ttl)))
}

func keysOf(answer *clientv3.GetResponse, err error) (keys []string) {
	for _, one := range must(answer, err).Kvs {
		keys = append(keys, string(one.Key))
	}
	return keys
}

func valueOf(answer *clientv3.GetResponse, err error) string {
	if len(must(answer, err).Kvs) == 0 {
		return ""
	}
	return string(answer.Kvs[0].Value)
}

func countOf(c *clientv3.Client, prefix string) int64 {
	return must(c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count
}

func number(text string) int {
	if text == "" {
		return 0
	}
	return must(strconv.Atoi(text))
}

func events(watch clientv3.WatchChan, count int) (all []*clientv3.Event) {
	for len(all) < count {
		answer, isOpen := <-watch
		check(answer.Err())
		equal(isOpen, true, "the watch goes on")
		all = append(all, answer.Events...)
	}
	equal(len(all), count, "events")
	return all
}

// ---- The recipes of the package concurrency

func mutex() {
	a, b := followers()
	var inside atomic.Int32
	together(8, func(i int) {
		c := []*clientv3.Client{a, b}[i%2]
		s := session(c)
		lock := concurrency.NewMutex(s, "/mutex")
		for round := 0; round < 5; round++ {
			check(lock.Lock(ctx))
			equal(inside.Add(1), 1, "owners")
			must(c.Put(ctx, "/guarded", strconv.Itoa(number(valueOf(c.Get(ctx, "/guarded")))+1)))
			inside.Add(-1)
			check(lock.Unlock(ctx))
		}
		check(s.Close())
	})
	equal(valueOf(a.Get(ctx, "/guarded")), "40", "sections")
	equal(countOf(b, "/mutex"), 0, "keys that are left")

	// An owner that stops renewing its lease loses the lock, and can't write any more.
	mortal := must(concurrency.NewSession(a, concurrency.WithTTL(5)))
	lost, next := concurrency.NewMutex(mortal, "/mutex"), concurrency.NewMutex(session(b), "/mutex")
	check(lost.Lock(ctx))
	mortal.Orphan()
	check(next.Lock(ctx))
	equal(must(a.TimeToLive(ctx, mortal.Lease())).TTL, -1, "the lease of the former owner")
	equal(must(a.Txn(ctx).If(lost.IsOwner()).Commit()).Succeeded, false, "the former owner owns")
	equal(must(a.Txn(ctx).If(next.IsOwner()).Commit()).Succeeded, true, "the next one owns")
}

func election() {
	a, b := followers()
	annsSession := session(a)
	ann, bob := concurrency.NewElection(annsSession, "/election"), concurrency.NewElection(session(b), "/election")
	_, err := bob.Leader(ctx)
	equal(err, concurrency.ErrElectionNoLeader, "before the first campaign")
	check(ann.Campaign(ctx, "ann"))
	leaders := concurrency.NewElection(session(b), "/election").Observe(ctx)
	observed := func() string { return string((<-leaders).Kvs[0].Value) }
	equal(observed(), "ann", "the first leader")
	elected := meanwhile(func() { check(bob.Campaign(ctx, "bob")) })
	waitFor("bob stands", func() bool { return countOf(a, "/election/") == 2 })
	check(ann.Proclaim(ctx, "still ann"))
	equal(observed(), "still ann", "what is proclaimed")
	equal(isDone(elected), false, "bob is elected beside ann")
	check(annsSession.Close())
	<-elected
	equal(observed(), "bob", "the second leader")
	equal(ann.Proclaim(ctx, "ann again"), concurrency.ErrElectionNotLeader, "a former leader proclaims")
	equal(valueOf(ann.Leader(ctx)), "bob", "the leader")
	check(bob.Resign(ctx))
	equal(countOf(a, "/election/"), 0, "candidates")
}

func stm() {
	a, b := followers()
	levels := []concurrency.Isolation{concurrency.SerializableSnapshot, concurrency.Serializable, concurrency.RepeatableReads}
	for _, level := range levels {
		from, to := fmt.Sprint("/from/", level), fmt.Sprint("/to/", level)
		must(a.Put(ctx, from, "100"))
		together(6, func(i int) {
			for round := 0; round < 5; round++ {
				sum := 0
				must(concurrency.NewSTM([]*clientv3.Client{a, b}[i%2], func(s concurrency.STM) error {
					left, moved := number(s.Get(from)), number(s.Get(to))
					sum = left + moved
					s.Put(from, strconv.Itoa(left-1))
					s.Put(to, strconv.Itoa(moved+1))
					return nil
				}, concurrency.WithIsolation(level)))
				equal(sum, 100, "what a transaction that counts has read")
			}
		})
		equal(valueOf(b.Get(ctx, from))+" "+valueOf(b.Get(ctx, to)), "70 30", "after the transfers")
	}
}

// ---- A leader is lost

// Adds one to /count. False if it didn't, or if that is in doubt.
func increment(c *clientv3.Client) bool {
	bounded, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	old, err := c.Get(bounded, "/count")
	if err != nil {
		return false
	}
	unchanged := clientv3.Compare(clientv3.ModRevision("/count"), "=", old.Kvs[0].ModRevision)
	next := strconv.Itoa(number(valueOf(old, nil)) + 1)
	answer, err := c.Txn(bounded).If(unchanged).Then(clientv3.OpPut("/count", next)).Commit()
	if err != nil || !answer.Succeeded {
		return false
	}
	_, isTaken := acknowledged.LoadOrStore(next, answer.Header.Revision)
	equal(isTaken, false, "two have counted to "+next)
	return true
}

var acknowledged sync.Map // the revision of each count

func failover() {
	a, b := followers()
	// Its streams are with the leader, and have to go on elsewhere.
	moving := connect(endpoints[2])
	first := must(a.Put(ctx, "/count", "0")).Header.Revision
	var watches []clientv3.WatchChan
	for _, c := range []*clientv3.Client{a, moving} {
		watches = append(watches, c.Watch(ctx, "/count", clientv3.WithRev(first+1)))
	}
	owners := session(moving)
	owner, waiter := concurrency.NewMutex(owners, "/mutex"), concurrency.NewMutex(session(b), "/mutex")
	check(owner.Lock(ctx))
	moving.SetEndpoints(endpoints...)
	locked := meanwhile(func() { check(waiter.Lock(ctx)) })
	waitFor("the second one waits", func() bool { return countOf(a, "/mutex/") == 2 })

	var counted atomic.Int64
	var enough atomic.Bool
	counting := meanwhile(func() {
		together(3, func(i int) {
			for !enough.Load() {
				if increment([]*clientv3.Client{a, b, moving}[i]) {
					counted.Add(1)
				}
			}
		})
	})
	waitFor("they count", func() bool { return counted.Load() >= 30 })
	must(a.Put(ctx, "/mortal", "", clientv3.WithLease(must(a.Grant(ctx, 5)).ID)))
	fmt.Println("KILL LEADER")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	before := counted.Load()
	waitFor("they count on", func() bool { return counted.Load() >= before+30 })
	enough.Store(true)
	<-counting

	last := number(valueOf(b.Get(ctx, "/count")))
	for _, watch := range watches {
		found := int64(0)
		for i, event := range events(watch, last) {
			equal(string(event.Kv.Value), strconv.Itoa(i+1), "the next count")
			if revision, isKnown := acknowledged.Load(string(event.Kv.Value)); isKnown {
				equal(event.Kv.ModRevision, revision.(int64), "its revision")
				found++
			}
		}
		equal(found, counted.Load(), "acknowledged counts that were watched")
	}
	waitFor("a lease of the old leader expires", func() bool { return countOf(a, "/mortal") == 0 })
	equal(must(moving.KeepAliveOnce(ctx, owners.Lease())).TTL, ttl, "the owner's lease")
	equal(isDone(owners.Done()), false, "the owner's session is over")
	equal(isDone(locked), false, "the lock has two owners")
	check(owner.Unlock(ctx))
	<-locked
}

// ---- Much on one connection

func large() {
	a, b := followers()
	const count = 8
	key := func(i int) string { return fmt.Sprint("/large/", i) }
	value := func(i int) string { return strings.Repeat(fmt.Sprintf("%d\x00\xff..", i), 280_000) }
	watch := func(from int64, more ...clientv3.OpOption) clientv3.WatchChan {
		return b.Watch(ctx, "/large/", append(more, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(from))...)
	}
	first := must(a.Get(ctx, "/large/")).Header.Revision + 1
	watches := []clientv3.WatchChan{watch(first), watch(first, clientv3.WithFragment())}
	together(count, func(i int) { must(a.Put(ctx, key(i), value(i))) })
	all := must(b.Get(ctx, "/large/", clientv3.WithPrefix())).Kvs
	deleted := must(a.Delete(ctx, "/large/", clientv3.WithPrefix(), clientv3.WithPrevKV())).PrevKvs
	equal([]int{len(all), len(deleted)}, []int{count, count}, "keys")
	for i := range all {
		equal(string(all[i].Value), value(i), "what is read")
		equal(string(deleted[i].Value), value(i), "what is deleted")
	}
	// Two that were there, and two that catch up.
	for _, each := range append(watches, watch(first), watch(first, clientv3.WithFragment())) {
		for i, event := range events(each, 2*count) {
			one := event.Kv
			if i >= count {
				one = event.PrevKv
				equal(string(one.Key), key(i-count), "the order of deletions")
			}
			equal(event.Type == clientv3.EventTypeDelete, i >= count, "it is a deletion")
			equal(string(one.Value), value(number(strings.TrimPrefix(string(one.Key), "/large/"))), "what is watched")
		}
	}
}

func streams() {
	a, b := followers()
	const count = 300
	watches := make([]clientv3.WatchChan, 2*count)
	ends := make([]context.CancelFunc, len(watches))
	together(len(watches), func(i int) {
		// Watches with the same metadata share a stream: half of them do, and the others have one each.
		own := ctx
		if i < count {
			own = metadata.AppendToOutgoingContext(ctx, "watch", strconv.Itoa(i))
		}
		own, ends[i] = context.WithCancel(own)
		watches[i] = a.Watch(own, "/many/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		equal((<-watches[i]).Created, true, "the watch is created")
	})
	first := must(a.Get(ctx, "/many/")).Header.Revision + 1
	const writes = 100
	together(writes, func(i int) {
		key, lease := fmt.Sprint("/many/", i), must(a.Grant(ctx, ttl)).ID
		must(a.Put(ctx, key, key, clientv3.WithLease(lease)))
		equal(must(a.KeepAliveOnce(ctx, lease)).TTL, ttl, "the lease")
		equal(valueOf(a.Get(ctx, key)), key, "the own write")
	})
	together(len(watches), func(i int) {
		for at, event := range events(watches[i], writes) {
			equal(event.Kv.ModRevision, first+int64(at), "the next revision")
		}
		if i%2 == 1 {
			ends[i]()
		}
	})
	must(b.Put(ctx, "/many/last", ""))
	for i := 0; i < len(watches); i += 2 {
		equal(string(events(watches[i], 1)[0].Kv.Key), "/many/last", "after others have ended")
	}
}

// ---- Programs that Debian doesn't have

// Its plugin/etcd reads the names below one, or else the name itself; a lease bounds a record's TTL.
func coredns() {
	a, b := followers()
	lease := must(a.Grant(ctx, ttl)).ID
	const zone, record = "/skydns/test/shop", `{"host":"192.0.2.1","port":80}`
	must(a.Put(ctx, zone+"/web/x2", record, clientv3.WithLease(lease)))
	for _, name := range []string{"/web/x1", "/web-old", "/web0", "/db"} {
		must(a.Put(ctx, zone+name, record))
	}
	lookUp := func(name string) (*clientv3.GetResponse, error) {
		bounded, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if below, err := b.Get(bounded, zone+name+"/", clientv3.WithPrefix()); err != nil || below.Count > 0 {
			return below, err
		}
		return b.Get(bounded, zone+name)
	}
	equal(keysOf(lookUp("/web")), []string{zone + "/web/x1", zone + "/web/x2"}, "a name with others below it")
	equal(valueOf(lookUp("/db")), record, "a name by itself")
	equal(must(lookUp("")).Count, 5, "the zone")
	equal(must(lookUp("/we")).Count, 0, "no such name")
	web := must(lookUp("/web")).Kvs
	equal([]int64{web[0].Lease, web[1].Lease}, []int64{0, int64(lease)}, "their leases")
	left := must(b.TimeToLive(ctx, lease))
	equal(left.TTL > 0 && left.TTL <= ttl && left.GrantedTTL == ttl, true, fmt.Sprint("the time to live in ", left))
	must(a.Revoke(ctx, lease))
	equal(keysOf(lookUp("/web")), []string{zone + "/web/x1"}, "after a service is gone")
	equal(must(b.TimeToLive(ctx, lease)).TTL, -1, "its time to live")
}

// Its etcd2topo takes the revision in the header of a write for the version of the file.
func vitessFiles() {
	a, b := followers()
	const folder, file = "/vitess/global/keyspaces/", "/vitess/global/keyspaces/shop/Keyspace"
	is := func(version int64) clientv3.Cmp { return clientv3.Compare(clientv3.ModRevision(file), "=", version) }
	write := func(condition clientv3.Cmp, text string) *clientv3.TxnResponse {
		return must(a.Txn(ctx).If(condition).Then(clientv3.OpPut(file, text)).Commit())
	}
	remove := func(version int64) *clientv3.TxnResponse {
		return must(b.Txn(ctx).If(is(version)).Then(clientv3.OpDelete(file)).Else(clientv3.OpGet(file)).Commit())
	}
	isNew := clientv3.Compare(clientv3.Version(file), "=", 0)
	created := write(isNew, "one").Header.Revision
	read := must(b.Get(ctx, file))
	equal(read.Kvs[0].ModRevision, created, "the version of a new file")
	watch := b.Watch(ctx, file, clientv3.WithRev(read.Header.Revision))
	equal(write(isNew, "again").Succeeded, false, "it is created twice")
	updated := write(is(created), "two").Header.Revision
	equal(write(is(created), "late").Succeeded, false, "an old version is updated")

	must(a.Put(ctx, folder+"bank/Keyspace", "other"))
	listed, err := b.Get(ctx, folder, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByKey, clientv3.SortAscend), clientv3.WithKeysOnly())
	equal(keysOf(listed, err), []string{folder + "bank/Keyspace", file}, "the folder")
	equal(valueOf(listed, err), "", "a value in it")
	equal(must(a.Delete(ctx, folder+"bank/Keyspace")).Deleted, 1, "files deleted")

	equal(len(remove(created).Responses[0].GetResponseRange().Kvs), 1, "a wrong version finds the file")
	removed := remove(updated)
	equal(removed.Succeeded, true, "the right version is deleted")
	equal(len(remove(updated).Responses[0].GetResponseRange().Kvs), 0, "files found afterwards")
	var seen []string
	for _, event := range events(watch, 3) {
		seen = append(seen, fmt.Sprintf("%v %s %d", event.Type, event.Kv.Value, event.Kv.ModRevision))
	}
	equal(seen, []string{fmt.Sprint("PUT one ", created), fmt.Sprint("PUT two ", updated), fmt.Sprint("DELETE  ", removed.Header.Revision)}, "what is watched")
}

// Its locks and elections go by mod revisions, where Mutex goes by those of creation.
func vitessLocks() {
	a, b := followers()
	const folder = "/vitess/global/elections/vtorc/locks/"
	var inside atomic.Int32
	together(6, func(i int) {
		c := []*clientv3.Client{a, b}[i%2]
		lease := must(c.Grant(ctx, ttl)).ID
		equal((<-must(c.KeepAlive(ctx, lease))).TTL, ttl, "the first renewal")
		key := fmt.Sprint(folder, lease)
		put := clientv3.OpPut(key, strconv.Itoa(i), clientv3.WithLease(lease))
		own := must(c.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", 0)).Then(put).Commit()).Header.Revision
		for {
			older := keysOf(c.Get(ctx, folder, append(clientv3.WithLastRev(), clientv3.WithMaxModRev(own-1))...))
			if len(older) == 0 {
				break
			}
			waiting, cancel := context.WithCancel(ctx)
			equal(events(c.Watch(waiting, older[0], clientv3.WithRev(own)), 1)[0].Type, clientv3.EventTypeDelete, "what happens to the one before")
			cancel()
		}
		equal(inside.Add(1), 1, "owners")
		oldestFirst := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend)
		equal(valueOf(a.Get(ctx, folder, clientv3.WithPrefix(), oldestFirst, clientv3.WithLimit(1))), strconv.Itoa(i), "the leader")
		must(c.KeepAliveOnce(ctx, lease))
		inside.Add(-1)
		must(c.Revoke(ctx, lease))
		_, err := c.KeepAliveOnce(ctx, lease)
		equal(fmt.Sprint(err), "etcdserver: requested lease not found", "a lock that was given back is checked")
	})
	equal(countOf(b, folder), 0, "keys that are left")
}

func main() {
	parts := map[string][]func(){
		"recipes":  {mutex, election, stm},
		"failover": {failover},
		"much":     {large, streams},
		"coredns":  {coredns},
		"vitess":   {vitessFiles, vitessLocks},
	}
	endpoints = os.Args[2:]
	for _, part := range parts[os.Args[1]] {
		part()
	}
	fmt.Println(checks.Load(), "checks")
}
