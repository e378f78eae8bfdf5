package admin

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func TestTime(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, []any{"1700000000", "123456"}, h.Reply("TIME"))
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	for _, c := range []struct {
		args []string
		want command.ShutdownMode
	}{
		{nil, command.ShutdownMode{}},
		{[]string{"NOSAVE"}, command.ShutdownMode{NoSave: true}},
		{[]string{"save", "NOW"}, command.ShutdownMode{Save: true, Now: true}},
		{[]string{"NOW", "FORCE"}, command.ShutdownMode{Now: true, Force: true}},
	} {
		require.Nil(t, h.Reply(append([]string{"SHUTDOWN"}, c.args...)...), "no reply to an orderly end")
		require.Equal(t, c.want, host.Stops[len(host.Stops)-1])
		require.True(t, h.Ctx.Block.Firm)
		require.False(t, h.Ctx.Block.Ready())
	}
	host.Refused = true
	require.True(t, h.Ctx.Block.Ready())
	require.Equal(t, commandtest.ReplyError("ERR Errors trying to SHUTDOWN. Check logs."), h.Woken(command.WakeReady))
	for _, args := range [][]string{{"foo"}, {"NOSAVE", "SAVE"}, {"ABORT", "NOW"}, {"abort", "nosave"}, {"abort", "save"}, {"abort", "force"}} {
		require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply(append([]string{"SHUTDOWN"}, args...)...), "%q", args)
	}
	require.Equal(t, commandtest.ReplyError("ERR No shutdown in progress."), h.Reply("SHUTDOWN", "ABORT"))
	require.Len(t, host.Stops, 4)
}

func TestDebug(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	for _, args := range [][]string{{"SLEEP", "1"}, {"HELP"}, {"nonsense"}} {
		require.Equal(t, commandtest.ReplyError(debugRefused), h.Reply(append([]string{"DEBUG"}, args...)...), "%q", args)
	}
	require.Equal(t, commandtest.ReplyError("ERR wrong number of arguments for 'debug' command"), h.Reply("DEBUG"))
	require.Zero(t, host.SleptMS)

	host.Debug = true
	require.Equal(t, "OK", h.Reply("DEBUG", "sleep", "0.25"))
	require.EqualValues(t, 250, host.SleptMS)
	for _, nothing := range []string{"-1", "x", "nan", "-inf", "0"} {
		require.Equal(t, "OK", h.Reply("DEBUG", "SLEEP", nothing))
		require.EqualValues(t, 250, host.SleptMS, nothing)
	}
	require.Equal(t, "OK", h.Reply("DEBUG", "SLEEP", "inf"))
	require.EqualValues(t, 250+maxSleepMilli, host.SleptMS)
	require.Contains(t, h.Reply("DEBUG", "HELP").([]any), "SLEEP <seconds>")
	require.Equal(t, commandtest.ReplyError("ERR unknown subcommand or wrong number of arguments for 'SLEEP'. Try DEBUG HELP."), h.Reply("DEBUG", "SLEEP"))
	require.Equal(t, commandtest.ReplyError("ERR unknown subcommand or wrong number of arguments for 'foo'. Try DEBUG HELP."), h.Reply("DEBUG", "foo"))
}

func TestLolwut(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host().Report.Process.Version = "0.9.1"
	art := h.Reply("LOLWUT").(string)
	require.True(t, strings.HasSuffix(art, "\nHapax ver. 0.9.1\n"))
	require.Equal(t, art, h.Reply("LOLWUT", "VERSION", "5", "a", "b"))
	require.Equal(t, art, h.Reply("LOLWUT", "foo"))
	require.Equal(t, commandtest.ReplyError("ERR value is not an integer or out of range"), h.Reply("LOLWUT", "version", "x"))
	h.Proto(3)
	require.Equal(t, commandtest.Verbatim(art), h.Reply("LOLWUT"))
	for _, c := range []byte(art) {
		require.True(t, c == '\n' || c >= ' ' && c <= '~', "it shows on any terminal")
	}
}

func TestConfig(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	host.Config = [][2]string{{"maxmemory", "0"}, {"maxclients", "10000"}, {"port", "1"}}
	require.Equal(t, []any{"maxmemory", "0", "maxclients", "10000"}, h.Reply("CONFIG", "GET", "max*", "maxm*"))
	require.Equal(t, []any{}, h.Reply("CONFIG", "GET", "nosuch"))
	h.Proto(3)
	require.Equal(t, commandtest.ReplyMap{"port", "1"}, h.Reply("CONFIG", "GET", "port"))
	require.Equal(t, "OK", h.Reply("CONFIG", "SET", "a", "1", "b", ""))
	require.Equal(t, [][2]string{{"a", "1"}, {"b", ""}}, host.SetPairs)
	require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply("CONFIG", "SET", "a", "2", "b"))
	require.Equal(t, commandtest.ReplyError("ERR no"), h.Reply("CONFIG", "SET", "bad", "1"))
	require.Equal(t, [][2]string{{"a", "1"}, {"b", ""}}, host.SetPairs)
	require.Equal(t, "OK", h.Reply("CONFIG", "RESETSTAT"))
	require.Equal(t, 1, host.Resets)
	require.Equal(t, commandtest.ReplyError("ERR The server is running without a config file"), h.Reply("CONFIG", "REWRITE"))
	require.Equal(t, commandtest.ReplyError("ERR wrong number of arguments for 'config|set' command"), h.Reply("CONFIG", "SET", "a"))
}

func TestMemoryUsage(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, commandtest.ReplyNull{}, h.Reply("MEMORY", "USAGE", "k"))
	h.Plant("k", shard.Value{Bytes: make([]byte, 1000)})
	small := h.Reply("MEMORY", "USAGE", "k").(int64)
	require.Greater(t, small, int64(1000))
	require.Less(t, small, int64(1200))
	require.Equal(t, small, h.Reply("MEMORY", "USAGE", "k", "samples", "0"))
	require.Equal(t, commandtest.ReplyError("ERR value is not an integer or out of range"), h.Reply("MEMORY", "USAGE", "k", "SAMPLES", "x"))
	for _, args := range [][]string{{"SAMPLES"}, {"SAMPLES", "-1"}, {"foo"}, {"SAMPLES", "1", "foo"}} {
		require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply(append([]string{"MEMORY", "USAGE", "k"}, args...)...), "%q", args)
	}
}

func TestMemoryDoctor(t *testing.T) {
	t.Parallel()
	f := func(want string, s command.Stats) {
		t.Helper()
		h := newHarness(t)
		h.Host().Report = s
		require.Contains(t, h.Reply("MEMORY", "DOCTOR"), want)
	}
	f("Too little data", command.Stats{Memory: command.MemoryStats{UsedBytes: 1000}})
	f("healthy", command.Stats{Memory: command.MemoryStats{UsedBytes: 100 << 20, PeakBytes: 101 << 20, MappedBytes: 110 << 20}})
	f(" * Peak: memory use was 300.00M once and is 100.00M now.", command.Stats{Memory: command.MemoryStats{UsedBytes: 100 << 20, PeakBytes: 300 << 20}})
	f(" * Fragmentation: 200.00M are taken", command.Stats{Memory: command.MemoryStats{UsedBytes: 100 << 20, MappedBytes: 200 << 20}})
	f(" * Limit: memory use is above maxmemory (50.00M).", command.Stats{Memory: command.MemoryStats{UsedBytes: 100 << 20, MaxBytes: 50 << 20}})
}
