package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/gomodule/redigo/redis"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// The disk of a running server becomes full. Writes are refused before the log is full, and
// reads and deletes still work. When there is room again, writes are accepted without a
// restart. Nothing acknowledged is lost.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir, enlarge := harness.SmallDisk(t)
	// A client needs a thousand commits to fill the last segment. Long before that, the server
	// notices that there is no room for another one.
	s := harness.Start(t, dir, "--wal-segment-size", "4mb")
	acknowledged, last := harness.FillUp(t, s, 1, 200_000)
	if last == nil || !strings.HasPrefix(last.Error(), "MISCONF ") || !strings.Contains(last.Error(), "no space left on device") {
		t.Fatalf("the first write that failed: %v, want MISCONF with the reason", last)
	}
	c := harness.Dial(t, s)
	if got := string(harness.ValueOf(c, "w:0:0")); got != harness.ValueFor(0, 0) {
		t.Errorf("a read on a full disk: %.60q", got)
	}
	if got := c.Do("IDEM", "op", "BEGIN", "digest", "owner", "60000"); !strings.HasPrefix(got, "-MISCONF ") {
		t.Errorf("BEGIN on a full disk: %s", got)
	}
	if got := c.Do("DEDUP", "message", "CLAIM", "60000"); !strings.HasPrefix(got, "-MISCONF ") {
		t.Errorf("CLAIM on a full disk: %s", got)
	}
	c.Want("0", "EXISTS op message")
	c.Want(fmt.Sprint(acknowledged[0]), "DBSIZE")
	c.Want("1", "DEL w:0:0")
	enlarge()
	harness.WaitFor(t, func() bool { return c.Do("SET", "room", "again") == "+OK" }, "writes are still refused on a disk with room")
	c.Want("+OK", "SET w:0:0 "+harness.ValueFor(0, 0))
	s.Kill()
	allThere(t, dir, acknowledged)
}

func TestTheRunbookDeletesOldOperationsOnAFullDisk(t *testing.T) {
	t.Parallel()
	dir, _ := harness.SmallDisk(t)
	s := harness.Start(t, dir, "--wal-segment-size", "4mb")
	c := harness.Dial(t, s)
	complete := func(prefix string, count int) {
		harness.WantEqual(t, "+OK", c.Do("EVAL", `for i = 1, ARGV[2] do
			local key = ARGV[1] .. i
			redis.call('DEDUP', key, 'ACCEPT', redis.call('DEDUP', key, 'CLAIM', 60000, 'HOLD')[2], 'RESULT', 'paid')
		end return redis.status_reply('OK')`, "0", prefix, fmt.Sprint(count)))
	}
	const old, running = 2500, 40 // several pages of the scan; enough results to use up the reserve
	complete("httpidem:{a} ", old)
	complete("hapax:", 1)
	complete("hapax-inbox:", 1)
	for i := range running {
		c.Do("IDEM", fmt.Sprint("httpidem:", i), "BEGIN", "digest", "owner", "3600000")
	}
	c.Do("DEDUP", "httpidem:{open}", "CLAIM", "1", "HOLD")
	run := func(days, pattern string) (output string, err error) {
		block := harness.GuideBlock(t, "operating/failures.md", "sh", 0, "hapax server cli", s.Cmd.Path+" cli -p "+s.Port, "httpidem:*", pattern)
		out, err := exec.Command("bash", "-c", "DAYS="+days+"\n"+block).CombinedOutput()
		return string(out), err
	}
	if output, err := run("1", "httpidem:*"); err != nil {
		t.Errorf("before the disk is full: %s", output)
	}
	acknowledged, _ := harness.FillUp(t, s, 1, 200_000)
	for _, want := range []struct {
		days  string
		fails bool
		left  int
	}{{"seven", true, old}, {"1", false, old}, {"0", false, 0}} {
		if output, err := run(want.days, "httpidem:*"); want.fails != (err != nil) {
			t.Errorf("DAYS=%s: %v: %s", want.days, err, output)
		}
		c.Want(fmt.Sprint(acknowledged[0]+running+3+want.left), "DBSIZE")
	}
	c.Want("3", "EXISTS httpidem:{open} hapax:1 hapax-inbox:1")

	// The block must refuse while the reserve still has space for a result.
	for i, output := 0, ""; !strings.Contains(output, "running operations need the rest"); i++ {
		output, _ = run("1", "hapax:*")
		if reply := c.Do("IDEM", fmt.Sprint("httpidem:", i), "COMPLETE", "digest", "owner", strings.Repeat("r", 400_000)); reply != "1" {
			t.Fatalf("result %d: %s", i, reply)
		}
	}
}

// The disk stays full, and snapshots fail because of that. Meanwhile a client deletes more than
// the reserve of the log can record. Deletes without room are then refused, but the server
// never fails. When there is room again, writes and snapshots succeed without help.
func TestFullDiskForLong(t *testing.T) {
	t.Parallel()
	dir, enlarge := harness.SmallDisk(t)
	s := harness.Start(t, dir, snapshotArgs...)
	c := harness.Dial(t, s)
	// The names are long, so that deleting them needs more than two segments of the log.
	const small, batch = 30_000, 1000
	name := func(i int) string { return fmt.Sprintf("small:%0100d", i) }
	for from := 0; from < small; from += batch {
		args := []string{"MSET"}
		for i := from; i < from+batch; i++ {
			args = append(args, name(i), "1")
		}
		if got := c.Do(args...); got != "+OK" {
			t.Fatal(got)
		}
	}
	var wg sync.WaitGroup
	saveAlways(s, &wg)
	acknowledged, last := harness.FillUp(t, s, 4, 200_000)
	if last == nil || !strings.HasPrefix(last.Error(), "MISCONF ") {
		t.Fatalf("the first write that failed: %v, want MISCONF", last)
	}
	// ask sends a command for each of n small keys, in one pipeline.
	ask := func(command string, from, n int) (replies []string) {
		var requests []byte
		for i := range n {
			requests = append(requests, harness.Encode(command, name(from+i))...)
		}
		c.Send(requests)
		for range n {
			replies = append(replies, c.Reply().String())
		}
		return replies
	}
	// A failed snapshot gives its space back. This file takes it, so that the log does not get it.
	ballast, err := os.Create(filepath.Join(dir, "ballast"))
	if err != nil {
		t.Fatal(err)
	}
	defer ballast.Close()
	deleted, refused := map[int]bool{}, 0
	for from := 0; from < small && refused < 100; from += 50 {
		for full := error(nil); full == nil; {
			_, full = ballast.Write(make([]byte, 64<<10))
		}
		for i, got := range ask("DEL", from, 50) {
			switch {
			case got == "1":
				deleted[from+i] = true
			case strings.HasPrefix(got, "-MISCONF "):
				refused++
			default:
				t.Fatalf("DEL on a full disk, after %d: %s", len(deleted), got)
			}
		}
	}
	t.Logf("%d deletes on a full disk, %d refused", len(deleted), refused)
	if refused == 0 {
		t.Error("the deletes never used up the reserve")
	}
	if len(deleted) < 1000 {
		t.Errorf("only %d deletes were possible on a full disk", len(deleted))
	}
	if got := string(harness.ValueOf(c, "w:0:0")); got != harness.ValueFor(0, 0) {
		t.Errorf("a read on a full disk: %.60q", got)
	}
	enlarge()
	harness.WaitFor(t, func() bool { return c.Do("SET", "room", "again") == "+OK" }, "writes are still refused on a disk with room")
	finished := s.Snapshots()
	harness.WaitFor(t, func() bool { return s.Snapshots() > finished }, "no snapshot succeeds on a disk with room")
	s.Kill()
	wg.Wait()
	allThere(t, dir, acknowledged)
	s = harness.Start(t, dir)
	c = harness.Dial(t, s)
	for from := 0; from < small; from += batch {
		for i, got := range ask("EXISTS", from, batch) {
			if want := fmt.Sprint(count(!deleted[from+i])); got != want {
				t.Fatalf("EXISTS %s: %s, want %s", name(from+i), got, want)
			}
		}
	}
}

// allThere starts a server on dir. It checks that everything acknowledged is there, and that
// writes work again.
func allThere(t *testing.T, dir string, acknowledged []int) {
	t.Helper()
	s := harness.Start(t, dir, "--wal-segment-size", "1mb")
	c, err := redis.Dial("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	lost := 0
	for i, n := range acknowledged {
		for j := range n {
			_ = c.Send("GET", fmt.Sprintf("w:%d:%d", i, j)) // Receive returns the error again
			if j%100 < 99 && j < n-1 {
				continue
			}
			_ = c.Flush()
			for k := j - j%100; k <= j; k++ {
				if got, err := redis.String(c.Receive()); err != nil || got != harness.ValueFor(i, k) {
					lost++
				}
			}
		}
	}
	if lost > 0 {
		t.Errorf("%d acknowledged values are lost or changed", lost)
	}
	if got, err := redis.String(c.Do("SET", "after", "1")); err != nil || got != "OK" {
		t.Errorf("a write after the restart: %q, %v", got, err)
	}
	if code := s.Stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}
