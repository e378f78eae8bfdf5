package tools

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

var localRemote = []string{"RCLONE_CONFIG=" + os.DevNull, "RCLONE_CONFIG_OFFSITE_TYPE=local"}

// follower is a process of backup --follow. It has a process group of its own, with the runs of rclone.
type follower struct{ *harness.Server }

func startFollower(t *testing.T, dir, dest string, flags ...string) follower {
	t.Helper()
	f := follower{harness.LaunchAt(t, "follower", t.TempDir(), localRemote, []string{"setsid"}, append([]string{"backup", dir, dest, "--follow"}, flags...))}
	t.Cleanup(f.killAll)
	return f
}

func (f follower) killAll() {
	if !f.Ended() {
		syscall.Kill(-f.Cmd.Process.Pid, syscall.SIGKILL)
	}
	f.Kill()
}

// timeIn reads a time from a note in a data directory.
func timeIn(dir, name, format string) time.Time {
	var milli int64
	text, _ := os.ReadFile(filepath.Join(dir, name))
	fmt.Sscanf(string(text), format, &milli)
	return time.UnixMilli(milli)
}

func backedUpTo(dir string) time.Time { return timeIn(dir, "BACKUP-TAIL", "%d") }

// awaitBackup waits until the follower says that it has everything up to now.
func awaitBackup(t *testing.T, dir string) {
	t.Helper()
	now := time.Now()
	harness.WaitFor(t, func() bool { return backedUpTo(dir).After(now) }, "the backup does not catch up")
}

// timedLoad completes operations until the server ends, and remembers when each was acknowledged.
type timedLoad struct {
	clients sync.WaitGroup
	paid    atomic.Int64
	times   [][]time.Time // by client and operation
}

func timedKey(client, n int) string { return fmt.Sprintf("op:%d:%d", client, n) }

// startTimedLoad lets each client begin an operation in each period.
func startTimedLoad(t *testing.T, s *harness.Server, clients int, period time.Duration) *timedLoad {
	l := &timedLoad{times: make([][]time.Time, clients)}
	for client := range clients {
		c, began := harness.Dial(t, s), time.Now()
		l.clients.Go(func() {
			for n := 0; ; n++ {
				time.Sleep(time.Until(began.Add(time.Duration(n) * period)))
				key := timedKey(client, n)
				harness.AskOn(c, "IDEM", key, "BEGIN", "digest", "owner", "3600000")
				if harness.AskOn(c, "IDEM", key, "COMPLETE", "digest", "owner", "result-of-"+key) != "1" {
					return
				}
				l.times[client] = append(l.times[client], time.Now())
				l.paid.Add(1)
			}
		})
	}
	return l
}

// firstLost restores a backup. It returns when the first operation was acknowledged that the backup lacks, or end.
func (l *timedLoad) firstLost(t *testing.T, backups string, end time.Time) time.Time {
	dir := t.TempDir()
	harness.MustRun(t, "restore", backups, "--dir", dir, "--resume")
	harness.MustRun(t, "check", dir)
	s := harness.Start(t, dir)
	defer s.Kill()
	c, lost := harness.Dial(t, s), []time.Time{end}
	for client, times := range l.times {
		for n, at := range times {
			key := timedKey(client, n)
			if !strings.Contains(c.Do("IDEM", key, "BEGIN", "digest", "other", "3600000"), `"result-of-`+key+`"`) {
				lost = append(lost, at)
				break
			}
		}
	}
	first := slices.MinFunc(lost, time.Time.Compare)
	if claimed := timeIn(dir, "RESTORED", "hapax-restored 1\nup-to %d"); first.Before(claimed) {
		t.Errorf("the restore from %s claims the data up to %v, but lacks an operation of %v", backups, claimed, first)
	}
	return first
}

// loseTheDisk kills a server and its follower under 1,000 operations a second, and deletes the data directory. The
// server writes one checkpoint after the other. moment returns when it is time for the kill.
func loseTheDisk(t *testing.T, moment func(dest string), flags ...string) {
	testserver.Need(t, "rclone")
	dir, dest, mirror := t.TempDir(), t.TempDir(), t.TempDir()
	s := harness.Start(t, dir, harness.EveryRecordOnDisk...)
	f := startFollower(t, dir, dest, append(flags, "--keep", "2", "--mirror", "offsite:"+mirror)...)
	f.AwaitLog(mirror + ": generation ")
	began, load, admin := time.Now(), startTimedLoad(t, s, 20, 20*time.Millisecond), harness.Dial(t, s)
	load.clients.Go(func() {
		for ; !s.Ended(); time.Sleep(100 * time.Millisecond) {
			harness.AskOn(admin, "BGREWRITEAOF")
		}
	})
	harness.WaitForCount(t, load.paid.Load, 500, "the load makes no progress")
	awaitBackup(t, dir)
	moment(dest)
	f.killAll()
	s.Kill()
	killed, promised := time.Now(), backedUpTo(dir)
	load.clients.Wait()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	// Unlike a directory, an object store shows no manifest whose upload was interrupted.
	manifests, _ := filepath.Glob(filepath.Join(mirror, "generations", "*"))
	for _, name := range manifests {
		if text, _ := os.ReadFile(name); len(text) == 0 || filepath.Ext(name) != "" {
			os.Remove(name)
		}
	}
	harness.MustRun(t, "check", dest)
	local, mirrored := load.firstLost(t, dest, killed), load.firstLost(t, mirror, killed)
	if local.Before(promised) || mirrored.Before(promised) {
		t.Errorf("the metric has promised %v, but the directory ends at %v, and the mirror at %v", promised, local, mirrored)
	}
	t.Logf("%.0f operations/s, %d checkpoints, %d generations: the restore lacks %.2f s, and %.2f s from the mirror",
		float64(load.paid.Load())/killed.Sub(began).Seconds(), s.Snapshots(), strings.Count(f.Log.String(), ", as of record"),
		killed.Sub(local).Seconds(), killed.Sub(mirrored).Seconds())
}

// awaitGeneration returns as soon as a further generation has begun to write its files.
func awaitGeneration(t *testing.T, dest string) {
	pattern := filepath.Join(dest, "files", "*")
	before, _ := filepath.Glob(pattern)
	for began := time.Now(); time.Since(began) < harness.StartTimeout; time.Sleep(time.Millisecond) {
		now, _ := filepath.Glob(pattern)
		if slices.ContainsFunc(now, func(name string) bool { return !slices.Contains(before, name) }) {
			return
		}
	}
	t.Fatal("the follower makes no further generation")
}

func TestLostDiskDuringAGeneration(t *testing.T) {
	t.Parallel()
	loseTheDisk(t, func(dest string) { awaitGeneration(t, dest) }, "--every", "3s", "--mirror-every", "1s")
}

func TestFollowerOfAGatewaysOwnStore(t *testing.T) {
	t.Parallel()
	service, dest, fresh := harness.StartService(t, "python3"), t.TempDir(), t.TempDir()
	g := harness.StartGateway(t, "--upstream", service.URL(), "--scope", "shared")
	dir := filepath.Join(g.Dir, "data")
	f := startFollower(t, dir, dest)
	f.AwaitLog("generation 1")
	g.Kill()
	g.Start()
	_, first := harness.Post(g.URL(), "a")
	awaitBackup(t, dir)
	f.killAll()
	g.Kill()
	harness.WantText(t, "restore", harness.MustRun(t, "restore", dest, "--dir", filepath.Join(fresh, "data")), "generation 1", "added the tail")
	g.Dir = fresh
	g.Start()
	if status, again := harness.Post(g.URL(), "a"); status != 200 || again != first || service.Effects()["a"] != 1 {
		t.Errorf("after the restore: %d %s, at first %s", status, again, first)
	}
	g.AwaitLog("The store was restored from a backup")
}

// The mirror is a WebDAV server that stops answering: at once, or at the first upload.
func TestMirrorThatNeverAnswers(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "rclone")
	dir, dest := t.TempDir(), t.TempDir()
	harness.Start(t, dir)
	harness.MustRun(t, "backup", dir, dest)
	for i, atOnce := range []bool{true, false} {
		var silent atomic.Bool
		silent.Store(atOnce)
		mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != "PROPFIND" || silent.Load() {
				silent.Store(true)
				<-t.Context().Done()
			}
			w.WriteHeader(http.StatusNotFound)
		}))
		t.Cleanup(mirror.Close)
		code, output := harness.Hapax(t, append([]string{"RCLONE_TIMEOUT=1s"}, localRemote...),
			"backup", dir, dest, "--mirror", ":webdav,url='"+mirror.URL+"',bearer_token=hush-hush:backups")
		harness.WantText(t, "backup", output, fmt.Sprintf("generation %d is in %s, but not in its mirror", i+2, dest), "no answer within 1s")
		if code != 1 || strings.Contains(output, "hush") {
			t.Errorf("exit code %d\n%s", code, output)
		}
	}
}
