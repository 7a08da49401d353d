package holdfast

import (
	"context"
	"time"
)

const (
	pageSize = 1000
	// A node that is cut off says so only when a wait is over, so each one is short.
	longestBlock = time.Second
)

// Entry is what a key is from one revision on.
type Entry struct {
	Key      string
	Value    string
	Deleted  bool // or expired
	Revision int64
}

// Update has the changes of one revision, and so never a part of a transaction.
type Update struct {
	Revision int64 // where to go on from
	Entries  []Entry
	Reset    bool // these are all keys that there are: forget the others
}

// Apply brings a copy of the keys up to this revision.
func (u Update) Apply(values map[string]string) {
	if u.Reset {
		clear(values)
	}
	for _, entry := range u.Entries {
		if entry.Deleted {
			delete(values, entry.Key)
		} else {
			values[entry.Key] = entry.Value
		}
	}
}

// KeepHistory makes the history of the keys with this prefix, or changes for how long it remembers.
// mostBytes limits its size; 0 leaves that to the server. It needs the right to HISTORY KEEP.
func (c *Client) KeepHistory(ctx context.Context, prefix string, keep time.Duration, mostBytes int64) error {
	command := []any{"HISTORY", "KEEP", prefix, millisUp(keep)}
	if mostBytes != 0 {
		command = append(command, "BYTES", mostBytes)
	}
	return c.Plain(ctx, command...).Err()
}

// Follow calls handle with each change of the keys that have this prefix, once and in order. The
// prefix is that of a history (HISTORY KEEP), or begins with it.
//
// It begins after the given revision; with 0, by an update that has all keys and Reset. Another such
// update comes whenever the history has lost the place. Once a node has answered, Follow goes on
// trying for as long as none does. It returns the error of handle, of the context or of the server.
func (c *Client) Follow(ctx context.Context, prefix string, after int64, handle func(Update) error) error {
	if after == 0 {
		return c.follow(ctx, prefix, nil, handle)
	}
	return c.follow(ctx, prefix, []any{"AFTER", after}, handle)
}

// FollowFromNow is Follow from behind the newest revision on.
func (c *Client) FollowFromNow(ctx context.Context, prefix string, handle func(Update) error) error {
	now, err := c.Plain(ctx, "CHANGES", prefix, "AFTER", "NOW").Slice()
	if err != nil {
		return err
	}
	return c.follow(ctx, prefix, []any{"AFTER", now[0]}, handle)
}

// FollowSince is Follow from this time on.
func (c *Client) FollowSince(ctx context.Context, prefix string, since time.Time, handle func(Update) error) error {
	return c.follow(ctx, prefix, []any{"SINCE", since.UnixMilli()}, handle)
}

// follow begins at the place that these words of CHANGES name; without them, with all keys.
func (c *Client) follow(ctx context.Context, prefix string, place []any, handle func(Update) error) error {
	wasAnswered := false
	for ctx.Err() == nil {
		var cursor int64
		var updates []Update
		var err error
		if place != nil {
			cursor, updates, err = c.changes(ctx, prefix, place)
		} else {
			cursor, updates, err = c.allKeys(ctx, prefix)
		}
		switch {
		case err == nil:
			place = []any{"AFTER", cursor}
		case firstWord(err) == "GONE":
			place = nil
		case !wasAnswered || c.nodes.isClosed() || !isUnanswered(err):
			return err
		}
		wasAnswered = true
		for _, update := range updates {
			if err := handle(update); err != nil {
				return err
			}
		}
		if err != nil {
			sleep(ctx, firstPause)
		}
	}
	return ctx.Err()
}

// allKeys reads all pages as of one revision.
func (c *Client) allKeys(ctx context.Context, prefix string) (int64, []Update, error) {
	all := Update{Reset: true}
	var next []any
	for {
		reply, err := c.Plain(ctx, append([]any{"RANGE", prefix, "LIMIT", pageSize + 1}, next...)...).Slice()
		if err != nil {
			return 0, nil, err
		}
		if next == nil {
			all.Revision = reply[0].(int64)
		}
		keys := reply[2].([]any)
		for _, key := range keys[:min(len(keys), pageSize)] {
			all.Entries = append(all.Entries, entryOf(key.([]any)))
		}
		if len(keys) <= pageSize {
			return all.Revision, []Update{all}, nil
		}
		next = []any{"FROM", keys[pageSize].([]any)[0], "REV", all.Revision}
	}
}

func (c *Client) changes(ctx context.Context, prefix string, place []any) (int64, []Update, error) {
	block := max(min(longestBlock, c.answer/5).Milliseconds(), 1)
	reply, err := c.Plain(ctx, "CHANGES", prefix, place[0], place[1], "LIMIT", pageSize, "BLOCK", block).Slice()
	if err != nil {
		return 0, nil, err
	}
	var updates []Update
	for _, change := range reply[1].([]any) {
		entry := entryOf(change.([]any)[1:]) // after the kind of change
		if len(updates) == 0 || updates[len(updates)-1].Revision != entry.Revision {
			updates = append(updates, Update{Revision: entry.Revision})
		}
		last := &updates[len(updates)-1]
		last.Entries = append(last.Entries, entry)
	}
	return reply[0].(int64), updates, nil
}

// entryOf reads a name, a value and a revision.
func entryOf(fields []any) Entry {
	value, exists := fields[1].(string)
	return Entry{Key: fields[0].(string), Value: value, Deleted: !exists, Revision: fields[2].(int64)}
}
