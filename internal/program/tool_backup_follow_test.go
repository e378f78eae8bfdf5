package program

import (
	"fmt"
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

func TestFollowerWaitsForItsStoreAndCopiesAtItsStop(t *testing.T) {
	t.Parallel()
	dir, dest, fresh := filepath.Join(t.TempDir(), "data"), t.TempDir(), t.TempDir()
	follower := begin(t, nil, "", "backup", dir, dest, "--follow")
	t.Cleanup(func() { follower.stop() })
	follower.await("waiting for the server to create its log")
	r := onDisk(t, dir)
	follower.await("generation 1")
	require.Equal(t, "acquired", r.dial().do("IDEM", "order:2", "BEGIN", "digest", "token", "600000"))
	require.Zero(t, r.stop())
	require.Zero(t, follower.stop())

	require.Contains(t, succeeds(t, "check", dest), "tail: intact up to 20")
	require.Regexp(t, `added the tail.*\nthe store has the data up to 20\S+ Later operations can run again`, succeeds(t, "restore", dest, "--dir", fresh))
	r = onDisk(t, fresh)
	require.Equal(t, "pending", r.dial().do("IDEM", "order:2", "BEGIN", "digest", "other", "600000"))
	require.Zero(t, r.stop())
}

func (r *running) persistenceInfo() string {
	rdb := redis.NewClient(&redis.Options{Addr: r.addr, ReadTimeout: -1})
	defer rdb.Close()
	text, err := rdb.Info(r.t.Context()).Result()
	require.NoError(r.t, err)
	return text
}

func TestServerTellsOfItsRestore(t *testing.T) {
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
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

func TestWrongUsesOfFollow(t *testing.T) {
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
	r := onDisk(t, dir, "--appendonly", "no")
	defer r.stop()
	for flags, want := range map[string]string{
		"--follow":                   "has appendonly no",
		"--every 1h":                 "need --follow",
		"--follow --every 60":        "such as 30s",
		"--follow --mirror-every 5s": "needs --mirror",
		"--follow --adopt":           "Run backup once with --adopt",
	} {
		code, _, stderr := run(t, nil, append([]string{"backup", dir, dest}, strings.Fields(flags)...)...)
		require.NotZero(t, code, flags)
		require.Contains(t, stderr, want)
	}
}

func TestToolsHideSecretsOfRemotes(t *testing.T) {
	t.Parallel()
	const remote = "offsite,secret_access_key=hush/hush:bucket"
	for _, args := range [][]string{{"backup", "a", remote}, {"backup", "a", "b", remote}, {"restore", remote, "--dir", "a"}, {"check", remote}} {
		_, stdout, stderr := run(t, nil, args...)
		require.Contains(t, stderr, "offsite,secret_access_key=***")
		require.NotContains(t, stdout+stderr, "hush")
	}
}

func TestStoppedFollowerSucceedsOnlyWithAllWrites(t *testing.T) {
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
	otherBackup, err := vfs.OS().Lock(filepath.Join(dest, datadir.LockName))
	require.NoError(t, err)
	defer otherBackup.Close()
	follower := begin(t, nil, "", "backup", dir, dest, "--follow")
	follower.await("It begins with a new generation")
	require.Equal(t, exitFailure, follower.stop())
	require.Contains(t, follower.stderr.String(), "may lack writes: a generation or an upload was not finished")
}
