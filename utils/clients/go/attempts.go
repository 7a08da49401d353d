package holdfast

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	firstPause   = 10 * time.Millisecond
	longestPause = 500 * time.Millisecond
	// How long the server keeps a reply without PX, and at most.
	usualKeep   = 10 * time.Minute
	longestKeep = 366 * 24 * time.Hour
	keepMargin  = time.Minute
)

// request is one attempt. It may outlive its caller, so it returns all that it has found.
type request[T any] func(ctx context.Context, node *link) (T, error)

// receipt is the id of a request, and how long the server keeps its reply. Without ONCE it is empty.
type receipt struct {
	id   string
	keep time.Duration
}

// isForgotten reports whether the reply to an attempt that began at this time may be gone after so
// much more. It asks both clocks, since the monotonic one stands still while the machine sleeps.
func (r receipt) isForgotten(began time.Time, more time.Duration) bool {
	return r.id != "" && max(time.Since(began), time.Since(began.Round(0)))+more >= r.keep
}

// doOnce gives the request the words of ONCE. A database in memory has no ONCE: there it gets nil,
// and is not sent again once it may be done.
func doOnce[T any](ctx context.Context, c *Client, do func(context.Context, *link, []any) (T, error)) (T, error) {
	once := receipt{id: c.once, keep: c.keep}
	if once.id == "" {
		once.id = newID()
	}
	if once.keep == 0 {
		// The last attempt may begin after a whole wait, and wait as long again.
		once.keep = min(max(c.timeout+2*(c.wait+c.answer)+keepMargin, usualKeep), longestKeep)
	}
	words := []any{"ONCE", once.id}
	if once.keep != usualKeep {
		words = append(words, "PX", millisUp(once.keep))
	}
	reply, err := attempt(ctx, c, once, true, func(ctx context.Context, node *link) (T, error) {
		return do(ctx, node, words)
	})
	isDemanded := c.once != "" || c.keep != 0
	if isDemanded || !strings.HasPrefix(replyOf(err), "ERR this database is in memory only, and has no log for ONCE") {
		return reply, err
	}
	return attempt(ctx, c, receipt{}, false, func(ctx context.Context, node *link) (T, error) {
		return do(ctx, node, nil)
	})
}

// attempt makes the request until there is an answer. Without repeats it goes on only while the
// request is surely not done.
func attempt[T any](ctx context.Context, c *Client, once receipt, repeats bool, do request[T]) (reply T, err error) {
	deadline := time.Now().Add(c.timeout + c.wait)
	var inDoubtSince time.Time
	var last error
	for pause := firstPause; ctx.Err() == nil && !c.nodes.isClosed(); pause = min(2*pause, longestPause) {
		if !inDoubtSince.IsZero() && once.isForgotten(inDoubtSince, c.answer) {
			return reply, &UnknownError{Err: last}
		}
		node, began := c.nodes.all[c.nodes.at.Load()], time.Now()
		var got T
		got, last = ask(ctx, c, node, do)
		result := outcomeOf(last)
		if result == answered || (result == refused && inDoubtSince.IsZero()) {
			return got, last
		}
		if (result == inDoubt || result == noAnswer) && inDoubtSince.IsZero() {
			inDoubtSince = began
		}
		if (result == notHere || result == noAnswer) && isRunning(ctx) {
			c.nodes.leave(node)
		}
		if (!inDoubtSince.IsZero() && !repeats) || time.Until(deadline) < pause {
			break
		}
		sleep(ctx, pause/2+rand.N(pause/2))
	}
	if ctx.Err() != nil && !errors.Is(last, ctx.Err()) {
		last = errors.Join(last, ctx.Err())
	}
	if last == nil {
		last = redis.ErrClosed
	}
	switch {
	case inDoubtSince.IsZero():
		return reply, fmt.Errorf("%w: %w", ErrNotDone, last)
	case once.isForgotten(inDoubtSince, 0):
		return reply, &UnknownError{Err: last}
	}
	return reply, &UnknownError{Once: once.id, Err: last}
}

func millisUp(duration time.Duration) int64 { return (duration + time.Millisecond - 1).Milliseconds() }

func sleep(ctx context.Context, duration time.Duration) {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
