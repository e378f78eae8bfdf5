package subcommand

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestBackupOfARunningServer(t *testing.T) {
	t.Parallel()
	dir, dest, port := filled(t), filepath.Join(t.TempDir(), "backups"), testserver.FreePort(t)
	r := onDisk(t, dir, "--metrics-port", port)
	text := metricsOn(t, port)
	require.NotContains(t, text, "hapax_backup_age_seconds")
	require.Contains(t, succeeds(t, "backup", dir, dest), dest+": generation 1, as of record ")
	require.Equal(t, "acquired", r.dial().do("IDEM", "order:2", "BEGIN", "digest", "token", "600000"))
	succeeds(t, "backup", dir, dest)
	require.Contains(t, succeeds(t, "backup", "--keep", "3", dir, dest), "generation 3")
	text = metricsOn(t, port)
	require.Regexp(t, `\nhapax_backup_age_seconds \d+\n`, text)
	r.Stop()

	var report struct {
		Good        bool
		Generations []struct{ Number int }
	}
	require.NoError(t, json.Unmarshal([]byte(succeeds(t, "check", dest, "--json")), &report))
	require.True(t, report.Good)
	require.Len(t, report.Generations, 3)
	for want, flags := range map[string][]string{"pending": nil, "acquired": {"--generation", "1"}} {
		fresh := filepath.Join(t.TempDir(), "new")
		succeeds(t, append([]string{"restore", dest, "--dir", fresh, "--resume"}, flags...)...)
		r := onDisk(t, fresh, "--audit-file", filepath.Join(t.TempDir(), "audit.jsonl"))
		require.Equal(t, want, r.dial().do("IDEM", "order:2", "BEGIN", "digest", "other", "600000"))
		r.Stop()
		succeeds(t, "check", fresh)
	}
}

func TestWrongPlacesOfBackups(t *testing.T) {
	t.Parallel()
	dir, other, dest, empty := filled(t), filled(t), t.TempDir(), t.TempDir()
	succeeds(t, "backup", dir, dest)
	link, fresh := filepath.Join(t.TempDir(), "link"), filepath.Join(empty, "new")
	require.NoError(t, os.Symlink(filepath.Join(dir, "wal"), link))
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"backup", dir, dir}, "is inside the data directory"},
		{[]string{"backup", dir, filepath.Join(dir, "a", "b")}, "is inside the data directory"},
		{[]string{"backup", dir, filepath.Join(link, "a")}, "is inside the data directory"},
		{[]string{"backup", dir, filepath.Dir(dir)}, "which is no part of a backup"},
		{[]string{"backup", dir, other}, "has MANIFEST, which is no part of a backup"},
		{[]string{"backup", dir, filepath.Join(other, "MANIFEST")}, "is a file, but a backup is a directory"},
		{[]string{"backup", dest, dir}, "is a backup directory. Give the data directory first"},
		{[]string{"backup", other, dest}, "has the backups of another store"},
		{[]string{"backup", empty, fresh}, "is not a data directory of Hapax"},
		{[]string{"backup", snapshots(t, dir)[0], fresh}, "is a file. Give the data directory"},
		{[]string{"backup", dir, "s3://bucket/x"}, "s3://bucket/x is a URL or a remote"},
		{[]string{"backup", dir, "me@host:/backups"}, "and add --mirror"},
		{[]string{"backup", dir, dest, "--mirror", ""}, "for --mirror: it is empty"},
		{[]string{"backup", dir, dest, "--mirror", filepath.Join(dest, "m")}, "or one is inside the other"},
		{[]string{"backup", dir, dest, "--mirror", filepath.Join(link, "m")}, "is inside the data directory"},
		{[]string{"backup", dir, dest, "--mirror", other}, "is a data directory"},
		{[]string{"restore", "offsite:backups", "--dir", fresh}, "Fetch the backups first"},
		{[]string{"restore", dest, "--dir", "ssh://host/data"}, "is a URL or a remote"},
		{[]string{"backup", dir}, "it needs two paths, the data and the backup directory"},
		{[]string{"backup", dir, dest, "--keep", "0"}, "for --keep: it must be a whole number from 1 on"},
		{[]string{"restore", dest, "--dir", filepath.Join(dest, "new")}, "is inside the backup directory"},
		{[]string{"restore", dest, "--dir", dir}, "the directory is not empty"},
		{[]string{"restore", snapshots(t, dir)[0], "--dir", fresh, "--generation", "1"}, "--generation needs a backup directory"},
		{[]string{"check", dest, "--audit", "audit.jsonl"}, "--audit needs a data directory"},
		{[]string{"stat", dest}, "is a backup directory"},
		{[]string{"repair", dest, "--yes"}, "is a backup directory"},
	} {
		code, stdout, stderr := run(t, c.args...)
		require.NotZero(t, code, c.args)
		require.Empty(t, stdout, c.args)
		require.Contains(t, stderr, c.want, c.args)
	}
	succeeds(t, "backup", dir, "2027-01-15T08:00")
	require.NoDirExists(t, filepath.Join(dir, "a"))
	require.NoDirExists(t, fresh)
	for _, untouched := range []string{dir, other, dest} {
		succeeds(t, "check", untouched)
	}
}

func TestBackupSaysWhatItLacksAndKeeps(t *testing.T) {
	t.Parallel()
	dir, dest := filled(t), t.TempDir()
	r := onDisk(t, dir, "--appendonly", "no")
	out := succeeds(t, "backup", dir, dest)
	require.Contains(t, out, "note: the server keeps no log")
	require.Contains(t, out, "erased or deleted data, generation 1 may still have it")
	r.Stop()
	r = onDisk(t, dir)
	require.Equal(t, "+OK", r.dial().do("PURGE"))
	out = succeeds(t, "backup", dir, dest)
	require.NotContains(t, out, "note:")
	require.Contains(t, out, "erased or deleted data after 20")
	r.Stop()
}

func metricsOn(t *testing.T, port string) string {
	reply, err := http.Get("http://127.0.0.1:" + port + "/metrics")
	require.NoError(t, err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	require.NoError(t, err)
	return string(text)
}
