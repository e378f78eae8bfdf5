package subcommand

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestFollowerWaitsForItsStoreAndCopiesAtItsStop(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	dir, dest, fresh := filepath.Join(t.TempDir(), "data"), t.TempDir(), t.TempDir()
	follower := begin(t, "", "backup", dir, dest, "--follow")
	t.Cleanup(func() { follower.stop() })
	follower.await("waiting for the server to create its log")
	r := onDisk(t, dir)
	follower.await("generation 1")
	require.Equal(t, "acquired", r.dial().do("IDEM", "order:2", "BEGIN", "digest", "token", "600000"))
	r.Stop()
	require.Zero(t, follower.stop())

	require.Contains(t, succeeds(t, "check", dest), "tail: intact up to 20")
	require.Regexp(t, `added the tail.*\ncheck your ledger since: 20.*\nresend webhooks since: +20.*\nthe store has the data up to 20\S+ Later operations can run again`, succeeds(t, "restore", dest, "--dir", fresh))
	r = onDisk(t, fresh)
	require.Equal(t, "pending", r.dial().do("IDEM", "order:2", "BEGIN", "digest", "other", "600000"))
	r.Stop()
}

func TestWrongUsesOfFollow(t *testing.T) {
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
	onDisk(t, dir, "--appendonly", "no")
	for flags, want := range map[string]string{
		"--follow":                               "has appendonly no",
		"--every 1h":                             "need --follow",
		"--follow --every 60":                    "such as 30s",
		"--follow --mirror-every 5s":             "needs --mirror",
		"--keep-tail 48":                         "--keep-tail needs --follow",
		"--follow --keep-tail 48 --keep-daily 7": "needs --keep 48 or more",
		"--follow --adopt":                       "Run backup once with --adopt",
	} {
		code, _, stderr := run(t, append([]string{"backup", dir, dest}, strings.Fields(flags)...)...)
		require.NotZero(t, code, flags)
		require.Contains(t, stderr, want)
	}
}

func TestToolsHideSecretsOfRemotes(t *testing.T) {
	t.Parallel()
	const remote = "offsite,secret_access_key=hush/hush:bucket"
	for _, args := range [][]string{{"backup", "a", remote}, {"backup", "a", "b", remote}, {"restore", remote, "--dir", "a"}, {"check", remote}} {
		_, stdout, stderr := run(t, args...)
		require.Contains(t, stderr, "offsite,secret_access_key=***")
		require.NotContains(t, stdout+stderr, "hush")
	}
}

func TestStoppedFollowerSucceedsOnlyWithAllWrites(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
	otherBackup, err := vfs.OS().Lock(filepath.Join(dest, datadir.LockName))
	require.NoError(t, err)
	defer otherBackup.Close()
	follower := begin(t, "", "backup", dir, dest, "--follow")
	follower.await("It begins with a new generation")
	require.Equal(t, exitFailure, follower.stop())
	require.Contains(t, follower.stderr.String(), "may lack writes: a generation or an upload was not finished")
}
