package subcommand

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

// followed returns the backup directory of a store that is stopped now. Its tail has what the function has written.
func followed(t *testing.T, write func(c client)) (dest string) {
	dir, dest := t.TempDir(), t.TempDir()
	r := onDisk(t, dir)
	follower := begin(t, "", "backup", dir, dest, "--follow")
	t.Cleanup(func() { follower.stop() })
	follower.await("generation 1")
	follower.clock.AdvanceMilli(1) // or a copy while the server still runs would have the time of the generation
	write(r.dial())
	r.Stop()
	require.Zero(t, follower.stop())
	return dest
}

// nextMilli returns when the server's time has changed.
func (c client) nextMilli() {
	now := func() string {
		return c.do("EVAL", "local t = redis.call('TIME') return t[1] .. math.floor(t[2] / 1000)", "0")
	}
	for before := now(); now() == before; {
	}
}

func TestRestoreUntilTheTimeThatDumpShows(t *testing.T) {
	t.Parallel()
	dest, fresh := followed(t, func(c client) {
		c.do("IDEM", "early", "BEGIN", "digest", "token", "600000")
		c.nextMilli()
		require.Equal(t, "+OK", c.force("FLUSHALL"))
		for n := range 25 {
			c.do("IDEM", fmt.Sprint("late\n", n), "BEGIN", "digest", "token", "600000")
		}
	}), t.TempDir()
	mistake := strings.Fields(succeeds(t, "dump", dest, "--op", "flush-all,flush-db"))
	require.Len(t, mistake, 3)
	out := succeeds(t, "restore", dest, "--dir", fresh, "--until", mistake[1])
	require.Contains(t, out, "can run again: 25\n  \"late\\n0\"\n")
	_, advice, _ := strings.Cut(out, "to see all: ")
	advice, _, _ = strings.Cut(advice[strings.Index(advice, "dump "):], "\n")
	require.Equal(t, 25, strings.Count(succeeds(t, strings.Fields(advice)...), "idem=pending"))
	require.Equal(t, "pending", onDisk(t, fresh).dial().do("IDEM", "early", "BEGIN", "digest", "other", "600000"))

	for want, args := range map[string][]string{
		"a time with its zone":             {"restore", dest, "--dir", t.TempDir(), "--until", "2027-01-15T08:00:10"},
		"--until needs a backup directory": {"restore", filepath.Join(dest, "none"), "--dir", t.TempDir(), "--until", mistake[1]},
		"Leave out --from":                 {"dump", dest, "--from", "node"},
	} {
		code, _, stderr := run(t, args...)
		require.Equal(t, exitUsage, code)
		require.Contains(t, stderr, want)
	}
}

func TestRestoreWarnsOfAMissingTail(t *testing.T) {
	t.Parallel()
	dest := followed(t, func(c client) { c.do("SET", "in", "the tail") })
	require.NotContains(t, succeeds(t, "restore", dest, "--dir", t.TempDir()), "WARNING")
	require.NoError(t, os.RemoveAll(filepath.Join(dest, backup.TailDir)))
	code, stdout, _ := run(t, "check", dest)
	require.Equal(t, exitFailure, code, stdout)
	require.Contains(t, succeeds(t, "restore", dest, "--dir", t.TempDir()), "WARNING: generation 1 had a tail")
}

func TestFollowerKeepsRunningDuringARestore(t *testing.T) {
	t.Parallel()
	dest, dir := followed(t, func(c client) { c.do("SET", "in", "the tail") }), filepath.Join(t.TempDir(), "data")
	follower := begin(t, "", "backup", dir, dest, "--follow")
	t.Cleanup(func() { follower.stop() })
	follower.await("waiting for the server")
	succeeds(t, "restore", dest, "--dir", dir, "--generation", "1")
	follower.await("no server has started on it yet")
	require.Zero(t, follower.stop())
	require.Contains(t, succeeds(t, "backup", dir, dest), "The backups stay as they are")
	require.Contains(t, succeeds(t, "restore", dest, "--dir", t.TempDir()), "added the tail")

	note := datadir.ReadRestored(vfs.OS(), dir)
	note.StartedMilli = note.UpToMilli // as the program does
	require.NoError(t, note.Write(vfs.OS(), dir))
	onDisk(t, dir)
	succeeds(t, "backup", dir, dest)
	require.Regexp(t, `restored generation 2.*\nWARNING: this store comes from an earlier restore.*--generation 1 --tail`, succeeds(t, "restore", dest, "--dir", t.TempDir()))
}
