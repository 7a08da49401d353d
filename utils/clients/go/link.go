package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// An attempt is either sent or given up, whichever comes first.
const (
	stageOpen int32 = iota
	stageSent
	stageGivenUp
)

// link is the way of one attempt. It knows whether the request was sent: the errors of go-redis don't
// tell that from a failed dial, login or wait for the pool.
type link struct {
	client *redis.Client
	stage  atomic.Int32
}

// firstOf is a request's first word. go-redis asks for its bytes when it writes the request.
type firstOf struct {
	link *link
	word string
}

func (f firstOf) String() string { return f.word }

func (f firstOf) MarshalBinary() ([]byte, error) {
	if !f.link.stage.CompareAndSwap(stageOpen, stageSent) {
		return nil, errors.New("holdfast: the attempt is given up")
	}
	return []byte(f.word), nil
}

// noted returns the command in a form that notes when it is sent.
func (l *link) noted(command []any) []any {
	return append([]any{firstOf{l, fmt.Sprintf("%s", command[0])}}, command[1:]...)
}

func (l *link) do(ctx context.Context, command ...any) *redis.Cmd {
	return l.client.Do(ctx, l.noted(command)...)
}

// end takes the attempt's error. Nothing is sent afterwards.
func (l *link) end(err error) error {
	if l.stage.CompareAndSwap(stageOpen, stageGivenUp) && outcomeOf(err) == noAnswer {
		return notSentError{err}
	}
	return err
}
