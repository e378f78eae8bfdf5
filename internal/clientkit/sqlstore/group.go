package sqlstore

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	// maxAlone is how many calls may be under way before further ones form a group. A group of one or two costs more than it saves.
	maxAlone = 3
	// maxGroupCalls keeps a statement short.
	maxGroupCalls = 64
	// groupPatience is how long a group waits for an earlier statement, which may be slow, locked or far away (E6).
	groupPatience = 5 * time.Millisecond
)

// call is the part of one caller in the statement of a group.
type call struct {
	q           *operation.Request
	name, token string
	result      []byte
}

// group has the calls that share one statement and one commit. A row is in it only once.
type group struct {
	calls map[string]call // by the name of the row
	sent  bool            // from then on, calls does not change
	turn  chan struct{}   // gets an item when the group need not wait any longer

	done   chan struct{} // is closed when the fields below are set
	fences map[string]int64
	err    error
}

// grouper forms the groups for one kind of statement. While the database keeps up, there are none.
type grouper struct {
	db *sql.DB
	// write gets the calls in the order of their names. It returns the fences of the rows that it has written.
	write func(context.Context, *sql.Conn, []call) (map[string]int64, error)
	limit time.Duration // for write

	mu       sync.Mutex
	underWay int    // calls that go alone, and those of sealed groups
	open     *group // takes further calls; nil if there is none
}

// join adds the call to a group. If it returns nil, the caller sends its own statement, and then calls ended.
func (r *grouper) join(c call) *group {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil && r.underWay >= maxAlone {
		r.open = &group{calls: map[string]call{}, turn: make(chan struct{}, 1), done: make(chan struct{})}
		go r.send(r.open)
	}
	g := r.open
	if g == nil || g.calls[c.name].q != nil {
		r.underWay++
		return nil
	}
	if g.calls[c.name] = c; len(g.calls) == maxGroupCalls {
		r.open = nil
		g.start()
	}
	return g
}

// ended gives the open group its turn when few calls are left.
func (r *grouper) ended(calls int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.underWay -= calls; r.underWay < maxAlone && r.open != nil {
		r.open.start()
	}
}

func (g *group) start() {
	select {
	case g.turn <- struct{}{}:
	default:
	}
}

// await returns the fence of the call's row, or 0 if the group has not confirmed the row. If sent is false, it never writes the row.
func (r *grouper) await(ctx context.Context, g *group, c call) (fence int64, sent bool, err error) {
	select {
	case <-g.done:
		return g.fences[c.name], g.sent, g.err
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if g.sent {
		return 0, true, ctx.Err()
	}
	delete(g.calls, c.name)
	return 0, false, Unsent(ctx, ctx.Err())
}

// send uses no caller's context, because one caller that leaves must not fail the others.
func (r *grouper) send(g *group) {
	defer close(g.done)
	select {
	case <-g.turn:
	case <-time.After(groupPatience):
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(r.limit, operation.DefaultTimeout))
	defer cancel()
	conn, err := r.db.Conn(ctx) // the group grows while all connections are in use
	calls := r.seal(g, err == nil)
	defer r.ended(len(calls))
	if err != nil {
		g.err = Unsent(ctx, err)
		return
	}
	defer conn.Close()
	if len(calls) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), r.limit)
		defer cancel()
		g.fences, g.err = r.write(ctx, conn, calls)
	}
}

// seal returns the calls of a group, which then takes no more. All groups write rows in the same order, so two cannot deadlock.
func (r *grouper) seal(g *group, sent bool) []call {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.underWay += len(g.calls)
	if g.sent = sent; r.open == g {
		r.open = nil
	}
	return slices.SortedFunc(maps.Values(g.calls), func(a, b call) int { return strings.Compare(a.name, b.name) })
}
