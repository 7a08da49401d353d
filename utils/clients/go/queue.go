package holdfast

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// QueueOptions configure Client.Queue. Each may be left out.
type QueueOptions struct {
	// Lease is how soon another worker gets a job after this process has died. The default is 30 s.
	Lease time.Duration
	// Retry is after how long Work has a job be due again whose handler has failed. The default is 10 s.
	Retry time.Duration
	// OnError gets the errors of Work's jobs. By default they are logged.
	OnError func(job *Job, err error)
}

// Queue has jobs in a sorted set, by when they are due. Any goroutine may use it.
type Queue struct {
	client  *Client
	name    string
	options QueueOptions
}

// Queue returns the queue in this key.
func (c *Client) Queue(name string, options QueueOptions) *Queue {
	options.Lease = orDefault(options.Lease, 30*time.Second)
	options.Retry = orDefault(options.Retry, 10*time.Second)
	if options.OnError == nil {
		options.OnError = func(job *Job, err error) {
			log.Printf("holdfast: the job %q of %s has failed: %v", job.Name, name, err)
		}
	}
	return &Queue{client: c.usual(), name: name, options: options}
}

// Add adds a job that is due now. It returns false if the queue has a job of this name, which stays
// as it is.
func (q *Queue) Add(ctx context.Context, job string) (bool, error) {
	return q.client.Do(ctx, "ZADD", q.name, "NX", dueAfter(0), job).Bool()
}

// AddAt is Add for a job that is due at this time.
func (q *Queue) AddAt(ctx context.Context, job string, at time.Time) (bool, error) {
	return q.client.Do(ctx, "ZADD", q.name, "NX", dueAt(at), job).Bool()
}

func dueAt(at time.Time) int64 { return at.Add(time.Millisecond - 1).UnixMilli() }

func dueAfter(delay time.Duration) int64 {
	if delay <= 0 {
		return time.Now().UnixMilli()
	}
	return dueAt(time.Now().Add(delay))
}

// Take leases the job that is due first. It returns redis.Nil if none has become due within this time.
func (q *Queue) Take(ctx context.Context, wait time.Duration) (*Job, error) {
	for deadline := time.Now().Add(min(wait, forever)); ; {
		left := max(min(time.Until(deadline), longestBlock), 0)
		command := []any{"ZMPOP"}
		if left > 0 {
			command = []any{"BZMPOP", float64(millisUp(left)) / 1000}
		}
		command = append(command, 1, q.name, "MIN", "DUE", "LEASE", q.options.Lease.Milliseconds())
		// A job whose reply is lost is due again after its lease, so this needs no ONCE.
		reply, err := q.client.Waiting(left).Plain(ctx, command...).Slice()
		if err == nil {
			return q.newJob(ctx, reply[1].([]any)[0].([]any))
		}
		if err != redis.Nil || time.Until(deadline) <= 0 {
			return nil, err
		}
	}
}

// Work calls handle for one job after the other, and returns the error of the context or of the
// server. Once a node has answered, it goes on trying for as long as none does.
//
// A job is done when handle returns nil, unless that has called Done or Retry itself. After an error
// it is due again later. The context of handle also ends when the job is lost.
func (q *Queue) Work(ctx context.Context, handle func(context.Context, *Job) error) error {
	for wait := time.Duration(0); ctx.Err() == nil; wait = longestBlock {
		job, err := q.Take(ctx, wait)
		switch {
		case err == nil:
			q.handle(ctx, job, handle)
		case err == redis.Nil, ctx.Err() != nil:
		case wait == 0 || q.client.nodes.isClosed() || !isUnanswered(err):
			return err
		}
	}
	return ctx.Err()
}

func (q *Queue) handle(ctx context.Context, job *Job, handle func(context.Context, *Job) error) {
	defer job.stop() // also after a panic
	working, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(job.ctx, func() { cancel(context.Cause(job.ctx)) })()
	err := handle(working, job)
	// What has been done counts also when the worker is stopping.
	lasting := context.WithoutCancel(ctx)
	if err == nil && job.renewals.Err() == nil {
		_, err = job.Done(lasting)
	}
	// If Retry fails, the job is due when its lease ends.
	if err != nil && ctx.Err() != nil {
		_ = job.Retry(lasting, 0)
	} else if err != nil {
		_ = job.Retry(lasting, q.options.Retry)
		q.options.OnError(job, err)
	}
}

// Job is a job that this worker has leased. The lease is renewed in the background until Done or Retry.
type Job struct {
	Name string

	queue    *Queue
	ctx      context.Context
	lose     context.CancelCauseFunc
	renewals context.Context // ends with the first Done or Retry
	stop     context.CancelFunc

	mutex         sync.Mutex // a renewal changes the ticket
	ticket        int64
	since         time.Time     // the ticket is one lease after this
	pending       time.Duration // what a renewal in doubt may have added to it
	mayBeFinished bool          // by a Done or Retry in doubt
}

func (q *Queue) newJob(ctx context.Context, leased []any) (*Job, error) {
	ticket, err := strconv.ParseInt(leased[1].(string), 10, 64)
	if err != nil {
		return nil, err
	}
	job := &Job{Name: leased[0].(string), queue: q, ticket: ticket, since: time.Now()}
	job.ctx, job.lose = context.WithCancelCause(context.WithoutCancel(ctx))
	job.renewals, job.stop = context.WithCancel(context.Background())
	go job.renew()
	return job, nil
}

// Context ends when a node has said that the job is no longer this worker's. Its cause is ErrJobLost.
func (j *Job) Context() context.Context { return j.ctx }

// Done removes the job and runs these commands, in one step, and returns their replies. It fails with
// ErrJobLost if the job is no longer this worker's.
func (j *Job) Done(ctx context.Context, results ...[]any) ([]*redis.Cmd, error) {
	return j.finish(ctx, []any{"ZREM", j.queue.name, j.Name}, results)
}

// Retry gives the job back, to be due after this time. It fails as Done does.
func (j *Job) Retry(ctx context.Context, delay time.Duration) error {
	_, err := j.finish(ctx, []any{"ZADD", j.queue.name, dueAfter(delay), j.Name}, nil)
	return err
}

func (j *Job) finish(ctx context.Context, change []any, results [][]any) ([]*redis.Cmd, error) {
	j.stop()
	j.mutex.Lock()
	defer j.mutex.Unlock()
	replies, err := j.commit(ctx, change, results)
	j.mayBeFinished = j.mayBeFinished || isUnknown(err)
	if j.mayBeFinished && errors.Is(err, ErrJobLost) {
		err = &UnknownError{Err: fmt.Errorf("the job %s is gone, perhaps by an earlier call that got no answer", j.Name)}
	}
	return replies, err
}

func (j *Job) commit(ctx context.Context, change []any, results [][]any) ([]*redis.Cmd, error) {
	ticket := j.ticket
	replies, err := j.queue.client.guarded(ctx, [][]any{j.guard(), change}, results)
	if firstWord(err) != "CHANGED" {
		return replies, err
	}
	// The results may have guards of their own, so the job's guard is tried alone.
	if failure := j.guarded(func(guard []any) error {
		_, err := j.queue.client.guarded(ctx, [][]any{guard}, nil)
		return err
	}); failure != nil {
		return nil, failure
	}
	if j.ticket == ticket {
		return nil, err
	}
	return j.commit(ctx, change, results)
}

func (j *Job) guard() []any { return []any{"IFSCORE", j.queue.name, j.Name, j.ticket} }

// guarded runs a transaction that has no other guard than the job's.
func (j *Job) guarded(transact func(guard []any) error) error {
	err := transact(j.guard())
	switch {
	case firstWord(err) != "CHANGED":
		return err
	case j.pending > 0:
		j.advance(j.pending)
		return j.guarded(transact)
	}
	j.lose(fmt.Errorf("%w: %s", ErrJobLost, j.Name))
	return context.Cause(j.ctx)
}

func (j *Job) advance(passed time.Duration) {
	j.ticket += passed.Milliseconds()
	j.since = j.since.Add(passed)
	j.pending = 0
}

func (j *Job) renew() {
	lease := j.queue.options.Lease
	for pause := lease / 3; j.ctx.Err() == nil && !j.queue.client.nodes.isClosed(); {
		if sleep(j.renewals, pause); j.renewals.Err() != nil {
			return
		}
		pause = lease / 3
		if j.extend() != nil {
			pause = lease / 10
		}
	}
}

// extend adds the time that has passed to the lease.
func (j *Job) extend() error {
	j.mutex.Lock()
	defer j.mutex.Unlock()
	var passed time.Duration
	err := j.guarded(func(guard []any) error {
		if passed = j.pending; passed == 0 {
			passed = max(time.Since(j.since).Truncate(time.Millisecond), time.Millisecond)
		}
		extension := []any{"ZINCRBY", j.queue.name, passed.Milliseconds(), j.Name}
		// Done and Retry end it, and don't wait for it.
		_, err := j.queue.client.urgent(j.queue.options.Lease).guarded(j.renewals, [][]any{guard}, [][]any{extension})
		return err
	})
	if err == nil {
		j.advance(passed)
	} else if isUnknown(err) {
		j.pending = passed
	}
	return err
}
