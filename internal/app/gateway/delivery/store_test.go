package delivery_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/server"
	"github.com/hapaxkv/hapax/internal/session"
)

// memoryServer is a Hapax server inside a synctest bubble. Unlike testserver.Steered it needs no process, whose start
// and round trips would take most of the time of these tests.
type memoryServer struct {
	sync.Mutex
	*server.Server
}

func startServer(t *testing.T) *memoryServer {
	eng, err := engine.Open(engine.Options{
		FS: vfstest.NewMem(), Dir: "/data", Log: true, SegmentBytes: 256 << 10, Inline: true,
		Shards: 1, Databases: 1, Clock: clock.New(bubbleClock{}, nil),
	})
	require.NoError(t, err)
	require.NoError(t, eng.Recover())
	s := &memoryServer{}
	s.Server, err = server.New(server.Options{IOLoops: 1, Version: "test"}, eng)
	require.NoError(t, err)
	s.NewSession().Tick()
	t.Cleanup(func() { require.NoError(t, eng.Close()) })
	return s
}

type bubbleClock struct{}

func (bubbleClock) Read() (wallNano, monoNano int64) {
	return time.Now().UnixNano(), time.Now().UnixNano()
}

func (s *memoryServer) dial(context.Context, string, string) (net.Conn, error) {
	s.Lock()
	defer s.Unlock()
	pipe, _ := net.Pipe()
	return &memoryConn{Conn: pipe, server: s, session: s.NewSession()}, nil
}

// memoryConn runs the requests during Write.
type memoryConn struct {
	net.Conn // only for its addresses
	server   *memoryServer
	session  *session.Direct
	replies  bytes.Buffer
}

func (c *memoryConn) Write(p []byte) (int, error) {
	c.server.Lock()
	defer c.server.Unlock()
	err := errors.Join(c.session.Feed(p), c.session.Commit())
	c.replies.Write(c.session.Output())
	return len(p), err
}

func (c *memoryConn) Read(p []byte) (int, error)       { return c.replies.Read(p) }
func (c *memoryConn) SetReadDeadline(time.Time) error  { return nil }
func (c *memoryConn) SetWriteDeadline(time.Time) error { return nil }

// fault runs before a call to the store. If it returns an error, the call fails without an effect.
type fault func(context.Context) error

var errNoAnswer = errors.New("the store does not answer")

// replyError is an error that a server has sent.
type replyError string

func (e replyError) Error() string { return string(e) }
func (replyError) RedisError()     {}

func failWith(err error) fault { return func(context.Context) error { return err } }

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// once lets only the first call meet the fault.
func once(f fault) fault {
	var first sync.Once
	return func(ctx context.Context) error {
		isFirst := false
		if first.Do(func() { isFirst = true }); isFirst {
			return f(ctx)
		}
		return nil
	}
}

// script has the faults between one gateway and the store. A fault is for the calls of a method, such as "Claim", or
// for those of a method about one route or event, such as "Claim e". It can also be for farGroup or for everything.
type script struct{ faults sync.Map }

const (
	everything = "everything"
	// farGroup is the group of the store that has the routes and the records of the events with "far" in their names.
	farGroup = "far"
)

func groupOf(name string) string {
	if strings.Contains(name, farGroup) {
		return farGroup
	}
	return ""
}

func (s *script) inject(calls string, f fault) { s.faults.Store(calls, f) }

func (s *script) heal() { s.faults.Clear() }

func (s *script) before(ctx context.Context, method, about string) error {
	for _, calls := range []string{method + " " + about, method, groupOf(about), everything} {
		if f, ok := s.faults.Load(calls); ok {
			return f.(fault)(ctx)
		}
	}
	return nil
}

// scripted makes a call unless a fault stops it.
func scripted[T any](ctx context.Context, s *script, method, about string, call func() (T, error)) (none T, _ error) {
	if err := s.before(ctx, method, about); err != nil {
		return none, err
	}
	return call()
}

type scriptedInbox struct {
	inbox.Store
	*script
}

func (s scriptedInbox) GroupOfRoute(route string) string { return groupOf(route) }

func (s scriptedInbox) Heartbeat(ctx context.Context, routes ...string) error {
	if err := s.before(ctx, "Heartbeat", strings.Join(routes, " ")); err != nil {
		return err
	}
	return s.Store.Heartbeat(ctx, routes...)
}

func (s scriptedInbox) Backlogged(ctx context.Context, routes ...string) ([]string, error) {
	return scripted(ctx, s.script, "Backlogged", strings.Join(routes, " "), func() ([]string, error) { return s.Store.Backlogged(ctx, routes...) })
}

// Exchange has two more places for a fault: Reports is for a turn that has some, and Deliveries loses a reply that has some.
func (s scriptedInbox) Exchange(ctx context.Context, route string, t inbox.Turn) (inbox.Work, error) {
	method := "Exchange"
	if _, ok := s.faults.Load("Reports"); ok && len(t.Reports) > 0 {
		method = "Reports"
	}
	w, err := scripted(ctx, s.script, method, route, func() (inbox.Work, error) { return s.Store.Exchange(ctx, route, t) })
	if errors.Is(err, errRowsLocked) {
		return inbox.Work{Deferred: t.Reports}, nil
	} else if len(w.Deliveries) > 0 {
		return scripted(ctx, s.script, "Deliveries", route, func() (inbox.Work, error) { return w, err })
	}
	return w, err
}

// errRowsLocked makes a turn defer its reports, as PostgreSQL does.
var errRowsLocked = errors.New("the rows are locked")

func (s scriptedInbox) Tidy(ctx context.Context, route string, retention time.Duration) (int, error) {
	return scripted(ctx, s.script, "Tidy", route, func() (int, error) { return s.Store.Tidy(ctx, route, retention) })
}

// Routes returns those of the other group if farGroup fails.
func (s scriptedInbox) Routes(ctx context.Context) ([]inbox.Status, error) {
	all, err := scripted(ctx, s.script, "Routes", "", func() ([]inbox.Status, error) { return s.Store.Routes(ctx) })
	if f, ok := s.faults.Load(farGroup); ok && err == nil {
		return slices.DeleteFunc(all, func(s inbox.Status) bool { return groupOf(s.Route) == farGroup }), f.(fault)(ctx)
	}
	return all, err
}

func (s scriptedInbox) List(ctx context.Context, route string, f inbox.Filter, cursor string, limit int) ([]inbox.Entry, string, error) {
	if err := s.before(ctx, "List", route); err != nil {
		return nil, "", err
	}
	return s.Store.List(ctx, route, f, cursor, min(limit, 2)) // a page may be short
}

func (s scriptedInbox) Get(ctx context.Context, route, id string) (inbox.Entry, *inbox.Event, error) {
	if err := s.before(ctx, "Get", route); err != nil {
		return inbox.Entry{}, nil, err
	}
	return s.Store.Get(ctx, route, id)
}

func (s scriptedInbox) SetPaused(ctx context.Context, route string, paused bool) error {
	if err := s.before(ctx, "SetPaused", route); err != nil {
		return err
	}
	return s.Store.SetPaused(ctx, route, paused)
}

type scriptedValues struct {
	store.Values
	*script
}

func (s scriptedValues) Get(ctx context.Context, key string) ([]byte, error) {
	return scripted(ctx, s.script, "Values", "", func() ([]byte, error) { return s.Values.Get(ctx, key) })
}

type scriptedRecords struct {
	operation.Store
	*script
	eventOf func(key string) string
}

func (s scriptedRecords) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return scripted(ctx, s.script, "Claim", s.eventOf(q.Key), func() (operation.Record, error) { return s.Store.Claim(ctx, q, a) })
}

func (s scriptedRecords) Look(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	return scripted(ctx, s.script, "Look", s.eventOf(q.Key), func() (operation.Record, error) { return s.Store.Look(ctx, q, a) })
}

func (s scriptedRecords) Renew(ctx context.Context, q *operation.Request, own operation.Record, lease time.Duration) error {
	if err := s.before(ctx, "Renew", s.eventOf(q.Key)); err != nil {
		return err
	}
	return s.Store.Renew(ctx, q, own, lease)
}

func (s scriptedRecords) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	if err := s.before(ctx, "Complete", s.eventOf(q.Key)); err != nil {
		return err
	}
	return s.Store.Complete(ctx, q, own, result)
}

func (s scriptedRecords) Release(ctx context.Context, q *operation.Request, own operation.Record) error {
	if err := s.before(ctx, "Release", s.eventOf(q.Key)); err != nil {
		return err
	}
	return s.Store.Release(ctx, q, own)
}
