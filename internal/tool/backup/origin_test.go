package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/replica"
)

// refused requires that a backup fails, and changes nothing.
func (s *server) refused(d *Directory, text string) {
	s.t.Helper()
	before := requireGood(s.t, d)
	_, err := d.Create(s.store(), Options{Keep: 1})
	require.ErrorContains(s.t, err, text)
	require.Equal(s.t, before, requireGood(s.t, d))
}

// work leaves the store with more records than each other one of a test.
func (s *server) work(operations int) {
	s.clock.AdvanceMilli(60_000)
	s.pay(operations)
	s.checkpoint()
}

func restoredWith(t *testing.T, d *Directory, o RestoreOptions, settings ...func(*engine.Options)) *server {
	fs := vfstest.NewMem()
	o.FS, o.Dir = fs, dataDir
	_, err := d.Restore(o)
	require.NoError(t, err)
	return startOn(t, fs, settings...)
}

func TestDrillAndProductionNeverTakeTurns(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]func(*engine.Options){"with a log": nil, "without a log": {withoutLog}} {
		t.Run(name, func(t *testing.T) {
			production, d := start(t, settings...), newDirectory()
			production.work(1)
			production.backUp(d, Options{})
			restoredWith(t, d, RestoreOptions{Drill: true}, settings...).refused(d, "has the backups of another store")
			late := restoredWith(t, d, RestoreOptions{}, settings...)
			production.work(2)
			_, want := production.backUp(d, Options{})
			late.work(10)
			late.backUp(newDirectory(), Options{})
			late.refused(d, "has a later one of the original store: generation 2")

			early := restoredWith(t, d, RestoreOptions{Generation: 1}, settings...)
			early.backUp(newDirectory(), Options{})
			for i := range 2 {
				made, _ := early.backUp(d, Options{Keep: 1})
				require.Equal(t, i == 0, made.TookOver)
			}
			require.Equal(t, []int{4, 2}, requireGood(t, d))
			requireResults(t, d, 2, want)
			production.work(10)
			production.refused(d, "generation 2 is the last of this store, and 4 is of the other one")
			production.backUp(d, Options{Adopt: true})
			early.work(30)
			early.refused(d, "another store has taken the place")

			production.clock.AdvanceMilli(formerStoreDays * dayMilli)
			production.checkpoint()
			production.backUp(d, Options{Keep: 1})
			require.Equal(t, []int{6}, requireGood(t, d))
			early.refused(d, "has a later one of the original store")
		})
	}
}

func TestStoreThatAnEarlierReleaseHasRestored(t *testing.T) {
	t.Parallel()
	for _, backedUpSince := range []bool{false, true} {
		old, d := withTwoFiles(t), newDirectory()
		first, _ := old.backUp(d, Options{})
		back := restored(t, d, 0)
		back.clock.AdvanceMilli(60_000)
		require.NoError(t, back.fs.Remove(dataDir+"/"+datadir.BackupHistoryName))
		write(t, back.fs, dataDir+"/"+datadir.BackupName, Last{first.TimeMilli, first.origin.store, !backedUpSince}.encode())
		for range 2 {
			back.backUp(d, Options{})
		}
		old.pay(5)
		old.refused(d, "another store has taken the place")
	}
}

func TestOtherNodesOfANewCluster(t *testing.T) {
	t.Parallel()
	// nodeOf has the cluster id that founder would choose, and no notes.
	nodeOf := func(founder *server) *server {
		return start(t, asNode, func(o *engine.Options) {
			o.Cluster.Enter = func(bool, func() bool) (datadir.Identity, *replica.Member, error) {
				return datadir.Identity{Cluster: NewClusterID(founder.fs, dataDir), Node: 2}, &replica.Member{ID: 2}, nil
			}
		})
	}
	old, d := start(t, asNode), newDirectory()
	old.backUp(d, Options{})
	late := nodeOf(restored(t, d, 0))
	old.work(1)
	old.backUp(d, Options{})
	for _, other := range []*server{late, nodeOf(start(t)), nodeOf(restoredWith(t, d, RestoreOptions{Drill: true}))} {
		other.refused(d, "has the backups of another store")
	}
	founder := restored(t, d, 1)
	nodeOf(founder).backUp(copyOf(d), Options{})
	founder.backUp(d, Options{})
	nodeOf(founder).backUp(d, Options{})
	old.refused(d, "another store has taken the place")
}

func TestCopyOfADataDirectoryIsNoticed(t *testing.T) {
	t.Parallel()
	s, d := start(t), newDirectory()
	s.backUp(d, Options{})
	clone := startOn(t, s.fs.Kill())
	clone.work(1)
	made, _ := clone.backUp(d, Options{})
	require.Zero(t, made.MadeByCopy)
	s.work(5)
	made, _ = s.backUp(d, Options{})
	require.Equal(t, 2, made.MadeByCopy)
}

// Notes that were written with this text must stay readable.
func TestHistoryIsFrozen(t *testing.T) {
	text := withChecksum([]byte(`hapax-backup-history 1
newest 1800000000123
restored 00000000000000aa 00000000000000bb 0000000000000000 1700000000000
disk "/mnt/my disk" 1800000000123
`))
	fs := vfstest.NewMem()
	write(t, fs, dataDir+"/BACKUP-HISTORY", text)
	want := history{1800000000123, restorePoint{origin{store: 0xaa, log: 0xbb}, 1700000000000}, Disks{"/mnt/my disk": 1800000000123}}
	require.Equal(t, want, readHistory(fs, dataDir))
	flip(t, fs, dataDir+"/BACKUP-HISTORY", 30)
	require.Equal(t, history{disks: Disks{}}, readHistory(fs, dataDir))
}
