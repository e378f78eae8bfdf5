package persistence

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// The replies were recorded from Redis 7.0 and 7.2 while their child process was paused.
// Those of CANCEL come from Valkey.

const (
	started   = "Background saving started"
	inTheWay  = commandtest.ReplyError("ERR Background save already in progress")
	childText = commandtest.ReplyError("ERR Another child process is active (AOF?): can't BGSAVE right now. " +
		"Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.")
)

// whileRunning returns the reply to a command while a snapshot runs.
func whileRunning(t *testing.T, why cause.Cause, args ...string) (any, *commandtest.Harness, *commandtest.FakeHost) {
	t.Helper()
	h := newHarness(t)
	host := h.Host()
	host.Report.Snapshot.Running, host.Report.Snapshot.Started = why, 5
	return h.Reply(args...), h, host
}

func TestBgSave(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		running cause.Cause
		option  string
		want    any
	}{
		{cause.None, "", started},
		{cause.None, "schedule", started},
		{cause.BgSave, "", inTheWay},
		{cause.BgSave, "SCHEDULE", inTheWay},
		{cause.Save, "", inTheWay},
		{cause.Rewrite, "", childText},
		{cause.Rewrite, "SCHEDULE", "Background saving scheduled"},
	} {
		args := []string{"BGSAVE"}
		if c.option != "" {
			args = append(args, c.option)
		}
		got, _, host := whileRunning(t, c.running, args...)
		require.Equal(t, c.want, got, "%v %s", c.running, c.option)
		require.Equal(t, got == "Background saving scheduled", len(host.Scheduled) == 1)
	}
	h := newHarness(t)
	host := h.Host()
	for _, args := range [][]string{{"x"}, {"SCHEDULE", "x"}, {"CANCEL", "x"}} {
		require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply(append([]string{"BGSAVE"}, args...)...))
	}
	host.StartErr = errors.New("no\nroom")
	require.Equal(t, commandtest.ReplyError("ERR no room"), h.Reply("BGSAVE"))
}

func TestBgSaveCancel(t *testing.T) {
	t.Parallel()
	for _, running := range []cause.Cause{cause.Save, cause.BgSave} {
		got, _, host := whileRunning(t, running, "BGSAVE", "CANCEL")
		require.Equal(t, "Background saving cancelled", got)
		require.Equal(t, 1, host.Cancels)
	}
	nothing := commandtest.ReplyError("ERR Background saving is currently not in progress or scheduled")
	for _, running := range []cause.Cause{cause.None, cause.Rewrite} {
		got, h, host := whileRunning(t, running, "BGSAVE", "cancel")
		require.Equal(t, nothing, got, "a snapshot that shortens the log continues")
		host.Report.Snapshot.SaveScheduled = true
		require.Equal(t, "Scheduled background saving cancelled", h.Reply("BGSAVE", "CANCEL"))
		require.Equal(t, 1, host.Unscheduled)
		require.Zero(t, host.Cancels)
	}
}

func TestBgRewriteAOF(t *testing.T) {
	t.Parallel()
	for running, want := range map[cause.Cause]any{
		cause.None:    "Background append only file rewriting started",
		cause.Rewrite: commandtest.ReplyError("ERR Background append only file rewriting already in progress"),
		cause.Save:    "Background append only file rewriting scheduled",
		cause.BgSave:  "Background append only file rewriting scheduled",
	} {
		got, _, host := whileRunning(t, running, "BGREWRITEAOF")
		require.Equal(t, want, got)
		require.Equal(t, got == "Background append only file rewriting scheduled", len(host.Scheduled) == 1)
	}
	h := newHarness(t)
	h.Host().StartErr = errors.New("broken")
	require.Equal(t, commandtest.ReplyError("ERR broken"), h.Reply("BGREWRITEAOF"))
}

func TestSaveWaitsForItsSnapshot(t *testing.T) {
	t.Parallel()
	got, h, host := whileRunning(t, cause.None, "SAVE")
	require.Nil(t, got)
	b := h.Ctx.Block
	require.True(t, b.Firm)
	require.Zero(t, b.DeadlineMilli)
	host.OverTo = 5
	require.False(t, b.Ready(), "the one before it ended")
	host.OverTo = 6
	require.True(t, b.Ready())
	require.Equal(t, "OK", h.Woken(command.WakeReady))
	host.OverErr = errors.New("disk full")
	require.Equal(t, commandtest.ReplyError("ERR disk full"), h.Woken(command.WakeReady))

	got, h, _ = whileRunning(t, cause.BgSave, "SAVE")
	require.Equal(t, inTheWay, got)
	require.Nil(t, h.Ctx.Block)

	h = newHarness(t)
	h.Host().StartErr = errors.New("broken")
	require.Equal(t, commandtest.ReplyError("ERR broken"), h.Reply("SAVE"))
	require.Nil(t, h.Ctx.Block)
}

// Redis runs SAVE beside a rewrite, and after another SAVE.
func TestSaveBehindAnother(t *testing.T) {
	t.Parallel()
	for _, running := range []cause.Cause{cause.Rewrite, cause.Save} {
		got, h, host := whileRunning(t, running, "SAVE")
		require.Nil(t, got)
		require.Equal(t, []cause.Cause{cause.Save}, host.Scheduled)
		host.OverTo = 5
		require.False(t, h.Ctx.Block.Ready(), "the one that ran began before")
		host.OverTo = 6
		require.True(t, h.Ctx.Block.Ready())
	}
}

func TestLastSave(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host().Report.Snapshot.LastSaveMilli = 1_600_000_000_999
	require.Equal(t, int64(1_600_000_000), h.Reply("LASTSAVE"))
}
