package server

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/session"
)

// The data directory can vanish at any moment of a stop. These tests try each one.

// doomed is a server with save rules and one payment, on the machine's file system.
type doomed struct{ *lab }

func serveDoomed(t *testing.T, resultsOnDisk bool) doomed {
	t.Chdir(t.TempDir())
	l := serve(t, variants()[0], tuned(func(t *session.Tunables) { t.Checkpoint = ages }), func(s *setup) {
		s.files, s.results = vfstest.NewFaulty(vfs.OS()), engine.ResultOptions{OnDisk: resultsOnDisk, KeepsOpen: true}
	})
	p := l.dial()
	require.Equal(t, "[acquired]", p.do("IDEM", "paid", "BEGIN", "f", "o", "3600000"))
	require.Equal(t, ":1", p.do("IDEM", "paid", "COMPLETE", "f", "o", "the receipt"))
	return doomed{l}
}

// vanish leaves an empty directory. It is safe from any goroutine.
func (l doomed) vanish() {
	if err := errors.Join(os.Rename("data", "away"), os.Mkdir("data", 0o750)); err != nil {
		l.t.Error(err)
	}
}

func (l doomed) awaitLog(text string) {
	l.t.Helper()
	eventually(l.t, text, func() bool { return strings.Contains(l.logs.String(), text) })
}

// end waits until the server has stopped. It fails if the server refuses.
func (l doomed) end(refused <-chan struct{}) {
	l.t.Helper()
	select {
	case <-refused:
		l.t.Fatalf("the stop was refused:\n%s", l.logs)
	case err := <-l.served:
		l.served = nil
		require.NoError(l.t, err)
	}
	l.fs.Clear()
}

func (l doomed) wantRescued(texts ...string) {
	l.t.Helper()
	saved, err := os.ReadFile("data/" + datadir.RescueName)
	require.NoError(l.t, err, l.logs)
	for _, text := range append(texts, "the receipt") {
		require.Contains(l.t, string(saved), text)
	}
	require.NoFileExists(l.t, "data/"+datadir.RescueFailedName)
}

func TestTheDirectoryVanishesBeforeAStop(t *testing.T) {
	for _, mode := range []command.ShutdownMode{{}, {Save: true}, {Force: true}, {NoSave: true}} {
		t.Run(fmt.Sprintf("%+v", mode), func(t *testing.T) {
			l := serveDoomed(t, false)
			l.vanish()
			l.end(l.srv.Stop(mode))
			l.wantRescued()
		})
	}
}

func TestTheDirectoryVanishesWhileAStopWaitsForAScript(t *testing.T) {
	for _, second := range []command.ShutdownMode{{}, {NoSave: true}} {
		t.Run(fmt.Sprintf("%+v", second), func(t *testing.T) {
			l := serveDoomed(t, false)
			l.dial().send(wire("EVAL", "redis.call('SET', 'k', 'of the script')"+untilSignal, "0"))
			l.suspended(t)
			refused := l.srv.Stop(command.ShutdownMode{})
			l.awaitLog("User requested shutdown")
			l.vanish()
			l.srv.Stop(second)
			l.dial().send(wire("SUBSCRIBE", "go"))
			l.end(refused)
			l.wantRescued("of the script")
		})
	}
}

func TestTheDirectoryVanishesWhileAStopCancelsASnapshot(t *testing.T) {
	l := serveDoomed(t, false)
	entered, release := l.holdSnapshot()
	l.dial().send(wire("BGSAVE"))
	<-entered
	refused := l.srv.Stop(command.ShutdownMode{})
	l.awaitLog("final snapshot")
	l.vanish()
	release()
	l.end(refused)
	l.wantRescued()
}

// With results on disk, the final snapshot is a checkpoint and its conversion. A save rule forgives a failed conversion.
func TestTheDirectoryVanishesAtEachStepOfTheFinalSnapshot(t *testing.T) {
	for _, resultsOnDisk := range []bool{false, true} {
		for _, files := range []string{datadir.SnapshotDir, datadir.ManifestName} {
			nth := 1
			for vanishesAt(t, resultsOnDisk, vfstest.Fault{Path: files, Nth: nth}) {
				nth++
			}
			require.Greater(t, nth, 4)
		}
	}
}

// vanishesAt returns false if the stop has ended before this call of the file system.
func vanishesAt(t *testing.T, resultsOnDisk bool, call vfstest.Fault) bool {
	var reached atomic.Bool
	t.Run(fmt.Sprintf("results on disk %t, call %d for %s", resultsOnDisk, call.Nth, call.Path), func(t *testing.T) {
		l := serveDoomed(t, resultsOnDisk)
		call.Before = func() {
			l.vanish()
			reached.Store(true)
		}
		l.fs.Inject(call)
		if l.end(l.srv.Stop(command.ShutdownMode{})); reached.Load() {
			l.wantRescued()
		}
	})
	return reached.Load()
}

// Only the first request says whether the process must exit, so a second one costs no result.
func TestASignalDoesNotForceARescueThatFails(t *testing.T) {
	l := serveDoomed(t, false)
	l.dial().send(wire("EVAL", "redis.call('SET', 'k', 'v')"+untilSignal, "0"))
	l.suspended(t)
	l.vanish()
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpWrite, Path: datadir.RescueName, Err: syscall.ENOSPC})
	refused := l.srv.Stop(command.ShutdownMode{Save: true})
	l.awaitLog("User requested shutdown")
	l.srv.Stop(command.ShutdownMode{NoSave: true})
	l.dial().send(wire("SUBSCRIBE", "go"))
	eventually(t, "the rescue has ended", func() bool { return l.eng.Snapshots.Status().Ended > 0 })
	require.NoFileExists(t, "data/"+datadir.RescueName)
	<-refused
	l.end(l.srv.Stop(command.ShutdownMode{}))
	l.wantRescued()
}

func TestThePlanOfAStop(t *testing.T) {
	type mode = command.ShutdownMode
	var (
		exit           = stopPlan{}
		snapshot       = stopPlan{writes: true}
		forcedSnapshot = stopPlan{writes: true, exits: true}
		rescue         = stopPlan{writes: true, rescues: true}
		forcedRescue   = stopPlan{writes: true, rescues: true, exits: true}
	)
	for name, c := range map[string]struct {
		request      stopRequest
		hasSaveRules bool
		there, gone  stopPlan
	}{
		"plain":                        {stopRequest{}, false, exit, forcedRescue},
		"save rules":                   {stopRequest{}, true, snapshot, rescue},
		"save rules and force":         {stopRequest{mode: mode{Force: true}}, true, forcedSnapshot, forcedRescue},
		"save":                         {stopRequest{mode: mode{Save: true}}, false, snapshot, rescue},
		"a signal with nosave":         {stopRequest{mode: mode{NoSave: true}, noSave: true}, true, exit, forcedRescue},
		"save, and then such a signal": {stopRequest{mode: mode{Save: true}, noSave: true}, false, exit, rescue},
		"SHUTDOWN NOSAVE":              {stopRequest{mode: mode{NoSave: true}, noSave: true, discards: true}, true, exit, exit},
	} {
		require.Equal(t, c.there, c.request.plan(false, c.hasSaveRules, false), name)
		require.Equal(t, c.gone, c.request.plan(false, c.hasSaveRules, true), name)
		require.Equal(t, exit, c.request.plan(true, c.hasSaveRules, true), "%s, while loading", name)
	}
}

func TestTheDirectoryComesBackBeforeTheRescueBegins(t *testing.T) {
	l := serveDoomed(t, false)
	l.vanish()
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpList, Path: "data", Before: func() {
		if err := errors.Join(os.Remove("data"), os.Rename("away", "data")); err != nil {
			t.Error(err)
		}
	}})
	l.end(l.srv.Stop(command.ShutdownMode{}))
	require.NoFileExists(t, "data/"+datadir.RescueName)
	require.FileExists(t, "data/"+datadir.SnapshotRef{ID: 1}.File())
}
