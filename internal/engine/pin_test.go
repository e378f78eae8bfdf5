package engine

import (
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// elsewhere returns the world as it is now, on a disk that will have the files of a set. copy puts them there.
func (w *world) elsewhere() (next *world, copy func(s *datadir.PinnedSet)) {
	next = w.after(vfstest.NewMem())
	return next, func(s *datadir.PinnedSet) {
		names := []string{datadir.ManifestName}
		for _, ref := range s.Manifest.Snapshots {
			for _, f := range s.Files(ref) {
				names = append(names, f.Name)
			}
		}
		for _, name := range files(w.t, s, "data/wal", ".seg") {
			names = append(names, path.Join(datadir.WALDir, name))
		}
		for _, name := range names {
			name = path.Join("data", name)
			content, err := vfs.ReadSmall(s, name, 1<<30)
			require.NoError(w.t, err)
			require.NoError(w.t, next.mem.MkdirAll(path.Dir(name)))
			require.NoError(w.t, writeText(next.mem, name, string(content)))
		}
	}
}

// replaceAllFiles goes on until no file of a store with n records is left.
func (w *world) replaceAllFiles(n int) {
	for range 3 {
		w.store("r", n, 2*dayMilli)
		w.checkpoints(1)
	}
}

func TestPinnedSetOutlivesItsFiles(t *testing.T) {
	w := stored(t, 100)
	w.checkpoints(2)
	w.store("in the log", 3, dayMilli)
	s, err := datadir.Pin(w.mem, "data")
	require.NoError(t, err)
	defer s.Close()
	next, copy := w.elsewhere()
	w.replaceAllFiles(100)
	require.NotContains(t, w.resultFiles(), uint32(1))
	copy(s)
	defer next.leave()
	require.NoError(t, next.open())
	next.check("the moment of the pin")
}

// The server replaces all files, or only appends, before each of the reader's operations in turn.
func TestPinWhileTheServerWrites(t *testing.T) {
	for _, records := range []int{1, 80} {
		for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpRead} {
			for nth, hit := 1, true; hit; nth++ {
				w := stored(t, 10)
				w.checkpoints(1)
				acked := w.acked
				reader := vfstest.NewFaulty(w.mem)
				hit = false
				reader.Inject(vfstest.Fault{Op: op, Nth: nth, Before: func() {
					if hit = true; records == 1 {
						w.store("more", 2, dayMilli)
					} else {
						w.replaceAllFiles(records)
					}
				}})
				s, err := datadir.Pin(reader, "data")
				require.NoError(t, err)
				reader.Clear()
				next, copy := w.elsewhere()
				w.store("after", 80, dayMilli)
				copy(s)
				next.acked = acked
				require.NoError(t, next.open())
				next.check("a moment during the pin")
				next.leave()
				w.leave()
			}
		}
	}
}

// A backup must not take the frames before a damaged one for the whole log.
func TestPinHidesNoDamage(t *testing.T) {
	w := stored(t, 1)
	w.store("a", 1, dayMilli)
	w.store("b", 1, dayMilli)
	f, err := w.mem.Open(path.Join("data/wal", files(t, w.mem, "data/wal", ".seg")[0]))
	require.NoError(t, err)
	report, err := wal.Inspect(wal.Options{FS: w.mem, Dir: "data/wal"}, func(at *wal.Found) error {
		if at.LSN == 2 {
			_, err = f.WriteAt([]byte("x"), at.Offset)
		}
		return err
	}, nil)
	require.NoError(t, err)
	require.EqualValues(t, 3, report.LastLSN)
	s, err := datadir.Pin(w.mem, "data")
	require.NoError(t, err)
	_, err = wal.Inspect(wal.Options{FS: s, Dir: "data/wal"}, func(*wal.Found) error { return nil }, nil)
	require.ErrorAs(t, err, new(*wal.DamageError))
}

func TestPinWithoutEnoughDescriptors(t *testing.T) {
	w := stored(t, 100)
	w.checkpoints(1)
	reader := vfstest.NewFaulty(w.mem)
	reader.Inject(vfstest.Fault{Op: vfstest.OpOpen, Path: datadir.ResultDir, Err: syscall.EMFILE})
	s, err := datadir.Pin(reader, "data")
	require.NoError(t, err)
	name := path.Join("data", datadir.ResultDir, results.Name(1))
	_, err = s.OpenRead(name)
	require.NoError(t, err)
	w.replaceAllFiles(100)
	_, err = s.OpenRead(name)
	require.ErrorIs(t, err, datadir.ErrNotPinned, "the store is not damaged")
}
