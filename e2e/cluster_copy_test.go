package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// copyDirectory stops the node and copies its directory. putBack replaces the directory by that copy.
func (n *clusterNode) copyDirectory() (putBack func()) {
	t := n.c.t
	older := filepath.Join(t.TempDir(), "older")
	n.kill()
	if err := os.CopyFS(older, os.DirFS(n.dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		n.wipe()
		if err := os.Rename(older, n.dir); err != nil {
			t.Fatal(err)
		}
	}
}

// haltsWith starts the node, and checks that it ends with these words.
func (n *clusterNode) haltsWith(words ...string) {
	t := n.c.t
	t.Helper()
	n.launch()
	code, log := n.wait(), n.log.String()
	for _, w := range words {
		if !strings.Contains(log, w) {
			t.Errorf("the log lacks %q", w)
		}
	}
	if code != 1 || strings.Contains(log, "panic") || strings.Contains(log, "Check that the disk") {
		t.Errorf("exit code %d, or the log misleads", code)
	}
}

func (n *clusterNode) awaitKey(key string) {
	n.c.t.Helper()
	waitFor(n.c.t, func() bool { return n.ask("EXISTS", key) == "1" }, "the node lacks "+key)
}

var smallSegments = []string{"--wal-segment-size", "1mb"}

func TestOlderCopyOfADirectoryHalts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, smallSegments...)
	leader := c.leader()
	n := leader.next()
	putBack := n.copyDirectory()
	leader.ask("SET", "k", "v")
	n.launch()
	n.awaitKey("k")
	putBack()
	for range 2 {
		n.haltsWith("this directory is an older copy", "start the node with an empty one")
	}
	if code, out := hapax(t, nil, "check", n.dir); code == 0 || !strings.Contains(out, "this directory is an older copy") {
		t.Errorf("check ends with %d and says: %s", code, out)
	}
	n.wipe()
	n.launch()
	n.awaitKey("k")
}

// Two nodes have acknowledged a write. One of them forgets it, and elects the third one.
func TestNodeKeepsWritesThatTheLeaderLacks(t *testing.T) {
	t.Parallel()
	for _, bySnapshot := range []bool{false, true} {
		t.Run(map[bool]string{false: "entries", true: "snapshot"}[bySnapshot], func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, smallSegments...)
			old := c.leader()
			second, third := old.next(), old.next().next()
			putBack := second.copyDirectory()
			second.launch()
			second.awaitKey("written")
			third.kill()
			waitFor(t, func() bool { return old.ask("SET", "only-here", "v") == "+OK" }, "no write")
			old.ask("SET", "later", "v") // with it, the log says that the first one is committed
			old.kill()
			putBack()
			second.launch()
			third.launch()
			next := c.leader()
			for i := 0; bySnapshot && i < 20; i++ {
				next.ask("SET", "k", "v")
				if i%10 == 9 {
					dial(t, next.server).want("+OK", "SAVE")
				}
			}
			old.haltsWith("acknowledged writes that the leader lacks", "Keep this directory")
			second.kill()
			third.kill()
			old.haltsWith("acknowledged writes that the leader lacks")
			if _, out := hapax(t, nil, "dump", old.dir); !strings.Contains(out, "only-here") {
				t.Errorf("dump lacks the write:\n%s", out)
			}
		})
	}
}
