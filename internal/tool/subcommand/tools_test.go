package subcommand

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// filled returns a data directory with a snapshot, writes after it, and an orderly stop.
func filled(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	r := onDisk(t, dir)
	c := r.dial()
	require.Equal(t, "+OK", c.do("SET", "greeting", "hello"))
	require.Equal(t, "acquired", c.do("IDEM", "order:1", "BEGIN", "digest", "token", "600000"))
	require.Equal(t, "+OK", c.do("SAVE"))
	require.Equal(t, "1", c.do("IDEM", "order:1", "COMPLETE", "digest", "token", "paid"))
	require.Equal(t, "+OK", c.do("SET", "bytes\x00", "\xff"))
	r.Stop()
	return dir
}

func snapshots(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "snapshot", "*.hsnap"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files
}

func flip(t *testing.T, file string, offset int64) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	require.NoError(t, err)
	b := []byte{0}
	_, err = f.ReadAt(b, offset)
	require.NoError(t, err)
	b[0] ^= 0xff
	_, err = f.WriteAt(b, offset)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

func TestToolHelpAndUsage(t *testing.T) {
	for _, name := range FileTools() {
		code, stdout, stderr := run(t, name, "--help")
		require.Zero(t, code)
		require.Empty(t, stderr)
		require.Contains(t, stdout, "Usage: hapax-server "+name+" ")
		require.Contains(t, stdout, "Exit code: 0 good, 1 damaged or failed, 2 wrong arguments.")

		wrongPaths := []string{"a", "b"}
		if name == "export" || name == "backup" {
			wrongPaths = []string{"a"}
		}
		for _, args := range [][]string{{}, wrongPaths, {"--no-such-flag", "a"}} {
			code, stdout, stderr = run(t, append([]string{name}, args...)...)
			require.Equal(t, 2, code, "%s %v", name, args)
			require.Empty(t, stdout)
			require.Contains(t, stderr, "hapax-server "+name+": ")
			require.Contains(t, stderr, "Usage: ")
		}
		args := []string{name, "nowhere/at/all"}
		if name == "restore" {
			args = append(args, "--dir", filepath.Join(t.TempDir(), "new"))
		}
		if name == "export" || name == "backup" {
			args = append(args, "dump.rdb")
		}
		code, _, stderr = run(t, args...)
		require.Equal(t, 1, code)
		require.Contains(t, stderr, "nowhere/at/all: there is no such file or directory\n")
	}
	for _, args := range [][]string{
		{"dump", "--op", "set", "x"}, {"dump", "--lsn", "2-1", "x"}, {"dump", "--lsn", "0", "x"}, {"dump", "--lsn", "-", "x"},
		{"dump", "--db", "-1", "x"}, {"dump", "--from", "disk", "x"}, {"dump", "--key", `"\q"`, "x"}, {"restore", "x"},
	} {
		code, _, stderr := run(t, args...)
		require.Equal(t, 2, code, args)
		require.Contains(t, stderr, "Usage: ", args)
	}
}

func TestToolsOnAGoodDirectory(t *testing.T) {
	dir := filled(t)
	code, stdout, stderr := run(t, "check", dir)
	require.Zero(t, code, stdout+stderr)
	require.Empty(t, stderr)
	require.Contains(t, stdout, "IDEM: 1 begun, 1 completed, 1 live at the end, 0 removed or changed by other commands, 0 broken rules\n")
	require.True(t, strings.HasSuffix(stdout, "\ngood\n"), stdout)

	code, stdout, _ = run(t, "check", "--json", dir)
	require.Zero(t, code)
	var report struct {
		Idem struct{ Completed, Broken int }
		Path string
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &report), stdout)
	require.Equal(t, 1, report.Idem.Completed)
	require.Equal(t, dir, report.Path)

	code, stdout, _ = run(t, "dump", dir, "--key", `"bytes\x00"`)
	require.Zero(t, code)
	require.Regexp(t, `^4 \S+ put db=0 key="bytes\\x00" deadline=none value="\\xff" bytes=1\n$`, stdout)
	code, stdout, _ = run(t, "dump", "--from", "log", "--match", "order:*", "--op", "53,put", "--json", dir)
	require.Zero(t, code)
	require.Equal(t, 1, strings.Count(stdout, "\n"), "the log begins behind the only snapshot: %s", stdout)
	require.Contains(t, stdout, `"result":"paid"`)
	code, stdout, _ = run(t, "dump", "--from", "snapshot", dir)
	require.Zero(t, code)
	require.Equal(t, 2, strings.Count(stdout, "\n"))

	code, stdout, _ = run(t, "stat", dir)
	require.Zero(t, code)
	require.Contains(t, stdout, "a start loads snapshot/snap-0000000000000001.hsnap (2 keys, as of record 2), then 2 records of the log, up to record 4\n")
	code, stdout, _ = run(t, "stat", "--json", dir)
	require.Zero(t, code)
	require.True(t, json.Valid([]byte(stdout)))

	code, stdout, _ = run(t, "repair", "--yes", dir)
	require.Zero(t, code)
	require.Equal(t, dir+": nothing to repair\n", stdout)
}

// Tools that only read work while a server runs, even without permission to write the
// files.
func TestToolsBesideAServer(t *testing.T) {
	dir := t.TempDir()
	r := onDisk(t, dir)
	c := r.dial()
	require.Equal(t, "acquired", c.do("IDEM", "order:1", "BEGIN", "digest", "token", "600000"))
	for _, tool := range []string{"check", "stat", "dump"} {
		code, stdout, stderr := run(t, tool, dir)
		require.Zero(t, code, stdout+stderr)
		if tool != "dump" {
			require.Contains(t, stdout, "note: a server is using this directory")
		}
	}
	code, _, stderr := run(t, "repair", "--yes", dir)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "in use by another server; stop it first")
	require.Equal(t, "pending", c.do("IDEM", "order:1", "BEGIN", "digest", "other", "600000"))
	r.Stop()
}

// The tools read while a server writes, takes snapshots and removes files. check still
// finds no problem.
func TestCheckBesideABusyServer(t *testing.T) {
	dir := t.TempDir()
	r := server{testserver.Start(t, "--dir", dir), t} // with a snapshot at its stop
	stop, done := make(chan struct{}), make(chan struct{})
	writer, saver := r.dial(), r.dial()
	go func() {
		defer close(done)
		value := strings.Repeat("v", 4000)
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			key := "order:" + strconv.Itoa(i%500)
			writer.do("IDEM", key, "BEGIN", "digest", "token"+strconv.Itoa(i), "20")
			writer.do("IDEM", key, "COMPLETE", "digest", "token"+strconv.Itoa(i), value)
			if i%100 == 99 {
				saver.do("SAVE")
			}
		}
	}()
	var failed []string
	for range 5 {
		for _, tool := range []string{"check", "stat"} {
			if code, stdout, stderr := run(t, tool, dir); code != 0 {
				failed = append(failed, stdout+stderr)
			}
		}
	}
	close(stop)
	<-done
	require.Empty(t, failed)
	r.Stop()
	code, stdout, _ := run(t, "check", dir)
	require.Zero(t, code, stdout)
	require.NotContains(t, stdout, "a server is using")
}

// A backup is a copy of one snapshot file. It can be checked, restored and served.
func TestBackupAndRestore(t *testing.T) {
	dir := filled(t)
	backup := filepath.Join(t.TempDir(), "monday.hsnap")
	content, err := os.ReadFile(snapshots(t, dir)[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(backup, content, 0o400))
	for _, tool := range []string{"check", "stat", "dump"} {
		code, stdout, stderr := run(t, tool, backup)
		require.Zero(t, code, stdout+stderr)
		require.NotEmpty(t, stdout)
	}
	fresh := filepath.Join(t.TempDir(), "new")
	code, stdout, stderr := run(t, "restore", backup, "--dir", fresh)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, fresh+": restored 2 keys as of record 2 from "+backup+"\ncheck your ledger since: 20")
	require.Regexp(t, `\nthe store has the data up to 20\S+ If the old store accepted writes after this file was saved, those operations can run again.*\nthe store starts in quarantine.*\n$`, stdout)
	r := onDisk(t, fresh)
	require.Equal(t, "pending", r.dial().do("IDEM", "order:1", "BEGIN", "digest", "other", "600000"))
	r.Stop()

	code, _, stderr = run(t, "restore", backup, "--dir", fresh)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "the directory is not empty")
	require.NoError(t, os.Chmod(backup, 0o600))
	flip(t, backup, 100)
	for _, args := range [][]string{{"check", backup}, {"restore", backup, "--dir", filepath.Join(t.TempDir(), "other")}} {
		code, stdout, stderr = run(t, args...)
		require.Equal(t, 1, code)
		require.Contains(t, stdout+stderr, backup+", offset ")
	}
}

// With a damaged log, check names the place and a server refuses to start. repair without
// --yes changes nothing. After repair --yes the server starts again.
func TestRepairOfALog(t *testing.T) {
	dir := filled(t)
	_, stdout, _ := run(t, "dump", "--json", "--lsn", "3", dir)
	var item struct {
		File   string
		Offset int64
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &item))
	flip(t, filepath.Join(dir, item.File), item.Offset+70)

	code, stdout, _ := run(t, "check", dir)
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "DAMAGED: "+item.File+", offset ")
	require.True(t, strings.HasSuffix(stdout, "\ndamaged: 1 problem\n"), stdout)
	for _, tool := range []string{"dump", "stat"} {
		code, stdout, stderr := run(t, tool, dir)
		require.Equal(t, 1, code)
		require.Contains(t, stdout+stderr, "log damaged")
	}
	refusesToStart(t, "--dir", dir, "--port", testserver.FreePort(t))

	code, stdout, _ = run(t, "repair", dir)
	require.Equal(t, 1, code)
	require.Contains(t, stdout, "would be kept: snapshot/snap-0000000000000001.hsnap (2 keys, as of record 2)\n")
	require.Contains(t, stdout, "nothing was changed; add --yes to repair\n")
	code, stdout, _ = run(t, "dump", "--from", "salvage", "--lsn", "3-", dir)
	require.Zero(t, code)
	require.Regexp(t, `^4 .*\n$`, stdout)
	code, stdout, stderr := run(t, "repair", "--yes", dir)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "\nlost: records 3 to 4 at least, 1 of them can still be read\n")
	code, stdout, _ = run(t, "check", dir)
	require.Zero(t, code, stdout)
	r := onDisk(t, dir)
	require.Equal(t, "pending", r.dial().do("IDEM", "order:1", "BEGIN", "digest", "other", "600000"))
	r.Stop()
}

// The result does not depend on how much of the log is gone together with the snapshot. How
// many segments there are depends on whether the next one was prepared when the server
// stopped.
func TestAnEmptyStoreNeedsMoreThanAYes(t *testing.T) {
	for name, take := range map[string]func(t *testing.T, dir string){
		"a segment": func(t *testing.T, dir string) {
			require.NoError(t, os.Remove(filepath.Join(dir, "wal", "wal-0000000000000001.seg")))
		},
		"all segments": func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "wal")))
			require.NoError(t, os.Mkdir(filepath.Join(dir, "wal"), 0o700))
		},
		"all segments and the manifest": func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "wal")))
			require.NoError(t, os.Remove(filepath.Join(dir, "MANIFEST")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filled(t)
			flip(t, filepath.Join(dir, "snapshot", filepath.Base(snapshots(t, dir)[0])), 100)
			take(t, dir)
			code, stdout, stderr := run(t, "repair", "--yes", dir)
			require.Equal(t, 1, code, stdout)
			require.Contains(t, stdout, "would be kept: an empty store\n")
			require.Contains(t, stderr, "or add --empty")
			code, _, stderr = run(t, "repair", "--yes", "--empty", dir)
			require.Zero(t, code, stderr)
			r := onDisk(t, dir)
			require.Equal(t, "nil", r.dial().do("GET", "greeting"))
			r.Stop()
		})
	}
}

// An error in the arguments names the path or flag and says what to give.
func TestWrongPaths(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, []byte("x"), 0o600))
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"check", dir}, dir + " is not a data directory of Hapax: "},
		{[]string{"repair", file}, file + " is a file; give the data directory to repair"},
		{[]string{"restore", dir, "--dir", filepath.Join(dir, "new")}, dir + " is a directory; give the one snapshot file to restore"},
		{[]string{"check", "--quick", dir}, "there is no flag --quick"},
		{[]string{"check"}, "the path is missing"},
	} {
		_, stdout, stderr := run(t, c.args...)
		require.Empty(t, stdout)
		require.Contains(t, stderr, c.want)
	}
}

// An intact file of the store that is not a snapshot is not called damaged.
func TestPartOfAStore(t *testing.T) {
	dir := t.TempDir()
	onDisk(t, dir).Stop()
	for _, file := range []string{"MANIFEST", "wal/wal-0000000000000001.seg"} {
		file = filepath.Join(dir, file)
		require.FileExists(t, file)
		for _, tool := range []string{"check", "dump", "stat"} {
			code, stdout, stderr := run(t, tool, file)
			require.Equal(t, 1, code)
			require.Empty(t, stdout)
			require.Equal(t, "hapax-server "+tool+": "+file+" is not a snapshot, but a part of the data directory "+dir+". Use that directory, or a file in its snapshot directory\n", stderr)
		}
	}
}

func TestToolCheckAudit(t *testing.T) {
	dir := t.TempDir()
	data, file := filepath.Join(dir, "data"), filepath.Join(dir, "audit.jsonl")
	exampleStore(t, data, true)

	code, stdout, stderr := run(t, "check", "--audit", file, data, "--json")
	require.Zero(t, code, stdout+stderr)
	var report struct {
		Good  bool
		Audit struct {
			Files    []string
			Compared int
		}
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &report))
	require.True(t, report.Good)
	require.Equal(t, []string{filepath.ToSlash(file)}, report.Audit.Files)
	require.Equal(t, 6, report.Audit.Compared)

	code, stdout, _ = run(t, "check", "--audit", file)
	require.Zero(t, code, stdout)
	require.Contains(t, stdout, "audit: 1 file, 6 transitions, ")

	flip(t, file, 300)
	for _, args := range [][]string{{"check", "--audit", file}, {"check", data, "--audit", file}} {
		code, stdout, _ = run(t, args...)
		require.Equal(t, 1, code)
		require.Contains(t, stdout, "DAMAGED: "+filepath.ToSlash(file)+", line 2: ")
	}
	code, _, stderr = run(t, "check", "--audit", filepath.Join(dir, "none"))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "none: there is no such file or directory")
}
