package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// mustRun runs a tool of hapax-server, and returns what it prints.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	code, output := hapax(t, nil, args...)
	if code != 0 {
		t.Fatalf("%q: exit code %d\n%s", args, code, output)
	}
	return output
}

func startRestored(t *testing.T, dest string, flags ...string) *server {
	t.Helper()
	dir := t.TempDir()
	mustRun(t, append([]string{"restore", dest, "--dir", dir}, flags...)...)
	return start(t, dir)
}

// The server writes checkpoints, and removes files, all the time.
func TestBackupsUnderLoad(t *testing.T) {
	t.Parallel()
	dir, dest := t.TempDir(), t.TempDir()
	s := start(t, dir, everyRecordOnDisk...)
	var paid atomic.Int64
	var stop atomic.Bool
	stopped, c := make(chan struct{}), dial(t, s)
	go func() {
		defer close(stopped)
		for n := 0; !stop.Load(); n++ {
			askOn(c, "IDEM", fmt.Sprint("op", n), "BEGIN", "digest", "owner", "3600000")
			if got := askOn(c, "IDEM", fmt.Sprint("op", n), "COMPLETE", "digest", "owner", fmt.Sprint("result-", n)); got != "1" {
				t.Errorf("COMPLETE of op%d: %s", n, got)
				return
			}
			if paid.Add(1)%20 == 0 {
				askOn(c, "BGREWRITEAOF")
			}
		}
	}()
	t.Cleanup(func() { stop.Store(true); <-stopped })
	var before [5]int64
	for i := range before {
		least := paid.Load() + 30
		waitForCount(t, paid.Load, least, "the load makes no progress")
		before[i] = paid.Load()
		mustRun(t, "backup", dir, dest)
	}
	stop.Store(true)
	mustRun(t, "check", dest)
	for i, operations := range before {
		back := dial(t, startRestored(t, dest, "--generation", fmt.Sprint(i+1)))
		for n := range operations {
			wantText(t, "a retry", back.do("IDEM", fmt.Sprint("op", n), "BEGIN", "digest", "other", "3600000"), fmt.Sprintf(`"result-%d"`, n))
		}
	}
}

// The nodes have the machine's clock, because the backup compares it with the time in their logs.
func TestBackupOfAFollower(t *testing.T) {
	t.Parallel()
	c, dest := newClusterOn(t, nil, loopback(t)), t.TempDir()
	for i := range 2 {
		leader := c.leader()
		node := leader.next()
		if i == 1 {
			node = node.next() // all nodes of a cluster are one store
		}
		c.want("+OK", "SET", "acknowledged", fmt.Sprint("write-", i))
		if output := mustRun(t, "backup", node.dir, dest); strings.Contains(output, "note:") {
			t.Error(output)
		}
		dial(t, startRestored(t, dest)).want(fmt.Sprintf(`"write-%d"`, i), "GET acknowledged")
	}
}

func TestBackupOfAGatewaysOwnStore(t *testing.T) {
	t.Parallel()
	service, dest, fresh := startService(t, "python3"), t.TempDir(), t.TempDir()
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g := startGateway(t, "--upstream", service.url(), "--scope", "shared", "--admin", admin)
	_, first := post(g.url(), "a")
	mustRun(t, "backup", filepath.Join(g.dir, "data"), dest)
	waitForPage(t, "http://"+admin+"/metrics", "hapax_gateway_store_backup_age_seconds ")
	g.kill()
	mustRun(t, "restore", dest, "--dir", filepath.Join(fresh, "data"))
	g.dir = fresh
	g.start()
	if status, again := post(g.url(), "a"); status != 200 || again != first || service.effects()["a"] != 1 {
		t.Errorf("after the restore: %d %s, at first %s", status, again, first)
	}
}

// recipe runs the command of deploy/backup/hapax-backup.service with other directories. The mirror is checked after
// each call of rclone.
type recipe struct {
	t            *testing.T
	path, mirror string
}

func newRecipe(t *testing.T) *recipe {
	rclone, bin, mirror := need(t, "rclone", requireRclone), t.TempDir(), filepath.Join(t.TempDir(), "mirror")
	server, err := serverBinary()
	if err == nil {
		err = os.Symlink(server, filepath.Join(bin, "hapax-server"))
	}
	if err == nil {
		script := fmt.Sprintf("#!/bin/sh\nset -e\n'%s' \"$@\"\n[ -z \"$(ls '%[2]s/generations' 2>/dev/null)\" ] || hapax-server check '%[2]s'\n", rclone, mirror)
		err = os.WriteFile(filepath.Join(bin, "rclone"), []byte(script), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	if unit := read(t, "../deploy/backup/hapax-backup.service"); !regexp.MustCompile(`\nExecStart=hapax-backup /\S+ /\S+ \w+:\S+ \d+\n`).Match(unit) {
		t.Fatalf("the service has other arguments than this test:\n%s", unit)
	}
	return &recipe{t, bin + ":" + os.Getenv("PATH"), mirror}
}

func (r *recipe) run(dir, dest string, wantError string) {
	r.t.Helper()
	cmd := exec.Command("../deploy/backup/hapax-backup", dir, dest, r.mirror, "2")
	cmd.Env = cleanEnv("PATH="+r.path, "RCLONE_CONFIG="+os.DevNull)
	if out, err := cmd.CombinedOutput(); (err != nil) != (wantError != "") || !strings.Contains(string(out), wantError) {
		r.t.Fatalf("%v\n%s", err, out)
	}
}

func TestBackupRecipe(t *testing.T) {
	t.Parallel()
	r, dir, dest := newRecipe(t), t.TempDir(), t.TempDir()
	c := dial(t, start(t, dir))
	for n := range 3 {
		c.want("+OK", fmt.Sprint("SET last write-", n))
		r.run(dir, dest, "")
	}
	if files, _ := os.ReadDir(filepath.Join(r.mirror, "files")); len(files) != 2 {
		t.Errorf("the mirror has %v, but two generations need two files", files)
	}

	// The machine is lost. On the new one, the timer fires before anybody has restored the store.
	empty, dest := t.TempDir(), t.TempDir()
	start(t, empty)
	r.run(empty, dest, "has the backups of another store")
	dir = t.TempDir()
	mustRun(t, "restore", dest, "--dir", dir)
	dial(t, start(t, dir)).want(`"write-2"`, "GET last")
	r.run(dir, dest, "")
	wantText(t, "check", mustRun(t, "check", r.mirror), "generation 4: intact", "generation 3: intact")
}
