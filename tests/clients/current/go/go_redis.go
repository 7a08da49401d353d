package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

func connect() redis.UniversalClient {
	switch kind {
	case "cluster":
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes})
	case "sentinel":
		return redis.NewFailoverClient(&redis.FailoverOptions{MasterName: master, SentinelAddrs: nodes})
	}
	return redis.NewClient(&redis.Options{Addr: nodes[0]})
}

func goRedis() {
	client := connect()
	if !failover {
		goRedisFeatures(client)
	}
	countUnderLoad(
		func() (int64, error) { return client.Incr(ctx, leadersKey).Result() },
		func() (int64, error) { return client.Get(ctx, leadersKey).Int64() })
}

func goRedisFeatures(client redis.UniversalClient) {
	equal(must(client.SetNX(ctx, key("s"), "v", time.Minute).Result()), true)
	equal(client.Get(ctx, key("none")).Err(), error(redis.Nil))
	check(client.HSet(ctx, key("h"), "a", 1).Err())
	equal(must(client.HGetAll(ctx, key("h")).Result()), map[string]string{"a": "1"})
	check(client.ZAdd(ctx, key("z"), redis.Z{Score: 1.5, Member: "m"}).Err())
	equal(must(client.ZRangeWithScores(ctx, key("z"), 0, -1).Result()), []redis.Z{{Score: 1.5, Member: "m"}})
	check(client.XAdd(ctx, &redis.XAddArgs{Stream: key("x"), Values: []string{"f", "v"}}).Err())
	equal(must(client.XInfoStream(ctx, key("x")).Result()).Length, 1)
	equal(must(client.Command(ctx).Result())["get"].ReadOnly, true)
	equal(client.Watch(ctx, func(tx *redis.Tx) error {
		check(client.Incr(ctx, key("w")).Err())
		_, err := tx.TxPipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.Incr(ctx, key("w")).Err() })
		return err
	}, key("w")), error(redis.TxFailedErr))
	sha := must(client.ScriptLoad(ctx, "return redis.call('INCR', KEYS[1])").Result())
	for _, reply := range must(client.Pipelined(ctx, func(pipe redis.Pipeliner) error {
		for i := range 30 {
			pipe.EvalSha(ctx, sha, []string{key(i)})
		}
		return nil
	})) {
		equal(must(reply.(*redis.Cmd).Int64()), 1)
	}
	plain, sharded := client.Subscribe(ctx, key("news")), client.SSubscribe(ctx, key("shard"))
	must(plain.Receive(ctx))
	must(sharded.Receive(ctx))
	check(client.Publish(ctx, key("news"), "a").Err())
	check(client.SPublish(ctx, key("shard"), "b").Err())
	equal(must(plain.ReceiveMessage(ctx)).Payload+must(sharded.ReceiveMessage(ctx)).Payload, "ab")
}

// acquire waits for the mutex. Lock gives up after 32 tries, which others may win.
func acquire(mutex *redsync.Mutex) error {
	for {
		err := mutex.Lock()
		var taken *redsync.ErrTaken
		if !errors.Is(err, redsync.ErrFailed) && !errors.As(err, &taken) {
			return err
		}
	}
}

func redsyncChecks() {
	locks := redsync.New(goredis.NewPool(connect()))
	var lock holders
	load(func() error {
		mutex := locks.NewMutex(leadersKey)
		if err := acquire(mutex); err != nil {
			return err
		}
		lock.alone()
		_, extendErr := mutex.Extend()
		_, unlockErr := mutex.Unlock()
		return errors.Join(extendErr, unlockErr)
	}, failover)
}

func asynqChecks() {
	connection := map[string]asynq.RedisConnOpt{
		"ordinary": asynq.RedisClientOpt{Addr: nodes[0]},
		"cluster":  asynq.RedisClusterClientOpt{Addrs: nodes},
		"sentinel": asynq.RedisFailoverClientOpt{MasterName: master, SentinelAddrs: nodes},
	}[kind]
	var handled, enqueued sync.Map
	queue := map[string]string{"ordinary": "b", "cluster": "f", "sentinel": "j"}[kind] // all in the first partition
	server := asynq.NewServer(connection, asynq.Config{
		Queues:         map[string]int{queue: 1},
		LogLevel:       asynq.FatalLevel,
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return time.Second },
	})
	check(server.Start(asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
		if retries, _ := asynq.GetRetryCount(ctx); string(task.Payload()) == "fails" && retries == 0 {
			return errors.New("the first attempt fails")
		}
		handled.Store(string(task.Payload()), true)
		return nil
	})))
	client := asynq.NewClient(connection)
	enqueue := func(name string, options ...asynq.Option) error {
		_, err := client.Enqueue(asynq.NewTask("job", []byte(name)), append(options, asynq.Queue(queue))...)
		if err == nil {
			enqueued.Store(name, true)
		}
		return err
	}
	if !failover {
		check(enqueue("fails"))
		check(enqueue("later", asynq.ProcessIn(time.Second), asynq.Unique(time.Minute)))
		equal(errors.Is(enqueue("later", asynq.Unique(time.Minute)), asynq.ErrDuplicateTask), true)
	}
	var number atomic.Int64
	load(func() error {
		time.Sleep(10 * time.Millisecond)
		return enqueue(strconv.FormatInt(number.Add(1), 10))
	}, failover)
	// A task whose dequeuing got no reply is active until asynq recovers it, after two minutes.
	inspector := asynq.NewInspector(connection)
	waitFor("each task is handled, or kept for recovery", func() bool {
		missing := 0
		for name := range enqueued.Range {
			if _, ok := handled.Load(name); !ok {
				missing++
			}
		}
		if missing > 0 && failover {
			info, err := inspector.GetQueueInfo(queue)
			return err == nil && info.Pending == 0 && missing <= info.Active
		}
		return missing == 0
	})
	fmt.Println("tasks:", number.Load())
}
