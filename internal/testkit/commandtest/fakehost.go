package commandtest

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/base/latency"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// HostMilli is the time of the fake server.
const HostMilli = 1_700_000_000_123

// FakeHost is a server with fixed answers that records its calls.
type FakeHost struct {
	sess      *command.Session
	Clients   []command.ClientInfo
	Users     *acl.Users
	Enforced  int   // calls of Enforce
	FileErr   error // of aclfile
	Config    [][2]string
	Report    command.Stats
	SyncedLSN journal.LSN
	Debug     bool

	Killed    []int64
	Unblocked []int64
	WithError bool
	Pauses    []FakePause
	SetPairs  [][2]string
	Resets    int
	Warnings  []string
	purges    int
	Stops     []command.ShutdownMode
	Refused   bool
	SleptMS   int64

	Room                 *int // nil: no limit
	NoDeletes            error
	StartErr, OverErr    error
	OverTo               int64
	Scheduled            []cause.Cause
	Cancels, Unscheduled int
	queued               *command.Multi

	*hub.Hub  // harnesses with the same hub send each other messages
	inbox     [][]byte
	Tracking  *tracking.Table
	SlowLog   latency.SlowLog
	Delays    latency.Events
	Delivered map[int64]string // what other goroutines sent to each connection
}

func (f *FakeHost) Each(do func(*command.ClientInfo)) {
	for i := range f.Clients {
		do(&f.Clients[i])
	}
}

func (f *FakeHost) Own() command.ClientInfo {
	for _, ci := range f.Clients {
		if ci.ID == f.sess.ID {
			return ci
		}
	}
	return command.ClientInfo{ID: f.sess.ID}
}

func (f *FakeHost) Kill(ids []int64, self int64) int {
	for _, id := range ids {
		if id == self {
			panic("a handler closes its own connection by CloseAfter")
		}
	}
	f.Killed = append(f.Killed, ids...)
	return len(ids)
}

func (f *FakeHost) Unblock(id int64, withError bool) bool {
	f.Unblocked, f.WithError = append(f.Unblocked, id), withError
	return id == 7
}

// FakePause is a call of Pause. Unpause is one without values.
type FakePause struct {
	UntilMilli int64
	All        bool
}

func (f *FakeHost) Pause(untilMilli int64, all bool) {
	f.Pauses = append(f.Pauses, FakePause{untilMilli, all})
}
func (f *FakeHost) Unpause()       { f.Pauses = append(f.Pauses, FakePause{}) }
func (f *FakeHost) Monitor() error { f.sess.Monitor = true; return nil }
func (f *FakeHost) Unmonitor()     { f.sess.Monitor = false }

func (f *FakeHost) Login(name, password string) bool {
	user := f.Users.Login(name, password)
	if user != nil {
		f.sess.User, f.sess.Authenticated = user, true
	}
	return user != nil
}

func (f *FakeHost) Enforce()         { f.Enforced++ }
func (f *FakeHost) LoadUsers() error { return f.FileErr }
func (f *FakeHost) SaveUsers() error { return f.FileErr }

func (f *FakeHost) Get(patterns []string) (found [][2]string) {
	for _, kv := range f.Config {
		for _, p := range patterns {
			if glob.Match([]byte(p), []byte(kv[0])) {
				found = append(found, kv)
				break
			}
		}
	}
	return found
}

func (f *FakeHost) Set(pairs [][2]string) error {
	if pairs[0][0] == "bad" {
		return command.Error("ERR no")
	}
	f.SetPairs = pairs
	return nil
}

func (f *FakeHost) Rewrite() error {
	return command.Error("ERR The server is running without a config file")
}
func (f *FakeHost) ResetStats()             { f.Resets++ }
func (f *FakeHost) Warn(text string)        { f.Warnings = append(f.Warnings, text) }
func (f *FakeHost) WarnOfSweep(text string) { f.Warn(text) }
func (f *FakeHost) PurgeMemory()            { f.purges++ }
func (f *FakeHost) Stats() *command.Stats   { s := f.Report; return &s }

func (f *FakeHost) Shutdown(m command.ShutdownMode) (func() bool, error) {
	if m.Abort {
		return nil, command.Error("ERR No shutdown in progress.")
	}
	f.Stops = append(f.Stops, m)
	return func() bool { return f.Refused }, nil
}

func (f *FakeHost) ToGrow(bytes int) error {
	if f.Room != nil && bytes > *f.Room {
		return command.Error("MISCONF no room")
	}
	return nil
}

func (f *FakeHost) ToDelete(int) error { return f.NoDeletes }
func (f *FakeHost) ToFinish(int) error { return f.NoDeletes }

func (f *FakeHost) View() command.SnapshotView { return f.Report.Snapshot.SnapshotView }

func (f *FakeHost) Start(why cause.Cause) (int64, error) {
	v := &f.Report.Snapshot.SnapshotView
	if f.StartErr != nil {
		return 0, f.StartErr
	}
	if v.Running != cause.None {
		return 0, command.ErrSnapshotRunning
	}
	v.Running, v.Started = why, v.Started+1
	return v.Started, nil
}

func (f *FakeHost) Schedule(why cause.Cause) (number int64) {
	f.Scheduled = append(f.Scheduled, why)
	return f.View().Started + 1
}

func (f *FakeHost) Cancel()     { f.Cancels++ }
func (f *FakeHost) Unschedule() { f.Unscheduled++ }

func (f *FakeHost) Over(number int64) (bool, error) {
	return f.OverTo >= number, f.OverErr
}

func (f *FakeHost) Purged(request int64) (bool, error) { return f.Over(request) }

func (f *FakeHost) SleepMilli(ms int64) { f.SleptMS += ms }
func (f *FakeHost) DebugEnabled() bool  { return f.Debug }
func (f *FakeHost) UnixMicro() int64    { return HostMilli*1000 + 456 }
func (f *FakeHost) StampMicro() int64   { return f.UnixMicro() }
func (f *FakeHost) Synced() journal.LSN { return f.SyncedLSN }
func (f *FakeHost) Last() journal.LSN   { return f.Report.Log.LastLSN }

// Host connects the harness to a fake server.
func (h *Harness) Host() *FakeHost {
	f := &FakeHost{sess: &h.Sess, Hub: &hub.Hub{}, Delivered: map[int64]string{}, Users: acl.NewUsers(h.Ctx.Table.Catalog()), FileErr: command.ErrNoUsersFile}
	h.Sess.User = f.Users.Default
	f.track(h)
	h.Ctx.Host = command.Host{
		Outages: h.Ctx.Outages, Challenges: h.Ctx.Challenges,
		Clients: f, Access: f, Config: f, Process: f, Snapshots: f, Log: f, Room: f, Transactions: f, PubSub: f,
		Users: f.Users, Tracking: f.Tracking, SlowLog: &f.SlowLog, Delays: &f.Delays, Databases: 16, Random64: func() uint64 { return 4 },
	}
	return f
}

// Reply runs a command and reads its reply.
func (h *Harness) Reply(args ...string) any {
	h.TB.Helper()
	h.Run(Args(args...))
	return h.Read()
}

// Replies runs a command that replies once for each of its arguments.
func (h *Harness) Replies(args ...string) []any {
	h.TB.Helper()
	h.Run(Args(args...))
	return readAll(h.TB, h.Out.Buf)
}

// Read returns the only reply in the buffer, or nil if the buffer is empty.
func (h *Harness) Read() any {
	h.TB.Helper()
	switch replies := readAll(h.TB, h.Out.Buf); len(replies) {
	case 0:
		return nil
	case 1:
		return replies[0]
	}
	h.TB.Fatalf("more than one reply: %q", h.Out.Buf)
	return nil
}

func readAll(t testing.TB, b []byte) (replies []any) {
	in := bufio.NewReader(bytes.NewReader(b))
	for {
		if _, err := in.Peek(1); err != nil {
			return replies
		}
		replies = append(replies, ReadReply(t, in))
	}
}

// Proto changes the protocol version of the session.
func (h *Harness) Proto(version int) { h.Ctx.SetProto(version) }

func (f *FakeHost) Exec(m *command.Multi) error { f.queued = m; return nil }

func (f *FakeHost) Watch(key []byte) error { return nil }
func (f *FakeHost) Unwatch()               {}

// Woken calls Done of the command that just blocked.
func (h *Harness) Woken(why command.Wake) any {
	h.TB.Helper()
	require.NotNil(h.TB, h.Ctx.Block)
	require.Empty(h.TB, h.Out.Buf, "a command that blocks has said nothing yet")
	out := resp.Writer{Proto: h.Out.Proto}
	if err := h.Ctx.Block.Done(&out, why); err != nil {
		require.Empty(h.TB, out.Buf, "an error is the whole reply")
		return ReplyError(err.Error())
	}
	return ReadReply(h.TB, bufio.NewReader(bytes.NewReader(out.Buf)))
}

// track makes a Table that hears of the changes in the store. It knows the connection of the session
// and those in f.Clients.
func (f *FakeHost) track(h *Harness) {
	var slots shard.Slots
	f.Tracking = tracking.NewTable(&slots, func(id int64) tracking.Client {
		if id == f.sess.ID {
			return fakeClient{f, id, f.sess.Proto}
		}
		for _, ci := range f.Clients {
			if ci.ID == id {
				return fakeClient{f, id, ci.Resp}
			}
		}
		return nil
	})
	h.Store.Listen(&slots, func(tx *shard.Tx, changes []shard.Change) {
		var by *tracking.Cache
		if tx == h.Ctx.Tx {
			by = h.Sess.Cache
		}
		f.Tracking.Changed(changes, by, tx.Observed())
	})
}

// fakeClient is a connection that is subscribed to a channel.
type fakeClient struct {
	f     *FakeHost
	id    int64
	proto int
}

func (c fakeClient) Deliver(message []byte, _ journal.LSN) { c.f.Delivered[c.id] += string(message) }
func (c fakeClient) Proto() int                            { return c.proto }
func (c fakeClient) Subscribed() bool                      { return true }

// No client of a FakeHost takes it for a Sentinel.

func (f *FakeHost) NoteMasters()           {}
func (f *FakeHost) TakesForSentinel() bool { return false }
func (f *FakeHost) Asker() command.Asker   { return nil }
