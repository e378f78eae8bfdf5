package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// appendAsked appends one record of size bytes if may allows it.
func appendAsked(l *Log, may func(int64) error, size int) error {
	if err := may(int64(size) + 16); err != nil {
		return err
	}
	appendRun(l, 1, strings.Repeat("x", size))
	return nil
}

// A caller that asks before it appends never makes the log fail, no matter when and for
// how long the disk is full, or how large a record is. When there is space again,
// everything is accepted.
func TestFullDiskNeverFailsWhoAsks(t *testing.T) {
	t.Parallel()
	refused, exhausted, deleted := 0, 0, 0
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		mem := vfstest.NewMem()
		faulty := vfstest.NewFaulty(mem)
		o := testOptions(faulty)
		o.SegmentBytes = 2000
		o.Policy = journal.Policy(seed % 3)
		l, _, _ := mustOpen(t, o)
		for range 150 {
			switch rnd.IntN(12) {
			case 0:
				faulty.Full(true)
			case 1:
				if rnd.IntN(8) == 0 {
					faulty.Full(false)
				}
			case 2:
				l.onTick()
			case 3, 4:
				require.NoError(t, l.Commit(l.Last()))
			case 5, 6:
				if appendAsked(l, l.MayAppend, 20) == nil {
					deleted++
				} else {
					exhausted++
				}
			default:
				size := []int{1, 50, 700, 3500, 9000}[rnd.IntN(5)]
				err := appendAsked(l, l.MayGrow, size)
				var space *journal.SpaceError
				if err != nil {
					require.ErrorAs(t, err, &space, "seed %d", seed)
					require.ErrorIs(t, err, syscall.ENOSPC)
					refused++
				}
			}
			require.NoError(t, l.Err(), "seed %d", seed)
		}
		faulty.Full(false)
		l.onTick()
		require.NoError(t, appendAsked(l, l.MayGrow, 5000))
		require.NoError(t, appendAsked(l, l.MayAppend, 50))
		require.NoError(t, l.Close(), "seed %d", seed)
		last := l.Last()
		l, _, _ = mustOpen(t, o)
		require.Equal(t, last, l.Last())
	}
	require.Greater(t, refused, 100)
	require.Greater(t, exhausted, 50)
	require.Greater(t, deleted, 500)
}

// MayGrow leaves a quarter of the segment unused. MayAppend may use all of it, except for
// the end frame and the seal.
func TestReserve(t *testing.T) {
	t.Parallel()
	mem := vfstest.NewMem()
	faulty := vfstest.NewFaulty(mem)
	o := testOptions(faulty)
	o.SegmentBytes = 100_000
	l, _, _ := mustOpen(t, o)
	faulty.Full(true)
	whole := l.ReserveBytes()
	require.EqualValues(t, 100_000-segmentHeaderBytes-spareBytes, whole)
	grow := func() error {
		if err := appendAsked(l, l.MayGrow, 100); err != nil {
			return err
		}
		return l.Commit(l.Last())
	}
	for grow() == nil {
		require.NoError(t, l.SpaceErr())
	}
	err := grow()
	var space *journal.SpaceError
	require.ErrorAs(t, err, &space)
	require.False(t, space.Exhausted)
	require.ErrorContains(t, err, "the log cannot grow")
	require.ErrorIs(t, l.SpaceErr(), syscall.ENOSPC)
	left := l.ReserveBytes()
	require.GreaterOrEqual(t, left, whole/4)
	require.Less(t, left, whole/4+1000)

	deletes := int64(0)
	for appendAsked(l, l.MayAppend, 20) == nil {
		require.NoError(t, l.Commit(l.Last()))
		deletes++
	}
	require.Greater(t, deletes*120, left-1000, "nearly all of it was of use")
	err = l.MayAppend(40)
	require.ErrorAs(t, err, &space)
	require.True(t, space.Exhausted)
	require.ErrorContains(t, err, "its reserve is used up")
	require.Error(t, l.MayGrow(0))
	require.NoError(t, l.Err())

	faulty.Full(false)
	require.NoError(t, grow(), "healed")
	require.NoError(t, l.SpaceErr())
	faulty.Full(true)
	require.NoError(t, grow(), "a whole segment is ready")
	require.NoError(t, l.Close())
}

// An inline log prepares no segment until a writer needs one. That is the worst that a burst can do.
func TestBurstLeavesSpaceForTheLargestResult(t *testing.T) {
	t.Parallel()
	for _, writeBytes := range []int{20_000, 1 << 20, 3 << 20} {
		mem := vfstest.NewMem()
		mem.SizeBytes = 48 << 20
		faulty := vfstest.NewFaulty(mem)
		o := testOptions(faulty)
		o.SegmentBytes = 64 << 20
		l, _, _ := mustOpen(t, o)
		for appendAsked(l, l.MayGrow, writeBytes) == nil {
			require.NoError(t, l.Commit(l.Last()))
		}
		require.Greater(t, l.Stats().SizeBytes, int64(16<<20), "writes of %d bytes get their part of the disk", writeBytes)
		faulty.Full(true)
		require.NoError(t, appendAsked(l, l.MayAppend, 4<<20+64<<10), "after writes of %d bytes", writeBytes)
		require.NoError(t, l.Close())
	}
}

// For a record that is larger than the prepared segment, the segment is enlarged first.
// The record can be read back normally.
func TestLargeRecordsAreAskedFor(t *testing.T) {
	t.Parallel()
	mem := vfstest.NewMem()
	faulty := vfstest.NewFaulty(mem)
	o := testOptions(faulty)
	l, _, _ := mustOpen(t, o)
	require.NoError(t, appendAsked(l, l.MayGrow, 20_000))
	faulty.Full(true)
	require.NoError(t, l.Commit(l.Last()), "its space is there already")
	err := appendAsked(l, l.MayGrow, 30_000)
	require.ErrorIs(t, err, syscall.ENOSPC)
	faulty.Full(false)
	require.NoError(t, l.MayGrow(10), "one that was too large did no harm")
	for step, finished := 0, false; !finished; step++ {
		left := mem.Kill()
		again := vfstest.NewFaulty(left)
		o.FS = again
		l, _, _ := mustOpen(t, o)
		again.HaltAfter(step)
		if finished = appendAsked(l, l.MayGrow, 20_000) == nil; finished {
			finished = appendAsked(l, l.MayGrow, 90_000) == nil && l.Commit(l.Last()) == nil // larger still
		}
		for seed := range uint64(3) {
			o.FS = left.Crash(seed)
			_, _, got := mustOpen(t, o)
			require.True(t, len(got) == 1 && !finished || len(got) == 3, "step %d seed %d: %d records", step, seed, len(got))
		}
	}
}

// A broken disk, unlike a full one, ends the log if it is noticed while a segment is
// prepared.
func TestBrokenDiskWhilePreparing(t *testing.T) {
	t.Parallel()
	for _, fault := range []vfstest.Fault{
		{Op: vfstest.OpWrite, Err: syscall.EIO},
		{Op: vfstest.OpSync, Err: syscall.EIO},
		{Op: vfstest.OpRename, Err: syscall.EIO},
		{Op: vfstest.OpSyncDir, Err: syscall.EIO},
		{Op: vfstest.OpCreate, Err: syscall.EROFS},
	} {
		for _, ask := range []bool{false, true} {
			faulty := vfstest.NewFaulty(vfstest.NewMem())
			l, _, _ := mustOpen(t, testOptions(faulty))
			faulty.Inject(fault)
			if ask {
				require.ErrorIs(t, l.MayGrow(5000), fault.Err)
			} else {
				l.prepareOne()
			}
			require.ErrorIs(t, l.Err(), fault.Err)
			require.ErrorContains(t, l.Err(), "next segment")
			require.Error(t, l.MayGrow(1))
			require.Error(t, l.MayAppend(1))
			changes := faulty.Changes()
			l.onTick()
			l.prepareOne()
			require.Equal(t, changes, faulty.Changes())
		}
	}
	faulty := vfstest.NewFaulty(vfstest.NewMem())
	l, _, _ := mustOpen(t, testOptions(faulty))
	faulty.Inject(vfstest.Fault{Op: vfstest.OpOpen, Err: syscall.EMFILE})
	l.prepareOne()
	require.ErrorIs(t, l.SpaceErr(), syscall.EMFILE)
	l.onTick()
	require.NoError(t, l.SpaceErr(), "tried again")
	require.NoError(t, l.Err())
}

// MayGrow waits for a segment that is slow to create. If it cannot be created, the write
// is refused. No caller waits forever.
func TestAskersWaitForTheSegmentBeingMade(t *testing.T) {
	t.Parallel()
	for _, outcome := range []error{nil, syscall.ENOSPC, syscall.EIO} {
		faulty := vfstest.NewFaulty(vfstest.NewMem())
		o := testOptions(faulty)
		o.Inline = false
		now := int64(5)
		o.MonoNano = func() int64 { return now }
		making, release := make(chan struct{}), make(chan struct{})
		faulty.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: segmentName(2), Err: outcome, Before: func() {
			close(making)
			<-release
		}})
		l, _, _ := mustOpen(t, o)
		<-making
		require.NoError(t, l.MayGrow(10), "there is space yet")
		require.NoError(t, l.MayAppend(550), "in the reserve")
		answers := make(chan error, 4)
		for range 4 {
			go func() { answers <- l.MayGrow(600) }()
		}
		for l.WritingSinceNano() == 0 {
			runtime.Gosched() // until one of them waits
		}
		require.Empty(t, answers)
		close(release)
		for range 4 {
			require.ErrorIs(t, <-answers, outcome)
		}
		if outcome == nil {
			require.NoError(t, l.Close())
		} else {
			_ = l.Close() // fails with the log, or not
		}
		require.Zero(t, l.WritingSinceNano())
	}
}

// Frames that are being written also count as used space.
func TestFramesInFlightTakeSpace(t *testing.T) {
	t.Parallel()
	faulty := vfstest.NewFaulty(vfstest.NewMem())
	o := testOptions(faulty)
	l, _, _ := mustOpen(t, o)
	faulty.Full(true)
	l.prepareOne()
	require.Error(t, l.SpaceErr())
	require.NoError(t, appendAsked(l, l.MayAppend, 400))
	require.NoError(t, l.MayAppend(100))
	asked := 0
	faulty.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: segmentName(1), Before: func() {
		asked++
		require.NoError(t, l.MayAppend(100))
		require.Error(t, l.MayAppend(300), "there is not as much after the frame that is being written")
	}})
	require.NoError(t, l.Commit(l.Last()))
	require.Equal(t, 1, asked)
}

// Callers that wait for a rotation get an error if it fails.
func TestAskersLearnThatARotationFailed(t *testing.T) {
	t.Parallel()
	faulty := vfstest.NewFaulty(vfstest.NewMem())
	o := testOptions(faulty)
	l, _, _ := mustOpen(t, o)
	require.NoError(t, l.Commit(appendRun(l, 1, strings.Repeat("x", 600))))
	o.MonoNano = func() int64 { return 7 }
	l.now = o.MonoNano
	answer := make(chan error, 1)
	faulty.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: segmentName(1), Err: syscall.EIO, Before: func() {
		go func() { answer <- l.MayGrow(100_000) }()
		for l.busy.wait.Load() == 0 {
			runtime.Gosched()
		}
	}})
	require.ErrorIs(t, l.Commit(appendRun(l, 1, strings.Repeat("y", 600))), syscall.EIO)
	require.ErrorIs(t, <-answer, syscall.EIO)
}

// Several goroutines ask, append and commit at the same time, while the disk is sometimes
// full.
func TestFullDiskDuringAppends(t *testing.T) {
	t.Parallel()
	faulty := vfstest.NewFaulty(vfstest.NewMem())
	o := testOptions(faulty)
	tick := make(chan time.Time)
	o.Inline, o.SegmentBytes, o.Tick = false, 1<<20, tick
	l, _, _ := mustOpen(t, o)
	var refused, accepted atomic.Int64
	var writers sync.WaitGroup
	for i := range 4 {
		writers.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(i), 2))
			for range 400 {
				may, size := l.MayGrow, rnd.IntN(9000)
				if rnd.IntN(4) == 0 {
					may, size = l.MayAppend, 20
				}
				if appendAsked(l, may, size) != nil {
					refused.Add(1)
				} else {
					accepted.Add(1)
				}
				if err := l.Commit(l.Last()); err != nil {
					t.Errorf("a commit failed: %v", err)
					return
				}
			}
		})
	}
	done := make(chan struct{})
	go func() {
		writers.Wait()
		close(done)
	}()
	for i := 0; ; i++ {
		faulty.Full(i%8 >= 4)
		select {
		case tick <- time.Time{}:
			continue
		case <-done:
		}
		break
	}
	faulty.Full(false)
	require.NoError(t, l.Err())
	require.Positive(t, accepted.Load())
	require.NoError(t, l.Close())
	t.Logf("%d refused, %d accepted", refused.Load(), accepted.Load())
}

func TestSpaceErrorSaysWhy(t *testing.T) {
	t.Parallel()
	cause := errors.New("disk quota exceeded")
	require.EqualError(t, &journal.SpaceError{Err: cause}, "the log cannot grow: disk quota exceeded")
	require.ErrorIs(t, &journal.SpaceError{Exhausted: true, Err: cause}, cause)
}

// On a small disk, segments are small, so that nearly all of it can be used. Enough space
// for a restart stays free, and the error says how much is needed. When old segments are
// removed, the log grows again.
func TestSmallDisk(t *testing.T) {
	t.Parallel()
	const diskBytes = 24 << 20
	mem := vfstest.NewMem()
	mem.SizeBytes = diskBytes
	o := testOptions(mem)
	o.SegmentBytes = 64 << 20
	l, _, _ := mustOpen(t, o)
	fill := func() (bytes int, err error) {
		for ; err == nil; bytes += 10_000 {
			if err = appendAsked(l, l.MayGrow, 10_000); err == nil {
				require.NoError(t, l.Commit(l.Last()))
			}
		}
		return bytes, err
	}
	bytes, err := fill()
	require.Greater(t, bytes, diskBytes/2)
	require.ErrorIs(t, err, syscall.ENOSPC)
	free, _ := mem.FreeBytes(testDir)
	require.ErrorContains(t, err, fmt.Sprintf("MB and has %.1f MB free", float64(free)/1e6))

	left := mem.Kill()
	left.SizeBytes = diskBytes
	o.FS = left
	l, _, _ = mustOpen(t, o)
	_, err = l.RemoveBefore(l.SegmentFor(l.Last() + 1))
	require.NoError(t, err)
	bytes, _ = fill()
	require.Greater(t, bytes, diskBytes/4)
	require.NoError(t, l.Close())
}

// A restart needs space only for the records of the live segment.
func TestRestartOnAFullDisk(t *testing.T) {
	t.Parallel()
	mem := vfstest.NewMem()
	o := testOptions(mem)
	o.SegmentBytes = 64 << 20
	l, _, _ := mustOpen(t, o)
	require.NoError(t, appendAsked(l, l.MayGrow, 10_000))
	require.NoError(t, l.Commit(l.Last()))
	last := l.Last()
	require.NoError(t, l.Close())

	full := mem.Kill()
	full.SizeBytes = 1 << 40
	free, err := full.FreeBytes(testDir)
	require.NoError(t, err)
	full.SizeBytes -= free - 20_000
	o.FS = full
	l, _, _ = mustOpen(t, o)
	require.Equal(t, last, l.Last())
	require.NoError(t, l.Close())
}

// A segment that was enlarged for a record needs a larger copy at the next start.
func TestLargeRecordLeavesSpaceForARestart(t *testing.T) {
	t.Parallel()
	mem := vfstest.NewMem()
	mem.SizeBytes = 8 << 20
	o := testOptions(mem)
	l, _, _ := mustOpen(t, o)
	for _, sizeBytes := range []int{5 << 20, 2 << 20} {
		if appendAsked(l, l.MayGrow, sizeBytes) == nil || appendAsked(l, l.MayAppend, sizeBytes) == nil { // as a follower asks
			require.NoError(t, l.Commit(l.Last()))
		}
		left := mem.Kill()
		left.SizeBytes, o.FS = mem.SizeBytes, left
		mustOpen(t, o)
	}
	require.EqualValues(t, 1, l.Last(), "the smaller record fits")
}

func TestLargeRecordLeavesSpaceForOtherFiles(t *testing.T) {
	t.Parallel()
	mem := vfstest.NewMem()
	mem.SizeBytes = 16 << 20
	o := testOptions(mem)
	o.CheckpointBytes = func(comingBytes int64) int64 { return 8<<20 + comingBytes }
	l, _, _ := mustOpen(t, o)
	require.ErrorIs(t, l.MayGrow(2<<20), syscall.ENOSPC)
	require.NoError(t, l.MayGrow(1<<20))
	require.NoError(t, l.MayAppend(2<<20), "deletes may take this space")
}

// tightLog returns a log with a live segment of 4 MiB and a prepared one of 16 MiB, on a disk with freeBytes.
func tightLog(t *testing.T, freeBytes int64) (*Log, *vfstest.Faulty, *vfstest.Mem) {
	mem := vfstest.NewMem()
	fsys := vfstest.NewFaulty(mem)
	o := testOptions(fsys)
	o.SegmentBytes, o.Inline = 16<<20, true
	l, _, _ := mustOpen(t, o)
	for range 2 {
		l.Kick()
		appendAndKick(l, 600<<10)
	}
	require.EqualValues(t, 2, l.LiveSegment())
	mem.SizeBytes = 1 << 40
	free, err := mem.FreeBytes(o.Dir)
	require.NoError(t, err)
	mem.SizeBytes -= free - freeBytes
	return l, fsys, mem
}

func appendAndKick(l *Log, sizeBytes int) {
	l.Lock()
	l.Done(append(l.Next(1), make([]byte, sizeBytes)...))
	l.Unlock()
	l.Kick()
}

func noQueue() int64 { return 0 }

// A slow leader has acknowledged entries in its queue. Their space must stay, because their write cannot be refused.
func TestEndSegmentKeepsTheSpaceOfQueuedRecords(t *testing.T) {
	t.Parallel()
	const queuedBytes = 8 << 20
	l, _, mem := tightLog(t, 6<<20)
	require.NoError(t, l.MayGrow(queuedBytes))
	refusal := l.EndSegment(2, 0, func() int64 { return queuedBytes })
	freeBytes, err := l.DiskFreeBytes()
	require.NoError(t, err)
	mem.SizeBytes -= freeBytes
	appendAndKick(l, queuedBytes)
	require.NoError(t, l.Err())
	require.ErrorIs(t, refusal, syscall.ENOSPC)
}

func TestEndSegmentStopsNoWrites(t *testing.T) {
	t.Parallel()
	l, fsys, mem := tightLog(t, 6<<20)
	require.ErrorIs(t, l.EndSegment(2, 8<<20, noQueue), syscall.ENOSPC, "the caller needs too much")
	fsys.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: vfs.TempSuffix, Err: syscall.ENOSPC})
	require.ErrorIs(t, l.EndSegment(2, 0, noQueue), syscall.ENOSPC)
	appendAndKick(l, 1)
	require.EqualValues(t, 2, l.LiveSegment())
	require.NoError(t, l.MayGrow(8<<20), "the large segment is still there")

	require.NoError(t, l.EndSegment(2, 0, noQueue))
	appendAndKick(l, 1)
	require.EqualValues(t, 3, l.LiveSegment())
	require.NoError(t, l.MayGrow(1))
	after, _, _ := mustOpen(t, testOptions(mem.Crash(1)))
	require.Equal(t, l.Last(), after.Last())
}

// The unused part of the live segment is no reason to keep space for a restart, because the segment ends.
func TestEndSegmentWhileWritesAreRefused(t *testing.T) {
	t.Parallel()
	l, _, _ := tightLog(t, 13<<20)
	for l.LiveSegment() == 2 {
		appendAndKick(l, 1<<20)
	}
	require.ErrorIs(t, l.MayGrow(1), syscall.ENOSPC)
	require.NoError(t, l.EndSegment(3, 0, noQueue))
}
