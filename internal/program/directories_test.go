package program

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	snapshot1 = "snapshot/snap-0000000000000001.hsnap"
	snapshot2 = "snapshot/snap-0000000000000002.hsnap"
)

// Repair keeps what the newer files have, and does not promise that this is all.
func TestRepairOfFilesOfDifferentTimes(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"MANIFEST"}, {"MANIFEST", "wal", "snapshot"}} {
		d := dataDir{t: t, dir: t.TempDir()}
		d.fill("log")
		outdated(names...)(d)
		require.Contains(t, succeeds(t, "repair", d.dir, "--yes"), "lost: perhaps records after")
		r := d.start("log")
		require.Equal(t, ":1", r.dial().do("STRLEN", "a"))
		r.stop()
	}
}

// After a crash, the manifest does not know of the last records.
func TestRepairDoesNotKnowWhatALostLogHad(t *testing.T) {
	t.Parallel()
	d := dataDir{t: t, dir: t.TempDir()}
	r := d.start("log")
	require.Equal(t, "+OK", r.dial().do("SET", "a", "1"))
	require.Equal(t, "+OK", r.dial().do("SAVE"))
	manifest := d.read("MANIFEST")
	require.Equal(t, "+OK", r.dial().do("SET", "b", "1"))
	r.stop()
	written("MANIFEST", manifest)(d)
	without("wal")(d)
	require.Contains(t, succeeds(t, "repair", d.dir, "--yes"), "lost: perhaps records after record 1")
}

// A node, a server without a log and the gateway's own store refuse too, and create no file.
func TestEveryStartRefusesABackup(t *testing.T) {
	t.Parallel()
	store := dataDir{t: t, dir: t.TempDir()}
	store.fill("young")
	backups, lone := dataDir{t: t, dir: t.TempDir()}, dataDir{t: t, dir: t.TempDir()}
	succeeds(t, "backup", store.dir, backups.dir)
	lone.copy(store.path(snapshot1), "monday.hsnap")
	for dir, advice := range map[string]string{
		backups.dir: "restore " + backups.dir + " --dir", backups.path("files"): "restore " + backups.dir + " --dir",
		lone.dir: "restore " + lone.path("monday.hsnap") + " --dir", store.path("wal"): "a part of the data directory " + store.dir,
	} {
		d := dataDir{t: t, dir: dir}
		before := d.files()
		for _, kind := range []string{"log", "no log", "node"} {
			r := d.start(kind)
			require.Empty(t, r.addr, "%s has started on %s", kind, dir)
			require.Contains(t, r.stdout.String(), advice)
		}
		log := newOutput()
		_, err := Embed(t.Context(), Config{Dir: dir, UnixSocket: d.path(datadir.SocketName), Log: log})
		require.Error(t, err)
		require.Contains(t, log.String(), advice)
		require.Equal(t, before, d.files())
	}
}

func find(text, pattern string) string {
	if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}

// dataDir is a directory that a test damages.
type dataDir struct {
	t        *testing.T
	dir      string
	examples map[string]string // intact directories by their kinds
}

// fill writes three parts, with a snapshot between two of them. In "log", each part ends in another segment.
func (d dataDir) fill(kind string) {
	r := d.start(kind)
	require.NotEmpty(d.t, r.addr, r.stdout.String())
	c := r.dial()
	for part, key := range []string{"a", "b", "c"} {
		for i := 0; kind == "log" && i < 2; i++ {
			require.Equal(d.t, "+OK", c.do("SET", key, strings.Repeat("x", 600<<10)))
		}
		require.Equal(d.t, "+OK", c.do("SET", key, "value"))
		require.Equal(d.t, "acquired", c.do("IDEM", "order:"+key, "BEGIN", "digest", "token", "86400000"))
		require.Equal(d.t, ":1", c.do("IDEM", "order:"+key, "COMPLETE", "digest", "token", strings.Repeat("paid", 100)))
		switch {
		case kind == "results" && part < 2:
			require.Contains(d.t, c.do("BGREWRITEAOF"), "+")
			r.await(fmt.Sprintf("Checkpoint %d finished", part+1))
		case kind == "no log" && part > 0, kind == "young" && part == 0, (kind == "log" || kind == "node") && part < 2:
			require.Equal(d.t, "+OK", c.do("SAVE"))
		}
	}
	require.Zero(d.t, r.stop())
}

// start returns when the server is ready, or has ended. Then addr is "".
func (d dataDir) start(kind string) *running {
	port, ready := testserver.FreePort(d.t), "Ready to accept connections"
	args := []string{"--dir", d.dir, "--port", port, "--save", "", "--wal-segment-size", "1mb", "--shards", "2"}
	switch kind {
	case "no log":
		args = append(args, "--appendonly", "no")
	case "results":
		args = append(args, "--results-on-disk-after", "0")
	case "node":
		bus := testserver.FreePort(d.t)
		args, ready = append(args, "--cluster-port", bus, "--cluster-nodes", "127.0.0.1:"+port+"@"+bus), " leads"
	}
	r := begin(d.t, nil, "", args...)
	if r.prints(ready) {
		r.addr = "127.0.0.1:" + port
		d.t.Cleanup(func() {
			if len(r.exit) == 0 { // the test has failed
				r.stop()
			}
		})
	}
	return r
}

func (d dataDir) path(name string) string { return filepath.Join(d.dir, name) }

func (d dataDir) read(name string) string {
	content, err := os.ReadFile(d.path(name))
	require.NoError(d.t, err)
	return string(content)
}

// files returns the sizes of all files.
func (d dataDir) files() map[string]int64 {
	sizes := map[string]int64{}
	require.NoError(d.t, filepath.Walk(d.dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			sizes[name] = info.Size()
		}
		return err
	}))
	return sizes
}

func (d dataDir) copy(from, name string) {
	written(name, dataDir{t: d.t}.read(from))(d)
}

// outdated lets the store set the key a to "1" and take a snapshot, and then another. Then it copies these files and
// directories as they were before over it.
func outdated(names ...string) func(dataDir) {
	return func(d dataDir) {
		old := map[string]string{}
		for file := range d.files() {
			name, _ := filepath.Rel(d.dir, file)
			if first, _, _ := strings.Cut(name, "/"); slices.Contains(names, first) {
				old[name] = d.read(name)
			}
		}
		r := d.start("log")
		c := r.dial()
		for c.do("EVAL", "local t = redis.call('TIME') return t[1] * 1000 + t[2] / 1000 >= ARGV[1] + 1", "0", find(old["MANIFEST"], `reach-t (\d+)`)) != ":1" {
			runtime.Gosched()
		}
		for range 2 {
			require.Equal(d.t, "+OK", c.do("SET", "a", "1"))
			require.Equal(d.t, "+OK", c.do("SAVE"))
		}
		r.stop()
		for name, content := range old {
			written(name, content)(d)
		}
	}
}

func written(name, content string) func(dataDir) {
	return func(d dataDir) {
		require.NoError(d.t, os.MkdirAll(filepath.Dir(d.path(name)), 0o700))
		require.NoError(d.t, os.WriteFile(d.path(name), []byte(content), 0o600))
	}
}

func without(names ...string) func(dataDir) {
	return func(d dataDir) {
		for _, name := range names {
			require.NoError(d.t, os.RemoveAll(d.path(name)))
		}
	}
}
