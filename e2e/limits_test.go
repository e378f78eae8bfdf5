package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// needDescriptors skips the test if this process cannot open n files. The server inherits the
// same limit.
func needDescriptors(t *testing.T, n uint64) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if uint64(limit.Cur) < n {
		t.Skipf("%d open files are allowed, %d are needed (ulimit -n)", limit.Cur, n)
	}
}

// waitFor waits until the server has done something by itself.
func waitFor(t *testing.T, happened func() bool, complaint string) {
	t.Helper()
	waitForWork(t, func() int64 { return 0 }, happened, complaint)
}

// waitForWork is waitFor for an event that takes many steps. The time limit starts again whenever steps grows.
func waitForWork(t *testing.T, steps func() int64, happened func() bool, complaint string) {
	t.Helper()
	began, most := time.Now(), steps()
	for moved := began; !happened(); time.Sleep(pollPause(began)) {
		if now := steps(); now > most {
			moved, most = time.Now(), now
		} else if time.Since(moved) > wireTimeout {
			t.Fatal(complaint)
		}
	}
}

// waitForCount waits until a growing count is large enough.
func waitForCount(t *testing.T, count func() int64, enough int64, complaint string) {
	t.Helper()
	waitForWork(t, count, func() bool { return count() >= enough }, complaint)
}

// retryThroughFaults is a client that repeats its request until try returns true. The time limit starts when the
// faults have ended, because until then every attempt of one client may meet the next fault.
func retryThroughFaults(t *testing.T, faultsEnded *atomic.Bool, try func() bool) bool {
	for began := time.Now(); !try(); time.Sleep(20 * time.Millisecond) {
		if !faultsEnded.Load() {
			began = time.Now()
		} else if t.Failed() || time.Since(began) > wireTimeout {
			return false
		}
	}
	return true
}

// pollPause grows from 1 to 20 ms while a test waits, so that a long wait leaves the processors to other tests.
func pollPause(began time.Time) time.Duration {
	return min(time.Millisecond+time.Since(began)/20, 20*time.Millisecond)
}

// readReply reads a reply and returns errors, so that other goroutines can use it.
func readReply(w *wire) (string, error) {
	r, err := transcript.ReadReply(w.r)
	return r.String(), err
}

// Clients take every connection that the server allows. It must still be able to open its result files.
func TestClientsLeaveDescriptorsForResultFiles(t *testing.T) {
	t.Parallel()
	files, limit := testsize.Of(30, 100), testsize.Of(128, 1024)
	needDescriptors(t, uint64(2*limit))
	dir, port := t.TempDir(), testserver.FreePort(t)
	limited := []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh"}
	s := launchAt(t, port, dir, nil, limited, []string{"--port", port, "--dir", dir, "--results-on-disk-after", "0", "--io-loops", "2"})
	s.ready()
	c, result := dial(t, s), make([]byte, 1<<20) // the server merges smaller files
	_, _ = rand.NewChaCha8([32]byte{}).Read(result)
	for i := range files {
		c.do("IDEM", fmt.Sprint(i), "BEGIN", "f", "o", "3600000")
		c.do("IDEM", fmt.Sprint(i), "COMPLETE", "f", "o", string(result[:testsize.Of(200, len(result))]))
		waitFor(t, func() bool { c.do("BGREWRITEAOF"); return c.infoInt("results_on_disk") > int64(i) }, "the record stays in memory")
	}
	var clients []*wire
	for range c.infoInt("maxclients") - c.infoInt("connected_clients") {
		clients = append(clients, dial(t, s))
		clients[len(clients)-1].do("PING")
	}
	for i, client := range clients {
		client.send(encode("STRLEN", fmt.Sprint(i%files)))
	}
	for _, client := range clients {
		if got := client.reply().String(); strings.Contains(got, "UNREADABLE") {
			t.Fatal(got)
		}
	}
}
