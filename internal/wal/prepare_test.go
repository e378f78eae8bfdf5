package wal

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A segment is created slowly only while it is not needed soon.
func TestPreparingHurriesWhenItIsNeeded(t *testing.T) {
	t.Parallel()
	o := testOptions(vfstest.NewMem())
	o.SegmentBytes = 1 << 20
	l, _, _ := mustOpen(t, o)
	require.True(t, l.hurried(), "a simulation has no time to pass")
	l.o.Inline = false
	require.False(t, l.hurried())
	l.busy.wait.Store(1)
	require.True(t, l.hurried(), "a caller waits for the segment")
	l.busy.wait.Store(0)
	require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 300_000))))
	require.False(t, l.hurried())
	require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 100_000))))
	require.True(t, l.hurried(), "new writes have used two thirds of their space")
}

// In a segment that may be only allocated, small frames get zeros ahead of them. A crash in between loses nothing.
func TestSmallFramesAfterLargeOnes(t *testing.T) {
	t.Parallel()
	for _, way := range ways(journal.Always) {
		mem := directMem()
		faulty := vfstest.NewFaulty(mem)
		o := way.options(faulty)
		o.SegmentBytes = firstSegmentBytes
		l, _, _ := mustOpen(t, o)
		commit := func(sizeBytes int) error { return l.Commit(appendRun(l, 1, strings.Repeat("x", sizeBytes))) }
		for l.w.live.header.seq < 3 {
			require.NoError(t, commit(200_000))
			l.prepareOne()
		}
		require.EqualValues(t, segmentHeaderBytes, l.w.live.unwrittenFrom, "large frames get no zeros")
		syncs := 0
		faulty.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: segmentName(3), Sticky: true, Before: func() {
			after := o
			after.FS = mem.Crash(uint64(syncs))
			_, _, got := mustOpen(t, after)
			require.GreaterOrEqual(t, journal.LSN(len(got)), l.Durable())
			syncs++
		}})
		for range 20 {
			require.NoError(t, commit(smallFrameBytes-1000))
			require.GreaterOrEqual(t, l.w.live.unwrittenFrom, l.w.offset)
		}
		require.GreaterOrEqual(t, syncs, 2)
		require.NoError(t, l.Close())
		_, _, got := mustOpen(t, o)
		require.Len(t, got, int(l.Last()))
	}
}

// While a segment is not needed soon, there are pauses between its chunks.
func TestPreparingRests(t *testing.T) {
	t.Parallel()
	faulty := vfstest.NewFaulty(vfstest.NewMem())
	o := testOptions(faulty)
	o.Inline, o.SegmentBytes = false, 4<<20
	chunks := make(chan time.Time, 100)
	faulty.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: segmentName(2), Sticky: true, Before: func() { chunks <- time.Now() }})
	l, _, _ := mustOpen(t, o)
	begun := <-chunks // the header
	for range 3 {
		<-chunks
	}
	last := <-chunks
	require.GreaterOrEqual(t, last.Sub(begun), 3*chunkRest, "back to back")
	require.NoError(t, l.Close())
}

func TestChunksAreSmallOnlyOnAFastDisk(t *testing.T) {
	t.Parallel()
	for latency, chunks := range map[time.Duration]int{0: 4, 300 * time.Microsecond: 32, 10 * time.Millisecond: 4} {
		faulty := vfstest.NewFaulty(vfstest.NewMem())
		o := testOptions(faulty)
		o.SegmentBytes = 4 << 20
		l, _, _ := mustOpen(t, o)
		l.o.Inline = false
		l.stats.latencyNano.Store(int64(latency))
		writes := 0
		faulty.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: segmentName(2), Sticky: true, Before: func() { writes++ }})
		l.prepareOne()
		require.Equal(t, 1+chunks, writes, "the header and the zeros, with syncs of %v", latency)
		require.EqualValues(t, o.SegmentBytes, l.prep.next.header.sizeBytes)
		l.o.Inline = true
		require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 2<<20))))
		require.NoError(t, l.Close())
		_, _, got := mustOpen(t, o)
		require.Len(t, got, 1)
	}
}

// When the disk becomes slow, the rest of the next segment is only allocated.
func TestSlowDiskEndsTheZeros(t *testing.T) {
	t.Parallel()
	faulty := vfstest.NewFaulty(directMem())
	o := testOptions(faulty)
	o.SegmentBytes = 4 << 20
	l, _, _ := mustOpen(t, o)
	faulty.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: segmentName(2), Before: func() { l.observeLatency(int64(time.Second)) }})
	l.prepareOne()
	require.EqualValues(t, segmentHeaderBytes+zeroChunkBytes, l.prep.next.unwrittenFrom)
	require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 2<<20))))
	require.NoError(t, l.Close())
	_, _, got := mustOpen(t, o)
	require.Len(t, got, 1)
}

// A follower that waits for 64 syncs of zeros answers no heartbeat, and its wait counts as one hanging sync.
func TestNobodyWaitsForTheZerosOfASegment(t *testing.T) {
	t.Parallel()
	const segmentBytes = 8 * zeroChunkBytes
	open := func(o Options) *Log {
		o.SegmentBytes = segmentBytes
		l, _, _ := mustOpen(t, o)
		l.o.Inline = false // it has no goroutine that prepares, so the test does that
		return l
	}
	for name, wait := range map[string]func(*Log){
		"a write waits":      func(l *Log) { l.busy.wait.Store(1); l.prepareOne(); l.busy.wait.Store(0) },
		"a rotation waits":   func(l *Log) { l.prep.waiters.Add(1); l.prepareOne(); l.prep.waiters.Add(-1) },
		"a write creates it": func(l *Log) { require.NoError(t, l.MayGrow(l.space.live.Load()+1)) },
	} {
		l := open(testOptions(directMem()))
		wait(l)
		require.EqualValues(t, segmentHeaderBytes, l.prep.next.unwrittenFrom, name)
	}

	o := testOptions(vfs.OS()) // the files in memory cannot allocate
	o.Dir = t.TempDir()
	l := open(o)
	l.o.Inline = true // without pauses
	l.prepareOne()
	require.Zero(t, l.prep.next.unwrittenFrom, "nobody waits")
	l.o.Inline = false
	had := l.prep.next.header.sizeBytes
	require.NoError(t, l.MayGrow(2*segmentBytes))
	if vfs.Allocate(l.prep.next.file, 1) == nil {
		require.EqualValues(t, had, l.prep.next.unwrittenFrom, "only the enlargement has no zeros")
	}
	l.o.Inline = true
	require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 2*segmentBytes-100))))
	require.NoError(t, l.Close())
	l, _, got := mustOpen(t, l.o)
	require.Len(t, got, 1)
	require.NoError(t, l.Close())
}
