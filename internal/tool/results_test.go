package tool

import (
	"encoding/json"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// withResults returns a stopped store with two checkpoints. The record of "old" is in result file 1, that of "new" in file 2.
func withResults(t *testing.T, then ...func(s *server)) (fs *vfstest.Mem, dir string) {
	fs = vfstest.NewMem()
	s := start(t, fs)
	o := engineOptions(fs, clock.NewManual(s.Clock.NowMilli()))
	s.stop()
	o.Results.OnDisk = true
	e, err := engine.Open(o)
	require.NoError(t, err)
	require.NoError(t, e.Recover())
	s.Engine, s.tx = e, e.Store.NewTx()
	for _, key := range []string{"old", "new"} {
		s.begin(0, key, "f", "me", 60_000)
		s.complete(0, key, "f", "me", "result of "+key)
		_, err := e.Snapshots.Start(cause.Growth)
		require.NoError(t, err)
		for !e.Snapshots.Step() {
		}
	}
	require.EqualValues(t, 2, e.ResultStatus().Records)
	for _, f := range then {
		f(s)
	}
	s.stop()
	return fs, o.Dir
}

func dumped(fs *vfstest.Mem, dir string) (values string, err error) {
	err = Dump(target(fs, dir), SourceSnapshot, &Filter{DB: -1}, func(i *Item) error {
		values += string(i.Op.Value)
		return nil
	})
	return values, err
}

func TestToolsReadResultFiles(t *testing.T) {
	fs, dir := withResults(t)
	r := check(t, fs, dir)
	requireGood(t, r)
	require.Empty(t, r.Notes)
	values, err := dumped(fs, dir)
	require.NoError(t, err)
	require.Contains(t, values, "result of old")
	require.Contains(t, values, "result of new")
	stat, err := Stat(target(fs, dir), 0)
	require.NoError(t, err)
	require.Regexp(t, `disk: results: .* in 2 files`, textOf(t, stat.WriteText))

	file := path.Join(dir, r.Snapshots[0].File)
	_, err = Restore(target(fs, file), fs, "restored", false)
	require.ErrorIs(t, err, errCheckpoint)
	require.False(t, check(t, fs, file).Good(), "it is no backup")
}

func TestToolsNameADamagedResultFile(t *testing.T) {
	fs, dir := withResults(t)
	name := path.Join(results.DirName, results.Name(1))
	damage(t, fs, path.Join(dir, name), 35)
	r := check(t, fs, dir)
	require.Len(t, r.Problems, 1)
	require.Equal(t, name, r.Problems[0].File)
	require.Contains(t, r.Problems[0].What, `1 record cannot be read, such as "old"`)
	require.Zero(t, r.Idem.Broken)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Contains(t, string(text), `"unreadable_records":[{"db":0,"key":"old","file":"`+name)
	values, err := dumped(fs, dir)
	require.ErrorContains(t, err, name)
	require.Contains(t, values, "result of new")

	report, err := Repair(target(fs, dir), RepairOptions{Yes: true})
	require.NoError(t, err)
	require.False(t, report.Needed, "without its checkpoint, the key would be lost and its operation could run again")
}

// An operator who deletes the listed keys a second time must not delete a good record.
func TestCheckListsOnlyKeysThatAreStillUnreadable(t *testing.T) {
	for name, test := range map[string]struct {
		then   func(s *server)
		listed bool
	}{
		"another key":      {func(s *server) { s.set(0, "other", "v") }, true},
		"another database": {func(s *server) { s.set(1, "old", "v") }, true},
		"replaced":         {func(s *server) { s.set(0, "old", "v") }, false},
		"and saved":        {func(s *server) { s.set(0, "old", "v"); s.save(func() {}) }, false},
	} {
		fs, dir := withResults(t, test.then)
		damage(t, fs, path.Join(dir, results.DirName, results.Name(1)), 35)
		r := check(t, fs, dir)
		require.Len(t, r.Problems, 1, name)
		require.Equal(t, test.listed, len(r.Lost) == 1, name)
		require.Equal(t, test.listed, strings.Contains(r.Problems[0].Do, "delete"), name)
	}
}

func TestLostKeysFollowTheirDatabase(t *testing.T) {
	lost := lostKeys{{0, "a"}: "f", {1, "b"}: "f", {2, "c"}: "f"}
	lost.follow(&op.Op{Code: op.SwapDB, DB: 0, DB2: 1})
	lost.follow(&op.Op{Code: op.FlushDB, DB: 0})
	require.Equal(t, lostKeys{{1, "a"}: "f", {2, "c"}: "f"}, lost)
}

func TestRepairKeepsTheResultFiles(t *testing.T) {
	for _, broken := range []string{datadir.ManifestName, "snapshot/snap-0000000000000002.hcheck"} {
		fs, dir := withResults(t)
		damage(t, fs, path.Join(dir, broken), 20)
		report, err := Repair(target(fs, dir), RepairOptions{Yes: true})
		require.NoError(t, err)
		require.True(t, report.Done)
		requireGood(t, check(t, fs, dir))
		s := start(t, fs)
		for _, key := range []string{"old", "new"} {
			value, _ := s.get(0, key)
			require.Contains(t, value, "result of "+key, broken)
		}
		s.stop()
	}
}

// A server replaces all its files while a tool reads.
func TestToolsReadAPinnedStore(t *testing.T) {
	for name, read := range map[string]func(target *Target){
		"check": func(target *Target) {
			r, err := Check(target)
			require.NoError(t, err)
			requireGood(t, r)
			require.EqualValues(t, 2, r.Idem.Live)
			require.Equal(t, uint64(2), r.Snapshots[0].Info.ID, "it has read once")
		},
		"dump": func(target *Target) {
			values := ""
			require.NoError(t, Dump(target, SourceAll, &Filter{DB: -1}, func(i *Item) error { values += string(i.Op.Value); return nil }))
			require.Contains(t, values, "result of old")
			require.NotContains(t, values, "later")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withResults(t, func(s *server) {
				running := target(s.fs, engineOptions(s.fs, clock.NewManual(0)).Dir)
				goOn := sync.OnceFunc(func() {
					for range 4 {
						s.set(0, "old", "later")
						s.set(0, "new", strings.Repeat("later", 2000))
						s.save(func() {})
					}
					require.Zero(t, s.ResultStatus().Files)
				})
				running.Progress = func(string, int64, int64) { goOn() }
				read(running)
			})
		})
	}
}

func TestCheckKeepsOnlyChangedRecordsInMemory(t *testing.T) {
	fs, dir := withResults(t, func(s *server) {
		s.begin(0, "quiet", "f", "me", 60_000)
		for range 3 { // until no segment has its record
			for range 20 {
				s.set(0, "filler", strings.Repeat("x", 1000))
			}
			s.save(func() {})
		}
		s.begin(0, "changed", "f", "me", 60_000)
	})
	r := check(t, fs, dir)
	require.EqualValues(t, 4, r.Idem.Live)
	require.Contains(t, r.Snapshots[1].proof.dbs[0], "changed")
	require.NotContains(t, r.Snapshots[1].proof.dbs[0], "quiet")
}

func TestCheckCountsPlaceholders(t *testing.T) {
	fs, dir := withResults(t, func(s *server) {
		damage(t, s.fs, path.Join(engineOptions(s.fs, clock.NewManual(0)).Dir, results.DirName, results.Name(1)), 35)
		s.save(func() {})
	})
	r := check(t, fs, path.Join(dir, datadir.SnapshotDir, datadir.SnapshotName(3)))
	requireGood(t, r)
	require.Contains(t, strings.Join(r.Notes, ""), `1 placeholder in place of records that SAVE could not read, such as that of key "old"`)
}
