package holdfast

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Test for these with errors.Is. An error that the server has answered is a redis.Error.
var (
	// ErrNotDone means that no node could do the request in time. Nothing was done.
	ErrNotDone = errors.New("holdfast: no node could do it in time")
	// ErrLockTaken means that others held the lock for as long as the caller would wait.
	ErrLockTaken = errors.New("holdfast: another owner holds the lock")
	// ErrLockLost means that the lock is no longer held. Nothing was written.
	ErrLockLost = errors.New("holdfast: the lock is lost")
	// ErrChanged means that a key of IfRevisions has another revision. Nothing was written.
	ErrChanged = errors.New("holdfast: a key has changed")
	// ErrJobLost means that another worker has the job or has finished it. Nothing was written.
	ErrJobLost = errors.New("holdfast: the job is no longer this worker's")
)

// UnknownError means that a request was sent, and may have been done.
type UnknownError struct {
	// Once settles it: send the request again through Client.Once with this id. It is empty if
	// nothing can settle it: in a database in memory, or when its reply is no longer kept.
	Once string
	Err  error
}

func (e *UnknownError) Error() string {
	return "holdfast: no answer in time; it may have been done: " + e.Err.Error()
}

func (e *UnknownError) Unwrap() error { return e.Err }

// CommandError means that a transaction has run, and one of its commands has failed. As in Redis,
// the other commands were done.
type CommandError struct{ Err error }

func (e *CommandError) Error() string {
	return "holdfast: a command of the transaction failed, the others were done: " + e.Err.Error()
}

func (e *CommandError) Unwrap() error { return e.Err }

// notSentError marks the error of an attempt whose request was not sent.
type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// outcome is what the error of one attempt says about the request.
type outcome int

const (
	answered outcome = iota // it is the request's result
	refused                 // the same, unless an earlier attempt is in doubt
	notNow                  // nothing was done, and the node may do it in a moment
	notHere                 // nothing was done, and another node may do it
	inDoubt                 // the node can't tell whether it was done
	noAnswer                // the node may have done it, and is silent
)

var outcomes = map[string]outcome{
	"OOM": refused, "MISCONF": refused, "ONCEFULL": refused,
	"NOPERM": refused, "NOAUTH": refused, "WRONGPASS": refused,
	"BUSY": notNow, "UNBLOCKED": notNow, "LOADING": notNow,
	"TRYAGAIN": notHere, "CLUSTERDOWN": notHere, "MOVED": notHere,
	"INDOUBT": inDoubt,
}

// replyOf returns the text of the server's error, or of its cause if a transaction was refused.
// It is empty for all other errors.
func replyOf(err error) string {
	reply, isReply := errors.AsType[redis.Error](err)
	if !isReply || isUnknown(err) || has[*CommandError](err) {
		return ""
	}
	return strings.TrimPrefix(reply.Error(), "EXECABORT Transaction discarded because of: ")
}

// isUnanswered reports whether a request has ended because no node has answered it in time.
func isUnanswered(err error) bool { return errors.Is(err, ErrNotDone) || isUnknown(err) }

func isUnknown(err error) bool { return has[*UnknownError](err) }

// has reports whether the error is or wraps an E.
func has[E error](err error) bool {
	_, isThere := errors.AsType[E](err)
	return isThere
}

func firstWord(err error) string {
	word, _, _ := strings.Cut(replyOf(err), " ")
	return word
}

func outcomeOf(err error) outcome {
	switch {
	case err == nil, errors.Is(err, redis.Nil), has[*CommandError](err):
		return answered
	case strings.HasPrefix(err.Error(), "redis: can't marshal"): // an argument of the wrong type
		return answered
	case strings.HasPrefix(replyOf(err), "ERR max number of clients reached"):
		return notHere
	case replyOf(err) != "":
		return outcomes[firstWord(err)]
	case has[notSentError](err):
		return notHere
	}
	return noAnswer
}
