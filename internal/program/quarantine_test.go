package program

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// backupWith returns the backup of a store with the payment "paid". fill adds to that store.
func backupWith(t *testing.T, fill func(*client)) (dest string) {
	dir, dest := t.TempDir(), t.TempDir()
	r := onDisk(t, dir)
	pay(r.dial(), "paid")
	fill(r.dial())
	require.Zero(t, r.stop())
	succeeds(t, "backup", dir, dest)
	return dest
}

func restoredFrom(t *testing.T, from string, flags ...string) (dir string) {
	dir = t.TempDir()
	succeeds(t, append([]string{"restore", from, "--dir", dir}, flags...)...)
	return dir
}

func (r *running) quarantined() bool {
	reply := r.dial().do("ONCE", "a new key", "1")
	require.Regexp(r.t, `^(:[01]|-MISCONF .* in quarantine.*hapax ops resume.*)$`, reply)
	return reply[0] == '-'
}

// startsInQuarantine starts a server, and stops it again.
func startsInQuarantine(t *testing.T, dir string, args ...string) bool {
	r := onDisk(t, dir, args...)
	defer r.stop()
	return r.quarantined()
}

func (r *running) resume() {
	require.Equal(r.t, "+OK", r.dial().do("FUNCTION", "DELETE", quarantine.Marker))
}

func TestNoOperationBeginsInQuarantine(t *testing.T) {
	t.Parallel()
	dest, dir, port := backupWith(t, func(c *client) {
		require.Equal(t, "acquired", c.do("IDEM", "open", "BEGIN", "f", "o", "3600000"))
		require.Equal(t, ":1", c.do("ONCE", "seen", "3600000"))
		require.Equal(t, ":1", c.do("EVAL", "return redis.call('DEDUP', KEYS[1], 'CLAIM', 1) and 1", "1", "lapsed"))
	}), t.TempDir(), testserver.FreePort(t)
	require.Contains(t, succeeds(t, "restore", dest, "--dir", dir), "the store starts in quarantine")
	r := onDisk(t, dir, "--metrics-port", port, "--dedup-grace-period", "0")
	defer r.stop()
	r.await("is in quarantine")
	rdb := redis.NewClient(&redis.Options{Addr: r.addr, ReadTimeout: -1})
	defer rdb.Close()

	beginnings := [][]any{
		{"IDEM", "a", "BEGIN", "f", "o", 60000}, {"ONCE", "b", 60000}, {"DEDUP", "c", "CLAIM", 60000}, {"DEDUP", "lapsed", "CLAIM", 60000},
		{"EVAL", "return redis.call('DEDUP', KEYS[1], 'CLAIM', 60000)", 1, "d"},
	}
	for _, command := range [][]any{
		{"IDEM", "paid", "BEGIN", "f", "retry", 60000}, {"ONCE", "seen", 60000}, {"IDEM", "open", "COMPLETE", "f", "o", "late"},
		{"SET", "plain", 1, "NX"}, {"IDEM", "run", "RUN", 60000, "INCR", "counter"},
		{"DEDUP", "hapax-inbox:{route}1a0", "CLAIM", 1000}, {"DEDUP", "paid\xfffailure", "CLAIM", 1000},
		{"EVAL", quarantine.CreateScript, 1, "lost", 60000, "receipt"},
	} {
		require.NoError(t, rdb.Do(t.Context(), command...).Err(), command)
	}
	for _, command := range beginnings {
		require.ErrorContains(t, rdb.Do(t.Context(), command...).Err(), "MISCONF This store may have lost operations", command)
	}
	_, metrics := page(t, port, "/metrics")
	require.Contains(t, metrics, "\nhapax_quarantined 1\n")
	status, _ := page(t, port, "/readyz")
	require.Equal(t, 200, status)
	require.Contains(t, r.persistenceInfo(), "quarantined:1")

	r.resume()
	r.await("The quarantine has ended")
	require.Equal(t, "-ERR Library not found", r.dial().do("FUNCTION", "DELETE", quarantine.Marker))
	for _, command := range beginnings {
		require.NoError(t, rdb.Do(t.Context(), command...).Err(), command)
	}
	require.Equal(t, []any{"duplicate", "receipt"}, rdb.Do(t.Context(), "DEDUP", "lost", "CLAIM", 60000, "FINGERPRINT", "f").Val())
}

func TestOnlyTheOperatorEndsAQuarantine(t *testing.T) {
	t.Parallel()
	dir := restoredFrom(t, backupWith(t, func(*client) {}))
	r := onDisk(t, dir, "--idem-protect", "no")
	rdb := redis.NewClient(&redis.Options{Addr: r.addr, ReadTimeout: -1})
	defer rdb.Close()
	require.Equal(t, []any{}, rdb.Do(t.Context(), "FUNCTION", "LIST").Val())
	dump := rdb.FunctionDump(t.Context()).Val()
	require.NotContains(t, dump, "quarantine")
	for _, command := range [][]string{{"FUNCTION", "FLUSH"}, {"FUNCTION", "RESTORE", dump, "FLUSH"}, {"FLUSHALL"}} {
		require.Equal(t, "+OK", r.dial().do(command...))
		require.True(t, r.quarantined(), command)
	}
	require.Zero(t, r.stop())
	require.Contains(t, succeeds(t, "export", dir, filepath.Join(t.TempDir(), "dump.rdb")), "libraries of functions: 0")

	r = onDisk(t, dir)
	require.True(t, r.quarantined(), "from the log")
	require.Equal(t, "+OK", r.dial().do("SAVE"))
	require.Zero(t, r.stop())
	r = onDisk(t, dir)
	require.True(t, r.quarantined(), "from the snapshot")
	r.resume()
	require.Zero(t, r.stop())
	require.False(t, startsInQuarantine(t, dir))
	require.False(t, startsInQuarantine(t, dir))
	text, err := os.ReadFile(filepath.Join(dir, datadir.RestoredName))
	require.NoError(t, err)
	require.Regexp(t, `\nstarted [1-9].*\n.*\ndrill false\n$`, string(text), "otherwise v0.14 would announce the restore again")
}

// v0.14 ignores a quarantine, and rewrites RESTORED without its line. Operations have begun since, so it is over.
func TestAStoreThatV014HasServedLeavesItsQuarantine(t *testing.T) {
	t.Parallel()
	dir := restoredFrom(t, backupWith(t, func(*client) {}))
	require.True(t, startsInQuarantine(t, dir))
	note := datadir.ReadRestored(vfs.OS(), dir)
	note.QuarantineLSN = 0
	require.NoError(t, note.Write(vfs.OS(), dir))
	require.False(t, startsInQuarantine(t, dir))
	require.False(t, startsInQuarantine(t, dir))
}

func TestWhichRestoresBeginAQuarantine(t *testing.T) {
	t.Parallel()
	dest, again, rdbFile := backupWith(t, func(*client) {}), t.TempDir(), filepath.Join(t.TempDir(), "dump.rdb")
	require.False(t, startsInQuarantine(t, restoredFrom(t, dest, "--drill")))
	resumed := restoredFrom(t, dest, "--resume")
	require.False(t, startsInQuarantine(t, resumed))
	require.False(t, startsInQuarantine(t, resumed))
	succeeds(t, "export", resumed, rdbFile, "--allow-loss")
	require.False(t, startsInQuarantine(t, restoredFrom(t, rdbFile)))

	waiting := restoredFrom(t, dest)
	r := onDisk(t, waiting)
	require.Equal(t, "+OK", r.dial().do("SAVE"))
	require.Zero(t, r.stop())
	succeeds(t, "backup", waiting, again)
	for _, from := range []string{again, snapshots(t, waiting)[0]} {
		require.True(t, startsInQuarantine(t, restoredFrom(t, from)))
		require.False(t, startsInQuarantine(t, restoredFrom(t, from, "--drill")))
		unfinished := restoredFrom(t, from, "--resume")
		require.True(t, startsInQuarantine(t, unfinished), "the operations that the first restore has lost are still missing")
		require.True(t, startsInQuarantine(t, unfinished))
	}
}

func TestQuarantineWithoutALog(t *testing.T) {
	t.Parallel()
	dir := restoredFrom(t, backupWith(t, func(*client) {}))
	r := onDisk(t, dir, "--appendonly", "no")
	require.True(t, r.quarantined())
	r.resume()
	require.Zero(t, r.stop())

	r = onDisk(t, dir, "--appendonly", "no")
	require.True(t, r.quarantined(), "the store is back at its backup")
	r.resume()
	require.Equal(t, "+OK", r.dial().do("SAVE"))
	require.Zero(t, r.stop())
	require.False(t, startsInQuarantine(t, dir, "--appendonly", "no"))
}

func TestADamagedNoteOfARestoreStopsTheStart(t *testing.T) {
	t.Parallel()
	dir := restoredFrom(t, backupWith(t, func(*client) {}))
	require.NotZero(t, datadir.ReadRestored(vfs.OS(), dir).UpToMilli)
	require.NoError(t, os.Truncate(filepath.Join(dir, datadir.RestoredName), 20))
	r := begin(t, nil, "", "--dir", dir, "--port", testserver.FreePort(t))
	require.False(t, r.prints("Ready to accept connections"))
	require.Regexp(t, `RESTORED is damaged.*Restore it again`, r.stdout.String())
}

// loseManifest makes a repair necessary, which then cannot tell how far the log has reached if the log is gone too.
func loseManifest(t *testing.T, dir string, withLog bool) {
	r := onDisk(t, dir)
	require.Equal(t, "+OK", r.dial().do("SAVE"))
	require.Zero(t, r.stop())
	require.NoError(t, os.Truncate(filepath.Join(dir, datadir.ManifestName), 0))
	if withLog {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, datadir.WALDir)))
	}
}

func TestARepairThatLosesRecordsBeginsAQuarantine(t *testing.T) {
	t.Parallel()
	dest := backupWith(t, func(*client) {})
	for name, dir := range map[string]string{
		"a new store": t.TempDir(), "a store that was once restored": restoredFrom(t, dest, "--resume"), "a drill": restoredFrom(t, dest, "--drill"),
	} {
		r := onDisk(t, dir)
		pay(r.dial(), "kept")
		require.Zero(t, r.stop())
		loseManifest(t, dir, false)
		require.NotContains(t, succeeds(t, "repair", dir, "--yes"), "quarantine", name)
		require.False(t, startsInQuarantine(t, dir), name)

		loseManifest(t, dir, true)
		require.Contains(t, succeeds(t, "repair", dir, "--yes"), "the store starts in quarantine", name)
		require.True(t, startsInQuarantine(t, dir), name)
		r = onDisk(t, dir)
		require.True(t, r.quarantined(), "%s, at its second start", name)
		wantReplay(r.dial(), "kept")
		r.resume()
		require.Zero(t, r.stop())
		require.False(t, startsInQuarantine(t, dir), name)
	}
}
