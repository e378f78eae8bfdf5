package backup

import (
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/tool"
)

// threeStates returns a directory with generations 1 and 2, a store that has gone on, and the results of all three.
func threeStates(t *testing.T) (s *server, fs *vfstest.Mem, wants map[int]map[string]string) {
	s, fs, wants = start(t, withResults), vfstest.NewMem(), map[int]map[string]string{}
	for number := 1; ; number++ {
		s.pay(2)
		s.checkpoint()
		if s.pay(1); number == 3 {
			wants[3], wants[4] = s.paid, s.paid
			return s, fs, wants
		}
		_, wants[number] = s.backUp(in(fs), Options{})
	}
}

// requireWhole fails unless every listed generation is whole. The newest must be the one that was completed, or later.
func requireWhole(t *testing.T, d *Directory, wants map[int]map[string]string, completed int) {
	t.Helper()
	numbers := requireGood(t, d)
	require.GreaterOrEqual(t, numbers[0], completed)
	if numbers[0] == 2 {
		require.Equal(t, []int{2, 1}, numbers, "nothing is pruned before the new generation is durable")
	}
	requireResults(t, d, numbers[0], wants[numbers[0]])
}

// backUpUntil halts the machine after so many changes of files. It returns the newest generation that was completed.
func backUpUntil(s *server, fs *vfstest.Mem, changes int) (completed int, finished bool) {
	halting := vfstest.NewFaulty(fs)
	halting.HaltAfter(changes)
	made, err := in(halting).Create(s.store(), Options{Keep: 1})
	if made == nil {
		return 2, false
	}
	return made.Number, err == nil
}

func TestPowerCutDuringBackupAndPrune(t *testing.T) {
	t.Parallel()
	s, before, wants := threeStates(t)
	for changes, finished := 0, false; !finished; changes++ {
		fs, completed := before.Kill(), 0
		completed, finished = backUpUntil(s, fs, changes)
		for seed := range testsize.Of(4, 200) {
			d := in(fs.Crash(uint64(changes<<16 + seed)))
			requireWhole(t, d, wants, completed)
			s.backUp(d, Options{Keep: 1})
			require.Len(t, requireGood(t, d), 1)
			requireNoLeftovers(t, d)
		}
	}
}

// A killed backup leaves files and names that are not synced. The next one relies on them, and then the power is cut.
func TestPowerCutAfterAKilledBackup(t *testing.T) {
	t.Parallel()
	s, before, _ := threeStates(t)
	for killed, finished := 0, false; !finished; killed++ {
		left := before.Kill()
		_, finished = backUpUntil(s, left, killed)
		for changes, ended := 0, false; !ended; changes++ {
			fs, completed := left.Kill(), 0
			completed, ended = backUpUntil(s, fs, changes)
			for seed := range testsize.Of(2, 30) {
				require.GreaterOrEqual(t, requireGood(t, in(fs.Crash(uint64(killed<<32+changes<<16+seed))))[0], completed)
			}
		}
	}
}

func TestErrorAtEachOperationOfABackup(t *testing.T) {
	t.Parallel()
	s, before, wants := threeStates(t)
	for nth, reached := 1, true; reached; nth++ {
		fs := before.Kill()
		failing, completed := vfstest.NewFaulty(fs), 2
		reached = false
		failing.Inject(vfstest.Fault{Nth: nth, Err: syscall.EIO, Before: func() { reached = true }})
		if made, _ := in(failing).Create(s.store(), Options{Keep: 1}); made != nil {
			completed = made.Number
		}
		requireWhole(t, in(fs), wants, completed)
		requireWhole(t, in(fs.Crash(uint64(nth))), wants, completed)
	}
}

// After a power cut, the directory is empty, or a server refuses it, or it has the whole store.
func TestPowerCutDuringRestore(t *testing.T) {
	t.Parallel()
	onlyLog := start(t)
	onlyLog.pay(3)
	for _, s := range []*server{withTwoFiles(t), onlyLog} {
		d := newDirectory()
		_, want := s.backUp(d, Options{})
		for changes, finished := 0, false; !finished; changes++ {
			fs := vfstest.NewMem()
			halting := vfstest.NewFaulty(fs)
			halting.HaltAfter(changes)
			_, err := d.Restore(RestoreOptions{FS: halting, Dir: dataDir})
			finished = err == nil
			for seed := range testsize.Of(2, 50) {
				after := fs.Crash(uint64(changes<<16 + seed))
				if m, err := datadir.ReadManifest(after, dataDir); m == nil {
					found, _ := datadir.HasStore(after, dataDir)
					require.False(t, finished || err == nil && found)
					_, err = d.Restore(RestoreOptions{FS: after, Dir: dataDir})
					require.NoError(t, err)
				}
				require.Equal(t, want, startOn(t, after, withResults).results(want))
			}
		}
	}
}

// rescueWithout saves a snapshot that has placeholders for these results.
func (s *server) rescueWithout(t *testing.T, lost map[string]string) (*tool.Target, tool.Restored) {
	for key := range lost {
		s.on(key, func(tx *shard.Tx, k *shard.Key) {
			v, _ := tx.PeekHead(k)
			require.NoError(t, tx.Put(k, shard.Value{Bytes: results.Placeholder(results.Idem), DeadlineMilli: v.DeadlineMilli}))
		})
	}
	require.NoError(t, s.Snapshots.Take(cause.Save))
	saved := names(t, s.fs, dataDir, datadir.SnapshotDir)
	rescue := &tool.Target{FS: s.fs, Path: path.Join(dataDir, datadir.SnapshotDir, saved[len(saved)-1])}
	checked, err := rescue.CheckSnapshot()
	require.NoError(t, err)
	return rescue, checked
}

// The rescue file lacks all three results. The backup has two in result files, and one in its log.
func TestPowerCutWhileResultsAreTakenFromABackup(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	_, want := s.backUp(d, Options{})
	rescue, checked := s.rescueWithout(t, want)
	require.EqualValues(t, 3, checked.MissingResults)

	for changes, finished := 0, false; !finished; changes++ {
		fs := vfstest.NewMem()
		halting := vfstest.NewFaulty(fs)
		halting.HaltAfter(changes)
		_, err := d.RestoreAndFill(rescue, checked.Info, FillOptions{FS: halting, Dir: dataDir})
		finished = err == nil
		for seed := range testsize.Of(2, 50) {
			after := fs.Crash(uint64(changes<<16 + seed))
			if m, err := datadir.ReadManifest(after, dataDir); m == nil {
				found, _ := datadir.HasStore(after, dataDir)
				require.False(t, finished || err == nil && found)
				_, err = d.RestoreAndFill(rescue, checked.Info, FillOptions{FS: after, Dir: dataDir})
				require.NoError(t, err)
			}
			require.Equal(t, want, startOn(t, after, withResults).results(want))
		}
	}
}
