package e2e

import (
	"cmp"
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

	// All nodes are lost. A node that has only fetched the restored store continues the backups.
	first := c.leader()
	nodes := []*clusterNode{first, first.next(), first.next().next()}
	for _, node := range nodes {
		node.wipe()
	}
	mustRun(t, "restore", dest, "--dir", first.dir)
	for _, node := range nodes {
		node.launch()
	}
	c.awaitAll()
	for _, node := range []*clusterNode{nodes[1], first} {
		mustRun(t, "backup", node.dir, dest)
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

// runUnit runs the command of deploy/backup/hapax-backup.service with other directories, and keeps two generations.
func runUnit(t *testing.T, dir, dest, mirror string, wantCode int, want ...string) {
	t.Helper()
	command := regexp.MustCompile(`\nExecStart=hapax-server (.*)`).FindSubmatch(read(t, "../deploy/backup/hapax-backup.service"))[1]
	args, own := strings.Fields(string(command)), map[string]string{"/var/lib/hapax": dir, "/var/lib/hapax-backup": dest, "offsite:hapax-backups": "offsite:" + mirror, "48": "2"}
	for i := range args {
		args[i] = cmp.Or(own[args[i]], args[i])
	}
	code, output := hapax(t, []string{"RCLONE_CONFIG=" + os.DevNull, "RCLONE_CONFIG_OFFSITE_TYPE=local"}, args...)
	if wantText(t, "the unit", output, want...); code != wantCode {
		t.Fatalf("exit code %d\n%s", code, output)
	}
}

func TestBackupRecipe(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "rclone")
	dir, dest, mirror := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "mirror")
	c := dial(t, start(t, dir))
	for n := range 2 {
		c.want("+OK", fmt.Sprint("SET last write-", n))
		c.want("+OK", "SAVE")
		mustRun(t, "backup", dir, dest)
	}
	runUnit(t, dir, dest, mirror, 0, "generation 3, and 1 that it lacked")

	// The machine is lost. On the new one, the timer fires before anybody has restored the store.
	empty, restored := t.TempDir(), t.TempDir()
	start(t, empty)
	runUnit(t, empty, t.TempDir(), mirror, 1, "has the backups of another store")
	mustRun(t, "restore", mirror, "--dir", restored)
	back := dial(t, start(t, restored))
	back.want(`"write-1"`, "GET last")
	back.want("+OK", "SET last on-the-new-machine")

	files, _ := filepath.Glob(filepath.Join(mirror, "files", "*"))
	leftover, foreign := files[0]+".1a2b3c4d.partial", filepath.Join(mirror, "files", "readme") // it sorts after every hash
	for _, name := range []string{files[0], leftover, foreign} {
		if err := os.WriteFile(name, make([]byte, len(read(t, files[0]))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	runUnit(t, restored, t.TempDir(), mirror, 0, "replaced: files/"+filepath.Base(files[0]), "removed generation 2")
	if files, _ = filepath.Glob(filepath.Join(mirror, "files", "*")); len(files) != 3 || files[2] != foreign {
		t.Errorf("the mirror has %v, but should have a snapshot, a log and %s", files, foreign)
	}

	// The old machine comes back.
	c.want("+OK", "SET last on-the-old-machine")
	runUnit(t, dir, dest, mirror, 1, "another store has taken the place")
	wantText(t, "check", mustRun(t, "check", mirror), "generation 4: intact", "generation 3: intact")
	dial(t, startRestored(t, mirror)).want(`"on-the-new-machine"`, "GET last")
}

// Units of earlier releases call this script.
func TestBackupScript(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "hapax-server"), []byte("#!/bin/sh\nprintf '%s,' \"$@\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("../deploy/backup/hapax-backup", "my data", "dest", "offsite:x", "48")
	cmd.Env = []string{"PATH=" + bin}
	if out, err := cmd.CombinedOutput(); string(out) != "backup,my data,dest,--mirror,offsite:x,--keep,48," {
		t.Errorf("%v\n%s", err, out)
	}
}
