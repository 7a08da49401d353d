// Package holdfast is a small layer on go-redis for Holdfast: requests that are done once whichever
// node fails, locks that know when they are lost, sequences, and a loop over a history's changes.
package holdfast

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	random "math/rand"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Version is that of the server with which this package was released.
const Version = "0.5.0"

const (
	dialTimeout  = time.Second
	firstPause   = 10 * time.Millisecond
	longestPause = 500 * time.Millisecond
)

// Options configure a Client. Each may be left out.
type Options struct {
	// Nodes are addresses such as "10.0.0.1:6379". The default is $HOLDFAST_NODES, or localhost.
	Nodes []string
	// Timeout is how long a call goes on trying, unless its context ends first. The default is 20 s.
	Timeout time.Duration
	// AnswerTimeout is how long one node may take to answer. The default is 5 s.
	AnswerTimeout time.Duration
	// Redis has the login, database, TLS and pool size. The client sets the address, the protocol,
	// the retries and the timeouts for reading and writing itself, and New refuses other values.
	Redis redis.Options
}

// Client sends requests to any node, and to the next one when a node doesn't answer. Any goroutine
// may use it.
type Client struct {
	nodes   *nodes
	timeout time.Duration
	answer  time.Duration
	wait    time.Duration // for which the command itself may wait
	once    string        // the caller's id
}

// nodes is what a Client shares with its copies.
type nodes struct {
	pools    []*redis.Client
	options  []redis.Options
	at       atomic.Int32 // the node that gets the next request
	mayMulti atomic.Bool  // a node has taken a MULTI of this user
	closed   atomic.Bool
}

// New makes a client. It connects at the first request.
func New(options Options) (*Client, error) {
	own := options.Redis
	if own.Addr != "" || own.Protocol != 0 || own.MaxRetries != 0 || own.DialerRetries != 0 ||
		own.ReadTimeout != 0 || own.WriteTimeout != 0 {
		return nil, errors.New("holdfast: give Nodes, Timeout and AnswerTimeout; " +
			"Redis can't have Addr, Protocol, MaxRetries, DialerRetries, ReadTimeout or WriteTimeout")
	}
	// Only this package knows whether a request may be sent again. Contexts carry the deadlines.
	own.Protocol, own.MaxRetries, own.DialerRetries = 2, -1, 1
	own.ReadTimeout, own.WriteTimeout, own.ContextTimeoutEnabled = -1, -1, true
	own.DialTimeout = orDefault(own.DialTimeout, dialTimeout)
	addresses := options.Nodes
	if len(addresses) == 0 {
		addresses = strings.Fields(strings.ReplaceAll(os.Getenv("HOLDFAST_NODES"), ",", " "))
	}
	if len(addresses) == 0 {
		addresses = []string{"localhost"}
	}
	all := &nodes{}
	for _, address := range addresses {
		if !strings.Contains(address, ":") {
			address += ":6379"
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			return nil, fmt.Errorf("holdfast: give host:port: %w", err)
		}
		own.Addr = address
		all.options = append(all.options, own)
	}
	for at := range all.options {
		all.pools = append(all.pools, all.connect(at))
	}
	all.at.Store(random.Int31n(int32(len(addresses))))
	return &Client{
		nodes:   all,
		timeout: orDefault(options.Timeout, 20*time.Second),
		answer:  orDefault(options.AnswerTimeout, 5*time.Second),
	}, nil
}

func (n *nodes) connect(at int) *redis.Client {
	options := n.options[at]
	return redis.NewClient(&options)
}

func orDefault(given, usual time.Duration) time.Duration {
	if given == 0 {
		return usual
	}
	return given
}

// Close closes the pools. Locks that are still held end with their leases.
func (c *Client) Close() error {
	c.nodes.closed.Store(true)
	var errs []error
	for _, pool := range c.nodes.pools {
		errs = append(errs, pool.Close())
	}
	return errors.Join(errs...)
}

// Once returns a copy of the client for one request with an id of your own, such as the number of
// an order. A request with the same id, also from another process, gets the same reply.
func (c *Client) Once(id string) *Client {
	with := *c
	with.once = id
	return &with
}

// Waiting returns a copy of the client for commands that wait for up to this time, as BLPOP does.
func (c *Client) Waiting(wait time.Duration) *Client {
	with := *c
	with.wait = wait
	return &with
}

// Do runs a command on keys, exactly once.
func (c *Client) Do(ctx context.Context, command ...any) *redis.Cmd {
	var reply any
	err := c.doOnce(ctx, func(ctx context.Context, node *redis.Client, once []any) (err error) {
		reply, err = node.Do(ctx, append(once, command...)...).Result()
		return err
	})
	return redis.NewCmdResult(reply, err)
}

// Plain runs a command that may be done twice, such as a read, or one that has no keys.
func (c *Client) Plain(ctx context.Context, command ...any) *redis.Cmd {
	if c.once != "" {
		return redis.NewCmdResult(nil, errors.New("holdfast: Plain sends no id; use Do after Once"))
	}
	var reply any
	err := c.attempt(ctx, "", true, func(ctx context.Context, node *redis.Client) (err error) {
		reply, err = node.Do(ctx, command...).Result()
		return err
	})
	return redis.NewCmdResult(reply, err)
}

// Transaction runs all commands in one step, exactly once, and returns their replies. With a
// CommandError it returns them, too.
func (c *Client) Transaction(ctx context.Context, commands ...[]any) ([]*redis.Cmd, error) {
	var replies []*redis.Cmd
	err := c.doOnce(ctx, func(ctx context.Context, node *redis.Client, once []any) error {
		if err := c.checkMulti(ctx, node); err != nil {
			return err
		}
		pipe := node.TxPipeline()
		if once == nil {
			once = []any{"PING"} // its reply shows that the transaction has run, even if all others fail
		}
		pipe.Do(ctx, once...)
		replies = nil
		for _, command := range commands {
			replies = append(replies, pipe.Do(ctx, command...))
		}
		return errorOfExec(pipe.Exec(ctx))
	})
	var command *CommandError
	if err != nil && !errors.As(err, &command) {
		return nil, err
	}
	return replies, err
}

// errorOfExec tells a transaction that has not run, in which every command has an error, from one
// that has.
func errorOfExec(commands []redis.Cmder, err error) error {
	if err == nil || replyOf(err) == "" {
		return err
	}
	var cause error
	hasRun := false
	for _, command := range commands {
		switch err := command.Err(); {
		case err == nil || errors.Is(err, redis.Nil):
			hasRun = true
		case replyOf(err) == "":
			return err
		case cause == nil || firstWord(cause) == "EXECABORT":
			cause = err
		}
	}
	if hasRun && cause != nil {
		return &CommandError{cause}
	}
	return cause
}

// checkMulti fails if this user may not run MULTI: the node would do the commands one by one.
func (c *Client) checkMulti(ctx context.Context, node *redis.Client) error {
	if c.nodes.mayMulti.Load() {
		return nil
	}
	pipe := node.Pipeline()
	pipe.Do(ctx, "MULTI")
	pipe.Do(ctx, "EXEC") // which ends the transaction even if it is refused
	_, err := pipe.Exec(ctx)
	c.nodes.mayMulti.Store(err == nil)
	return err
}

// Sequence returns the next number of a sequence, or the first of count that follow each other.
func (c *Client) Sequence(ctx context.Context, name string, count int64) (int64, error) {
	numbers, err := c.Do(ctx, "SEQNEXT", name, "COUNT", count).Int64Slice()
	if err != nil {
		return 0, err
	}
	return numbers[0], nil
}

// doOnce gives the request the words ONCE and an id. A database in memory has no ONCE: there it gets
// nil, and is not sent again once it may be done.
func (c *Client) doOnce(ctx context.Context, request func(context.Context, *redis.Client, []any) error) error {
	id := c.once
	if id == "" {
		id = newID()
	}
	err := c.attempt(ctx, id, true, func(ctx context.Context, node *redis.Client) error {
		return request(ctx, node, []any{"ONCE", id})
	})
	if c.once != "" || !strings.HasPrefix(replyOf(err), "ERR this database is in memory only, and has no log for ONCE") {
		return err
	}
	return c.attempt(ctx, "", false, func(ctx context.Context, node *redis.Client) error {
		return request(ctx, node, nil)
	})
}

type request func(ctx context.Context, node *redis.Client) error

// attempt makes the request until there is an answer. Without repeats it goes on only while the
// request is surely not done.
func (c *Client) attempt(ctx context.Context, once string, repeats bool, do request) error {
	deadline := time.Now().Add(c.timeout + c.wait)
	mayBeDone := false
	var last error
	for pause := firstPause; ctx.Err() == nil && !c.nodes.closed.Load(); pause = min(2*pause, longestPause) {
		at := c.nodes.at.Load()
		last = c.ask(ctx, int(at), do)
		result := outcomeOf(last)
		if result == answered || (result == refused && !mayBeDone) {
			return last
		}
		mayBeDone = mayBeDone || result == inDoubt || result == noAnswer
		if (result == notHere || result == noAnswer) && ctx.Err() == nil {
			c.nodes.at.CompareAndSwap(at, (at+1)%int32(len(c.nodes.pools)))
		}
		if (mayBeDone && !repeats) || time.Until(deadline) < pause {
			break
		}
		sleep(ctx, pause/2+time.Duration(random.Int63n(int64(pause/2))))
	}
	last = errors.Join(last, ctx.Err())
	if last == nil {
		last = redis.ErrClosed
	}
	if mayBeDone {
		return &UnknownError{Once: once, Err: last}
	}
	return fmt.Errorf("%w: %w", ErrNotDone, last)
}

// ask makes one attempt. A command that waits gets a connection of its own, since only closing that
// ends the wait when the context is cancelled.
func (c *Client) ask(ctx context.Context, at int, do request) error {
	ctx, cancel := context.WithTimeout(ctx, c.answer+c.wait)
	defer cancel()
	if c.wait == 0 {
		return do(ctx, c.nodes.pools[at])
	}
	own := c.nodes.connect(at)
	context.AfterFunc(ctx, func() { _ = own.Close() })
	// A node that hangs is found out now, and not when the wait is over.
	first, stop := context.WithTimeout(ctx, c.answer)
	defer stop()
	if err := own.Ping(first).Err(); err != nil && replyOf(err) == "" {
		return &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return do(ctx, own)
}

func sleep(ctx context.Context, duration time.Duration) {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

func newID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err)
	}
	return hex.EncodeToString(id[:])
}
