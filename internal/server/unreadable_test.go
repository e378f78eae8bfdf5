package server

import (
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

func TestFailedConversionStopsOnlyBackups(t *testing.T) {
	l := serve(t, variants()[0], onDisk, tuned(func(t *session.Tunables) { t.Checkpoint, t.StopWritesOnError = ages, true }))
	p := l.dial()
	l.completeOnDisk(p, "k")
	unreadable := vfstest.Fault{Op: vfstest.OpRead, Path: results.Name(1), Sticky: true, Err: syscall.ENOMEM}
	l.fs.Inject(unreadable)
	require.Contains(t, p.do("SAVE"), results.Name(1))
	require.Equal(t, "+OK", p.do("SET", "a", "1"))
	l.completeOnDisk(p, "other")
	require.Contains(t, p.do("INFO", "persistence"), "rdb_last_bgsave_status:err")

	l.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: datadir.SnapshotDir, Sticky: true, Err: errDisk})
	p.do("BGREWRITEAOF")
	eventually(t, "a failed checkpoint still stops writes", l.srv.instance.WritesFail.Load)
	l.fs.Clear()
	l.fs.Inject(unreadable)
	p.do("BGREWRITEAOF")
	eventually(t, "writes go on", func() bool { return p.do("SET", "a", "2") == "+OK" })

	require.Contains(t, p.do("SHUTDOWN", "SAVE"), "-ERR", "the caller wants the file")
	p.send(wire("SHUTDOWN"))
	p.expectEnd()
	require.NoError(t, l.over())
	require.Equal(t, "$1\r\n2\r\n", l.reopened(onDisk).session().do("GET", "a"))
}

// The placeholder of a lost record lets no operation run again.
func TestPlaceholderIsRefused(t *testing.T) {
	p := serve(t, variants()[0], tuned(func(t *session.Tunables) { t.Protection = command.ProtectNothing })).dial()
	for kind, request := range map[results.Kind][]string{results.Idem: {"IDEM", "k", "BEGIN", "f", "me", "1000"}, results.Dedup: {"DEDUP", "k", "CLAIM", "1000"}} {
		require.Equal(t, "+OK", p.do("SET", "k", string(results.Placeholder(kind)), "PX", "600000"))
		require.Contains(t, p.do(request...), "-BADRECORD")
	}
}

// Clients see one save until its file is complete, and a SAVE that waits for it stops no checkpoint.
func TestSaveDuringAConversion(t *testing.T) {
	l := serve(t, variants()[0], onDisk, tuned(func(t *session.Tunables) { t.Checkpoint.LogMinBytes, t.Checkpoint.LogGrowthPercent = 2000, 100 }))
	p, waiting := l.dial(), l.dial()
	l.completeOnDisk(p, "k")
	entered, held := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	t.Cleanup(release)
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: ".hsnap", Before: func() { close(entered); <-held }})
	waiting.send("SAVE\r\n")
	<-entered
	second := l.dial()
	second.send("SAVE\r\n")
	eventually(t, "both wait", func() bool { return l.stats().Clients.Blocked == 2 })
	require.Contains(t, p.do("IDEM", "new", "BEGIN", "f", "me", "600000"), "acquired")
	require.Contains(t, p.do("IDEM", "new", "COMPLETE", "f", "me", strings.Repeat("x", 3000)), "1")
	eventually(t, "a checkpoint moves it", func() bool { return l.eng.ResultStatus().Records == 2 })
	require.Contains(t, p.do("INFO", "persistence"), "rdb_bgsave_in_progress:1")
	require.False(t, waiting.hasAnswer())
	release()
	waiting.expect("+OK\r\n")
	second.expect("+OK\r\n")
	require.Zero(t, l.eng.Snapshots.Status().Changes)
}
