package subcommand

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
)

// The round trips with Redis and Valkey are in internal/testkit/transcript.

func requireRefused(t *testing.T, want string, args ...string) (stdout string) {
	t.Helper()
	code, stdout, stderr := run(t, append([]string{"export"}, args...)...)
	require.NotZero(t, code, stdout)
	require.Contains(t, stderr, want)
	return stdout
}

func requireFiles(t *testing.T, dir string, n int) {
	t.Helper()
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, n)
}

func TestExportReplacesNothingUnasked(t *testing.T) {
	t.Parallel()
	dir, out := filled(t), t.TempDir()
	file, backup := filepath.Join(out, "dump.rdb"), filepath.Join(t.TempDir(), "backup.hsnap")
	require.NoError(t, os.WriteFile(file, []byte("mine"), 0o600))
	require.NoError(t, os.Link(snapshots(t, dir)[0], backup))
	requireRefused(t, "add --overwrite", dir, file)
	requireRefused(t, "is not a regular file", dir, out, "--overwrite")
	requireRefused(t, "a part of the data directory", dir, filepath.Join(dir, "MANIFEST"), "--overwrite")
	requireRefused(t, "a part of the data directory", dir, snapshots(t, dir)[0], "--overwrite")
	backups := t.TempDir()
	succeeds(t, "backup", dir, backups)
	requireRefused(t, "a part of the backup directory", dir, filepath.Join(backups, "generations", "00000001"), "--overwrite")
	requireRefused(t, "is the snapshot to export", backup, backup, "--overwrite")
	requireRefused(t, "there is no such directory", dir, filepath.Join(out, "a", "b"))
	requireRefused(t, "--for must be", dir, file, "--for", "redis")
	text, _ := os.ReadFile(file)
	require.Equal(t, "mine", string(text))

	code, stdout, _ := run(t, "export", dir, file, "--overwrite")
	require.Zero(t, code)
	require.Contains(t, stdout, "Keys: 2,")
	text, _ = os.ReadFile(file)
	require.Equal(t, "REDIS0010", string(text[:9]))
	requireFiles(t, out, 1)
}

func TestExportOfDamage(t *testing.T) {
	t.Parallel()
	dir, out := filled(t), t.TempDir()
	file := filepath.Join(out, "dump.rdb")
	flip(t, snapshots(t, dir)[0], 200)
	code, stdout, stderr := run(t, "export", dir, file)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "as of record 4. Keys: 2")
	require.Regexp(t, `^warning: snapshot/snap-\w+\.hsnap cannot be used .* read from the whole log`, stderr)
	require.NoError(t, os.Remove(file))
	requireRefused(t, ".hsnap", snapshots(t, dir)[0], file)
	require.NoError(t, os.Remove(filepath.Join(dir, "MANIFEST")))
	requireRefused(t, "MANIFEST: the file is missing", dir, file)
	requireFiles(t, out, 0)
}

// A loss needs consent. What has expired by now is no loss, and does not come back.
func TestExportOfFieldsThatExpire(t *testing.T) {
	t.Parallel()
	dir, out := t.TempDir(), t.TempDir()
	r := onDisk(t, dir)
	c := r.dial()
	require.Equal(t, "+OK", c.do("SET", "key", "secret", "PXAT", "4102444800000"))
	require.Equal(t, "1", c.do("HSET", "hash", "stays", "1"))
	for _, key := range []string{"hash", "empty"} {
		require.Equal(t, "1", c.do("HSETEX", key, "PXAT", "4102444800000", "FIELDS", "1", "field", "secret"))
	}
	r.Stop()
	file := filepath.Join(out, "dump.rdb")
	require.Contains(t, requireRefused(t, "--allow-loss", dir, file), "loss: fields that expire lose their deadlines. Keys: 2,")
	requireFiles(t, out, 0)

	printed := new(testlog.Buffer)
	later := &Process{Args: []string{"export", dir, file}, Stdout: printed, Stderr: printed, Clocks: clock.NewManual(4102444800001)}
	require.Zero(t, Run(later), printed)
	require.Contains(t, printed.String(), "Keys: 1,")
	text, _ := os.ReadFile(file)
	require.Contains(t, string(text), "stays")
	require.NotContains(t, string(text), "secret")
}

// A record on disk that other commands have changed is exported as the same record in memory would be.
func TestExportOfRecordsOnDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := onDisk(t, dir, "--results-on-disk-after", "0")
	c := r.dial()
	for _, key := range []string{"edited", "untouched"} {
		require.Contains(t, c.do("IDEM", key, "RUN", "600000", "SET", "k", "v"), "OK")
	}
	require.Contains(t, c.do("BGREWRITEAOF"), "started")
	for began := time.Now(); !strings.Contains(fmt.Sprint(commandtest.AskRedis(t, c.conn, c.replies, "INFO")), "results_on_disk:2"); {
		require.Less(t, time.Since(began), time.Minute, "the records stay in memory")
		time.Sleep(time.Millisecond)
	}
	c.do("SETRANGE", "edited", "0", "plain text")
	want := c.do("STRLEN", "edited")
	r.Stop()

	file := filepath.Join(t.TempDir(), "dump.rdb")
	code, stdout, stderr := run(t, "export", dir, file, "--allow-loss")
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "Keys: 2,")
	text, _ := os.ReadFile(file)
	_, value, found := strings.Cut(string(text), "edited")
	require.True(t, found)
	require.Equal(t, want, fmt.Sprint(value[0]), "the length of the value")
	require.Contains(t, value, "+OK\r\n")
	require.NotContains(t, string(text), "untouched")
}

func TestExportOfALibraryThatLosesSomething(t *testing.T) {
	t.Parallel()
	dir, out := t.TempDir(), t.TempDir()
	r := onDisk(t, dir)
	require.Contains(t, r.dial().do("FUNCTION", "LOAD", "#!lua name=mail\nserver.register_function('f', function() return server.call('ONCE', 'k', 1) end)"), "mail")
	require.Contains(t, r.dial().do("FUNCTION", "LOAD", "#!lua name=large\nredis.register_function('g', function() return {"+strings.Repeat("1,", 60_000)+"} end)"), "large")
	r.Stop()
	stdout := requireRefused(t, "--allow-loss", dir, filepath.Join(out, "dump.rdb"), "--for", "redis-8.8")
	require.Contains(t, stdout, "note: library mail now uses redis in place of server")
	require.Contains(t, stdout, "loss: library mail calls ONCE, which fails in Redis 8.8")
	require.Contains(t, stdout, "loss: library large is so large")
	requireFiles(t, out, 0)
}
