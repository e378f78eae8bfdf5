package vfs

import (
	"bytes"
	"errors"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The tests of Freer mount disks, so they are in e2e/tools.

// BenchmarkRemoval reports the longest of small syncs in TMPDIR while a file of 1 GiB is freed there.
func BenchmarkRemoval(b *testing.B) {
	for _, way := range []string{"at-once", "slowly"} {
		b.Run(way, func(b *testing.B) {
			dir, freer := b.TempDir(), NewFreer(OS(), 1, func() int64 { return 0 })
			defer freer.Close()
			fsys := map[string]FS{"at-once": OS(), "slowly": freer}[way]
			log, large, longest := path.Join(dir, "log"), path.Join(dir, "large"), time.Duration(0)
			writeMebibytes(b, log, 1)
			for b.Loop() {
				writeMebibytes(b, large, 1024)
				longest = max(longest, longestSyncDuring(b, log, func() {
					require.NoError(b, fsys.Remove(large))
					for drained := freer.Drain(); !drained(); {
						time.Sleep(100 * time.Millisecond)
					}
					// A journal discards the blocks after its next commit, and XFS frees them in the background.
					for range 10 {
						writeMebibytes(b, large, 0)
						time.Sleep(200 * time.Millisecond)
					}
				}))
			}
			b.ReportMetric(longest.Seconds()*1000, "longest-ms")
		})
	}
}

// writeMebibytes keeps the file out of the page cache. Otherwise its removal would free memory too, and a virtual
// machine can stall while it returns memory to its host.
func writeMebibytes(b *testing.B, name string, n int64) {
	chunk := bytes.Repeat([]byte{'x'}, 1<<20)
	require.NoError(b, Replace(OS(), name, func(f File) error {
		for i := range n {
			_, err := f.WriteAt(chunk, i<<20)
			if err = errors.Join(err, f.Sync()); err != nil {
				return err
			}
			DropCache(f)
		}
		return nil
	}))
}

func longestSyncDuring(b *testing.B, name string, work func()) (longest time.Duration) {
	f, err := OS().Open(name)
	require.NoError(b, err)
	defer f.Close()
	var done atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for page := make([]byte, 4096); err == nil && !done.Load(); time.Sleep(time.Millisecond) {
			began := time.Now()
			if _, err = f.WriteAt(page, 0); err == nil {
				err = f.Sync()
			}
			longest = max(longest, time.Since(began))
		}
	})
	work()
	done.Store(true)
	writer.Wait()
	require.NoError(b, err)
	return longest
}
