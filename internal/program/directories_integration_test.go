//go:build integration

package program

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/releases"
)

// A start, check, stat, dump, export, backup and repair agree on each directory of this table.
var directories = []struct {
	name   string
	from   string // a key of examples
	change func(d dataDir)
	// loads is the number of the snapshot that a start loads, "log", or "nothing" for a new store.
	loads   string
	refusal string // a part of the reason why it loads nothing
	warning string
}{
	{name: "intact", from: "log", loads: "2"},
	{name: "newer snapshot has a wrong byte", from: "log", change: flipped(snapshot2), loads: "1"},
	{name: "newer snapshot is missing", from: "log", change: without(snapshot2), loads: "1"},
	{name: "newer snapshot is half copied", from: "log", change: halved(snapshot2), loads: "1"},
	{name: "newer snapshot is a copy of the older", from: "log", change: func(d dataDir) { d.copy(d.path(snapshot1), snapshot2) }, loads: "1"},
	{name: "older snapshot has a wrong byte", from: "log", change: flipped(snapshot1), loads: "2"},
	{name: "both snapshots are damaged", from: "log", change: flipped(snapshot1, snapshot2), refusal: "no other snapshot is complete"},
	{name: "log is damaged between the snapshots", from: "log", change: func(d dataDir) { flipped(d.segment(0))(d) }, loads: "2"},
	{name: "that part of the log is needed", from: "log", change: func(d dataDir) { flipped(d.segment(0), snapshot2)(d) }, refusal: "The newest snapshot contains the missing records"},
	{name: "last segment is missing", from: "log", change: func(d dataDir) { without(d.segment(-1))(d) }, refusal: "log"},
	{name: "log is not copied yet", from: "log", change: without("wal"), refusal: "log"},
	{name: "only the manifest is copied", from: "log", change: without("wal", "snapshot"), refusal: "no other snapshot is complete"},
	{name: "manifest is not copied yet", from: "log", change: without("MANIFEST"), refusal: "the directory is not new"},
	{name: "only a later part of the log is copied", from: "log", change: without("MANIFEST", "snapshot"), refusal: "does not begin with its first segment"},
	{name: "manifest is damaged", from: "log", change: halved("MANIFEST"), refusal: "MANIFEST"},
	{name: "manifest of a newer release", from: "log", change: written("MANIFEST", "hapax-manifest 99\n"), refusal: "newer"},
	{name: "restore of a backup has not finished", from: "log", change: written("MANIFEST", datadir.UnfinishedRestore), refusal: "restore again"},

	{name: "older copy is put over the store", from: "young", change: outdated("MANIFEST", "wal"), refusal: "is older than snapshot/"},
	{name: "older copy is put over checkpoints", from: "results", change: outdated("MANIFEST", "wal"), refusal: "is older than snapshot/"},
	{name: "manifest is copied before the log is shortened", from: "log", change: outdated("MANIFEST"), refusal: "is older than snapshot/"},
	{name: "crash before the manifest names a snapshot", from: "young", change: outdated("MANIFEST", "snapshot"), loads: "1"},

	{name: "only snapshot is damaged, but the log is whole", from: "young", change: flipped(snapshot1), loads: "log"},
	{name: "whole log without a manifest", from: "young", change: without("MANIFEST", "snapshot"), loads: "log"},

	{name: "no log", from: "no log", loads: "2"},
	{name: "no log, newer snapshot has a wrong byte", from: "no log", change: flipped(snapshot2), refusal: "there is no log with the changes"},
	{name: "no log, older snapshot has a wrong byte", from: "no log", change: flipped(snapshot1), loads: "2"},
	{name: "restored", from: "restored", loads: "2"},
	{name: "restored, snapshot has a wrong byte", from: "restored", change: flipped(snapshot2), refusal: "no other snapshot is complete"},
	{name: "restored, first start ended before its manifest", from: "restored", loads: "2", change: func(d dataDir) {
		manifest := d.read("MANIFEST")
		d.start("log").stop()
		written("MANIFEST", manifest)(d)
	}},

	{name: "restored, and two checkpoints later", from: "restored from a log", loads: "4", change: func(d dataDir) {
		r := d.start("results")
		require.Equal(d.t, "acquired", r.dial().do("IDEM", "order:c", "BEGIN", "digest", "token", "86400000"))
		require.Equal(d.t, ":1", r.dial().do("IDEM", "order:c", "COMPLETE", "digest", "token", strings.Repeat("paid", 100)))
		require.Equal(d.t, "+OK", r.dial().do("SET", "c", "value"))
		for _, id := range []string{"3", "4"} {
			require.Contains(d.t, r.dial().do("BGREWRITEAOF"), "+")
			r.await("Checkpoint " + id + " finished")
		}
		r.stop()
		require.FileExists(d.t, d.path(snapshot2))
	}},

	{name: "checkpoints", from: "results", loads: "2"},
	{name: "newer checkpoint has a wrong byte", from: "results", change: flipped("snapshot/snap-0000000000000002.hcheck"), loads: "1"},
	{name: "newer result file is missing", from: "results", change: func(d dataDir) { without(d.pick("results", -1))(d) }, loads: "1"},
	{name: "result file of both checkpoints is missing", from: "results", change: func(d dataDir) { without(d.pick("results", 0))(d) }, loads: "2"},
	{name: "only result files are copied", from: "results", change: without("MANIFEST", "snapshot", "wal"), refusal: "the directory is not new"},

	{name: "node", from: "node", loads: "newest"},
	{name: "node with a damaged snapshot", from: "node", change: func(d dataDir) { flipped(d.pick("snapshot", -1))(d) }, loads: "older"},
	{name: "node without snapshots", from: "node", change: without("snapshot"), refusal: "no snapshot is complete"},
	{name: "node that has halted", from: "node", refusal: "an older copy", change: func(d dataDir) {
		written("HALTED", "node "+find(d.read("MANIFEST"), `node \w+ (\w+)`)+": an older copy\n")(d)
	}},
	{name: "node without a manifest", from: "node", change: without("MANIFEST"), refusal: "the directory is not new"},

	{name: "backup directory", from: "backup", refusal: "is a backup directory"},
	{name: "backup directory, half copied", from: "backup", change: without("generations", "hapax.lock"), refusal: "is a backup directory"},
	{name: "backup directory, other half", from: "backup", change: without("files", "hapax.lock"), refusal: "is a backup directory"},
	{name: "lone snapshot", change: placed("monday.hsnap"), refusal: "monday.hsnap is a snapshot"},
	{name: "lone snapshot with the name of Redis", change: placed("dump.rdb"), refusal: "dump.rdb is a snapshot"},
	{name: "lone snapshot in snapshot", change: placed("snapshot/monday.hsnap"), refusal: "snapshot/monday.hsnap is a snapshot"},
	{name: "lone snapshot outside snapshot", change: placed(filepath.Base(snapshot2)), refusal: "hsnap is a snapshot"},
	{name: "lone packed snapshot", change: written("monday.hsnap.gz", "\x1f\x8b"), refusal: "unpack it"},
	{name: "restore of a snapshot has not finished", change: placed(snapshot2 + ".tmp"), refusal: "restore again"},
	{name: "segments outside wal", change: func(d dataDir) { d.copyAll("young", "wal", ".") }, refusal: "is a part of one"},

	{name: "new", loads: "nothing"},
	{name: "files of the user", loads: "nothing", change: func(d dataDir) {
		for _, name := range []string{"lost+found/#12", "notes.txt", "files/a.pdf", "generations/20260101", "results/q1.csv", "monday.hsnap.sha256"} {
			written(name, "text")(d)
		}
		require.NoError(d.t, syscall.Mkfifo(d.path("pipe"), 0o600))
	}},
	{name: "only the notes of a backup are left", change: written(datadir.BackupName, "notes"), refusal: "there was one before"},
	{name: "store in a subdirectory", change: func(d dataDir) { d.copyAll("young", ".", "data") }, refusal: "data is a data directory"},
	{name: "backup in a subdirectory", change: func(d dataDir) { d.copyAll("backup", ".", "b") }, refusal: "b is a backup directory"},
	{name: "backups beside a store", from: "young", loads: "1", change: func(d dataDir) {
		placed("monday.hsnap")(d)
		d.copyAll("backup", "files", "files")
		d.copyAll("backup", "generations", "generations")
	}},
	{name: "snapshot copied into an empty store", refusal: "is a snapshot of another store", change: func(d dataDir) {
		d.start("log").stop()
		placed(snapshot2)(d)
	}},
	{name: "snapshot copied over that of an empty store", refusal: "is a snapshot of another store", change: func(d dataDir) {
		r := d.start("log")
		require.Equal(d.t, "+OK", r.dial().do("SAVE"))
		r.stop()
		placed(snapshot1)(d)
	}},
	{name: "snapshot copied into a store with data", from: "young", loads: "1", warning: "has not loaded snap-0000000000000002.hsnap", change: func(d dataDir) {
		d.copy(filepath.Join(d.examples["log"], snapshot2), snapshot2)
	}},
	{name: "snapshot copied into a store without a log", from: "no log", loads: "2", warning: "has not loaded snap-0000000000000009.hsnap", change: func(d dataDir) {
		d.copy(filepath.Join(d.examples["log"], snapshot2), "snapshot/snap-0000000000000009.hsnap")
	}},
	{name: "snapshot beside an empty store", loads: "log", warning: "monday.hsnap is a snapshot", change: func(d dataDir) {
		d.start("log").stop()
		placed("monday.hsnap")(d)
	}},
}

func TestStartAndToolsAgree(t *testing.T) {
	t.Parallel()
	examples := writeExamples(t)
	for _, row := range directories {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			d := dataDir{t, t.TempDir(), examples}
			if row.from != "" {
				d.copyAll(row.from, ".", ".")
			}
			if row.change != nil {
				row.change(d)
			}
			want := row.loads
			switch want {
			case "newest":
				want = snapshotNumber(d.pick("snapshot", -1))
			case "older":
				want = snapshotNumber(d.pick("snapshot", -2))
			}
			got := d.compare(row.from)
			require.Equal(t, want, got.loads, got.log)
			require.Contains(t, got.log, row.refusal+row.warning)
			require.Equal(t, row.warning != "", strings.Contains(got.log, "Warning: the store in"), got.log)
			if name := find(row.warning, `(snap-\S+)`); name != "" {
				require.FileExists(t, d.path("snapshot/"+name))
			}
			if row.from != "" && row.refusal == "" {
				require.Equal(t, exampleKeys, got.keys)
				require.Equal(t, exampleKeys, got.exportedKeys)
			}
		})
	}
}

func TestStartAndToolsAgreeOnReleases(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"server", "results"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			releases.Each(t, kind, func(t *testing.T, f releases.Frozen) {
				d := dataDir{t: t, dir: filepath.Join(f.Dir, "data")}
				newest := d.pick("snapshot", -1)
				flipped(newest)(d) // other tests open them intact
				got := d.compare(kind)
				require.NotContains(t, []string{"", "nothing", snapshotNumber(newest)}, got.loads, got.log)
			})
		})
	}
}

// outcome is what a start and export have found.
type outcome struct {
	loads, log         string // loads is "" after a refusal
	keys, exportedKeys int
}

// compare runs each tool, and then a start. It fails if a tool has said something else than the start has done.
func (d dataDir) compare(kind string) (o outcome) {
	t, other := d.t, dataDir{t: d.t, dir: d.t.TempDir()}
	said, failed := map[string]string{}, map[string]bool{}
	tool := func(args ...string) {
		code, stdout, stderr := run(t, nil, args...)
		said[args[0]], failed[args[0]] = stdout+stderr, code != exitOK
	}
	before := d.files()
	tool("check", d.dir)
	tool("stat", d.dir)
	tool("dump", d.dir, "--key", "a")
	tool("export", d.dir, other.path("dump.rdb"), "--allow-loss")
	tool("repair", d.dir)
	tool("backup", d.dir, other.path("backups"))
	tool("restore", "--allow-loss", other.path("backups"), "--dir", other.path("restored"))

	r := d.start(kind)
	o.log = r.stdout.String()
	if r.addr == "" {
		require.Equal(t, before, d.files(), "a refusal changes nothing")
	} else {
		o.keys = numberIn(r.dial().do("DBSIZE"), `:(\d+)`)
		o.loads = snapshotNumber(find(o.log, `keys from (\S+)`))
		if r.stop(); strings.Contains(o.log, "starting empty") {
			o.loads = "nothing"
		}
	}
	if o.loads == "" || o.loads == "nothing" {
		for name, text := range said {
			checksBackup := name == "check" && kind == "backup"
			readsHalted := (name == "dump" || name == "export") && strings.Contains(text, "this node refuses to start") // to compare it with its cluster
			require.True(t, failed[name] || checksBackup || readsHalted, "%s: %s", name, text)
			require.NotRegexp(t, "a start loads|next start uses|does not need this part|nothing to repair", text, name)
		}
		if code, _, _ := run(t, nil, "repair", d.dir, "--yes", "--empty"); code == exitOK {
			r := d.start(kind)
			require.NotEmpty(t, r.addr, "after a repair: %s", r.stdout)
			r.stop()
		}
		return o
	}
	require.Equal(t, strings.Contains(said["check"], "cannot be read"), failed["dump"], "%s%s", said["check"], said["dump"]) // it needs every value
	for _, name := range []string{"export", "restore"} {
		require.False(t, failed[name], "%s: %s\nbackup: %s", name, said[name], said["backup"])
	}
	require.Equal(t, strings.Contains(said["check"], "does not need this part"), failed["stat"], "%s%s", said["check"], said["stat"])
	loads := find(said["stat"], `a start loads (.*)`)
	require.Equal(t, o.loads, snapshotNumber(loads), said["stat"])
	if failed["check"] {
		require.Contains(t, said["check"], "a start loads "+loads)
		require.NotContains(t, said["check"], "restore a backup")
	}
	if !failed["check"] {
		succeeds(t, "dump", d.dir, "--from", "log", "--key", "a")
	}
	last := numberIn(loads, `up to record (\d+)`)
	require.Equal(t, last, numberIn(said["export"], `as of record (\d+)`))
	require.Equal(t, last, numberIn(said["restore"], `as of record (\d+)`))
	if kind != "node" {
		require.Regexp(t, "nothing to repair|lost: nothing", said["repair"])
	}
	o.exportedKeys = numberIn(said["export"], `Keys: (\d+)`) + numberIn(said["export"], `left out: (\d+)`)
	return o
}

// numberIn returns 0 if the text has none.
func numberIn(text, pattern string) int {
	n, _ := strconv.Atoi(find(text, pattern))
	return n
}

// snapshotNumber returns "log" if the text names no snapshot.
func snapshotNumber(text string) string {
	if n := find(text, `snap-0*(\w+)`); n != "" {
		return n
	}
	return "log"
}

// exampleKeys is how many keys each example has.
const exampleKeys = 6

func writeExamples(t *testing.T) map[string]string {
	all := map[string]string{"backup": t.TempDir(), "restored": t.TempDir(), "restored from a log": t.TempDir()}
	for _, kind := range []string{"log", "young", "no log", "results", "node"} {
		all[kind] = t.TempDir()
		dataDir{t: t, dir: all[kind]}.fill(kind)
	}
	succeeds(t, "restore", filepath.Join(all["no log"], snapshot2), "--dir", all["restored"])
	succeeds(t, "restore", filepath.Join(all["log"], snapshot2), "--dir", all["restored from a log"], "--resume")
	succeeds(t, "backup", all["young"], all["backup"])
	require.NoError(t, os.Remove(filepath.Join(all["young"], datadir.BackupName))) // each copy is backed up elsewhere
	return all
}

// pick returns file i of a directory. -1 is the last one.
func (d dataDir) pick(dir string, i int) string {
	names, err := fs.Glob(os.DirFS(d.dir), dir+"/*")
	require.NoError(d.t, err)
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, ".tmp") })
	return names[(i+len(names))%len(names)]
}

// segment returns segment i of those with records.
func (d dataDir) segment(i int) string {
	names := regexp.MustCompile(`(wal-\w+\.seg): from record \d+, \d+ record`).FindAllStringSubmatch(succeeds(d.t, "stat", d.dir), -1)
	return "wal/" + names[(i+len(names))%len(names)][1]
}

func (d dataDir) copyAll(example, from, to string) {
	require.NoError(d.t, os.CopyFS(d.path(to), os.DirFS(filepath.Join(d.examples[example], from))))
}

// placed puts a snapshot with all keys into the directory.
func placed(name string) func(dataDir) {
	return func(d dataDir) { d.copy(filepath.Join(d.examples["no log"], snapshot2), name) }
}

// flipped changes a byte after the header, so that only a full read finds it.
func flipped(names ...string) func(dataDir) {
	return func(d dataDir) {
		for _, name := range names {
			flip(d.t, d.path(name), 200)
		}
	}
}

func halved(name string) func(dataDir) {
	return func(d dataDir) { require.NoError(d.t, os.Truncate(d.path(name), int64(len(d.read(name))/2))) }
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
