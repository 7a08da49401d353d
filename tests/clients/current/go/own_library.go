package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"holdfast"
)

var held *holdfast.Held

// ownLibrary takes the orders of own_libraries.py, for the Go library.
func ownLibrary() {
	client := must(holdfast.New(holdfast.Options{Timeout: millis(os.Getenv("TIMEOUT_MS")), AnswerTimeout: 2 * time.Second,
		Redis: redis.Options{Password: os.Getenv("PASSWORD")}}))
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		reply, err := obey(client, words[0], words[1:])
		var unknown *holdfast.UnknownError
		switch {
		case err == nil:
			fmt.Println(reply)
		case errors.As(err, &unknown):
			fmt.Println("Unknown", unknown.Once)
		case errors.Is(err, holdfast.ErrNotDone):
			fmt.Println("NotDone")
		case errors.Is(err, holdfast.ErrLockTaken):
			fmt.Println("LockTaken")
		case errors.Is(err, holdfast.ErrLockLost):
			fmt.Println("LockLost")
		default:
			fmt.Println("error", err)
		}
	}
	check(client.Close())
}

func millis(text string) time.Duration {
	return time.Duration(must(strconv.Atoi(text))) * time.Millisecond
}

func command(words []string) (all []any) {
	for _, word := range words {
		all = append(all, word)
	}
	return all
}

func obey(client *holdfast.Client, order string, words []string) (reply any, err error) {
	switch order {
	case "call":
		return client.Do(ctx, command(words)...).Result()
	case "once":
		return client.Once(words[0]).Do(ctx, command(words[1:])...).Result()
	case "transaction":
		var commands [][]any
		for _, one := range words {
			commands = append(commands, command(strings.Split(one, ",")))
		}
		replies, err := client.Transaction(ctx, commands...)
		var texts []string
		for _, one := range replies {
			texts = append(texts, fmt.Sprint(one.Val()))
		}
		return strings.Join(texts, " "), err
	case "sequence":
		return client.Sequence(ctx, words[0], 1)
	case "lock":
		if held, err = client.Lock(ctx, words[0], holdfast.LockOptions{Lease: millis(words[1]), Wait: millis(words[2])}); err != nil {
			return nil, err
		}
		return held.Token, nil
	case "plain-once":
		return client.Once(words[0]).Plain(ctx, command(words[1:])...).Result()
	case "shared":
		_, err = client.Lock(ctx, words[0], holdfast.LockOptions{Wait: -1, Shared: true})
		return "held", err
	case "limit":
		_, err = client.Lock(ctx, words[0], holdfast.LockOptions{Wait: -1, Limit: 2})
		return "held", err
	case "cancel":
		limited, cancel := context.WithCancel(ctx)
		time.AfterFunc(300*time.Millisecond, cancel)
		_, err = client.Lock(limited, words[0], holdfast.LockOptions{})
		return errors.Is(err, context.Canceled), nil
	case "held":
		return held.Do(ctx, command(words)...).Result()
	case "lost":
		return held.Context().Err() != nil, nil
	case "release":
		return "released", held.Release(ctx)
	}
	values := map[string]string{}
	err = client.Follow(ctx, words[0], 0, func(update holdfast.Update) error {
		update.Apply(values)
		fmt.Println(map[bool]string{true: "reset", false: "update"}[update.Reset], len(update.Entries), len(values))
		if _, ends := values[words[0]+"end"]; ends {
			return io.EOF
		}
		return nil
	})
	equal(err, io.EOF)
	return "ended", nil
}
