package program

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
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
			require.Regexp(t, `is still gone\. [^.]* follow docs/operating/rescue.md`, r.stdout.String())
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

// empty has the effect of rm -r dir/*. The files leave in one step, because the server may be creating another one.
func empty(t *testing.T, dir string) {
	t.Helper()
	require.NoError(t, os.Rename(dir, dir+"-old"))
	require.NoError(t, os.Mkdir(dir, 0o700))
	require.NoError(t, os.RemoveAll(dir+"-old"))
}

// restoreInPlace follows the runbook after a rescue.
func restoreInPlace(t *testing.T, dir string) {
	t.Helper()
	_, refusal := HasStore(dir)
	require.ErrorContains(t, refusal, "restore "+dir+"/rescue.hsnap")
	require.NoError(t, os.Rename(dir, dir+"-rescue"))
	succeeds(t, "restore", dir+"-rescue/rescue.hsnap", "--dir", dir)
}

func pay(c *client, key string) {
	c.t.Helper()
	require.Equal(c.t, "acquired", c.do("IDEM", key, "BEGIN", "f", "o", "3600000"))
	require.Equal(c.t, ":1", c.do("IDEM", key, "COMPLETE", "f", "o", "receipt-"+key))
}

func wantReplay(c *client, key string) {
	c.t.Helper()
	require.Equal(c.t, "completed receipt-"+key, c.do("IDEM", key, "BEGIN", "f", "retry", "60000"))
}

func TestNoSettingForASignalLosesTheOnlyCopy(t *testing.T) {
	t.Parallel()
	for sig, setting := range map[syscall.Signal]string{syscall.SIGTERM: "--shutdown-on-sigterm", syscall.SIGINT: "--shutdown-on-sigint"} {
		for _, words := range []string{"default", "now", "force", "save", "save force", "nosave", "nosave now force"} {
			for _, rules := range []string{"", "3600 1"} {
				t.Run(fmt.Sprint(setting, " ", words, ", save ", rules), func(t *testing.T) {
					t.Parallel()
					dir := filepath.Join(t.TempDir(), "data")
					r := onDisk(t, dir, setting, words, "--wal-segment-size", "1mb")
					c := r.dial()
					require.Equal(t, "+OK", c.do("CONFIG", "SET", "save", rules))
					pay(c, "a")
					empty(t, dir)
					r.signals <- sig
					require.Zero(t, <-r.exit)
					require.Contains(t, r.stdout.String(), "rescue.hsnap has all 1 keys")
					_, refusal := HasStore(dir)
					require.ErrorContains(t, refusal, "restore "+dir+"/rescue.hsnap")
				})
			}
		}
	}
}

func TestNosaveExitsEvenIfItsRescueFails(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	r := onDisk(t, dir, "--shutdown-on-sigterm", "nosave")
	require.Equal(t, "+OK", r.dial().do("CONFIG", "SET", "save", "3600 1"))
	require.NoError(t, os.Rename(dir, dir+"-old"))
	r.signals <- syscall.SIGTERM
	require.False(t, r.prints("can't exit"))
	require.Zero(t, <-r.exit)
	require.Equal(t, 1, strings.Count(r.stdout.String(), "Exit anyway. (the data directory was removed or replaced, and a save needs an empty directory"))
	require.NoDirExists(t, dir)
}

// People remove data on purpose too.
func TestShutdownNosaveRescuesNothing(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	r := onDisk(t, dir)
	c := r.dial()
	pay(c, "a")
	empty(t, dir)
	c.send("SHUTDOWN", "NOSAVE")
	require.Zero(t, <-r.exit)
	require.NoFileExists(t, dir+"/rescue.hsnap")
}

func TestARescueHasTheResultsThatNobodyHasReadSinceTheStart(t *testing.T) {
	t.Parallel()
	dir, args := filepath.Join(t.TempDir(), "data"), []string{"--results-on-disk-after", "0", "--results-check-period", "0"}
	r := onDisk(t, dir, args...)
	c := r.dial()
	for _, key := range operations[:3] {
		pay(c, key)
		require.Equal(t, "+OK", c.do("SAVE")) // it seals a result file
	}
	require.Zero(t, r.stop())

	r = onDisk(t, dir, args...)
	empty(t, dir)
	require.Zero(t, r.stop())
	require.NotContains(t, r.stdout.String(), "lacks the results")
	restoreInPlace(t, dir)
	r = onDisk(t, dir)
	defer r.stop()
	for _, key := range operations[:3] {
		wantReplay(r.dial(), key)
	}
}

// embedIn starts an embedded store on ./data in a new working directory, with one completed operation.
func embedIn(t *testing.T, work string) (*Embedded, *client) {
	t.Helper()
	require.NoError(t, os.MkdirAll(work+"/data", 0o700))
	t.Chdir(work)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	e, err := Embed(t.Context(), Config{Dir: "./data", UnixSocket: "data/socket", Listeners: []net.Listener{l}, Log: io.Discard})
	require.NoError(t, err)
	c := (&running{t: t, addr: l.Addr().String()}).dial()
	pay(c, "a")
	return e, c
}

func TestAnEmbeddedStoreIsRescuedWithoutItsWorkingDirectory(t *testing.T) {
	work := filepath.Join(t.TempDir(), "work")
	e, _ := embedIn(t, work)
	empty(t, work+"/data")
	require.NoError(t, os.RemoveAll(work))
	require.NoError(t, os.MkdirAll(work+"/data", 0o700))
	require.NoError(t, e.Stop())

	t.Chdir(work)
	restoreInPlace(t, work+"/data")
	r := onDisk(t, work+"/data")
	defer r.stop()
	wantReplay(r.dial(), "a")
}

func TestAnEmbeddedStoreFollowsItsRenamedWorkingDirectory(t *testing.T) {
	work := filepath.Join(t.TempDir(), "work")
	e, c := embedIn(t, work)
	require.NoError(t, os.Rename(work, work+"-renamed"))
	require.NoError(t, os.MkdirAll(work+"/data", 0o700))
	require.Equal(t, "+OK", c.do("SAVE")) // it checks the directory
	pay(c, "b")

	empty(t, work+"-renamed/data")
	require.NoError(t, e.Stop())
	require.FileExists(t, work+"-renamed/data/rescue.hsnap")
	require.NoFileExists(t, work+"/data/rescue.hsnap")
}

// onlyMember returns a function that starts the only node of a group, always at the same addresses. The node may not lead yet.
func onlyMember(t *testing.T, dir string, args ...string) (start func() *running) {
	port, bus := testserver.FreePort(t), testserver.FreePort(t)
	return func() *running {
		t.Helper()
		r := begin(t, nil, "", append(args, "--dir", dir, "--port", port, "--cluster-port", bus, "--cluster-nodes", "127.0.0.1:"+port+"@"+bus)...)
		r.addr = "127.0.0.1:" + port
		r.await("Ready to accept connections")
		return r
	}
}

// served returns a connection as soon as the node serves.
func (r *running) served() *client {
	r.t.Helper()
	c := r.dial()
	for reply := ""; reply != ":0"; reply = c.do("DEL", "nothing") {
		require.NotContains(r.t, reply, "MISCONF")
	}
	return c
}

func TestAGroupsOnlyMemberIsRescued(t *testing.T) {
	t.Parallel()
	for _, slots := range []string{"no", "yes"} {
		t.Run("cluster-enabled "+slots, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			start := onlyMember(t, dir, "--cluster-enabled", slots, "--cluster-node-timeout", "200", "--results-on-disk-after", "0")
			r := start()
			c := r.served()
			pay(c, "paid")
			require.Equal(t, "+OK", c.do("SAVE"))
			beginOperations(c)
			empty(t, dir)
			r.await(goneWarning)
			require.Contains(t, c.do("IDEM", "new", "BEGIN", "f", "o", "60000"), goneReply)
			require.Equal(t, "+OK", c.do("SAVE"))
			last := finishOperations(c)
			require.Zero(t, r.stop(), r.stdout)

			restoreInPlace(t, dir)
			r = start()
			defer r.stop()
			c = r.served()
			wantReplay(c, "paid")
			require.Contains(t, c.do("IDEM", last, "BEGIN", "f", "retry", "60000"), "completed")
		})
	}
}

// A node that has just started does not know yet that its last entry is committed.
func TestAnOnlyMemberRescuesItsLastWriteRightAfterAStart(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	start := onlyMember(t, dir, "--cluster-node-timeout", "500")
	r := start()
	pay(r.served(), "a")
	require.Zero(t, r.stop())

	r = start()
	empty(t, dir)
	require.Zero(t, r.stop(), r.stdout)
	require.NotContains(t, r.stdout.String(), "could not be written", "a rescue needs no other file")
	restoreInPlace(t, dir)
	r = onDisk(t, dir)
	defer r.stop()
	wantReplay(r.dial(), "a")
}
