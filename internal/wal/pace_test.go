package wal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
)

type diskWith struct {
	vfs.FS
	freeBytes int64
}

func (d diskWith) FreeBytes(string) (int64, error) { return d.freeBytes, nil }

func TestZerosAreSpreadOnlyWhileNobodyWaits(t *testing.T) {
	t.Parallel()
	const plenty, longRest = 2 * budget.PlentyBytes, spreadTime / (DefaultSegmentBytes / zeroChunkBytes)
	watch := func(l *Log) error {
		l.prep.mu.Lock()
		defer l.prep.mu.Unlock()
		for l.prep.making {
			l.prep.idle.Wait()
		}
		return l.prep.err
	}
	for name, c := range map[string]struct {
		freeBytes int64
		wait      func(*Log) error
		takes     time.Duration
	}{
		"nobody":       {plenty, watch, longRest},
		"a tight disk": {budget.PlentyBytes, watch, chunkRest},
		"a write":      {plenty, func(l *Log) error { return l.MayGrow(firstSegmentBytes) }, chunkRest},
		"a rotation":   {plenty, (*Log).rotate, chunkRest},
		"a purge":      {plenty, func(l *Log) error { return l.EndSegment(1, 0, func() int64 { return 0 }) }, chunkRest},
		"a shutdown":   {plenty, (*Log).Close, chunkRest},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := testOptions(diskWith{vfstest.NewMem(), c.freeBytes})
			o.Inline, o.SegmentBytes = false, zeroChunkBytes*3/2 // two chunks, with one pause
			l, _, _ := mustOpen(t, o)
			defer l.Close()
			began := time.Now()
			synctest.Wait()
			require.NoError(t, c.wait(l), name)
			require.Equal(t, c.takes, time.Since(began), name)
		})
	}
}

func TestZerosStayAheadOfTheWrites(t *testing.T) {
	t.Parallel()
	o := testOptions(diskWith{vfstest.NewMem(), 2 * budget.PlentyBytes})
	o.SegmentBytes = firstSegmentBytes
	l, _, _ := mustOpen(t, o)
	l.o.Inline = false
	l.space.live.Add(-100_000)
	require.Equal(t, chunkRest, l.restBefore(zeroChunkBytes, 200_000))
	require.Greater(t, l.restBefore(zeroChunkBytes, 400_000), chunkRest)
}

// Writes that are refused do not wait for the segment, so nothing else shows that it is needed.
func TestZerosAreNotSpreadAfterAFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disk := vfstest.NewFaulty(diskWith{vfstest.NewMem(), 2 * budget.PlentyBytes})
		o := testOptions(disk)
		o.Inline, o.SegmentBytes = false, zeroChunkBytes*3/2 // two chunks, with one pause
		l, _, _ := mustOpen(t, o)
		defer l.Close()
		synctest.Wait() // for the pause
		disk.Full(true)
		time.Sleep(spreadTime)
		require.Error(t, l.MayGrow(1))

		disk.Full(false)
		l.wantSegment()
		synctest.Wait()
		require.NoError(t, l.MayGrow(1))
	})
}
