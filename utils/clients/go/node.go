package holdfast

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	keepAlive = 5 * time.Second // so that a long wait notices when the node's machine is gone
	mostIdle  = 64
)

var errSilent = errors.New("holdfast: the node has fallen silent during a wait")

// node has a pool for ordinary requests. One that waits or is urgent gets a connection of its own,
// which only closing can end.
type node struct {
	open    context.Context // ends when the client is closed
	options redis.Options
	answer  time.Duration

	mutex sync.Mutex
	pool  *redis.Client
	idle  []*redis.Client // with one connection each
	watch *watch
	// When the first of the attempts began that their callers have ended in a row.
	unansweredSince time.Time
}

func newNode(open context.Context, options redis.Options, answer time.Duration) *node {
	n := &node{open: open, options: options, answer: answer}
	n.pool = n.newPool()
	return n
}

// dialerOf returns the caller's dialer, or one whose connections are probed early.
func dialerOf(options redis.Options) func(context.Context, string, string) (net.Conn, error) {
	plain := &net.Dialer{Timeout: options.DialTimeout, KeepAlive: keepAlive}
	switch {
	case options.Dialer != nil:
		return options.Dialer
	case options.TLSConfig != nil:
		return (&tls.Dialer{NetDialer: plain, Config: options.TLSConfig}).DialContext
	}
	return plain.DialContext
}

func (n *node) newPool() *redis.Client {
	options := n.options
	return redis.NewClient(&options)
}

// newConnection returns one that connects at its first command.
func (n *node) newConnection() *redis.Client {
	options := n.options
	options.PoolSize, options.MinIdleConns = 1, 0
	return redis.NewClient(&options)
}

// ask makes one attempt.
func ask[T any](ctx context.Context, c *Client, n *node, do request[T]) (T, error) {
	if c.wait > 0 || c.isUrgent {
		return askAlone(ctx, c, n, do)
	}
	n.mutex.Lock()
	pool := n.pool
	n.mutex.Unlock()
	limited, cancel := context.WithTimeout(ctx, c.answer)
	defer cancel()
	way, began := &link{client: pool}, time.Now()
	reply, err := unlessCancelled(ctx, func() (T, error) { return do(limited, way) })
	err = way.end(err)
	result := outcomeOf(err)
	isEnded := (result == noAnswer || result == notHere) && !isRunning(ctx)
	isSilent := n.staysUnanswered(isEnded, began)
	if isSilent || (result == noAnswer && !isEnded) {
		n.replace(pool)
	}
	if isSilent {
		c.nodes.leave(n)
	}
	return reply, err
}

// staysUnanswered reports whether callers have ended all attempts for a whole time for an answer. So a
// node that hangs is left, even if no caller waits that long.
func (n *node) staysUnanswered(isEnded bool, began time.Time) bool {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.unansweredSince.IsZero() {
		n.unansweredSince = began
	}
	isSilent := isEnded && time.Since(n.unansweredSince) >= n.answer
	if isSilent || !isEnded {
		n.unansweredSince = time.Time{}
	}
	return isSilent
}

// isRunning reports whether the context can't be why an attempt has ended. A socket may see a
// deadline before the context does.
func isRunning(ctx context.Context) bool {
	deadline, hasOne := ctx.Deadline()
	return ctx.Err() == nil && (!hasOne || time.Now().Before(deadline))
}

// unlessCancelled returns as soon as the context is cancelled. go-redis heeds only its deadline.
func unlessCancelled[T any](ctx context.Context, do func() (T, error)) (T, error) {
	if ctx.Done() == nil {
		return do()
	}
	var reply T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		reply, err = do()
	}()
	select {
	case <-done:
	case <-ctx.Done():
		if ctx.Err() != context.DeadlineExceeded {
			var none T
			return none, ctx.Err()
		}
		<-done
	}
	return reply, err
}

// replace gives up the idle connections after one has had no answer: they are most likely dead, too.
// It does so for the pool, unless that is nil or has been replaced already.
func (n *node) replace(pool *redis.Client) {
	n.mutex.Lock()
	idle := n.idle
	n.idle = nil
	if pool == n.pool && n.open.Err() == nil {
		n.pool = n.newPool()
		// Requests that are under way in it may still get their answers.
		over, stop := context.WithTimeout(n.open, 2*n.answer)
		context.AfterFunc(over, func() { stop(); _ = pool.Close() })
	}
	n.mutex.Unlock()
	for _, connection := range idle {
		_ = connection.Close()
	}
}

func askAlone[T any](caller context.Context, c *Client, n *node, do request[T]) (reply T, err error) {
	ctx, end := context.WithCancelCause(caller)
	defer end(nil)
	defer context.AfterFunc(n.open, func() { end(redis.ErrClosed) })()
	isWatched := c.wait > n.answer
	if isWatched {
		if err := n.currentWatch().cover(ctx, end); err != nil {
			return reply, notSentError{err}
		}
	}
	// A connection that is older than the watch could be dead without it.
	connection := n.take(isWatched)
	stayOpen := context.AfterFunc(ctx, func() { _ = connection.Close() })
	limited, cancel := context.WithTimeout(ctx, c.answer+c.wait)
	defer cancel()
	way := &link{client: connection}
	reply, err = do(limited, way)
	err = way.end(err)
	hasAnswer := outcomeOf(err) == answered || replyOf(err) != ""
	if stayOpen() {
		n.giveBack(connection, hasAnswer && !isWatched)
	}
	if !hasAnswer && isRunning(caller) {
		n.replace(nil)
	}
	if !hasAnswer && context.Cause(ctx) != nil {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return reply, err
}

func (n *node) take(isNew bool) *redis.Client {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if isNew || len(n.idle) == 0 {
		return n.newConnection()
	}
	connection := n.idle[len(n.idle)-1]
	n.idle = n.idle[:len(n.idle)-1]
	return connection
}

func (n *node) giveBack(connection *redis.Client, isUseful bool) {
	n.mutex.Lock()
	keeps := isUseful && len(n.idle) < mostIdle && n.open.Err() == nil
	if keeps {
		n.idle = append(n.idle, connection)
	}
	n.mutex.Unlock()
	if !keeps {
		_ = connection.Close()
	}
}

// close requires that n.open has ended.
func (n *node) close() error {
	n.replace(nil)
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.pool.Close()
}

// watch is a connection on which a node is asked whether it is still there, for the long waits that
// began after it.
type watch struct {
	connection *redis.Client
	answer     time.Duration
	lives      context.Context // ends when a PING stays unanswered
	fail       context.CancelCauseFunc

	mutex    sync.Mutex
	answered time.Time
}

func (n *node) currentWatch() *watch {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if n.watch == nil || n.watch.lives.Err() != nil {
		w := &watch{connection: n.newConnection(), answer: n.answer}
		w.lives, w.fail = context.WithCancelCause(n.open)
		context.AfterFunc(w.lives, func() { _ = w.connection.Close() })
		n.watch = w
	}
	return n.watch
}

// cover returns when the node has answered. From then on it ends the wait if the node falls silent.
func (w *watch) cover(wait context.Context, end context.CancelCauseFunc) error {
	isThere := make(chan struct{})
	go func() {
		if err := w.check(); err != nil {
			end(err)
			return
		}
		close(isThere)
		for wait.Err() == nil {
			if w.check() != nil {
				end(errSilent)
			}
			sleep(wait, w.answer/4)
		}
	}()
	select {
	case <-isThere:
		return nil
	case <-wait.Done():
		return context.Cause(wait)
	}
}

// check fails if the node has left a PING unanswered. It sends one if the last is too old.
func (w *watch) check() error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.lives.Err() == nil && time.Since(w.answered) >= w.answer/2 {
		limited, cancel := context.WithTimeout(w.lives, w.answer)
		defer cancel()
		if err := w.connection.Ping(limited).Err(); err != nil && replyOf(err) == "" {
			w.fail(err)
		}
		w.answered = time.Now()
	}
	return context.Cause(w.lives)
}
