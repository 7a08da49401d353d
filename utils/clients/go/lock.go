package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// For the UNLOCK after an acquisition that has ended in doubt.
const giveUp = time.Second

// LockOptions configure Client.Lock. Each may be left out.
type LockOptions struct {
	// Lease is how soon others get the lock after this process has died. The default is 10 s.
	Lease time.Duration
	// Wait is how long to wait for the lock, in line. The default is an hour; below 0 it doesn't wait.
	Wait time.Duration
	// Shared holds the lock together with all others who share it, as readers do.
	Shared bool
	// Limit lets so many hold the lock together. The default is 1.
	Limit int
}

// Held is a lock that is held. It is renewed in the background until Release.
type Held struct {
	// Token is the fencing token, which rises with each grant of the lock.
	Token int64

	client *Client
	name   string
	owner  string
	lease  time.Duration
	ctx    context.Context
	end    context.CancelCauseFunc
	ends   atomic.Pointer[time.Time] // of the lease, at the earliest
}

// Lock waits for a lock and takes it. The context limits only the wait.
func (c *Client) Lock(ctx context.Context, name string, options LockOptions) (*Held, error) {
	held := &Held{client: c.usual().Keeping(c.keep), name: name, owner: "/" + newID()}
	held.lease = orDefault(options.Lease, 10*time.Second)
	sent, err := held.acquire(ctx, options)
	if isUnknown(err) {
		_ = held.unlock(ctx, giveUp) // else the lease ends it
	}
	if err != nil {
		return nil, err
	}
	held.ctx, held.end = context.WithCancelCause(context.WithoutCancel(ctx))
	held.extend(sent)
	go held.renew()
	return held, nil
}

// acquire returns when the request was sent from which the lease counts.
func (h *Held) acquire(ctx context.Context, options LockOptions) (time.Time, error) {
	var form []any
	if options.Shared {
		form = append(form, "SHARED")
	}
	if options.Limit != 0 && options.Limit != 1 {
		form = append(form, "LIMIT", options.Limit)
	}
	deadline := time.Now().Add(orDefault(options.Wait, time.Hour))
	client := h.client // a free lock is taken on a connection of the pool
	for {
		most := client.wait
		token, sent, err := h.ask(ctx, client, func() []any {
			left := min(most, max(time.Until(deadline), 0))
			return append([]any{"WAIT", left.Milliseconds()}, form...)
		})
		if err == nil && time.Since(sent) >= h.lease/3 {
			// The grant came after a wait, so the age of its lease is unknown. It begins anew.
			token, sent, err = h.ask(ctx, h.client, onlyRenew)
			if err != nil && !errors.Is(err, redis.Nil) {
				err = &UnknownError{Err: err}
			}
		}
		if !errors.Is(err, redis.Nil) {
			h.Token = token
			return sent, err
		}
		left := time.Until(deadline)
		if left < time.Millisecond {
			return sent, fmt.Errorf("%w: %s", ErrLockTaken, h.name)
		}
		client = h.client.Waiting(left)
	}
}

func onlyRenew() []any { return []any{"XX"} }

// ask sends LOCK. It returns the token, and when the attempt was sent that got it.
func (h *Held) ask(ctx context.Context, client *Client, form func() []any) (int64, time.Time, error) {
	type grant struct {
		token int64
		sent  time.Time
	}
	got, err := attempt(ctx, client, receipt{}, true, func(ctx context.Context, node *link) (grant, error) {
		sent := time.Now()
		command := append([]any{"LOCK", h.name, h.owner, h.lease.Milliseconds()}, form()...)
		token, err := node.do(ctx, command...).Int64()
		return grant{token, sent}, err
	})
	return got.token, got.sent, err
}

// extend notes a grant. Its lease lasts at least its full length from when it was asked for.
func (h *Held) extend(sent time.Time) {
	ends := sent.Add(h.lease)
	h.ends.Store(&ends)
}

func (h *Held) renew() {
	watch := time.AfterFunc(time.Until(*h.ends.Load()), func() { h.Lost() })
	defer watch.Stop()
	client := h.client.urgent(h.lease)
	for pause := h.lease / 3; ; {
		sleep(h.ctx, pause)
		if h.Lost() {
			return
		}
		switch token, sent, err := h.ask(h.ctx, client, onlyRenew); {
		case err == nil && token == h.Token:
			h.extend(sent)
			watch.Reset(time.Until(sent.Add(h.lease)))
			pause = h.lease / 3
		case err == nil, errors.Is(err, redis.Nil), firstWord(err) == "WRONGTYPE":
			h.lose()
		default:
			pause = h.lease / 10
		}
	}
}

func (h *Held) lose() { h.end(fmt.Errorf("%w: %s", ErrLockLost, h.name)) }

// Lost reports whether another owner may hold the lock by now. It asks no server.
func (h *Held) Lost() bool {
	if time.Until(*h.ends.Load()) <= 0 {
		h.lose()
	}
	return h.ctx.Err() != nil
}

// Context ends when the lock is lost or released. Its cause is ErrLockLost.
func (h *Held) Context() context.Context { return h.ctx }

// Do runs a command if the lock is still held, and fails with ErrLockLost otherwise.
func (h *Held) Do(ctx context.Context, command ...any) *redis.Cmd {
	return only(h.Transaction(ctx, command))
}

// Transaction runs all commands in one step if the lock is still held.
func (h *Held) Transaction(ctx context.Context, commands ...[]any) ([]*redis.Cmd, error) {
	return h.TransactionOnce(ctx, "", commands...)
}

// TransactionOnce is Transaction with an id of your own, or that of an UnknownError.
func (h *Held) TransactionOnce(ctx context.Context, id string, commands ...[]any) ([]*redis.Cmd, error) {
	replies, err := h.client.Once(id).guarded(ctx, [][]any{{"HELD", h.name, h.Token}}, commands)
	if firstWord(err) == "LOCKLOST" {
		h.lose()
		return nil, fmt.Errorf("%w: %s", ErrLockLost, h.name)
	}
	return replies, err
}

// Release gives the lock back, also if the context has ended, and tries for at most one lease. After
// an error the lock ends with its lease. A lock that another owner has taken since stays theirs.
func (h *Held) Release(ctx context.Context) error {
	h.lose()
	return h.unlock(ctx, h.lease, "TOKEN", h.Token)
}

func (h *Held) unlock(ctx context.Context, timeout time.Duration, token ...any) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	err := h.client.urgent(timeout).Plain(ctx, append([]any{"UNLOCK", h.name, h.owner}, token...)...).Err()
	if firstWord(err) == "WRONGTYPE" {
		return nil
	}
	return err
}
