package server

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func onDisk(s *setup) { s.results.OnDisk = true }

// completeOnDisk completes operations, whose results are "result of" and their key, and moves them to disk.
func (l *lab) completeOnDisk(p *peer, keys ...string) {
	l.t.Helper()
	before := l.eng.ResultStatus().Records
	for _, key := range keys {
		require.Contains(l.t, p.do("IDEM", key, "BEGIN", "f", "me", "600000"), "acquired")
		require.Contains(l.t, p.do("IDEM", key, "COMPLETE", "f", "me", "result of "+key), "1")
	}
	eventually(l.t, "no other snapshot runs", func() bool { return strings.Contains(p.do("BGREWRITEAOF"), "started") })
	eventually(l.t, "the checkpoint ends", func() bool { return !l.eng.Snapshots.Status().Running })
	require.EqualValues(l.t, len(keys), l.eng.ResultStatus().Records-before)
}

// slowReads makes reads of result files wait until release is called.
func (l *lab) slowReads() (entered <-chan struct{}, release func()) {
	in, out := make(chan struct{}, 100), make(chan struct{})
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.DirName, Sticky: true, Before: func() {
		select {
		case in <- struct{}{}:
		default:
		}
		<-out
	}})
	release = sync.OnceFunc(func() { close(out) })
	l.t.Cleanup(release)
	return in, release
}

// All keys are in one slot, so they also have one lock.
func TestNobodyWaitsForTheReadsOfOthers(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, onDisk)
		p := l.dial()
		p.do("SELECT", "1")
		l.completeOnDisk(p, "{t}1")
		p.do("SELECT", "0")
		l.completeOnDisk(p, "{t}a", "{t}b")
		entered, release := l.slowReads()
		requests := []string{
			"IDEM {t}a BEGIN f other 1000\r\nPING\r\n",
			"MULTI\r\nSELECT 1\r\nIDEM {t}1 BEGIN f other 1000\r\nEXEC\r\nPING\r\n",
			"EVAL \"return redis.call('GET',KEYS[1])\" 1 {t}a\r\nPING\r\n",
			"GET {t}b\r\nPING\r\n",
		}
		var waiting []*peer
		for _, text := range requests {
			w := l.dial()
			w.send(text)
			<-entered
			waiting = append(waiting, w)
		}
		require.Contains(t, p.do("IDEM", "{t}new", "BEGIN", "f", "me", "1000"), "acquired")
		for _, name := range []string{"EXISTS", "TYPE", "PTTL", "TOUCH"} {
			require.NotContains(t, p.do(name, "{t}a"), "-", name)
		}
		require.Contains(t, p.do("IDEM", "SCAN", "0", "STATE", "completed", "COUNT", "100000"), "{t}a")
		p.do("DEL", "{t}b")
		p.do("SET", "{t}b", "newer")
		release()
		for i, want := range []string{"result of {t}a", "result of {t}1", "result of {t}a", "newer"} {
			got := ""
			for !strings.Contains(got, "PONG") {
				got += waiting[i].reply()
			}
			require.Contains(t, got, want)
		}
		require.EqualValues(t, len(requests), l.eng.ResultStatus().Reads, "each has read once")
	})
}

// inPageCache is onDisk with real files. It skips the test if they cannot be read without waiting.
func inPageCache(t *testing.T) func(s *setup) {
	f, err := vfs.OS().Create(t.TempDir() + "/probe")
	require.NoError(t, err)
	defer f.Close()
	if _, err := vfs.ReadCached(f, make([]byte, 1), 0); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("this file system cannot read without waiting")
	}
	return func(s *setup) { s.results.OnDisk, s.realDir = true, t.TempDir() }
}

func TestReplayFromThePageCacheAllocatesNothing(t *testing.T) {
	l := serve(t, variants()[0], inPageCache(t))
	l.completeOnDisk(l.dial(), "a", "longer")
	m, pipeline := l.session(), []byte(wire("IDEM", "longer", "BEGIN", "f", "me", "1000")+wire("IDEM", "a", "BEGIN", "f", "me", "1000"))
	const want = "*2\r\n$9\r\ncompleted\r\n$16\r\nresult of longer\r\n*2\r\n$9\r\ncompleted\r\n$11\r\nresult of a\r\n"
	allocations := testing.AllocsPerRun(500, func() {
		if m.Feed(pipeline) != nil || m.Commit() != nil || string(m.Output()) != want {
			t.Fatal("another reply")
		}
	})
	if !raceEnabled { // it makes a sync.Pool forget
		require.Zero(t, allocations)
	}
}

// The memory for a record from the page cache serves one request after the other. A script, and those who wait for it, keep theirs.
func TestWaitingRequestsKeepTheirRecords(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, inPageCache(t))
		p, keys := l.dial(), []string{"a", "b", "c", "d", "e", "f"}
		l.completeOnDisk(p, append(keys, "first", "script")...)
		for range 2 { // the first read opens the file
			require.Contains(t, p.do("GET", "first"), "result of first")
		}
		p.send(wire("EVAL", untilSignal+"return redis.call('GET', KEYS[1])", "1", "script"))
		l.suspended(t)
		var waiting []*peer
		for _, key := range keys {
			waiting = append(waiting, l.dial())
			waiting[len(waiting)-1].send(wire("IDEM", key, "BEGIN", "f", "other", "1000"))
		}
		reads := int64(3 + len(keys))
		eventually(t, "all have read", func() bool { return l.eng.ResultStatus().Reads == reads })
		l.signal()
		require.Contains(t, p.reply(), "result of script")
		for i, key := range keys {
			waiting[i].expect("*2\r\n$9\r\ncompleted\r\n$11\r\nresult of " + key + "\r\n")
		}
		require.Equal(t, reads, l.eng.ResultStatus().Reads, "each has read once")
	})
}

func TestUnreadableRecordIsAnError(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, onDisk)
		p := l.dial()
		l.completeOnDisk(p, "k")
		p.do("SET", "copy", "untouched")
		whole, last := p.do("GET", "k"), l.eng.Last()
		l.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: results.DirName, Sticky: true, Err: syscall.EIO})
		for _, text := range []string{
			"IDEM k BEGIN f me 1000", "IDEM k COMPLETE f me other", "IDEM k RUN 1000 INCR n", "IDEM k AWAIT f 0", "IDEM k INFO", "DEDUP k CLAIM 1000",
			"ONCE k 1000", "GET k", "MGET copy k", "GETDEL k", "GETEX k PERSIST", "SET k v GET", "APPEND k x", "SETRANGE k 0 x", "SETBIT k 1 1", "PERSIST k",
			"DUMP k", "RENAME k copy", "COPY k copy REPLACE", "MOVE k 1", "BITOP NOT copy k", "PFMERGE new k",
		} {
			reply := p.do(strings.Fields(text)...)
			require.Contains(t, reply, "-UNREADABLE", text)
			require.Contains(t, reply, "results/res-00000001.hres", text)
		}
		require.Contains(t, p.do("EVAL", "return redis.call('IDEM','k','BEGIN','f','me','1000')", "0"), "-UNREADABLE", "an undeclared key")
		require.Equal(t, "+OK", p.do("SAVE"), "its file has a placeholder")
		require.Equal(t, last, l.eng.Last(), "nothing was written")
		require.Contains(t, p.do("INFO", "hapax"), "result_read_errors:23\r\n")
		l.fs.Clear()
		require.Equal(t, whole, p.do("GET", "k"))
		require.Equal(t, whole, p.do("EVAL", "return redis.call('GET','k')", "0"))
		require.NoError(t, l.eng.Store.Check())
	})
}

// A client can store the bytes of a reference, but gets only these bytes back.
func TestReferenceCannotBeForged(t *testing.T) {
	l := serve(t, variants()[0], onDisk)
	p := l.dial()
	l.completeOnDisk(p, "k")
	key := shard.MakeKey([]byte("k"))
	ref, found := l.eng.Store.RefOf(0, &key, 0)
	require.True(t, found)
	forged := string(ref.Append(nil))
	p.do("SET", "k", forged, "KEEPTTL")
	l.completeOnDisk(p, "other")
	require.Contains(t, p.do("GET", "k"), forged)
	require.Contains(t, p.do("IDEM", "k", "BEGIN", "f", "me", "1000"), "BADRECORD")
}

func TestRecordsOnDiskAreProtected(t *testing.T) {
	l := serve(t, variants()[0], onDisk, tuned(func(t *session.Tunables) { t.Protection = command.ProtectRecords }))
	p := l.dial()
	l.completeOnDisk(p, "k")
	for _, text := range []string{"DEL k", "SET k v", "PEXPIRE k 1", "FLUSHALL"} {
		require.True(t, strings.HasPrefix(p.do(strings.Fields(text)...), "-"), text)
	}
	require.Contains(t, p.do("DUMP", "k"), "no DUMP")
}

// SAVE must not take a checkpoint for the snapshot that it waits for.
func TestSaveBehindACheckpoint(t *testing.T) {
	l := serve(t, variants()[0], onDisk)
	p, other := l.dial(), l.dial()
	l.completeOnDisk(p, "k")
	for i := range 10 {
		_, err := l.eng.Snapshots.Start(cause.Growth)
		require.NoError(t, err)
		saved := l.eng.Snapshots.Status().LastSaved
		p.send("SAVE\r\n")
		other.do("BGREWRITEAOF")
		p.expect("+OK\r\n")
		require.Greater(t, l.eng.Snapshots.Status().LastSaved, saved, fmt.Sprint("round ", i))
		eventually(t, "all snapshots end", func() bool {
			return !l.srv.snaps.View().RewriteScheduled && !l.eng.Snapshots.Status().Running
		})
	}
}

// A backup script sends BGSAVE, waits until INFO shows no save or until LASTSAVE changes, and copies the newest file.
func TestBgSaveBehindACheckpoint(t *testing.T) {
	l := serve(t, variants()[0], onDisk)
	p := l.dial()
	l.completeOnDisk(p, "k")
	for _, c := range []struct {
		cause   cause.Cause
		request string
	}{
		{cause.Growth, "BGSAVE"}, {cause.Expired, "BGSAVE SCHEDULE"}, {cause.Damage, "BGSAVE"},
	} {
		held := make(chan struct{})
		release := sync.OnceFunc(func() { close(held) })
		t.Cleanup(release)
		l.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: ".hcheck", Before: func() { <-held }})
		checkpoint, err := l.eng.Snapshots.Start(c.cause)
		require.NoError(t, err)
		saves := func() bool { return strings.Contains(p.do("INFO", "persistence"), "rdb_bgsave_in_progress:1") }
		require.False(t, saves(), c)

		require.Contains(t, p.do(strings.Fields(c.request)...), "Background saving started", c)
		require.Contains(t, p.do("BGSAVE", "CANCEL"), "saving cancelled")
		require.False(t, saves(), c)
		require.Contains(t, p.do(strings.Fields(c.request)...), "Background saving started", c)
		require.Contains(t, p.do("BGSAVE"), "already in progress")
		require.True(t, saves(), c)
		release()
		eventually(t, "the save ends", func() bool { return !saves() })
		require.Equal(t, checkpoint+1, l.eng.Snapshots.Status().LastSaved, c)
	}
}
