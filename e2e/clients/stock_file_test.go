package clients

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The file that is installed with Redis has appendonly no and appendfsync everysec.
func TestTheStockFileOfRedisLosesNoWrite(t *testing.T) {
	t.Parallel()
	program, err := filepath.EvalSymlinks(testserver.Need(t, "redis-server-8.8"))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(program, "../../etc/redis.conf")
	if _, err := os.Stat(file); err != nil {
		testserver.Missing(t, file)
	}
	dir := t.TempDir()
	start := func() (*harness.Server, *harness.Wire) {
		s := harness.LaunchArgs(t, dir, nil, []string{file}, "--pidfile", "")
		s.Ready()
		return s, harness.Dial(t, s)
	}
	s, c := start()
	s.AwaitLog("appendonly no is the default of Redis")
	c.Want(`["appendfsync" "always"]`, "CONFIG GET appendfsync")
	c.Want(`["acquired"]`, "IDEM payment BEGIN digest first 3600000")
	s.Kill()
	_, c = start()
	c.Want(`["pending"]`, "IDEM payment BEGIN digest retry 3600000")
}
