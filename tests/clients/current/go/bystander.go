package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

// redsyncBystander is redsync for failovers.py. Several goroutines take turns.
func redsyncBystander() {
	client := connect()
	locks := redsync.New(goredis.NewPool(client))
	var inside atomic.Int64
	var stop atomic.Bool
	var all sync.WaitGroup
	for range threads {
		all.Go(func() {
			for !stop.Load() {
				mutex := locks.NewMutex("lock")
				check(acquire(mutex))
				inside.Add(1)
				count, err := client.Get(ctx, "counter").Int64()
				if !errors.Is(err, redis.Nil) {
					check(err)
				}
				check(client.Set(ctx, "counter", count+1, 0).Err())
				fmt.Println("held", count+1, inside.Load())
				inside.Add(-1)
				equal(must(mutex.Unlock()), true)
				time.Sleep(2 * time.Millisecond)
			}
		})
	}
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	stop.Store(true)
	all.Wait()
	fmt.Println("stopped")
}
