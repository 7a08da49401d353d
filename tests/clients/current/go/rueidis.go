package main

import (
	"time"

	"github.com/redis/rueidis"
)

func rueidisChecks() {
	option := rueidis.ClientOption{InitAddress: nodes}
	switch kind {
	case "ordinary":
		option = rueidis.ClientOption{InitAddress: nodes[:1], ForceSingleClient: true}
	case "sentinel":
		option.Sentinel.MasterSet = master
	}
	client := must(rueidis.NewClient(option))
	if !failover {
		rueidisFeatures(client, must(rueidis.NewClient(option)))
	}
	countUnderLoad(
		func() (int64, error) { return client.Do(ctx, client.B().Incr().Key(leadersKey).Build()).AsInt64() },
		func() (int64, error) { return client.Do(ctx, client.B().Get().Key(leadersKey).Build()).AsInt64() })
}

func rueidisFeatures(client, other rueidis.Client) {
	script := rueidis.NewLuaScript("return redis.call('INCR', KEYS[1])")
	for i := range 30 {
		cached := func() rueidis.RedisResult {
			return client.DoCache(ctx, client.B().Get().Key(key(i)).Cache(), time.Hour)
		}
		equal(must(script.Exec(ctx, client, []string{key(i)}, nil).AsInt64()), 1)
		equal(must(cached().AsInt64()), 1)
		waitFor("it comes from the cache", func() bool { return cached().IsCacheHit() })
		check(other.Do(ctx, other.B().Incr().Key(key(i)).Build()).Error())
		waitFor("the cache drops it", func() bool { return must(cached().AsInt64()) == 2 })
	}
	equal(len(must(rueidis.MGetCache(client, ctx, time.Hour, []string{key(1), key(2), key(3)}))), 3)
	check(client.Dedicated(func(own rueidis.DedicatedClient) error {
		replies := own.DoMulti(ctx, own.B().Watch().Key(key(1)).Build(), own.B().Multi().Build(),
			own.B().Incr().Key(key(1)).Build(), own.B().Exec().Build())
		equal(must(replies[3].AsIntSlice()), []int64{3})
		return nil
	}))
	heard := make(chan string, 10000)
	go func() {
		check(client.Receive(ctx, client.B().Ssubscribe().Channel(key("news")).Build(), func(message rueidis.PubSubMessage) {
			heard <- message.Message
		}))
	}()
	waitFor("a message is heard", func() bool {
		check(other.Do(ctx, other.B().Spublish().Channel(key("news")).Message("hello").Build()).Error())
		return len(heard) > 0
	})
	equal(<-heard, "hello")
}
