package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// manyFiles is a store whose result files have one record each. A rescue can read only those that are open.
type manyFiles struct {
	*world
	files int
}

// newManyFiles writes and seals so many files. Two thirds of the descriptors stay open, and 0 is the default.
func newManyFiles(t *testing.T, descriptors, files int) *manyFiles {
	w := &manyFiles{world: worldOnDisk(t, filepath.Join(t.TempDir(), "data"), func(o *Options) {
		o.Results, o.SegmentBytes = ResultOptions{OnDisk: true, OpenFiles: descriptors, KeepsOpen: true}, 0
	})}
	for range files {
		w.add(dayMilli)
		require.NoError(t, w.eng.Mover.Seal())
	}
	return w
}

func keyInFile(id int) string { return fmt.Sprintf("file%d/0", id) }

func (w *manyFiles) add(ttlMilli int64) {
	w.files++
	w.store(fmt.Sprintf("file%d/", w.files), 1, ttlMilli)
	w.move(nil)
	require.Len(w.t, w.eng.results.All(), w.files)
}

// rescued empties the directory, and returns the files whose results a rescue saves.
func (w *manyFiles) rescued(t *testing.T) (ids []int) {
	require.NoError(t, os.RemoveAll(w.opts.Dir))
	require.NoError(t, os.Mkdir(w.opts.Dir, 0o750))
	require.NoError(t, w.eng.Snapshots.Take(cause.Save))
	saved := rescueIn(t, w.opts.Dir)
	for id := 1; id <= w.files; id++ {
		if strings.Contains(saved, keyInFile(id)+"---") {
			ids = append(ids, id)
		}
	}
	return ids
}

func TestARescueHasTheResultsOfTheNewestFiles(t *testing.T) {
	t.Parallel()
	require.Equal(t, []int{5, 6, 7, 8}, newManyFiles(t, 6, 8).rescued(t))
}

func TestARescueHasTheResultsThatWereCopiedToFewerFiles(t *testing.T) {
	t.Parallel()
	w := newManyFiles(t, 0, 88)
	w.checkpoints(1)
	require.Len(t, w.eng.results.All(), 1)
	require.Len(t, w.rescued(t), 88)
}

func TestAnOlderFileTakesThePlaceOfARemovedOne(t *testing.T) {
	t.Parallel()
	w := newManyFiles(t, 6, 6)
	w.del(0, keyInFile(5))
	w.del(0, keyInFile(6))
	w.commit()
	removed, err := w.eng.dir.Collect(datadir.UnusedResults)
	require.NoError(t, err)
	require.Equal(t, 2, removed)
	require.Equal(t, []int{1, 2, 3, 4}, w.rescued(t))
}

func TestAFileWithoutKeysGivesUpItsPlaceFirst(t *testing.T) {
	t.Parallel()
	w := newManyFiles(t, 6, 4)
	w.del(0, keyInFile(3))
	w.add(dayMilli)
	require.Equal(t, []int{1, 2, 4, 5}, w.rescued(t))
}

// If somebody removes such a file, its descriptor is the only way to copy its records.
func TestAFileThatStillGrowsStaysOpen(t *testing.T) {
	t.Parallel()
	w := newManyFiles(t, 3, 0)
	for days := range int64(3) { // each day has a file of its own
		w.add((days + 1) * dayMilli)
	}
	require.Equal(t, []int{1, 2}, w.rescued(t))
}

func TestAFileThatAnErrorHasClosedIsOpenedAgain(t *testing.T) {
	t.Parallel()
	w := newManyFiles(t, 6, 2)
	w.fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: ".hres", Err: syscall.EIO})
	w.get(keyInFile(2))
	require.Contains(t, w.log.text(), "A result file cannot be read")
	w.eng.Cron(w.eng.Clock.NowMilli())
	require.Equal(t, []int{1, 2}, w.rescued(t))
}
