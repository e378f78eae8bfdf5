package server

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
)

// A full disk: from the first refused write to the end of the reserve, and back.

const refusedForSpace = "-MISCONF Errors writing to the AOF file: "

func smallSegments(s *setup) { s.segment = 64 << 10 }

// until repeats a command until its reply begins with want.
func (m *mem) until(want string, args ...string) {
	m.t.Helper()
	for range 10_000 {
		if strings.HasPrefix(m.do(args...), want) {
			return
		}
	}
	require.Fail(m.t, "it never came to that", "%q: %s", args, want)
}

func TestFullDisk(t *testing.T) {
	l := newLab(t, smallSegments)
	m := l.session()
	long := strings.Repeat("v", 5000)
	for _, args := range [][]string{
		{"SET", "old", "1"}, {"SET", "long", long}, {"SET", "soon", "1", "PX", "1000"}, {"SET", "later", "1", "PX", "5000"},
	} {
		require.Equal(t, "+OK\r\n", m.do(args...))
	}
	require.Contains(t, m.do("IDEM", "op", "BEGIN", "fp", "me", "60000"), "acquired")
	held := claimed(t, m.do("DEDUP", "held", "CLAIM", "600000"))
	dropped := claimed(t, m.do("DEDUP", "dropped", "CLAIM", "600000"))
	l.fs.Full(true)
	m.until(refusedForSpace+"the log cannot grow", "SET", "k", long)
	m.Tick()
	require.Contains(t, l.logs.String(), "Refusing writes that could grow the data; results and deletes still work: MISCONF")

	last := l.eng.Last()
	for _, args := range [][]string{
		{"SET", "k", "2"}, {"INCR", "old"}, {"APPEND", "old", "x"}, {"MSET", "a", "1", "b", "2"}, {"GETSET", "old", "2"},
		{"RENAME", "long", "x"}, {"COPY", "long", "x"}, {"MOVE", "long", "1"},
		{"IDEM", "new", "BEGIN", "fp", "me", "1000"},
		{"ONCE", "new", "1000"}, {"LIMIT", "new", "1", "1000"},
		{"DEDUP", "new", "CLAIM", "1000"}, {"DEDUP", "held", "RENEW", held, "1000"},
	} {
		require.Contains(t, m.do(args...), refusedForSpace, "%q", args)
	}
	require.Equal(t, last, l.eng.Last(), "nothing was appended")
	require.Equal(t, "$1\r\n1\r\n", m.do("GET", "old"))
	require.Equal(t, "*1\r\n$7\r\npending\r\n", m.do("IDEM", "op", "BEGIN", "fp", "me", "1000"))
	require.Equal(t, "*2\r\n$8\r\ninflight\r\n:600000\r\n", m.do("DEDUP", "held", "CLAIM", "1000"))
	require.Equal(t, ":1\r\n", m.do("DEDUP", "dropped", "ABANDON", dropped), "as DEL")
	require.Equal(t, ":1\r\n", m.do("EXPIRE", "long", "100"))
	require.Equal(t, ":1\r\n", m.do("PERSIST", "long"))
	require.Equal(t, ":1\r\n", m.do("DEL", "k"))
	require.Equal(t, "$1\r\n1\r\n", m.do("GET", "soon"))
	l.clock.AdvanceMilli(1000)
	require.Equal(t, "$-1\r\n", m.do("GET", "soon"), "the reserve is for this too")

	// The reserve is used up.
	m.until(refusedForSpace+"the log has no disk space", "EXPIRE", "old", "100")
	m.Tick()
	require.Contains(t, l.logs.String(), "Refusing all writes, and no key expires: MISCONF")
	last = l.eng.Last()
	l.clock.AdvanceMilli(50_000)
	for _, args := range [][]string{
		{"IDEM", "op", "COMPLETE", "fp", "me", "result"}, {"DEDUP", "held", "ACCEPT", held},
		{"DEDUP", "held", "ABANDON", held}, {"DEL", "old"}, {"EXPIRE", "old", "1"}, {"FLUSHALL"}, {"SWAPDB", "0", "1"}, {"SET", "k", "1"}, {"RENAME", "old", "x"},
	} {
		require.Contains(t, m.do(args...), refusedForSpace, "%q", args)
	}
	require.Equal(t, "$1\r\n1\r\n", m.do("GET", "later"), "no key expires, because the log has no space for a record of it")
	require.Equal(t, ":4\r\n", m.do("TTL", "later"))
	require.Equal(t, "*1\r\n$7\r\npending\r\n", m.do("IDEM", "op", "BEGIN", "fp", "me", "1000"))
	require.Equal(t, "+PONG\r\n", m.do("PING"))
	require.Contains(t, m.do("INFO", "persistence"), "aof_last_write_status:err\r\n")
	m.Tick()
	require.Equal(t, last, l.eng.Last(), "reads append nothing, and nothing happens by itself")
	require.NoError(t, l.eng.Err())

	l.fs.Full(false)
	eventually(t, "writes are accepted", func() bool { return m.do("SET", "k", "1") == "+OK\r\n" })
	m.Tick()
	require.Contains(t, l.logs.String(), "There is disk space again")
	require.Equal(t, "$-1\r\n", m.do("GET", "later"))
	require.Equal(t, ":1\r\n", m.do("IDEM", "op", "COMPLETE", "fp", "me", "result"), "its time is not over")
	require.Equal(t, ":1\r\n", m.do("DEDUP", "held", "ACCEPT", held))
	require.Contains(t, m.do("INFO", "persistence"), "aof_last_write_status:ok\r\n")

	back := l.reopened(smallSegments).session()
	require.Equal(t, "$1\r\n1\r\n", back.do("GET", "k"))
	require.Equal(t, ":5000\r\n", back.do("STRLEN", "long"))
	require.Equal(t, "*1\r\n$9\r\nduplicate\r\n", back.do("DEDUP", "held", "CLAIM", "1000"))
	require.Equal(t, "$-1\r\n", back.do("DEDUP", "dropped", "INFO"))
	require.Equal(t, "$-1\r\n", back.do("GET", "later"))
}

func TestOperationThatHasRunStoresItsResultOnAFullDisk(t *testing.T) {
	files := vfstest.NewMem()
	files.SizeBytes = 48 << 20
	large := func(s *setup) { s.segment, s.files = 64<<20, vfstest.NewFaulty(files) }
	l := newLab(t, large)
	m := l.session()
	tokens := map[string]string{}
	for _, key := range []string{"large", "script", "exec", "too many"} {
		tokens[key] = claimed(t, m.do("DEDUP", key, "CLAIM", "600000", "HOLD"))
	}
	require.Contains(t, m.do("IDEM", "op", "BEGIN", "fp", "me", "60000"), "acquired")
	m.until(refusedForSpace, "SET", "k", strings.Repeat("v", 20_000))
	require.ErrorContains(t, l.srv.Unready(), "no space left")
	require.Contains(t, m.do("INFO", "hapax"), "\r\nalarms:disk_full\r\n")
	l.srv.instance.WritesFail.Store(true) // as with save rules

	result := strings.Repeat("r", 4<<20)
	require.Equal(t, ":1\r\n", m.do("DEDUP", "large", "ACCEPT", tokens["large"], "RESULT", result))
	require.Contains(t, m.do("DEDUP", "too many", "ACCEPT", tokens["too many"], "RESULT", result), "-MISCONF")
	require.Equal(t, ":1\r\n", m.do("IDEM", "op", "COMPLETE", "fp", "me", "result"))
	require.Equal(t, ":1\r\n", m.do("EVAL", "redis.call('DEDUP', KEYS[1], 'ACCEPT', ARGV[1]) return redis.call('INCR', 'work')", "1", "script", tokens["script"]))
	require.Contains(t, m.ask("MULTI\r\nDEDUP exec ACCEPT "+tokens["exec"]+"\r\nEXEC\r\n"), "*1\r\n:1\r\n")
	require.Contains(t, m.do("DEL", "k"), "-MISCONF")
	require.Contains(t, l.reopened(large).session().do("DEDUP", "large", "INFO"), ":4194304")
}

// Each result fits into the reserve, but no two do. The log would fail if two loops were given the same space.
func TestResultsOfSeveralLoopsShareTheReserve(t *testing.T) {
	for range 20 {
		l := newLab(t, smallSegments)
		m, clients := l.session(), map[string]*mem{"a": l.session(), "b": l.session()}
		for key := range clients {
			require.Contains(t, m.do("IDEM", key, "BEGIN", "fp", "me", "60000"), "acquired")
		}
		l.fs.Full(true)
		m.until(refusedForSpace, "SET", "k", strings.Repeat("v", 5000))
		result := strings.Repeat("r", int(l.eng.Log().ReserveBytes())*5/8)
		var all sync.WaitGroup
		for key, client := range clients {
			all.Go(func() { client.do("IDEM", key, "COMPLETE", "fp", "me", result) })
		}
		all.Wait()
		require.NoError(t, l.eng.Err())
	}
}

// Many clients write over sockets while the disk is full. The log never fails, reads
// work, and all acknowledged writes are there afterwards.
func TestFullDiskUnderLoad(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, smallSegments)
		l.fs.Full(true)
		value := strings.Repeat("v", 1000)
		var writers sync.WaitGroup
		var refused, healed atomic.Int64
		var stop atomic.Bool
		acknowledged := make([]string, 6)
		for n := range acknowledged {
			p := l.dial()
			writers.Go(func() {
				key := fmt.Sprint("k", n)
				for i := 0; !stop.Load(); i++ {
					next := fmt.Sprint(i, value)
					switch got := p.do("SET", key, next); {
					case got == "+OK":
						acknowledged[n] = next
						healed.Add(1)
					case strings.HasPrefix(got, refusedForSpace):
						refused.Add(1)
					default:
						t.Errorf("SET: %.100q", got)
						return
					}
					if got := p.do("DEL", key+"gone"); got != ":0" && !strings.HasPrefix(got, refusedForSpace) {
						t.Errorf("DEL: %.100q", got)
					}
					if got := p.do("GET", key); got != acknowledged[n] && acknowledged[n] != "" {
						t.Errorf("GET: %.100q, want %.100q", got, acknowledged[n])
					}
				}
			})
		}
		eventually(t, "all are refused", func() bool { return refused.Load() > 100 })
		l.fs.Full(false)
		before := healed.Load()
		eventually(t, "all are accepted", func() bool { return healed.Load() > before+100 })
		stop.Store(true)
		writers.Wait()
		require.NoError(t, l.halt())
		m := l.reopened(smallSegments).session()
		for n, want := range acknowledged {
			if want == "" {
				continue // it was always refused
			}
			require.Equal(t, fmt.Sprintf("$%d\r\n%s\r\n", len(want), want), m.do("GET", fmt.Sprint("k", n)))
		}
	})
}

// If only snapshots have no space, they fail and the server continues.
func TestNoSpaceForASnapshot(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		p := l.dial()
		require.Equal(t, "+OK", p.do("SET", "a", "1"))
		l.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: "snapshot", Err: syscall.ENOSPC, Sticky: true})
		require.Contains(t, p.do("SAVE"), "-ERR ")
		require.Equal(t, "+OK", p.do("SET", "a", "2"))
		require.Contains(t, p.do("INFO", "persistence"), "rdb_last_bgsave_status:err\r\n")
		l.fs.Clear()
		require.Equal(t, "+OK", p.do("SAVE"))
		require.Contains(t, p.do("INFO", "persistence"), "rdb_last_bgsave_status:ok\r\n")
	})
}

// A restart copies the segment in use. A snapshot must fail before it takes the space
// for that copy.
func TestSnapshotLeavesSpaceForARestart(t *testing.T) {
	disk := vfstest.NewMem()
	disk.SizeBytes = 24 << 20
	full := func(s *setup) { s.segment, s.files = 64<<20, vfstest.NewFaulty(disk) }
	l := newLab(t, full)
	m := l.session()
	value := strings.Repeat("v", 100_000)
	keys := 0
	for m.do("SET", fmt.Sprint("k", keys), value) == "+OK\r\n" {
		keys++
	}
	for free := int64(0); int64((keys+1)*len(value)) > free; { // a snapshot fits on the disk, but little else
		keys--
		require.Equal(t, ":1\r\n", m.do("DEL", fmt.Sprint("k", keys)))
		free, _ = disk.FreeBytes("data")
	}
	require.NoError(t, m.Commit())
	_, err := l.eng.Snapshots.Start(cause.Rule)
	require.NoError(t, err)
	eventually(t, "the snapshot has ended", func() bool { return !l.eng.Snapshots.Status().Running })
	require.ErrorIs(t, l.eng.Snapshots.Status().LastErr, syscall.ENOSPC)
	m.Close()
	l = l.reopened(full)
	m = l.session()
	require.Equal(t, fmt.Sprintf(":%d\r\n", keys), m.do("DBSIZE"))

	// A small snapshot may use it, because snapshots free space.
	_ = l.eng.Log().MayGrow(l.eng.Log().ReserveBytes()) // it returns when the log has its next segment, or cannot get one
	free, err := disk.FreeBytes("data")
	require.NoError(t, err)
	other, err := disk.Create("other")
	require.NoError(t, err)
	_, err = other.WriteAt(make([]byte, free-100_000), 0)
	require.NoError(t, err)
	require.Equal(t, "+OK\r\n", m.do("FLUSHALL"))
	for range 2 {
		_, err = l.eng.Snapshots.Start(cause.Rule)
		require.NoError(t, err)
		eventually(t, "the snapshot has ended", func() bool { return !l.eng.Snapshots.Status().Running })
		require.NoError(t, l.eng.Snapshots.Status().LastErr)
	}
	eventually(t, "writes are accepted", func() bool { return m.do("SET", "k", value) == "+OK\r\n" })
}

// On a disk smaller than a full segment, the log soon fills the disk. After FLUSHALL,
// the server replaces the log by snapshots without being asked, and accepts writes
// again.
func TestSmallDiskHealsAfterFlush(t *testing.T) {
	disk := vfstest.NewMem()
	disk.SizeBytes = 24 << 20
	l := serve(t, variants()[0], func(s *setup) { s.segment, s.files = 64<<20, vfstest.NewFaulty(disk) })
	l.eng.Snapshots.SetRules(snapshotter.Rules{LogMinBytes: 64 << 20, LogGrowthPercent: 100})
	p := l.dial()
	value := strings.Repeat("v", 100_000)
	for range 2 {
		got := "+OK"
		for i := 0; got == "+OK"; i++ {
			got = p.do("SET", fmt.Sprint("k", i), value)
		}
		require.Contains(t, got, refusedForSpace+"the log cannot grow: data/wal needs ")
		require.Equal(t, "+OK", p.do("FLUSHALL"))
		eventually(t, "writes are accepted", func() bool { return p.do("SET", "k", value) == "+OK" })
	}
}
