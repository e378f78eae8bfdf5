package program

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	goneWarning = "was removed or replaced: the open log is no longer there"
	goneReply   = "-MISCONF The data directory was removed or replaced"
)

// contentOf returns the names below dir, with a checksum of each regular file.
func contentOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	content := map[string]string{}
	require.NoError(t, filepath.WalkDir(filepath.Dir(dir), func(name string, d fs.DirEntry, err error) error {
		if !strings.HasPrefix(name+"/", dir+"/") || err != nil {
			return err
		}
		var text []byte
		if d.Type().IsRegular() {
			text, err = os.ReadFile(name)
		}
		content[name] = fmt.Sprintf("%x", sha256.Sum256(text))
		return err
	}))
	return content
}

// operations have more large results than fit into the log's first two segments.
var operations = strings.Fields("a b c d e f g h i j")

func beginOperations(c *client) {
	c.t.Helper()
	for _, key := range operations {
		require.Equal(c.t, "acquired", c.do("IDEM", key, "BEGIN", "f", "o", "3600000"))
	}
}

// finishOperations stores results until the open segments are full. It returns the last key that has got its result.
func finishOperations(c *client) (last string) {
	c.t.Helper()
	result := "small"
	for _, key := range operations {
		if reply := c.do("IDEM", key, "COMPLETE", "f", "o", result); reply != ":1" {
			// The words depend on whether the preparer or this command was the first to try for a segment.
			require.Regexp(c.t, "(its reserve is used up|the log cannot grow): the data directory was removed", reply)
			require.NotEmpty(c.t, last)
			return last
		}
		last, result = key, strings.Repeat("r", 700<<10)
	}
	c.t.Fatal("the log has got a new segment")
	return ""
}

func TestNothingIsWrittenToAPathThatHasLostItsStore(t *testing.T) {
	t.Parallel()
	// Each prepares what comes to the path. The old directory leaves it in one step, so no check meets half of it.
	for name, prepare := range map[string]func(t *testing.T, dir, next string){
		"removed": func(*testing.T, string, string) {},
		"replaced by its copy": func(t *testing.T, dir, next string) {
			for os.CopyFS(next, os.DirFS(dir)) != nil { // the server has renamed a new file meanwhile
				require.NoError(t, os.RemoveAll(next))
			}
		},
		"restored from a backup": func(t *testing.T, dir, next string) {
			succeeds(t, "restore", snapshots(t, dir)[0], "--dir", next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			require.NoError(t, os.Mkdir(dir, 0o750))
			r := onDisk(t, dir, "--results-on-disk-after", "0", "--pidfile", dir+"/pid", "--audit-file", dir+"/audit", "--audit-mode", "best-effort")
			c := r.dial()
			beginOperations(c)
			require.Equal(t, "+OK", c.do("SAVE"))
			prepare(t, dir, dir+"-next")
			require.NoError(t, os.Rename(dir, dir+"-old"))
			r.await(goneWarning)
			require.NoError(t, os.RemoveAll(dir+"-old"))
			if name != "removed" {
				require.NoError(t, os.Rename(dir+"-next", dir))
			}
			before := contentOf(t, dir)

			for _, write := range []string{"SET k v", "DEL a", "IDEM new BEGIN f o 60000", "PURGE"} {
				require.Contains(t, c.do(strings.Fields(write)...), goneReply, write)
			}
			require.Contains(t, c.do("IDEM", finishOperations(c), "BEGIN", "f", "other", "60000"), "completed")
			require.Equal(t, "+PONG", c.do("PING"), "or a health check would restart the server")
			require.Contains(t, c.do("SAVE"), "a save needs an empty directory")
			c.do("BGREWRITEAOF")
			r.await("(BGREWRITEAOF) failed")
			require.Zero(t, r.stop())
			require.Contains(t, r.stdout.String(), "is still gone")
			require.Equal(t, before, contentOf(t, dir))
		})
	}
}

// The old server stops at once, so probably no check has run yet.
func TestAServerLeavesItsSuccessorAlone(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(testserver.SocketDir(t), "d")
	start := func() *running {
		require.NoError(t, os.Mkdir(dir, 0o750))
		return onDisk(t, dir, "--pidfile", dir+"/pid", "--unixsocket", dir+"/s")
	}
	old := start()
	require.Equal(t, "+OK", old.dial().do("SET", "old", "1"))
	require.NoError(t, os.Rename(dir, dir+"-old"))
	next := start()
	manifest, err := os.ReadFile(dir + "/MANIFEST")
	require.NoError(t, err)
	require.Zero(t, old.stop())
	after, err := os.ReadFile(dir + "/MANIFEST")
	require.NoError(t, err)
	require.Equal(t, string(manifest), string(after))
	require.FileExists(t, dir+"/pid")
	require.FileExists(t, dir+"/s")
	require.Zero(t, next.stop())
	require.NoFileExists(t, dir+"/pid")
	require.NoFileExists(t, dir+"/s")
}

func TestADirectoryThatComesBackHasEveryWrite(t *testing.T) {
	t.Parallel()
	parent, audit := filepath.Join(t.TempDir(), "parent"), filepath.Join(t.TempDir(), "audit")
	dir := filepath.Join(parent, "data")
	r := onDisk(t, dir, "--audit-file", audit)
	c := r.dial()
	beginOperations(c)
	require.NoError(t, os.Rename(parent, parent+"-away"))
	r.await(goneWarning)
	last := finishOperations(c)

	require.NoError(t, os.Rename(parent+"-away", parent))
	r.await("is back")
	for reply := ""; reply != "+OK"; reply = c.do("SET", "k", "v") { // until the next segment exists
		require.True(t, reply == "" || strings.HasPrefix(reply, "-MISCONF"), reply)
	}
	require.Equal(t, "+OK", c.do("SAVE"))
	require.Zero(t, r.stop())
	require.NotContains(t, r.stdout.String(), "There is disk space again")
	succeeds(t, "check", "--audit", audit, dir)

	r = onDisk(t, dir)
	defer r.stop()
	require.Contains(t, r.dial().do("IDEM", last, "BEGIN", "f", "other", "60000"), "completed")
}

// A volume's mount point stays when its files are removed. A restart on an empty store would run every retry again.
func TestAStopSavesIntoAnEmptiedDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	r := onDisk(t, dir)
	beginOperations(r.dial())
	require.NoError(t, os.Rename(dir, dir+"-old"))
	r.await(goneWarning)
	require.NoError(t, os.Mkdir(dir, 0o750))
	require.Zero(t, r.stop())
	_, refusal := HasStore(dir)
	require.ErrorContains(t, refusal, "restore "+dir+"/rescue.hsnap")

	succeeds(t, "restore", dir+"/rescue.hsnap", "--dir", dir+"-new")
	r = onDisk(t, dir+"-new")
	defer r.stop()
	require.Equal(t, "pending", r.dial().do("IDEM", "a", "BEGIN", "f", "other", "60000"))
}
