package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func clientv3Checks() {
	client := must(clientv3.New(clientv3.Config{Endpoints: nodes, Logger: zap.NewNop()}))
	if !failover {
		clientv3Features(client)
	}
	var lock holders
	load(func() error {
		limited, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
		session, err := concurrency.NewSession(client, concurrency.WithTTL(10))
		if err != nil {
			return err
		}
		mutex := concurrency.NewMutex(session, "lock")
		if err = mutex.Lock(limited); err == nil {
			lock.alone()
			err = mutex.Unlock(limited)
		}
		equal(errors.Is(err, rpctypes.ErrLeaseNotFound), false) // only a repeated Close may get that
		return errors.Join(err, session.Close())
	}, failover)
}

func clientv3Features(client *clientv3.Client) {
	first := must(client.Put(ctx, "n", "0")).Header.Revision
	load(func() error {
		_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
			stm.Put("n", strconv.Itoa(must(strconv.Atoi(stm.Get("n")))+1))
			return nil
		})
		return err
	}, false)
	last := must(client.Get(ctx, "n")).Kvs[0]
	equal(string(last.Value), strconv.FormatInt(last.Version-1, 10))
	for next, watch := int64(0), client.Watch(ctx, "n", clientv3.WithRev(first)); next < last.Version; {
		for _, event := range (<-watch).Events {
			equal(string(event.Kv.Value), strconv.FormatInt(next, 10))
			next++
		}
	}
	one, two := must(concurrency.NewSession(client)), must(concurrency.NewSession(client))
	check(concurrency.NewMutex(one, "try").TryLock(ctx))
	equal(concurrency.NewMutex(two, "try").TryLock(ctx), concurrency.ErrLocked)
	check(concurrency.NewElection(one, "chief").Campaign(ctx, "one"))
	election := concurrency.NewElection(two, "chief")
	leaders := election.Observe(ctx)
	equal(string((<-leaders).Kvs[0].Value), "one")
	check(one.Close())
	check(election.Campaign(ctx, "two"))
	equal(string((<-leaders).Kvs[0].Value), "two")
	equal(len(must(client.MemberList(ctx)).Members), len(nodes))
	equal(must(client.Status(ctx, nodes[0])).Errors, nil)
}
