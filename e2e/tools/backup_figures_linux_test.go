package tools

import (
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// TestFiguresOfAFollower logs the figures for the manual. They need a quiet machine, and -v.
func TestFiguresOfAFollower(t *testing.T) {
	testsize.OnlyLong(t)
	// The follower notes an upload up to a second after it.
	t.Run("shortly before an upload", func(t *testing.T) {
		loseTheDisk(t, func(string) { time.Sleep(8900 * time.Millisecond) })
	})
	t.Run("during a generation", func(t *testing.T) {
		loseTheDisk(t, func(dest string) { awaitGeneration(t, dest) }, "--every", "18s")
	})
	t.Run("throughput", func(t *testing.T) {
		sums := map[bool]float64{}
		for _, followed := range []bool{false, true, true, false, false, true, true, false} {
			rate := throughput(t, followed)
			sums[followed] += rate
			t.Logf("follower %5t: %.0f operations/s", followed, rate)
		}
		t.Logf("with a follower, the server keeps %.2f of its throughput", sums[true]/sums[false])
	})
}

// throughput returns the operations a second that 50 clients complete on a new server.
func throughput(t *testing.T, followed bool) float64 {
	dir := t.TempDir()
	s := harness.Start(t, dir)
	if followed {
		f := startFollower(t, dir, t.TempDir())
		defer f.Stop(syscall.SIGTERM)
		f.AwaitLog("generation 1")
	}
	began, load := time.Now(), startTimedLoad(t, s, 50, 0)
	time.Sleep(6 * time.Second)
	s.Kill()
	load.clients.Wait()
	return float64(load.paid.Load()) / time.Since(began).Seconds()
}
