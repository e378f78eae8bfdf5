package backup

import (
	"maps"
	"path"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

const firstResults = dataDir + "/results/res-00000001.hres"

// damages are what may happen to a file.
var damages = map[string]func(t *testing.T, fs vfs.FS, name string){
	"flipped": func(t *testing.T, fs vfs.FS, name string) { flip(t, fs, name, 3) },
	"cut":     func(t *testing.T, fs vfs.FS, name string) { write(t, fs, name, []byte("HAPAX")) },
	"missing": func(t *testing.T, fs vfs.FS, name string) { require.NoError(t, fs.Remove(name)) },
}

func TestNextBackupReplacesADamagedCopy(t *testing.T) {
	t.Parallel()
	s := withTwoFiles(t)
	for kind, damage := range damages {
		for i := range 4 {
			d := newDirectory()
			first, want := s.backUp(d, Options{})
			o := first.objects()[i]
			damage(t, d.FS, d.pathOf(o))
			r, text := checked(t, d)
			require.False(t, r.Good())
			require.Contains(t, text, "generation 1: damaged")
			require.Contains(t, text, "DAMAGED: files/"+o.name())
			fs := vfstest.NewMem()
			_, err := d.Restore(RestoreOptions{FS: fs, Dir: dataDir})
			if require.ErrorContains(t, err, "If dest is a copy, copy it again"); kind == "flipped" {
				require.ErrorContains(t, err, "generation 1 is damaged: "+d.pathOf(o))
			} else {
				require.ErrorContains(t, err, "generation 1 is incomplete: "+d.pathOf(o)+" is missing or too short")
				require.NotRegexp(t, "checksum|allow-loss", err.Error())
			}
			_, err = tryStart(t, fs)
			require.ErrorContains(t, err, "a restore into this directory has not finished")

			next, _ := s.backUp(d, Options{})
			require.Equal(t, []string{"files/" + o.name()}, next.Replaced)
			require.Equal(t, []int{2, 1}, requireGood(t, d))
			requireResults(t, d, 1, want)
		}
	}
}

func TestRestoreGoesOnAfterDamageIfAllowed(t *testing.T) {
	t.Parallel()
	s := withTwoFiles(t)
	for _, damage := range damages {
		d, fs := newDirectory(), vfstest.NewMem()
		made, want := s.backUp(d, Options{})
		damage(t, d.FS, d.pathOf(made.results[0].object))
		r, err := d.Restore(RestoreOptions{FS: fs, Dir: dataDir, AllowLoss: true})
		require.NoError(t, err)
		require.Equal(t, []string{"results/res-00000001.hres"}, r.Damaged)
		want["order:0"] = unreadable
		require.Equal(t, want, startOn(t, fs, withResults).results(want))
	}
}

func TestCopyThatLacksTheNewestManifest(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	s.backUp(d, Options{})
	s.pay(1)
	s.backUp(d, Options{})
	second := path.Join(destDir, manifestName(2))
	require.NoError(t, d.FS.Rename(second, second+".1a2b3c4d.partial"))
	_, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir})
	require.ErrorContains(t, err, "the copy of generation 2 to dest has not finished")
	report, err := d.Check()
	require.NoError(t, err)
	require.False(t, report.Good(), "check agrees with restore")
	restored(t, d, 1)
	require.NoError(t, d.FS.Remove(second+".1a2b3c4d.partial"))
	r, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir})
	require.NoError(t, err)
	require.Equal(t, 1, r.Unused)
}

func TestGenerationIsRemovedDuringItsRestore(t *testing.T) {
	t.Parallel()
	s, d := start(t, withResults), newDirectory()
	s.work(1)
	first, _ := s.backUp(d, Options{})
	d.Progress = func(string, int64, int64) {
		_, err := d.prune([]int{first.Number}, []object{first.snapshot})
		require.NoError(t, err)
		d.Progress = nil
	}
	_, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, AllowLoss: true})
	require.ErrorContains(t, err, "a backup has removed generation 1 from dest during the restore")
}

func TestPlaceholdersAreReported(t *testing.T) {
	t.Parallel()
	s := start(t, withoutLog)
	s.on("order", func(tx *shard.Tx, k *shard.Key) {
		require.NoError(t, tx.Put(k, shard.Value{Bytes: results.Placeholder(results.Idem)}))
	})
	s.commit()
	s.checkpoint()
	made, _ := s.backUp(newDirectory(), Options{})
	require.Equal(t, `1 record cannot be read, such as "order"`, made.Damaged[0].Cost)
}

func TestDamagedManifest(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	s.backUp(d, Options{})
	s.pay(1)
	_, want := s.backUp(d, Options{})
	second := path.Join(destDir, manifestName(2))
	flip(t, d.FS, second, 30)
	_, err := d.Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir})
	require.ErrorContains(t, err, "Choose one with --generation", "an older generation is never taken silently")
	r, _ := checked(t, d)
	require.Equal(t, manifestName(2), r.Problems[0].File)

	s.pay(1)
	made, _ := s.backUp(d, Options{Keep: 2})
	require.Equal(t, []int{2}, made.Unlisted)
	require.Empty(t, made.Removed, "two intact generations stay")
	flip(t, d.FS, second, 30)
	requireResults(t, d, 2, want)
	flip(t, d.FS, second, 30)
	s.backUp(d, Options{Keep: 2})
	require.Equal(t, []int{4, 3}, requireGood(t, d))
	requireNoLeftovers(t, d)
}

func requireFirstRecordLost(t *testing.T, s *server, d *Directory, made *Created) {
	t.Helper()
	require.Len(t, made.Damaged, 1)
	require.Equal(t, "results/res-00000001.hres", made.Damaged[0].File)
	require.Equal(t, `1 record cannot be read, such as "order:0"`, made.Damaged[0].Cost)
	r, text := checked(t, d)
	require.False(t, r.Good())
	require.Contains(t, text, "was already damaged in the store")
	want := maps.Clone(s.paid)
	want["order:0"] = unreadable
	requireResults(t, d, 0, want)
}

func TestDamagedRecordKeepsItsKey(t *testing.T) {
	t.Parallel()
	for _, damage := range damages {
		s, d := withTwoFiles(t), newDirectory()
		damage(t, s.fs, firstResults)
		for range 2 { // the second backup finds the copy of the first
			made, _ := s.backUp(d, Options{Keep: 1})
			requireFirstRecordLost(t, s, d, made)
		}
		s.on("order:0", func(tx *shard.Tx, k *shard.Key) { tx.Delete(k) })
		s.payWith("order:0", "copied from elsewhere")
		made, want := s.backUp(d, Options{Keep: 1})
		require.Empty(t, made.Damaged[0].Cost)
		requireGood(t, d)
		requireResults(t, d, 0, want)
	}
}

func TestSectorThatCannotBeRead(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), newDirectory()
	store, fs := s.store(), vfstest.NewFaulty(s.fs)
	store.FS = fs
	fs.Inject(vfstest.Fault{Op: vfstest.OpRead, Path: firstResults, Sticky: true, Err: syscall.EIO})
	made, err := d.Create(store, Options{})
	require.NoError(t, err)
	requireFirstRecordLost(t, s, d, made)

	fs.Clear()
	fs.Inject(vfstest.Fault{Op: vfstest.OpOpen, Path: firstResults, Sticky: true, Err: syscall.EACCES})
	_, err = d.Create(store, Options{})
	require.ErrorIs(t, err, syscall.EACCES, "this is no damage, so no record is given up")
}

// The store has a damaged file, so the backup must also read the earlier copy and the older checkpoint.
func TestErrorOfTheEnvironmentIsNoDamage(t *testing.T) {
	t.Parallel()
	s, mem := withTwoFiles(t), vfstest.NewMem()
	s.backUp(in(mem), Options{})
	s.stop()
	require.NoError(t, s.fs.Remove(firstResults))
	causes := []error{syscall.EMFILE, syscall.EACCES, syscall.ENFILE, syscall.ENOMEM}
	for name, run := range map[string]func(dest, store vfs.FS) error{
		"check": func(dest, _ vfs.FS) error {
			r, err := in(dest).Check()
			require.True(t, err != nil || r.Good(), "%+v", r)
			return err
		},
		"restore": func(dest, _ vfs.FS) error {
			r, err := in(dest).Restore(RestoreOptions{FS: vfstest.NewMem(), Dir: dataDir, AllowLoss: true})
			require.True(t, err != nil || len(r.Damaged) == 0, "%+v", r)
			return err
		},
		"backup": func(dest, store vfs.FS) error {
			made, err := in(dest).Create(&Store{FS: store, Dir: dataDir, NowMilli: s.Clock.NowMilli}, Options{Keep: 1})
			require.True(t, made == nil || made.Lost()+len(made.Replaced)+len(made.Unlisted) == 0 && len(made.Damaged) == 1, "%+v", made)
			return err
		},
	} {
		for faulty := range 2 {
			for nth, reached := 1, true; reached; nth++ {
				fs, cause := [2]*vfstest.Faulty{vfstest.NewFaulty(mem.Kill()), vfstest.NewFaulty(s.fs)}, causes[nth%len(causes)]
				reached = false
				fs[faulty].Inject(vfstest.Fault{Op: vfstest.OpOpen | vfstest.OpList, Nth: nth, Err: cause, Before: func() { reached = true }})
				if err := run(fs[0], fs[1]); err != nil {
					require.ErrorIs(t, err, cause, name)
					require.NotRegexp(t, "is damaged|intact generations", err.Error(), name)
				}
			}
		}
	}
}

func TestEarlierCopyStandsInForADamagedFile(t *testing.T) {
	t.Parallel()
	for _, damage := range damages {
		s, d := withTwoFiles(t), newDirectory()
		s.backUp(d, Options{})
		damage(t, s.fs, firstResults)
		made, want := s.backUp(d, Options{Keep: 1})
		require.Len(t, made.Damaged, 1)
		require.Empty(t, made.Damaged[0].Cost)
		require.Equal(t, d.pathOf(made.results[0].object), made.Damaged[0].GoodCopy)
		requireGood(t, d)
		requireResults(t, d, 0, want)
	}
}

func TestCopyOfAnotherFileDoesNotStandIn(t *testing.T) {
	t.Parallel()
	other, d := start(t, withResults), newDirectory()
	other.payWith("order:0", "result of order:9")
	other.checkpoint()
	wrong, _ := other.backUp(d, Options{})
	s := withTwoFiles(t)
	flip(t, s.fs, firstResults, 3)
	made, _ := s.backUp(d, Options{Adopt: true, Keep: 1})
	require.Equal(t, wrong.results[0].sizeBytes, made.results[0].sizeBytes)
	requireFirstRecordLost(t, s, d, made)
}

// The older snapshot and the log have all that the newest one and its new result file have.
func TestOlderSnapshotStandsIn(t *testing.T) {
	t.Parallel()
	for _, damage := range damages {
		for checkpoints := 1; checkpoints <= 2; checkpoints++ {
			for _, dir := range []string{datadir.SnapshotDir, datadir.ResultDir} {
				s, d := start(t, withResults), newDirectory()
				for range checkpoints {
					s.pay(1)
					s.checkpoint()
				}
				file := path.Join(dir, names(t, s.fs, dataDir, dir)[checkpoints-1])
				damage(t, s.fs, path.Join(dataDir, file))
				made, want := s.backUp(d, Options{})
				require.Equal(t, file, made.Damaged[0].File)
				requireGood(t, d)
				requireResults(t, d, 0, want)
			}
		}
	}
}

func TestDamagedStoreGivesNoBackup(t *testing.T) {
	t.Parallel()
	for want, damage := range map[string]func(s *server){
		"MANIFEST: the file is missing": func(s *server) { require.NoError(t, s.fs.Remove(dataDir+"/MANIFEST")) },
		"the store's log is damaged": func(s *server) {
			for _, name := range names(t, s.fs, dataDir, datadir.WALDir) {
				require.NoError(t, s.fs.Remove(path.Join(dataDir, datadir.WALDir, name)))
			}
		},
		".hcheck is damaged": func(s *server) {
			for _, name := range names(t, s.fs, dataDir, datadir.SnapshotDir) {
				flip(t, s.fs, path.Join(dataDir, datadir.SnapshotDir, name), 3)
			}
		},
	} {
		s, d := withTwoFiles(t), newDirectory()
		s.pay(200)
		s.checkpoint()
		s.checkpoint()
		s.backUp(d, Options{})
		s.stop()
		damage(s)
		_, err := d.Create(s.store(), Options{Keep: 1})
		require.ErrorContains(t, err, want)
		require.Equal(t, []int{1}, requireGood(t, d))
	}
}

// forgetful is a disk that stores other bytes than it was given.
type forgetful struct{ vfs.FS }

type forgetfulFile struct{ vfs.File }

func (f forgetful) Create(name string) (vfs.File, error) {
	file, err := f.FS.Create(name)
	return forgetfulFile{file}, err
}

func (f forgetfulFile) WriteAt(b []byte, offset int64) (int, error) {
	return f.File.WriteAt(make([]byte, len(b)), offset)
}

func TestWhatWasWrittenIsReadBack(t *testing.T) {
	t.Parallel()
	s, d := withTwoFiles(t), in(forgetful{vfstest.NewMem()})
	s.checkpoint()
	_, err := d.Create(s.store(), Options{})
	require.ErrorContains(t, err, "reads back other bytes")
	require.Empty(t, names(t, d.FS, destDir, generationsDir))
}
