// Package holdfast is a small layer on go-redis for Holdfast: requests that are done once whichever
// node fails, locks that know when they are lost, job queues, sequences, and a loop over a history's
// changes.
package holdfast

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	random "math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// Version is that of the server with which this package was released.
const Version = "0.6.0"

const (
	dialTimeout = time.Second
	// Longer times count as this, so that sums of them don't overflow.
	forever = 3650 * 24 * time.Hour
)

// These would change a connection that other requests share.
var changesConnection = regexp.MustCompile(`^(?i)(AUTH|DISCARD|EXEC|FEED|MONITOR|MULTI|P?SYNC|[PS]?(UN)?SUBSCRIBE|QUIT|` +
	`READ(ONLY|WRITE)|RESET|SELECT|(UN)?WATCH|HELLO \S+|` +
	`CLIENT (CACHING|NO-EVICT|NO-TOUCH|REPLY|SETINFO|SETNAME|TRACKING))( |$)`)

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
	nodes     *nodes
	timeout   time.Duration
	answer    time.Duration
	wait      time.Duration // for which the command itself may wait
	isUrgent  bool          // it must not wait for a place in the pool, as a renewal
	once      string        // the caller's id
	keep      time.Duration // of its reply, if the caller has chosen that
	revisions []any         // an IFREV, or nil
}

// nodes is what a Client shares with its copies.
type nodes struct {
	all      []*node
	at       atomic.Int32 // the node that gets the next request
	mayMulti atomic.Bool  // a node has taken a MULTI of this user
	open     context.Context
	close    context.CancelFunc
}

// leave goes to the next node, unless another request has done so.
func (n *nodes) leave(left *node) {
	at := int32(slices.Index(n.all, left))
	n.at.CompareAndSwap(at, (at+1)%int32(len(n.all)))
}

func (n *nodes) isClosed() bool { return n.open.Err() != nil }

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
	own.Dialer = dialerOf(own)
	if own.PipelinePoolSize == 0 {
		// Else go-redis opens connections for transactions beyond PoolSize and MaxActiveConns.
		own.PipelinePoolSize = -1
	}
	if own.Username != "" && own.Password == "" {
		// Without one go-redis doesn't log in. A user with nopass takes any, and others refuse this one.
		own.Password = newID()
	}
	answer := orDefault(options.AnswerTimeout, 5*time.Second)
	addresses := options.Nodes
	if len(addresses) == 0 {
		addresses = strings.Fields(strings.ReplaceAll(os.Getenv("HOLDFAST_NODES"), ",", " "))
	}
	if len(addresses) == 0 {
		addresses = []string{"localhost"}
	}
	for _, address := range addresses {
		if _, _, err := net.SplitHostPort(withPort(address)); err != nil {
			return nil, fmt.Errorf("holdfast: give host:port: %w", err)
		}
	}
	shared := &nodes{}
	shared.open, shared.close = context.WithCancel(context.Background())
	for _, address := range addresses {
		own.Addr = withPort(address)
		shared.all = append(shared.all, newNode(shared.open, own, answer))
	}
	shared.at.Store(random.Int32N(int32(len(addresses))))
	return &Client{nodes: shared, timeout: orDefault(options.Timeout, 20*time.Second), answer: answer}, nil
}

func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return address + ":6379"
}

func orDefault(given, usual time.Duration) time.Duration {
	if given == 0 {
		return usual
	}
	return min(given, forever)
}

// Close closes the connections. Requests that are under way end with an error, and locks and jobs
// that are still held end with their leases.
func (c *Client) Close() error {
	c.nodes.close()
	var errs []error
	for _, node := range c.nodes.all {
		errs = append(errs, node.close())
	}
	return errors.Join(errs...)
}

// Once returns a copy of the client for one request with an id of your own, such as the number of
// an order. A request with the same id, also from another process, gets the same reply for ten
// minutes; see Keeping.
func (c *Client) Once(id string) *Client {
	with := *c
	with.once = id
	return &with
}

// Keeping returns a copy of the client whose replies the server keeps for this time.
func (c *Client) Keeping(keep time.Duration) *Client {
	with := *c
	with.keep = keep
	return &with
}

// Waiting returns a copy of the client for commands that wait for up to this time, as BLPOP does.
func (c *Client) Waiting(wait time.Duration) *Client {
	with := *c
	with.wait = min(wait, forever)
	return &with
}

// IfRevisions returns a copy of the client whose Do and Transaction fail with ErrChanged unless each
// of these keys has its revision. 0 means that the key doesn't exist.
func (c *Client) IfRevisions(revisions map[string]int64) *Client {
	keys := make([]string, 0, len(revisions))
	for key := range revisions {
		keys = append(keys, key)
	}
	slices.Sort(keys) // so that an id of the caller's meets the same request again
	with := *c
	with.revisions = nil
	if len(keys) > 0 {
		with.revisions = []any{"IFREV"}
	}
	for _, key := range keys {
		with.revisions = append(with.revisions, key, revisions[key])
	}
	return &with
}

// usual returns a copy without what is meant for one request.
func (c *Client) usual() *Client {
	return &Client{nodes: c.nodes, timeout: c.timeout, answer: c.answer}
}

// urgent returns a copy for requests that are of use only within this time, as a lease's renewals. A
// node that hangs leaves time to ask the next one.
func (c *Client) urgent(within time.Duration) *Client {
	return &Client{nodes: c.nodes, timeout: c.timeout, answer: min(c.answer, within/3), isUrgent: true}
}

// Do runs a command on keys, exactly once.
func (c *Client) Do(ctx context.Context, command ...any) *redis.Cmd {
	if c.revisions != nil {
		return only(c.Transaction(ctx, command))
	}
	command, err := checked(ctx, command)
	if err != nil {
		return redis.NewCmdResult(nil, err)
	}
	return redis.NewCmdResult(doOnce(ctx, c, func(ctx context.Context, node *link, once []any) (any, error) {
		return node.do(ctx, append(slices.Clip(once), command...)...).Result()
	}))
}

// only returns the reply of a transaction's single command.
func only(replies []*redis.Cmd, err error) *redis.Cmd {
	if len(replies) == 0 {
		return redis.NewCmdResult(nil, err)
	}
	return replies[0]
}

// Plain runs a command that may be done twice, such as a read, or one that has no keys.
func (c *Client) Plain(ctx context.Context, command ...any) *redis.Cmd {
	if c.once != "" {
		return redis.NewCmdResult(nil, errors.New("holdfast: Plain sends no id; use Do after Once"))
	}
	if c.revisions != nil {
		return redis.NewCmdResult(nil, errors.New("holdfast: Plain checks no revisions; use Do after IfRevisions"))
	}
	command, err := checked(ctx, command)
	if err != nil {
		return redis.NewCmdResult(nil, err)
	}
	return redis.NewCmdResult(attempt(ctx, c, receipt{}, true, func(ctx context.Context, node *link) (any, error) {
		return node.do(ctx, command...).Result()
	}))
}

// checked returns the command, with copies of its bytes if the caller may be gone before it is sent.
func checked(ctx context.Context, command []any) ([]any, error) {
	if len(command) == 0 {
		return nil, errors.New("holdfast: a command needs a name")
	}
	var start []string
	for _, word := range command[:min(len(command), 2)] {
		switch word.(type) {
		case string, []byte:
			start = append(start, fmt.Sprintf("%.32s", word))
		default:
			start = append(start, "?")
		}
	}
	if found := changesConnection.FindStringSubmatch(strings.Join(start, " ")); found != nil {
		return nil, fmt.Errorf("holdfast: %s needs a connection of your own, or an option in Options.Redis", found[1])
	}
	if ctx.Done() == nil {
		return command, nil
	}
	command = slices.Clone(command)
	for i, word := range command {
		if bytes, isBytes := word.([]byte); isBytes {
			command[i] = slices.Clone(bytes)
		}
	}
	return command, nil
}

// Transaction runs all commands in one step, exactly once, and returns their replies. With a
// CommandError it returns them, too.
func (c *Client) Transaction(ctx context.Context, commands ...[]any) ([]*redis.Cmd, error) {
	if c.revisions == nil {
		return c.guarded(ctx, nil, commands)
	}
	replies, err := c.guarded(ctx, [][]any{c.revisions}, commands)
	if firstWord(err) == "CHANGED" {
		err = fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return replies, err
}

// guarded runs a transaction behind commands of this package, whose replies the caller doesn't get.
func (c *Client) guarded(ctx context.Context, first, commands [][]any) ([]*redis.Cmd, error) {
	all := append(slices.Clone(first), commands...)
	for i := range all {
		var err error
		if all[i], err = checked(ctx, all[i]); err != nil {
			return nil, err
		}
	}
	replies, err := doOnce(ctx, c, func(ctx context.Context, node *link, once []any) ([]*redis.Cmd, error) {
		if err := c.checkMulti(ctx, node); err != nil {
			return nil, err
		}
		pipe := node.client.TxPipeline()
		if once == nil {
			once = []any{"PING"} // its reply shows that the transaction has run, even if all others fail
		}
		pipe.Do(ctx, node.noted(once)...)
		var replies []*redis.Cmd
		for _, command := range all {
			replies = append(replies, pipe.Do(ctx, command...))
		}
		return replies[len(first):], errorOfExec(pipe.Exec(ctx))
	})
	if err != nil && !has[*CommandError](err) {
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
func (c *Client) checkMulti(ctx context.Context, node *link) error {
	if c.nodes.mayMulti.Load() {
		return nil
	}
	pipe := node.client.Pipeline()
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

func newID() string {
	var id [16]byte
	rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
