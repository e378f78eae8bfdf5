package auditfile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// life is a world in which one thing after another goes wrong.
type life struct {
	*world
	name string

	// A copy of the store and of what belongs to it.
	copy         *vfstest.Mem
	copied       int // of noted
	firstLSN     journal.LSN
	firstSegment uint64

	told []journal.LSN // of stores that the copy took the place of
	here int           // noted from there on is not in told
}

// Calls fail, the file is rotated and moved away, the process is killed, the power fails,
// and the store is replaced by an older copy, in any order. Every transition in the log
// gets its line, once, in order.
func TestTroubleInARow(t *testing.T) {
	t.Parallel()
	seeds := testsize.Of[uint64](80, 400)
	for seed := range seeds {
		l := life{world: newWorld(t, seed, Options{Durable: true, MaxLagBytes: 1 << 20, RotateBytes: 1500}), name: fmt.Sprint("seed ", seed)}
		l.start()
		for range 150 {
			l.goesOn()
		}
		l.fs.Clear()
		require.NoError(t, l.write(1), l.name)
		l.close()
		got, r := l.lines()
		require.Empty(t, r.Problems, l.name)
		require.Equal(t, append(l.told, l.noted[l.here:]...), got, l.name)
	}
}

func (l *life) goesOn() {
	switch n := l.rnd.IntN(40); {
	case n < 3:
		l.breaks(vfstest.OpAny)
	case n < 6:
		l.fs.Clear()
	case n < 7:
		l.x.Rotate()
	case n < 9 && !l.x.torn && l.x.begun.size == 0:
		// Otherwise the remains of a failed write would be moved too.
		l.move()
	case n < 10:
		l.dies()
	case n < 11:
		l.stops()
	default:
		_ = l.step()
	}
}

// breaks makes calls fail at a random place.
func (l *life) breaks(which vfstest.Op) {
	faults := []vfstest.Fault{
		{Path: "audit", Op: vfstest.OpAny},
		{Path: "audit", Op: vfstest.OpWrite | vfstest.OpTruncate},
		{Path: "audit", Op: vfstest.OpWrite},
		{Path: "audit", Op: vfstest.OpSync},
		{Path: "audit", Op: vfstest.OpRename | vfstest.OpSyncDir},
		{Path: "audit", Op: vfstest.OpSize | vfstest.OpRead},
		{Path: testDir + "/" + datadir.AuditName, Op: vfstest.OpAny},
		{Path: testDir + "/wal", Op: vfstest.OpRead | vfstest.OpList},
	}
	f := faults[l.rnd.IntN(len(faults))]
	f.Op &= which
	f.Err, f.Nth, f.Sticky, f.ShortBytes = errBroken, 1+l.rnd.IntN(12), l.rnd.IntN(3) == 0, l.rnd.IntN(2000)
	l.fs.Inject(f)
}

// move renames the file as the server would.
func (l *life) move() {
	f, err := l.mem.OpenRead(testPath)
	if err != nil {
		return
	}
	first, err := firstLine(f)
	require.NoError(l.t, err, l.name)
	name := fmt.Sprintf("%s.%0*d", testPath, numberDigits, first.Begin.File)
	if _, err := l.mem.OpenRead(name); err != nil {
		require.NoError(l.t, l.mem.Rename(testPath, name), l.name)
	}
}

// start starts the server. This may fail while something is broken.
func (l *life) start() {
	if l.open() != nil {
		if l.log != nil {
			_ = l.log.Close()
		}
		l.fs.Clear()
		require.NoError(l.t, l.open(), l.name)
	}
}

// dies kills the process or the machine, and perhaps also the next processes during their
// start.
func (l *life) dies() {
	l.fs.HaltAfter(l.rnd.IntN(30))
	for range 30 {
		if l.step() != nil {
			break
		}
	}
	l.down()
	for l.rnd.IntN(2) == 0 {
		l.fs.HaltAfter(l.rnd.IntN(60))
		_ = l.open()
		l.down()
	}
	if l.rnd.IntN(4) == 0 {
		l.move()
	}
	if l.rnd.IntN(2) == 0 {
		l.breaks(vfstest.OpAny &^ vfstest.OpOpen) // a file that cannot be opened is skipped
	}
	l.start()
}

func (l *life) down() {
	if l.rnd.IntN(2) == 0 {
		l.mem = l.mem.Kill()
	} else {
		l.mem = l.mem.Crash(l.rnd.Uint64())
	}
	l.fs = vfstest.NewFaulty(l.mem)
}

// stops stops the process cleanly, and perhaps changes its files.
func (l *life) stops() {
	l.x.Close()
	_ = l.log.Close()
	l.fs.Clear()
	l.start()
	l.close()
	switch n := l.rnd.IntN(4); {
	case n == 0:
		l.copy, l.copied, l.firstLSN, l.firstSegment = l.world.copied(), len(l.noted), l.world.firstLSN, l.world.firstSegment
	case n == 1 && l.copy != nil:
		l.told = append(l.told, l.noted[l.here:]...)
		l.noted, l.here = l.noted[:l.copied:l.copied], l.copied
		l.replaceStore(l.copy)
		l.world.firstLSN, l.world.firstSegment = l.firstLSN, l.firstSegment
	}
	if l.rnd.IntN(3) == 0 {
		l.move()
	}
	l.start()
}
