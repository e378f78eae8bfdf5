package program

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

func (r *running) persistenceInfo() string {
	rdb := redis.NewClient(&redis.Options{Addr: r.addr, ReadTimeout: -1})
	defer rdb.Close()
	text, err := rdb.Info(r.t.Context()).Result()
	require.NoError(r.t, err)
	return text
}

func TestServerTellsOfItsRestore(t *testing.T) {
	t.Parallel()
	dir, dest := t.TempDir(), t.TempDir()
	first := onDisk(t, dir)
	require.Equal(t, "+OK", first.dial().do("SET", "greeting", "hello"))
	require.Equal(t, "+OK", first.dial().do("SAVE"))
	require.Zero(t, first.stop())
	succeeds(t, "backup", dir, dest)
	for _, from := range []string{dest, snapshots(t, dir)[0]} {
		fresh := t.TempDir()
		succeeds(t, "restore", from, "--dir", fresh)
		for start := range 3 { // after 0, 13 and 26 hours
			r := onDisk(t, fresh)
			info := r.persistenceInfo()
			require.Zero(t, r.stop())
			note := datadir.ReadRestored(vfs.OS(), fresh)
			require.Equal(t, start == 0, strings.Contains(r.stdout.String(), "was restored from a backup, and has the data up to 20"))
			require.Equal(t, start < 2, strings.Contains(info, fmt.Sprint("restored_up_to_msec:", note.UpToMilli)))
			note.StartedMilli -= 13 * 3600_000
			require.NoError(t, note.Write(vfs.OS(), fresh))
		}
	}
}

func TestMetricsTellOfTheTail(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), testserver.FreePort(t)
	r := onDisk(t, dir, "--metrics-port", port)
	defer r.stop()
	requireBackup := func(age, continuous string) {
		t.Helper()
		require.Regexp(t, `backup_age_sec:`+age+`\s+backup_continuous:`+continuous, r.persistenceInfo())
		_, metrics := page(t, port, "/metrics")
		require.Contains(t, metrics, "\nhapax_backup_continuous "+continuous)
	}
	const old, recent = `\d{10}`, `\d{1,5}`
	require.NoError(t, backup.NoteTail(dir, 1))
	require.NoError(t, backup.NoteTail(dir, 0))
	requireBackup(old, "1")
	succeeds(t, "backup", dir, t.TempDir())
	requireBackup(recent, "0")
	require.NoError(t, backup.NoteTail(dir, 0)) // as by a follower that has not reached its mirror
	requireBackup(recent, "1")
}

func TestMetricsTellOfAFollowerThatHasNeverSucceeded(t *testing.T) {
	t.Parallel()
	dir, dest, port := t.TempDir(), t.TempDir(), testserver.FreePort(t)
	r := onDisk(t, dir, "--metrics-port", port)
	defer r.stop()
	require.NotContains(t, r.persistenceInfo(), "backup_")
	require.NoError(t, os.WriteFile(filepath.Join(dest, "notes.txt"), nil, 0o600))
	code, _, stderr := run(t, nil, "backup", dir, dest, "--follow")
	require.NotZero(t, code, stderr)
	_, metrics := page(t, port, "/metrics")
	require.Contains(t, metrics, "\nhapax_backup_continuous 1")
	require.NotContains(t, metrics, "\nhapax_backup_age_seconds")
	require.Contains(t, r.persistenceInfo(), "backup_continuous:1")
}

func TestFollowerBesideANode(t *testing.T) {
	t.Parallel()
	dir, dest, clients, nodes := t.TempDir(), t.TempDir(), testserver.FreePort(t), testserver.FreePort(t)
	r := begin(t, nil, "", "--port", clients, "--cluster-port", nodes, "--cluster-nodes", "127.0.0.1:"+clients+"@"+nodes, "--dir", dir)
	defer r.stop()
	r.addr = "127.0.0.1:" + clients
	r.await(" leads")
	foreign := filepath.Join(dest, "notes.txt")
	require.NoError(t, os.WriteFile(foreign, nil, 0o600))
	code, _, stderr := run(t, nil, "backup", dir, dest, "--follow")
	require.NotZero(t, code, stderr)
	require.Contains(t, r.persistenceInfo(), "backup_continuous:1")
	require.NotContains(t, r.persistenceInfo(), "backup_age_sec")

	require.NoError(t, os.Remove(foreign))
	follower := begin(t, nil, "", "backup", dir, dest, "--follow")
	follower.await("generation 1")
	require.Equal(t, "+OK", r.dial().do("SET", "after the generation", "1"))
	require.Zero(t, follower.stop())
	require.Contains(t, succeeds(t, "restore", dest, "--dir", t.TempDir()), "added the tail")
	require.Regexp(t, `backup_age_sec:\d{1,5}\s+backup_continuous:1`, r.persistenceInfo())
}
