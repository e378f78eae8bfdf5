package cluster

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/clustertest"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

const (
	unblocked = commandtest.ReplyError("UNBLOCKED client unblocked via CLIENT UNBLOCK")
	demoted   = commandtest.ReplyError("UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)")
)

func TestWaitWithoutReplicas(t *testing.T) {
	t.Parallel()
	h := alone(t)
	require.Equal(t, int64(0), h.Reply("WAIT", "0", "100"))
	require.Equal(t, int64(0), h.Reply("WAIT", "-5", "0"))
	require.Nil(t, h.Ctx.Block)

	require.Nil(t, h.Reply("WAIT", "1", "100"))
	require.EqualValues(t, commandtest.HostMilli+100, h.Ctx.Block.DeadlineMilli)
	require.False(t, h.Ctx.Block.Ready())
	require.Equal(t, int64(0), h.Woken(command.WakeTimeout))
	require.Equal(t, int64(0), h.Woken(command.WakeUnblock))
	require.Equal(t, unblocked, h.Woken(command.WakeUnblockError))

	h.Ctx.Block = nil
	require.Nil(t, h.Reply("WAIT", "1", "0"))
	require.Zero(t, h.Ctx.Block.DeadlineMilli, "0 waits for ever")

	h.Ctx.Block = nil
	for want, args := range map[string][]string{
		"ERR value is not an integer or out of range":   {"x", "y"},
		"ERR timeout is not an integer or out of range": {"0", "y"},
		"ERR timeout is negative":                       {"0", "-1"},
		"ERR timeout is out of range":                   {"1", "9223372036854775807"},
	} {
		require.Equal(t, commandtest.ReplyError(want), h.Reply(append([]string{"WAIT"}, args...)...))
		require.Nil(t, h.Ctx.Block)
	}
}

// syncedTo sets what the other nodes have on disk.
func syncedTo(f *clustertest.Cluster, b, c journal.LSN) {
	f.Update(func(v *command.ClusterView) { v.Nodes[1].Synced, v.Nodes[2].Synced = b, c })
}

func TestWaitCountsCopies(t *testing.T) {
	t.Parallel()
	h, f := newNode(t, true)
	h.Sess.LastWrite = 5
	syncedTo(f, 5, 4)
	require.Equal(t, int64(1), h.Reply("WAIT", "1", "0"))
	require.Equal(t, int64(1), h.Reply("WAIT", "0", "0"))
	require.Nil(t, h.Ctx.Block)

	require.Nil(t, h.Reply("WAIT", "2", "100"))
	require.False(t, h.Ctx.Block.Ready())
	require.Equal(t, int64(1), h.Woken(command.WakeTimeout))
	syncedTo(f, 6, 5)
	require.True(t, h.Ctx.Block.Ready())
	require.Equal(t, int64(2), h.Woken(command.WakeReady))
	f.Lead(clustertest.NodeB)
	require.Equal(t, int64(2), h.Woken(command.WakeReady), "the copies were made before the hand-over")
	syncedTo(f, 6, 4)
	require.True(t, h.Ctx.Block.Ready())
	require.Equal(t, demoted, h.Woken(command.WakeReady))

	h.Ctx.Block = nil
	require.Contains(t, h.Reply("WAIT", "0", "0"), "ERR WAIT cannot be used with replica instances.")
	require.Contains(t, h.Reply("WAITAOF", "0", "0", "0"), "ERR WAITAOF cannot be used with replica instances.")
	require.Nil(t, h.Ctx.Block)
}

func TestWaitAOF(t *testing.T) {
	t.Parallel()
	h, f := newNode(t, false)
	host := h.Host()
	h.Ctx.Cluster = f
	host.Report.Log.Enabled, host.SyncedLSN, h.Sess.LastWrite = true, 5, 5
	acked := func(local, others int64) []any { return []any{local, others} }
	require.Equal(t, acked(1, 0), h.Reply("WAITAOF", "1", "0", "0"))
	require.Equal(t, acked(1, 0), h.Reply("WAITAOF", "0", "0", "0"))

	h.Sess.LastWrite = 6
	require.Equal(t, acked(0, 0), h.Reply("WAITAOF", "0", "0", "0"))
	require.Nil(t, h.Ctx.Block)
	require.Nil(t, h.Reply("WAITAOF", "1", "1", "50"))
	require.EqualValues(t, commandtest.HostMilli+50, h.Ctx.Block.DeadlineMilli)
	require.Equal(t, acked(0, 0), h.Woken(command.WakeTimeout))
	require.Equal(t, unblocked, h.Woken(command.WakeUnblockError))
	host.SyncedLSN = 6
	require.False(t, h.Ctx.Block.Ready())
	syncedTo(f, 0, 6)
	require.True(t, h.Ctx.Block.Ready())
	require.Equal(t, acked(1, 1), h.Woken(command.WakeReady))
	host.SyncedLSN = 5
	require.False(t, h.Ctx.Block.Ready())
}

func TestWaitAOFErrors(t *testing.T) {
	t.Parallel()
	h := alone(t)
	host := h.Host()
	host.SyncedLSN = math.MaxInt64
	f := func(want string, args ...string) {
		t.Helper()
		require.Equal(t, commandtest.ReplyError(want), h.Reply(append([]string{"WAITAOF"}, args...)...))
		require.Nil(t, h.Ctx.Block)
	}
	f("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.", "1", "0", "0")
	f("ERR value is out of range, value must between 0 and 1", "2", "0", "0")
	f("ERR value is out of range, value must between 0 and 1", "-1", "0", "0")
	f("ERR value is out of range, must be positive", "0", "-1", "0")
	f("ERR value is not an integer or out of range", "0", "x", "0")
	f("ERR timeout is negative", "0", "0", "-1")
	require.Equal(t, []any{int64(0), int64(0)}, h.Reply("WAITAOF", "0", "0", "0"), "nothing is synced without a log")
}
