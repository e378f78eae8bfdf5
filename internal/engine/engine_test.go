package engine

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const startMilli = 1_800_000_000_000

// lines collects what an engine logged.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) logf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, fmt.Sprintf(format, args...))
}

func (l *lines) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.all, "\n")
}

func options(fs vfs.FS, src clock.Source) Options {
	return Options{FS: fs, Dir: "data", Log: true, Shards: 4, Databases: 16,
		SegmentBytes: 64 << 10, Clock: clock.New(src, nil)}
}

func opened(t *testing.T, o Options) *Engine {
	t.Helper()
	e, err := Open(o)
	require.NoError(t, err)
	require.NoError(t, e.Recover())
	return e
}

func put(t *testing.T, e *Engine, key, value string, deadlineMilli int64) journal.LSN {
	t.Helper()
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	k := shard.MakeKey([]byte(key))
	tx.LockKeys([]shard.Key{k})
	require.NoError(t, tx.Put(&k, shard.Value{Bytes: []byte(value), DeadlineMilli: deadlineMilli}))
	tx.End()
	return tx.Observed()
}

func get(e *Engine, key string) (value string, deadlineMilli int64, ok bool) {
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	k := shard.MakeKey([]byte(key))
	tx.LockKeys([]shard.Key{k})
	defer tx.End()
	v, ok := tx.Get(&k)
	return string(v.Bytes), v.DeadlineMilli, ok
}

func TestCommittedSurvivesAPowerCutWithItsDeadline(t *testing.T) {
	for seed := range uint64(20) {
		fs := vfstest.NewMem()
		e := opened(t, options(fs, clock.NewManual(startMilli)))
		put(t, e, "a", "1", startMilli+5000)
		require.NoError(t, e.Log().Commit(put(t, e, "b", "2", 0)))
		put(t, e, "c", "unanswered", 0)

		back := opened(t, options(fs.Crash(seed), clock.NewManual(startMilli)))
		value, deadlineMilli, ok := get(back, "a")
		require.True(t, ok)
		require.Equal(t, "1", value)
		require.EqualValues(t, startMilli+5000, deadlineMilli)
		value, deadlineMilli, ok = get(back, "b")
		require.True(t, ok)
		require.Equal(t, "2", value)
		require.Zero(t, deadlineMilli)
		require.NoError(t, back.Close())
	}
}

func TestTimeGoesOnWhereTheLogStopped(t *testing.T) {
	fs := vfstest.NewMem()
	e := opened(t, options(fs, clock.NewManual(startMilli)))
	put(t, e, "a", "1", 0)
	require.NoError(t, e.Log().Commit(e.Last()))

	// After the restart, the machine's clock is an hour behind (I10).
	back := opened(t, options(fs.Crash(0), clock.NewManual(startMilli-3_600_000)))
	require.GreaterOrEqual(t, back.Clock.NowMilli(), int64(startMilli))
	require.NoError(t, back.Close())
}

func TestTimeGoesOnWhereAnOrderlyStopLeftIt(t *testing.T) {
	fs, src := vfstest.NewMem(), clock.NewManual(startMilli)
	e := opened(t, options(fs, src))
	src.AdvanceMilli(5000)
	require.NoError(t, e.Close())
	back := opened(t, options(fs, clock.NewManual(startMilli-3_600_000)))
	require.GreaterOrEqual(t, back.Clock.NowMilli(), int64(startMilli+5000))
	require.NoError(t, back.Close())
}

func TestExpiryOnceSeenStaysSeen(t *testing.T) {
	fs := vfstest.NewMem()
	src := clock.NewManual(startMilli)
	e := opened(t, options(fs, src))
	require.NoError(t, e.Log().Commit(put(t, e, "a", "1", startMilli+1000)))
	src.AdvanceMilli(1000)

	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	k := shard.MakeKey([]byte("a"))
	tx.LockKeys([]shard.Key{k})
	_, ok := tx.Get(&k)
	tx.End()
	require.False(t, ok)
	require.Greater(t, tx.Observed(), e.Durable(), "the reply must wait for a record that carries T")
	require.NoError(t, e.Log().Commit(tx.Observed()))

	back := opened(t, options(fs.Crash(1), clock.NewManual(startMilli)))
	_, _, ok = get(back, "a")
	require.False(t, ok, "the key was reported gone before the crash")
	require.NoError(t, back.Close())
}

func TestSecondOpenerIsRefused(t *testing.T) {
	fs := vfstest.NewMem()
	e := opened(t, options(fs, clock.NewManual(startMilli)))
	_, err := Open(options(fs, clock.NewManual(startMilli)))
	require.ErrorIs(t, err, datadir.ErrInUse)
	require.NoError(t, e.Close())
	require.NoError(t, opened(t, options(fs, clock.NewManual(startMilli))).Close())
}

func TestMemoryOnlyTouchesNoFile(t *testing.T) {
	fs := vfstest.NewFaulty(vfstest.NewMem())
	var log lines
	o := options(fs, clock.NewManual(startMilli))
	o.Log, o.Logf = false, log.logf
	e := opened(t, o)
	lsn := put(t, e, "a", "1", 0)
	require.EqualValues(t, 1, lsn)
	require.Equal(t, lsn, e.Last())
	require.Equal(t, lsn, e.Durable())
	require.Zero(t, e.Synced())
	value, _, ok := get(e, "a")
	require.True(t, ok)
	require.Equal(t, "1", value)
	require.NoError(t, e.Close())
	require.Zero(t, fs.Changes())
	require.Empty(t, log.text())
}

func TestUnknownOpcodeStopsRecovery(t *testing.T) {
	fs := vfstest.NewMem()
	e := opened(t, options(fs, clock.NewManual(startMilli)))
	l := e.Log()
	l.Lock()
	lsn := l.Done(append(l.Next(startMilli), 250, 0))
	l.Unlock()
	require.NoError(t, l.Commit(lsn))
	require.NoError(t, e.Close())

	back, err := Open(options(fs, clock.NewManual(startMilli)))
	require.NoError(t, err)
	err = back.Recover()
	require.ErrorContains(t, err, "250")
	require.True(t, back.Loading(), "an incomplete store never serves")
	require.NoError(t, back.Close())
}

func TestReportTellsWhatWasFound(t *testing.T) {
	fs := vfstest.NewMem()
	e := opened(t, options(fs, clock.NewManual(startMilli)))
	for i := range 10 {
		put(t, e, fmt.Sprint(i), "x", 0)
	}
	require.NoError(t, e.Close())
	var log lines
	o := options(fs, clock.NewManual(startMilli))
	o.Logf = log.logf
	back := opened(t, o)
	require.Contains(t, log.text(), "ms: 10 records")
	require.False(t, back.Loading())
	done, total := back.Progress()
	require.Equal(t, total, done)
	require.Positive(t, total)
	require.NoError(t, back.Close())
}

// Recovery uses the codes of the registry, in whatever order a build lists them.
func TestIdempotencyPutIs53(t *testing.T) {
	require.EqualValues(t, 53, op.IdempotencyPut)
	require.EqualValues(t, 54, op.DedupPut)
}

func TestStoppedRecoveryChangesNothing(t *testing.T) {
	fs := vfstest.NewMem()
	e := opened(t, options(fs, clock.NewManual(startMilli)))
	put(t, e, "a", "1", 0)
	require.NoError(t, e.Close())

	faulty := vfstest.NewFaulty(fs)
	stopped, err := Open(options(faulty, clock.NewManual(startMilli)))
	require.NoError(t, err)
	faulty.Inject(vfstest.Fault{Op: vfstest.OpChange &^ vfstest.OpMkdir, Sticky: true, Err: errors.New("changed something")})
	stopped.StopRecovery()
	require.ErrorIs(t, stopped.Recover(), ErrStopped)
	require.True(t, stopped.Loading())
	require.NoError(t, stopped.Close())

	back := opened(t, options(fs, clock.NewManual(startMilli)))
	value, _, ok := get(back, "a")
	require.True(t, ok)
	require.Equal(t, "1", value)
	require.NoError(t, back.Close())
}

// The watchdog notices a sync that does not return.
func TestHangingSyncIsFatal(t *testing.T) {
	fs := vfstest.NewFaulty(vfstest.NewMem())
	o := options(fs, clock.System())
	given := make(chan error, 1)
	o.SyncReport, o.SyncFatal = time.Millisecond, 300*time.Millisecond
	o.Fatal = func(err error) { given <- err }
	e := opened(t, o)
	release := make(chan struct{})
	fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: "data/wal/wal-0000000000000001", Before: func() { <-release }})
	lsn := put(t, e, "a", "1", 0)
	committed := make(chan error, 1)
	go func() { committed <- e.Log().Commit(lsn) }()
	require.ErrorContains(t, <-given, "hanging")
	close(release)
	require.NoError(t, <-committed)
	require.NoError(t, e.Close())
}
