package auditfile

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

var errBroken = errors.New("broken")

// Any call may fail once. It is tried again, and every transition gets its line, once. A
// start may refuse, but the next one works.
func TestEveryCallThatFails(t *testing.T) {
	t.Parallel()
	for _, place := range []vfstest.Fault{
		{Path: "audit"},
		{Path: "audit", ShortBytes: 700},
		{Path: testDir + "/" + datadir.AuditName},
		{Path: testDir, Op: vfstest.OpSyncDir},
		{Path: testDir + "/wal", Op: vfstest.OpRead | vfstest.OpList},
	} {
		for nth := 1; ; nth++ {
			if !failsOnce(t, place, nth) {
				require.Greater(t, nth, 3, "too little happened")
				break
			}
		}
	}
}

// failsOnce makes the nth call at a place fail. It returns false if there are fewer
// calls.
func failsOnce(t *testing.T, place vfstest.Fault, nth int) (hit bool) {
	name := fmt.Sprintf("call %d of %+v", nth, place)
	w := newWorld(t, 1, Options{Durable: true, MaxLagBytes: 1 << 20, RotateBytes: 1500})
	require.NoError(t, w.open(), name)
	require.NoError(t, w.write(5), name)
	w.close()

	place.Nth, place.Err, place.Before = nth, errBroken, func() { hit = true }
	w.beforeBegin = func() { w.fs.Inject(place) }
	if err := w.open(); err != nil {
		require.ErrorIs(t, err, errBroken, name)
		require.NoError(t, w.log.Close(), name)
		w.fs.Clear()
		w.beforeBegin = nil
		require.NoError(t, w.open(), name)
	}
	for range 12 {
		_ = w.write(3)
	}
	w.fs.Clear()
	require.NoError(t, w.write(1), name)
	require.NoError(t, w.x.Refusal(), name)
	require.EqualValues(t, 37, w.x.Stats().Lines, "%s: a line counts once", name)
	w.close()
	got, r := w.lines()
	require.Empty(t, r.Problems, name)
	require.Empty(t, r.Notes, name)
	require.Equal(t, w.noted, got, name)
	return hit
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	for _, durable := range []bool{true, false} {
		w := begun(t, Options{Durable: durable, MaxLagBytes: 1 << 20})
		require.NoError(t, w.write(3))
		w.fs.Inject(vfstest.Fault{Path: testPath, Op: vfstest.OpWrite, Sticky: true, Err: errBroken, ShortBytes: 1000})
		require.Error(t, w.write(5))
		if durable {
			require.ErrorContains(t, w.x.Refusal(), "MISCONF The audit file cannot be written")
		} else {
			require.NoError(t, w.x.Refusal())
		}
		require.False(t, w.x.Stats().OK)
		require.EqualValues(t, 1, w.x.Stats().Failures)
		require.EqualValues(t, 3, w.x.Stats().Lines)

		// Somebody moves the file away to free space. The lines that the failed write
		// left in it go to the next file.
		require.NoError(t, w.mem.Rename(testPath, testPath+".00000001"))
		w.fs.Clear()
		require.NoError(t, w.x.Step())
		require.NoError(t, w.x.Refusal())
		require.True(t, w.x.Stats().OK)
		require.Empty(t, w.requireLines().Notes)
	}
}

// A partial write that could not be undone is cut off before the file is renamed, and the
// next lines go to the next file.
func TestRotationAfterATornWrite(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.fs.Inject(vfstest.Fault{Path: testPath, Op: vfstest.OpWrite, Sticky: true, Err: errBroken, ShortBytes: 1000})
	w.fs.Inject(vfstest.Fault{Path: testPath, Op: vfstest.OpTruncate, Sticky: true, Err: errBroken})
	require.Error(t, w.write(5))
	w.fs.Clear()
	w.x.Rotate()
	require.NoError(t, w.write(1))
	require.Len(t, w.requireLines().Files, 2)
}

// The next file exists, but its name may not be durable, and then another call fails. The
// file is still recognized.
func TestBegunFileAndAnotherFault(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.x.Rotate()
	w.fs.Inject(vfstest.Fault{Path: "audit", Op: vfstest.OpSyncDir, Nth: 2, Err: errBroken})
	require.ErrorIs(t, w.write(1), errBroken)
	w.fs.Inject(vfstest.Fault{Path: "audit", Op: vfstest.OpWrite, Sticky: true, Err: errBroken})
	require.ErrorIs(t, w.write(1), errBroken)
	w.fs.Clear()
	require.NoError(t, w.write(1))
	w.requireLines()
}

// Lines are written, but their position cannot be saved. No transition is refused, and
// the log is kept.
func TestPositionCannotBeSaved(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	w.fs.Inject(vfstest.Fault{Path: datadir.AuditName, Op: vfstest.OpWrite, Sticky: true, Err: errBroken})
	for range 60 {
		require.NoError(t, w.write(1))
	}
	require.Len(t, w.said, 1)
	require.Contains(t, w.said[0], "the log is kept until it can")
	require.EqualValues(t, 1, w.x.KeepFrom())
	w.fs.Clear()
	for range 30 {
		require.NoError(t, w.write(1))
	}
	require.Greater(t, w.x.KeepFrom(), journal.LSN(100))
	w.requireLines()
}

// A killed server had renamed the position file, but that was not durable. The next
// server removes a part of the log because of it, so no power cut may undo the rename.
func TestPositionThatWasNotDurable(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
		require.NoError(t, w.write(3))
		for range 40 {
			w.other()
			require.NoError(t, w.log.Commit(w.log.Last()))
		}
		w.fs.Inject(vfstest.Fault{Path: testDir, Op: vfstest.OpSyncDir, Sticky: true, Err: errBroken})
		require.NoError(t, w.x.Step())
		require.Contains(t, w.said[0], errBroken.Error())

		for _, down := range []func() *vfstest.Mem{w.mem.Kill, func() *vfstest.Mem { return w.mem.Crash(seed) }} {
			w.mem = down()
			w.fs = vfstest.NewFaulty(w.mem)
			require.NoError(t, w.open())
			w.firstLSN = w.x.KeepFrom()
			w.firstSegment = w.log.SegmentFor(w.firstLSN)
			_, err := w.log.RemoveBefore(w.firstSegment)
			require.NoError(t, err)
		}
		require.NoError(t, w.write(1))
		require.Empty(t, w.requireLines().Notes)
	}
}

// On a full disk the server starts, and transitions are refused until there is space.
func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, Options{Durable: true, MaxLagBytes: 1 << 20})
	w.beforeBegin = func() { w.fs.Full(true) }
	require.NoError(t, w.open())
	require.Error(t, w.x.Refusal())
	require.EqualValues(t, 1, w.x.KeepFrom())
	w.fs.Full(false)
	require.NoError(t, w.write(2))
	require.NoError(t, w.x.Refusal())
	w.requireLines()
}

// While writing the file hangs, Judge notices it by the size of the log.
func TestTooFarBehind(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 500})
	for range 20 {
		w.transition()
	}
	require.NoError(t, w.log.Commit(w.log.Last()))
	w.x.Judge()
	require.ErrorContains(t, w.x.Refusal(), "MISCONF The audit file is behind by")
	require.NoError(t, w.x.Step())
	require.NoError(t, w.x.Refusal())
	require.Zero(t, w.x.Stats().LagBytes)
	require.Len(t, w.said, 2)
}

// A hanging file system delays neither Stats nor Close for long.
func TestHangingFileSystem(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, Options{Durable: true, MaxLagBytes: 1})
	require.NoError(t, w.open())
	w.x.finish()

	w.x = New(w.opts)
	w.x.o.Inline, w.x.patience = false, 1
	hangs, goOn := make(chan struct{}), make(chan struct{})
	require.NoError(t, w.x.Begin(w.log))
	w.fs.Inject(vfstest.Fault{Path: testPath, Op: vfstest.OpSync, Before: func() { close(hangs); <-goOn }})
	w.transition()
	require.NoError(t, w.log.Commit(w.log.Last()))
	<-hangs
	w.x.Judge()
	require.Error(t, w.x.Refusal())
	require.NotZero(t, w.x.Stats().LagBytes)
	require.EqualValues(t, 1, w.x.KeepFrom())
	w.x.Close()
	close(goOn)
	<-w.x.finished
	w.requireLines()
}

// Other goroutines may call Stats and similar functions at any time, also before Begin.
func TestStatsWhileWriting(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, Options{Durable: true, MaxLagBytes: 1 << 20})
	stop, stopped := make(chan struct{}), make(chan struct{})
	w.beforeBegin = func() {
		x := w.x
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				default:
					x.Judge()
					x.Rotate()
					_, _, _ = x.Stats(), x.Refusal(), x.KeepFrom()
				}
			}
		}()
	}
	require.NoError(t, w.open())
	for range 20 {
		require.NoError(t, w.write(2))
	}
	close(stop)
	<-stopped
	w.requireLines()
}
