package tools

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const day = 24 * time.Hour

func clientAt(t *testing.T, addr string) *client.Client {
	rdb := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = rdb.Close() })
	return client.New(rdb)
}

// wantKept checks that the keys are duplicates, and for how long after their ACCEPT.
func wantKept(t *testing.T, c *client.Client, retention time.Duration, keys ...string) {
	t.Helper()
	for _, key := range keys {
		info, err := c.DedupInfo(t.Context(), key)
		succeeds(t, err)
		harness.WantEqual(t, retention, info.Age+info.TTL)
		claim, err := c.DedupClaim(t.Context(), key, time.Minute, 0)
		succeeds(t, err)
		harness.WantEqual(t, client.Duplicate, claim.State)
	}
}

func startOlder(t *testing.T, older, dir string, flags ...string) *harness.WebProgram {
	port := testserver.FreePort(t)
	s := harness.StartWebProgram(t, dir, port, append([]string{older, "--port", port, "--dir", dir}, flags...)...)
	s.Ready()
	return s
}

func TestTheLastReleaseKeepsOurDeadlines(t *testing.T) {
	t.Parallel()
	older := harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/server")
	dir, trail, ctx := t.TempDir(), filepath.Join(t.TempDir(), "audit.jsonl"), t.Context()
	s := harness.Start(t, dir, "--audit-file", trail, "--results-on-disk-after", "0")
	c, result := clientAt(t, s.Addr), strings.Repeat("paid ", 1000)
	accept := func(key string) {
		claim, err := c.DedupClaim(ctx, key, time.Hour, 0)
		succeeds(t, err)
		succeeds(t, c.Redis().Do(ctx, "DEDUP", key, "ACCEPT", claim.Token, "RESULT", result, "RETAIN", (400*day).Milliseconds()).Err())
	}
	checkpoint := func(s *harness.Server) {
		w := harness.Dial(t, s)
		w.Do("BGREWRITEAOF")
		harness.WaitFor(t, func() bool { return w.InfoInt("aof_rewrites") > 0 && w.InfoInt("aof_rewrite_in_progress") == 0 }, "no checkpoint")
	}
	keys := []string{"in a checkpoint", "in the log"}
	accept(keys[0])
	w := harness.Dial(t, s)
	harness.WaitFor(t, func() bool { return w.InfoInt("results_on_disk") == 1 }, "the result stays in memory")
	checkpoint(s)
	accept(keys[1])
	s.Kill()
	if report := harness.MustRun(t, "check", dir, "--audit", trail); strings.Contains(report, "changed its deadline") {
		t.Errorf("check does not know the pair of records:\n%s", report)
	}
	dest := t.TempDir()
	harness.MustRun(t, "backup", dir, dest)
	wantKept(t, clientAt(t, harness.StartRestored(t, dest).Addr), 400*day, keys...)
	if report, err := exec.Command(older, "check", dir, "--audit", trail).CombinedOutput(); err != nil {
		t.Errorf("its check: %v\n%s", err, report)
	}

	old := startOlder(t, older, dir, "--audit-file", trail)
	c = clientAt(t, old.Addr)
	wantKept(t, c, 400*day, keys...)
	succeeds(t, c.DedupErase(ctx, keys[0]))
	checkpoint(old.Server)
	succeeds(t, c.DedupErase(ctx, keys[1]))
	old.Kill()
	old = startOlder(t, older, dir, "--audit-file", trail)
	wantKept(t, clientAt(t, old.Addr), 400*day, keys...)
	old.Kill()
	harness.MustRun(t, "check", dir, "--audit", trail)
	wantKept(t, clientAt(t, harness.Start(t, dir).Addr), 400*day, keys...)
}
