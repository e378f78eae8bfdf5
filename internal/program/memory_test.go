package program

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/memlimit"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/transport"
)

// serveWithin is serve for a process with a memory limit.
func serveWithin(t *testing.T, limit memlimit.Limit, args ...string) *running {
	t.Helper()
	port := testserver.FreePort(t)
	r := &running{t: t, addr: net.JoinHostPort("127.0.0.1", port), signals: make(chan os.Signal, 4), exit: make(chan int, 1),
		stdout: newOutput(), stderr: newOutput()}
	p := &process{args: append(args, "--port", port, "--wal-segment-size", "1mb"), dir: t.TempDir(), memoryLimit: limit,
		stdout: r.stdout, stderr: r.stderr, signals: r.signals}
	go func() { r.exit <- p.main() }()
	t.Cleanup(func() { r.stop() })
	r.await("Ready to accept connections")
	return r
}

// memoryInfo returns the fields of INFO memory.
func (c *client) memoryInfo() map[string]string {
	c.do("INFO", "memory")
	fields := map[string]string{}
	for line := c.line(); line != ""; line = c.line() {
		name, value, _ := strings.Cut(line, ":")
		fields[name] = value
	}
	return fields
}

func TestDerivedLimitRefusesOnlyNewWritesAndEvictsNothing(t *testing.T) {
	const limit = 4 * memlimit.MB // leaves 1 MB for data
	args := []string{"--dir", t.TempDir(), "--maxmemory-policy", "allkeys-lfu", "--results-on-disk", "no"}
	r := serveWithin(t, limit, args...)
	r.await("The cgroup limits this process to 4 MB of memory. maxmemory is not set, so keys and values may take 1 MB")
	c := r.dial()
	require.Subset(t, c.memoryInfo(), map[string]string{
		"cgroup_memory_limit": "4194304", "maxmemory": "1048576", "maxmemory_derived": "1", "maxmemory_policy": "noeviction"})
	require.Equal(t, "+OK", c.do("SET", "cached", strings.Repeat("-", 500_000)))
	require.Equal(t, "acquired", c.do("IDEM", "open", "BEGIN", "f", "me", "3600000"))
	require.Equal(t, ":1", c.do("IDEM", "open", "COMPLETE", "f", "me", strings.Repeat("-", 700_000)))
	require.Contains(t, c.do("IDEM", "new", "BEGIN", "f", "me", "3600000"), "-OOM ")
	require.Contains(t, c.do("SET", "new", "value"), "-OOM ")
	require.Regexp(t, `^:\d`, c.do("OBJECT", "FREQ", "cached"), "the policy still counts accesses")
	require.Zero(t, r.stop())

	c = serveWithin(t, limit, args...).dial()
	require.Equal(t, ":2", c.do("DBSIZE"), "a start loads more than the limit")
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "maxmemory", "1mb"))
	require.Equal(t, "+OK", c.do("SET", "new", "value"), "a limit that the user has set evicts")
}

func TestRewriteStoresOnlyTheLimitThatTheUserHasSet(t *testing.T) {
	file := filepath.Join(t.TempDir(), "hapax.conf")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	r := serveWithin(t, 256*memlimit.MB, file)
	c := r.dial()
	rewritten := func() string {
		require.Equal(t, "+OK", c.do("CONFIG", "REWRITE"))
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(text)
	}
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "timeout", "100"))
	require.Equal(t, "167772160", c.memoryInfo()["maxmemory"])
	require.NotRegexp(t, `(?m)^(maxmemory|script-max-memory|client-query-buffer-limit)`, rewritten())
	require.NotContains(t, r.stdout.String(), "does not fit")

	require.Equal(t, "+OK", c.do("CONFIG", "SET", "maxmemory", "0"))
	require.Contains(t, r.stdout.String(), "maxmemory 0 does not fit into the cgroup's memory limit of 256 MB")
	require.Subset(t, c.memoryInfo(), map[string]string{"maxmemory": "0", "maxmemory_derived": "0"})
	require.Contains(t, rewritten(), "\nmaxmemory 0\n")
}

func TestSettingsWithinAMemoryLimit(t *testing.T) {
	const mb, limit = memlimit.MB, 256 * memlimit.MB
	load := func(args string) *config.Config {
		cfg, _, err := (&process{args: strings.Fields(args), dir: t.TempDir()}).load()
		require.NoError(t, err)
		return cfg
	}
	f := func(args string, maxMB, moverMB, queryMB int64, wantAdvice string) {
		t.Helper()
		got := tunablesWithin(load(args), limit)
		require.Equal(t, []int64{maxMB * mb, moverMB * mb, queryMB * mb}, []int64{got.MaxMemory, got.Checkpoint.MaxMemoryBytes, got.QueryBufferLimit})
		require.Regexp(t, wantAdvice, strings.Join(memoryAdvice(load(args), limit), "\n"))
		require.Empty(t, memoryAdvice(load(args), memlimit.None))
	}
	f("", 160, 160, 85, "^$")
	f("--maxmemory 160mb", 160, 160, 85, "^$")
	f("--maxmemory 50mb --client-query-buffer-limit 1gb", 50, 50, 1024, "^$")
	f("--maxmemory 1gb", 1024, 160, 85, "^maxmemory 1024mb does not fit .* Set maxmemory 160mb or less")
	f("--repl-backlog-size 64mb", 160, 160, 85, "^$")
	f("--repl-backlog-size 64mb --cluster-nodes 127.0.0.1:7001", 160, 160, 85, "Set repl-backlog-size 24mb or less")
	f("--io-loops 13", 160, 160, 85, "^$")
	f("--io-loops 64 --io-backend goroutine", 160, 160, 85, "^$")
	f("--io-loops 32 --maxmemory 50mb", 50, 50, 85, "^$")
	if transport.Available {
		f("--io-loops 64", 160, 160, 85, "^io-loops 64 needs 128 MB of buffers.* Set io-loops 13 or less")
	}

	borrowed, _ := safest(load("--maxmemory 50mb"), []map[string]string{{"maxmemory": "0"}}, 0)
	require.EqualValues(t, 160*mb, tunablesWithin(borrowed, limit).MaxMemory, "another node without maxmemory does not lift the derived limit")
}

func TestLoadersFollowTheMemoryLimit(t *testing.T) {
	f := func(cfg *config.Config, limitMB memlimit.Limit, processors, want int) {
		t.Helper()
		require.Equal(t, want, loaders(cfg, limitMB*memlimit.MB, processors))
	}
	usual := config.Default()
	f(usual, 256, 2, 2)
	f(usual, 256, 128, 8)
	f(usual, 1, 128, 1)
	f(usual, 16384, 128, 21)
	f(usual, memlimit.None, 128, 128)
	f(usual.With("maxmemory", "8gb"), 16384, 128, 128)
	f(usual.With("results-on-disk", "no"), 256, 128, 3)
}
