// The Go programs: checks LIBRARY. libraries.py describes how they are run.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	master  = "mymaster"
	threads = 4
	steps   = 60
)

var (
	ctx      = context.Background()
	nodes    = strings.Split(os.Getenv("NODES"), ",")
	kind     = os.Getenv("KIND")
	failover = os.Getenv("FAILOVER") != ""
	// Its slot is in the first partition, whose leader a failover kills.
	leadersKey = "{b}" + kind
)

func main() {
	map[string]func(){
		"go_redis": goRedis, "rueidis": rueidisChecks, "redsync": redsyncChecks, "asynq": asynqChecks,
		"clientv3": clientv3Checks, "own": ownLibrary, "redsync_bystander": redsyncBystander,
	}[os.Args[1]]()
}

func key(name any) string { return fmt.Sprint(kind, ":", name) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal[T any](actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("expected %v, got %v", expected, actual))
	}
}

func waitFor(what string, condition func() bool) {
	for deadline := time.Now().Add(90 * time.Second); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("waited in vain for: " + what)
		}
	}
}

// load has several goroutines repeat a step. Only over a failover may a step fail.
func load(step func() error, overFailover bool) {
	var done atomic.Int64
	var over, mayFail atomic.Bool
	var mutex sync.Mutex
	var all sync.WaitGroup
	errs := map[string]int{}
	for range threads {
		all.Go(func() {
			for !over.Load() {
				err := step()
				if err == nil {
					done.Add(1)
					continue
				}
				if !mayFail.Load() {
					panic(err)
				}
				mutex.Lock()
				errs[regexp.MustCompile(`\d+`).ReplaceAllString(fmt.Sprintf("%.90s", err), "N")]++
				mutex.Unlock()
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	waitFor("the first steps", func() bool { return done.Load() >= steps })
	if overFailover {
		mayFail.Store(true)
		fmt.Println("under load")
		must(bufio.NewReader(os.Stdin).ReadString('\n'))
		before := done.Load()
		waitFor("steps after the failover", func() bool { return done.Load() >= before+steps })
	}
	over.Store(true)
	all.Wait()
	fmt.Println("errors:", errs)
}

// holders counts those of a lock.
type holders struct{ inside atomic.Int64 }

func (h *holders) alone() {
	equal(h.inside.Add(1), 1)
	time.Sleep(time.Millisecond)
	h.inside.Add(-1)
}

// countUnderLoad repeats INCR. No reply may come twice, and the key can't end below one of them.
func countUnderLoad(increment, get func() (int64, error)) {
	var seen sync.Map
	load(func() error {
		count, err := increment()
		if err == nil {
			_, twice := seen.LoadOrStore(count, true)
			equal(twice, false)
		}
		return err
	}, failover)
	end, replies := must(get()), int64(0)
	for count := range seen.Range {
		equal(count.(int64) <= end, true)
		replies++
	}
	equal(failover || end == replies, true)
	fmt.Println("unacknowledged increments:", end-replies)
}
