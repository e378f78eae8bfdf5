package program

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// filesOfRedis creates a directory as a Redis or Valkey server leaves it.
func filesOfRedis(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return dir
}

const (
	rdbOfRedis  = "REDIS0011\xfa\x09redis-ver\x057.2.4"
	rdbOfValkey = "VALKEY080\xfa\x0avalkey-ver\x059.0.0"
	logOfRedis  = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
)

// A server started on a directory of Redis refuses to begin a store there. Without a log it
// only warns, and an existing store starts.
func TestDirectoryOfRedis(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		args  []string
		want  string // "" for no warning
	}{
		{"snapshot", map[string]string{"dump.rdb": rdbOfRedis}, nil, "dump.rdb"},
		{"snapshot of Valkey", map[string]string{"dump.rdb": rdbOfValkey}, nil, "dump.rdb"},
		{"other name", map[string]string{"mine.rdb": rdbOfRedis}, []string{"--dbfilename", "mine.rdb"}, "mine.rdb"},
		{"log", map[string]string{"appendonlydir/appendonly.aof.1.incr.aof": logOfRedis}, nil, "appendonlydir"},
		{"log elsewhere", map[string]string{"aof/a.aof.1.incr.aof": "#TS:1700000000\r\n" + logOfRedis}, []string{"--appenddirname", "aof"}, "aof"},
		{"log of old", map[string]string{"appendonly.aof": logOfRedis, "dump.rdb": rdbOfRedis}, nil, "dump.rdb, appendonly.aof"},
		{"something else", map[string]string{"dump.rdb": "my notes"}, nil, ""},
		{"nothing", nil, nil, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := filesOfRedis(t, c.files)
			const warning = " has files of Redis or Valkey: "
			if c.want != "" {
				code, stdout, stderr := run(t, nil, append(c.args, "--port", testserver.FreePort(t), "--dir", dir)...)
				require.Equal(t, exitFailure, code)
				require.Contains(t, stdout+stderr, dir+warning+c.want+". The server does not read them, and would start empty. To copy")
			}
			first := onDisk(t, dir, append(c.args, "--appendonly", "no", "--save", "60 1")...)
			require.Equal(t, "+OK", first.dial().do("SAVE"))
			require.Zero(t, first.stop())
			if c.want == "" {
				require.NotContains(t, first.stdout.String(), warning)
			} else {
				require.Contains(t, first.stdout.String(), "# Warning: "+dir+warning+c.want+". The server does not read them and starts empty. To copy")
			}
			second := onDisk(t, dir, c.args...)
			require.Zero(t, second.stop())
			require.NotContains(t, second.stdout.String(), warning)
		})
	}
}

// The tools recognise an intact file of Redis, and do not call it damaged.
func TestToolsOnFilesOfRedis(t *testing.T) {
	dir := filesOfRedis(t, map[string]string{
		"dump.rdb": rdbOfRedis, "valkey.rdb": rdbOfValkey, "appendonly.aof": logOfRedis,
		"appendonly.aof.manifest": "file appendonly.aof.1.base.rdb seq 1 type b\n",
	})
	for name, want := range map[string]string{
		"dump.rdb":                "dump.rdb is an RDB file of Redis, which hapax-server check cannot read. To copy the keys",
		"valkey.rdb":              "valkey.rdb is an RDB file of Valkey, ",
		"appendonly.aof":          "appendonly.aof is an append-only file of Redis or Valkey, ",
		"appendonly.aof.manifest": "appendonly.aof.manifest is the manifest of append-only files of Redis or Valkey, ",
		"":                        dir + " is a directory of Redis or Valkey, with dump.rdb, appendonly.aof in it, ",
	} {
		for _, tool := range []string{"check", "dump", "stat", "repair", "restore"} {
			args := []string{tool, filepath.Join(dir, name)}
			if tool == "restore" {
				args = append(args, "--dir", filepath.Join(dir, "new"))
			}
			want := strings.Replace(want, " check ", " "+tool+" ", 1)
			if tool == "restore" && strings.HasSuffix(name, ".rdb") {
				want = name + ": offset 9: the file is damaged, or not complete" // restore reads these files
			}
			code, stdout, stderr := run(t, nil, args...)
			require.Equal(t, 1, code)
			require.Empty(t, stdout)
			require.Contains(t, stderr, want)
		}
	}
}
