package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"holdfast"
)

var (
	held *holdfast.Held
	job  *holdfast.Job
)

// ownLibrary takes the orders of scenarios.py, for the Go library.
func ownLibrary() {
	options := redis.Options{Username: os.Getenv("OWN_USERNAME"), Password: os.Getenv("OWN_PASSWORD")}
	options.DB, _ = strconv.Atoi(os.Getenv("OWN_DB"))
	options.PoolSize, _ = strconv.Atoi(os.Getenv("OWN_POOL"))
	if os.Getenv("OWN_TLS") != "" {
		options.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	}
	if file := os.Getenv("OWN_CA"); file != "" {
		options.TLSConfig.RootCAs.AppendCertsFromPEM(must(os.ReadFile(file)))
	}
	client := must(holdfast.New(holdfast.Options{
		Timeout: millis(os.Getenv("OWN_TIMEOUT_MS")), AnswerTimeout: millis(os.Getenv("OWN_ANSWER_MS")), Redis: options}))
	say := func(words []string) {
		fmt.Println(strings.ReplaceAll(described(obey(ctx, client, words[0], words[1:])), "\n", " "))
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if words := strings.Fields(input.Text()); words[0] == "&" {
			go say(words[1:])
		} else {
			say(words)
		}
	}
	check(client.Close())
}

func described(reply any, err error) string {
	var unknown *holdfast.UnknownError
	var failed *holdfast.CommandError
	switch {
	case err == nil:
		return fmt.Sprint(reply)
	case errors.As(err, &unknown):
		return "Unknown " + unknown.Once
	case errors.As(err, &failed):
		return fmt.Sprintf("CommandFailed %v: %v", reply, err)
	}
	for name, known := range map[string]error{"NotDone": holdfast.ErrNotDone, "LockTaken": holdfast.ErrLockTaken,
		"LockLost": holdfast.ErrLockLost, "Changed": holdfast.ErrChanged, "JobLost": holdfast.ErrJobLost} {
		if errors.Is(err, known) {
			return name
		}
	}
	return "error " + err.Error()
}

func millis(text string) time.Duration {
	if text == "forever" {
		return math.MaxInt64
	}
	return time.Duration(number(text)) * time.Millisecond
}

func number(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }

func command(words []string) (all []any) {
	for _, word := range words {
		all = append(all, word)
	}
	return all
}

func commands(words []string) (all [][]any) {
	for _, one := range words {
		all = append(all, command(strings.Split(one, ",")))
	}
	return all
}

func joined(replies []*redis.Cmd, err error) (any, error) {
	var texts []string
	for _, one := range replies {
		texts = append(texts, map[bool]string{true: fmt.Sprint(one.Val()), false: "error"}[one.Err() == nil])
	}
	return strings.Join(texts, " "), err
}

func obey(ctx context.Context, client *holdfast.Client, order string, words []string) (any, error) {
	switch order {
	case "call":
		return client.Do(ctx, command(words)...).Result()
	case "plain":
		return client.Plain(ctx, command(words)...).Result()
	case "once":
		return client.Once(words[0]).Do(ctx, command(words[1:])...).Result()
	case "plain-once":
		return client.Once(words[0]).Plain(ctx, command(words[1:])...).Result()
	case "keep":
		return client.Keeping(millis(words[0])).Once(words[1]).Do(ctx, command(words[2:])...).Result()
	case "wait":
		return client.Waiting(millis(words[0])).Do(ctx, command(words[1:])...).Result()
	case "transaction":
		return joined(client.Transaction(ctx, commands(words)...))
	case "ifrev":
		return joined(client.IfRevisions(map[string]int64{words[0]: number(words[1])}).Transaction(ctx, commands(words[2:])...))
	case "sequence":
		return client.Sequence(ctx, words[0], 1)
	case "crowd":
		return crowd(client, number(words[0]), number(words[1]), command(words[2:])), nil
	case "keep-history":
		return "kept", client.KeepHistory(ctx, words[0], millis(words[1]), number(words[2]))
	case "follow":
		return follow(client, words[0], words[1:])
	case "within":
		limited, cancel := context.WithTimeout(ctx, millis(words[0]))
		defer cancel()
		return obey(limited, client, words[1], words[2:])
	case "cancel":
		limited, cancel := context.WithCancel(ctx)
		time.AfterFunc(millis(words[0]), cancel)
		reply, err := obey(limited, client, words[1], words[2:])
		if errors.Is(err, context.Canceled) {
			return "cancelled", nil
		}
		return reply, err
	case "close":
		return "closed", client.Close()
	}
	return obeyOnLeases(ctx, client, order, words)
}

func obeyOnLeases(ctx context.Context, client *holdfast.Client, order string, words []string) (reply any, err error) {
	switch order {
	case "lock":
		wait := max(millis(words[2]), 1)
		if held, err = client.Lock(ctx, words[0], holdfast.LockOptions{Lease: millis(words[1]), Wait: wait}); err != nil {
			return nil, err
		}
		return held.Token, nil
	case "shared":
		_, err = client.Lock(ctx, words[0], holdfast.LockOptions{Wait: -1, Shared: true})
		return "held", err
	case "limit":
		_, err = client.Lock(ctx, words[0], holdfast.LockOptions{Wait: -1, Limit: 2})
		return "held", err
	case "held":
		return held.Do(ctx, command(words)...).Result()
	case "held-transaction":
		return joined(held.Transaction(ctx, commands(words)...))
	case "lost":
		return held.Context().Err() != nil, nil
	case "release":
		return "released", held.Release(ctx)
	case "add":
		queue := client.Queue(words[0], holdfast.QueueOptions{})
		if words[2] == "0" {
			return queue.Add(ctx, words[1])
		}
		return queue.AddAt(ctx, words[1], time.Now().Add(millis(words[2])))
	case "take":
		if job, err = client.Queue(words[0], holdfast.QueueOptions{Lease: millis(words[1])}).Take(ctx, millis(words[2])); err == nil {
			return job.Name, nil
		} else if errors.Is(err, redis.Nil) {
			return "none", nil
		}
		return nil, err
	case "done":
		return joined(job.Done(ctx, commands(words)...))
	case "retry":
		return "retried", job.Retry(ctx, millis(words[0]))
	case "job-lost":
		return job.Context().Err() != nil, nil
	case "work":
		options := holdfast.QueueOptions{Lease: millis(words[1]), Retry: 200 * time.Millisecond, OnError: func(*holdfast.Job, error) {}}
		if err = client.Queue(words[0], options).Work(ctx, handle); errors.Is(err, redis.ErrClosed) {
			return "stopped", nil
		}
		return nil, err
	}
	panic(order)
}

func handle(ctx context.Context, job *holdfast.Job) (err error) {
	fmt.Println("took", job.Name, time.Now().UnixMilli())
	time.Sleep(millis(job.Name[strings.LastIndex(job.Name, ":")+1:]))
	if strings.HasPrefix(job.Name, "fail") {
		return errors.New("it fails")
	}
	if !strings.HasPrefix(job.Name, "plain") {
		_, err = job.Done(ctx, []any{"HINCRBY", "results", job.Name, 1})
	}
	return err
}

func crowd(client *holdfast.Client, callers, calls int64, command []any) int64 {
	highest := make([]int64, callers)
	var all sync.WaitGroup
	for caller := range highest {
		all.Go(func() {
			for range calls {
				highest[caller] = must(client.Do(ctx, command...).Int64())
			}
		})
	}
	all.Wait()
	return slices.Max(highest)
}

func follow(client *holdfast.Client, prefix string, start []string) (reply any, err error) {
	values := map[string]string{}
	handle := func(update holdfast.Update) error {
		update.Apply(values)
		fmt.Println(map[bool]string{true: "reset", false: "update"}[update.Reset], len(update.Entries), len(values))
		if _, ends := values[prefix+"end"]; ends {
			return io.EOF
		}
		return nil
	}
	switch {
	case len(start) == 0:
		err = client.Follow(ctx, prefix, 0, handle)
	case start[0] == "now":
		err = client.FollowFromNow(ctx, prefix, handle)
	default:
		err = client.FollowSince(ctx, prefix, time.UnixMilli(number(start[0])), handle)
	}
	equal(err, io.EOF)
	return "ended", nil
}
