package auditfile

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Somebody changes the file while the server runs, or between two runs.
func TestWhatSomebodyDoesToTheFile(t *testing.T) {
	t.Parallel()
	const aside = "audit/aside"
	for _, c := range []struct {
		name    string
		do      func(w *world)
		refused string // until it is moved away
		lost    bool   // the first lines
		problem string // in what is left
	}{
		{name: "moved", do: func(w *world) { require.NoError(w.t, w.mem.Rename(testPath, testPath+".00000001")) }},
		{name: "removed", do: func(w *world) { require.NoError(w.t, w.mem.Remove(testPath)) }, lost: true},
		{name: "emptied", do: func(w *world) { w.content(testPath, "") }, lost: true},
		{
			name: "cut", refused: "shorter than it was", problem: "the last line is incomplete",
			do: func(w *world) { text := w.content(testPath); w.content(testPath, text[:len(text)/2]) },
		},
		{
			name: "longer", refused: "something else has written to it", problem: "not a line of an audit file",
			do: func(w *world) { w.content(testPath, w.content(testPath)+"more\n") },
		},
		{
			name: "another of the same size", refused: "not the audit file", problem: "not a line of an audit file",
			do: func(w *world) {
				w.content(aside, strings.Repeat("x", len(w.content(testPath))-1)+"\n")
				require.NoError(w.t, w.mem.Rename(aside, testPath))
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
			require.NoError(t, w.write(3))
			c.do(w)
			err := w.write(2)
			if c.refused == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.refused)
				require.ErrorContains(t, w.x.Refusal(), c.refused)
				position, err := ReadPosition(w.mem, testDir)
				require.NoError(t, err)
				require.Equal(t, w.noted[2], position.LineLSN, "the position still names the last complete line")
				require.NoError(t, w.mem.Rename(testPath, testPath+".00000001"))
				require.NoError(t, w.x.Step())
				require.NoError(t, w.x.Refusal())
			}
			w.close()
			if c.lost {
				w.noted = w.noted[3:]
				require.Contains(t, w.requireLines().Notes[0], "continues a file that is not here")
				return
			}
			got, r := w.lines()
			if c.problem == "" {
				require.Empty(t, r.Problems)
				require.Equal(t, w.noted, got)
				return
			}
			require.Contains(t, r.Problems[0].What, c.problem)
			require.Equal(t, w.noted[3:], got[len(got)-2:])
		})
	}
}

// The file may be moved away at any moment, also during a Step. No transition is refused
// for that.
func TestFileIsMovedWithinAStep(t *testing.T) {
	t.Parallel()
	for nth := 1; ; nth++ {
		moved := false
		w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20, RotateBytes: 1000})
		require.NoError(t, w.write(3))
		w.fs.Inject(vfstest.Fault{Path: testPath, Nth: nth, Before: func() {
			moved = true
			if _, err := w.mem.OpenRead(testPath + ".00000001"); err != nil { // the server did not do it itself
				require.NoError(t, w.mem.Rename(testPath, testPath+".00000001"))
			}
		}})
		for range 2 {
			require.NoError(t, w.write(2), "moved before call %d", nth)
		}
		w.close()
		require.Empty(t, w.requireLines().Notes)
		require.Empty(t, w.said)
		if !moved {
			require.Greater(t, nth, 10, "too little happened")
			return
		}
	}
}

// The server is killed, and its file is moved away before the next start. The next file
// continues after the last line in it, although the saved position is older.
func TestFileIsMovedAfterAKill(t *testing.T) {
	t.Parallel()
	for _, end := range []string{".00000001", ".1", "-20270115"} {
		w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
		require.NoError(t, w.write(3))
		w.x.unlock()
		require.NoError(t, w.log.Close())
		w.content(testPath+end, w.content(testPath)+`{"lsn":8,"t":"20`) // and a line that was torn
		w.content(testPath+".gz", "something else")
		clones := w.content(testPath+"2", w.content(testPath+end)) // of a server that was started on a copy
		w.content(testPath+"2"+LockSuffix, "")
		require.NoError(t, w.mem.Remove(testPath))
		require.NoError(t, w.open())
		require.NoError(t, w.write(2))
		w.close()
		require.NoError(t, w.mem.Rename(testPath+end, testPath+".00000001"))
		require.Empty(t, w.requireLines().Notes, end)
		require.Equal(t, clones, w.content(testPath+"2"))
	}
}

// A file that was moved away after an orderly stop may be read-only by now.
func TestFileIsArchivedBetweenRuns(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.close()
	archived := testPath + ".00000001"
	require.NoError(t, w.mem.Rename(testPath, archived))
	w.fs.Inject(vfstest.Fault{Path: archived, Op: vfstest.OpChange, Sticky: true, Err: errBroken})
	require.NoError(t, w.open())
	require.NoError(t, w.write(2))
	require.Empty(t, w.requireLines().Notes)
}

// The file was truncated between two runs. It is renamed, and the next file says after
// which line it begins.
func TestFileThatWasCutBetweenRuns(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(4))
	w.close()
	text := w.content(testPath)
	cut := text[:len(text)-400]
	w.content(testPath, cut)
	require.NoError(t, w.open())
	require.Contains(t, w.said[0], "Lines are missing at the end of the audit file")
	require.NoError(t, w.write(1))
	require.Equal(t, cut, w.content(testPath+".00000001"))
	_, r := w.lines()
	require.Contains(t, r.Problems[len(r.Problems)-1].What, "does not continue the one before it")
}

// If a file was moved away under another name, Verify asks for it by its number.
func TestFileUnderAnotherName(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{})
	for range 3 {
		require.NoError(t, w.write(1))
		w.x.Rotate()
		require.NoError(t, w.write(1))
	}
	second, aside := testPath+".00000002", testPath+"-2026"
	require.NoError(t, w.mem.Rename(second, aside))
	_, r := w.lines()
	require.Len(t, r.Problems, 1)
	require.Contains(t, r.Problems[0].What, "number 2, is not here. If it was moved away, give it a name that ends with .00000002")
	require.NoError(t, w.mem.Rename(aside, second))
	w.requireLines()
}

func TestForeignFileIsRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, Options{})
	w.content(testPath, "dear diary\n")
	require.ErrorContains(t, w.open(), "not the audit file")
	require.Equal(t, "dear diary\n", w.content(testPath))
}

func TestMissingDirectoryIsOneError(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{})
	o := w.opts
	o.FS, o.Path = vfs.OS(), t.TempDir()+"/nowhere/audit.jsonl"
	o.Warnf = func(format string, args ...any) { t.Errorf(format, args...) }
	require.ErrorIs(t, New(o).Begin(w.log), fs.ErrNotExist)
}

func TestTwoServersOnOneFile(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{})
	second := New(w.opts)
	require.ErrorContains(t, second.Begin(w.log), "another server is writing to it")
	w.close()
	require.NoError(t, second.Begin(w.log))
}

// copied returns a copy of all files.
func (w *world) copied() *vfstest.Mem { return w.mem.Kill() }

// replaceStore replaces the data directory by that of other.
func (w *world) replaceStore(other *vfstest.Mem) {
	here := &world{t: w.t, mem: other}
	for _, dir := range []string{testDir, testDir + "/wal"} {
		old, err := w.mem.List(dir)
		require.NoError(w.t, err)
		for _, name := range old {
			if name != "wal" {
				require.NoError(w.t, w.mem.Remove(dir+"/"+name))
			}
		}
		names, err := other.List(dir)
		require.NoError(w.t, err)
		for _, name := range names {
			if name != "wal" {
				w.content(dir+"/"+name, here.content(dir+"/"+name))
			}
		}
		require.NoError(w.t, w.mem.SyncDir(dir))
	}
}

// A store is replaced by an older copy. Its new transitions go to a new file, and the
// file names keep the order.
func TestStoreThatWentBack(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.close()
	backup := w.copied()
	require.NoError(t, w.open())
	require.NoError(t, w.write(50))
	first := w.noted
	w.close()

	w.replaceStore(backup)
	require.NoError(t, w.open())
	require.Len(t, w.noted, 3)
	require.NoError(t, w.write(2))
	w.x.Rotate()
	require.NoError(t, w.write(2))
	w.close()
	got, r := w.lines()
	require.Empty(t, r.Problems)
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "the store went back from record 106 to record 6")
	require.Equal(t, append(first, w.noted[3:]...), got)
	require.Len(t, r.Files, 3)
}

// The store is replaced by an older copy, and runs without an audit file until it passes
// the LSN of the last line. That line is then about a record that is no longer in the
// store.
func TestStoreThatWentBackAndOnWithoutAudit(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.close()
	backup := w.copied()
	require.NoError(t, w.open())
	require.NoError(t, w.write(5))
	first := slices.Clone(w.noted)
	w.close()

	w.replaceStore(backup)
	w.beforeBegin = func() {
		for range 30 {
			w.unnoted(op.IdempotencyPut)
		}
		require.NoError(t, w.log.Commit(w.log.Last()))
	}
	require.NoError(t, w.open())
	require.NoError(t, w.write(2))
	w.close()
	got, r := w.lines()
	require.Empty(t, r.Problems)
	require.Len(t, r.Notes, 2)
	require.Contains(t, r.Notes[0], "the store went back from record 16 to record 6")
	require.Contains(t, r.Notes[1], "there are no lines for records 7 to 36")
	require.Equal(t, append(first, w.noted[3:]...), got)
}

func TestAnotherStoreOnTheFile(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(30))
	first := w.noted
	w.close()
	w.replaceStore(unaudited(t))
	require.NoError(t, w.open())
	require.NoError(t, w.write(2))
	got, r := w.lines()
	require.Empty(t, r.Problems)
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "another store")
	require.Equal(t, append(first, w.noted...), got)
}

// unaudited returns a store that never had an audit file.
func unaudited(t *testing.T) *vfstest.Mem {
	w := newWorld(t, 2, Options{})
	require.NoError(t, w.open())
	w.close()
	require.NoError(t, w.mem.Remove(testDir+"/"+datadir.AuditName))
	return w.mem
}

// Only digits after the name of the audit file are the number of a file, and not digits
// in the name itself.
func TestEmptyFileOfAnyName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a.log", "audit-20261217"} {
		w := newWorld(t, 1, Options{})
		w.content(name, "")
		w.beforeBegin = func() { w.x.o.Path = name }
		require.NoError(t, w.open())
		require.Contains(t, w.content(name), `"file":1,`)
	}
}

// A restored store knows nothing of earlier files, and the last of them was moved away.
// The next file still continues after it. The same holds when the earlier store is put
// back.
func TestAnotherStoreAfterAFileThatWasMoved(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(30))
	w.close()
	before := w.copied()
	for i, store := range []*vfstest.Mem{unaudited(t), before} {
		text := w.content(testPath)
		require.NoError(t, w.mem.Remove(testPath))
		w.content(fmt.Sprintf("%s.%08d", testPath, i+1), text+`{"lsn":`) // the server was killed
		if i == 1 {
			w.content(testPath, "") // left empty it is no other file
		}
		w.replaceStore(store)
		require.NoError(t, w.open())
		require.NoError(t, w.write(2))
		w.close()
		_, r := w.lines()
		require.Empty(t, r.Problems)
		require.Len(t, r.Notes, i+1)
		require.Contains(t, r.Notes[i], "another store")
	}
}

// A restored store uses the same audit file for a while, and then the earlier store is
// put back. Each store's lines are complete.
func TestStoreIsPutBackAfterAnother(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(30))
	w.close()
	before := w.copied()
	for _, store := range []*vfstest.Mem{unaudited(t), before} {
		w.replaceStore(store)
		require.NoError(t, w.open())
		require.NoError(t, w.write(2))
		w.close()
	}
	require.Empty(t, w.said)
	_, r := w.lines()
	require.Empty(t, r.Problems)
	require.Len(t, r.Notes, 2)
}

func TestPositionLostOrDamaged(t *testing.T) {
	t.Parallel()
	const position = testDir + "/" + datadir.AuditName
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(3))
	w.close()
	good := w.content(position)
	for _, bad := range []string{"", "x", good[:len(good)-1], good + "x", strings.Replace(good, "lsn 6", "lsn 7", 1), strings.Repeat("9", 5000)} {
		w.content(position, bad)
		require.ErrorContains(t, w.open(), "AUDIT is damaged, or was written by a newer Hapax; if you remove it")
	}
	require.NoError(t, w.mem.Remove(position))
	require.NoError(t, w.open())
	require.NoError(t, w.write(2))
	require.Empty(t, w.requireLines().Notes)
}

// In best-effort mode the log is not kept. A line says which records are missing.
func TestSegmentsThatAreGone(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{})
	require.NoError(t, w.write(2))
	w.fs.Inject(vfstest.Fault{Path: testPath, Op: vfstest.OpWrite, Sticky: true, Err: errBroken})
	for range 60 {
		require.Error(t, w.write(1))
	}
	require.Equal(t, w.log.Last()+1, w.x.KeepFrom())
	removed, err := w.log.RemoveBefore(w.log.SegmentFor(w.x.KeepFrom()))
	require.NoError(t, err)
	require.Positive(t, removed)
	first := w.log.FirstLSN()
	require.Greater(t, first, journal.LSN(5))
	require.Error(t, w.write(1))
	require.Len(t, w.said, 1, "it is tried ten times a second")

	w.fs.Clear()
	require.NoError(t, w.write(1))
	require.Contains(t, w.said[1], "has no lines for records 5 to")
	w.noted = append(w.noted[:2], w.noted[(first-1)/2:]...)
	require.Contains(t, w.requireLines().Notes[0], "there are no lines for records 5 to")
	require.EqualValues(t, first-5, w.x.Stats().Missing)
	require.Contains(t, w.content(testPath), `"missing":{"from":5,"to":`)
}

// unnoted appends transitions without notes, like a server without an audit file.
func (w *world) unnoted(codes ...op.Code) {
	w.log.Lock()
	defer w.log.Unlock()
	for _, code := range codes {
		put := op.Op{Code: code, Key: []byte("k"), DeadlineMilli: 9e12, Fence: 1}
		w.log.Done(op.Append(w.log.Next(int64(w.log.Last())+1), &put))
	}
}

func TestTransitionsWithoutAudit(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	require.NoError(t, w.write(1))
	w.x.Close()
	w.unnoted(op.Put, op.IdempotencyPut, op.Delete, op.DedupPut, op.Put)
	require.NoError(t, w.log.Commit(w.log.Last()))
	w.x = New(w.opts)
	require.NoError(t, w.x.Begin(w.log))
	require.NoError(t, w.write(1))
	r := w.requireLines()
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "records 4 to 6")
	require.EqualValues(t, 2, w.x.Stats().Missing)
}

func TestRotation(t *testing.T) {
	t.Parallel()
	w := begun(t, Options{Durable: true, MaxLagBytes: 1 << 20})
	names := func() []string {
		files, err := Files(w.mem, testPath)
		require.NoError(t, err)
		return files
	}
	w.x.Rotate()
	require.NoError(t, w.x.Step())
	require.Equal(t, []string{testPath}, names(), "a file without a transition stays")
	require.NoError(t, w.write(2))
	require.Equal(t, []string{testPath}, names(), "it was asked for before there was one")
	w.x.Rotate()
	require.NoError(t, w.write(2))
	require.Equal(t, []string{testPath + ".00000001", testPath}, names())

	// The older files were archived. The numbers continue, also after a restart.
	require.NoError(t, w.mem.Remove(testPath+".00000001"))
	w.close()
	require.NoError(t, w.mem.Rename(testPath, "audit/archived"))
	require.NoError(t, w.open())
	require.NoError(t, w.write(2))
	w.x.Rotate()
	require.NoError(t, w.x.Step())
	require.Equal(t, []string{testPath + ".00000003", testPath}, names())

	// An existing file is not replaced.
	w.content(testPath+".00000004", "taken")
	require.NoError(t, w.write(1))
	w.x.Rotate()
	require.NoError(t, w.x.Step())
	require.Equal(t, "taken", w.content(testPath+".00000004"))
	require.Contains(t, names(), testPath+".00000005")
}
