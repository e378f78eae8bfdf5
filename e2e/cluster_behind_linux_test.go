package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// A node that is far behind has space for half of the leader's result files. It removes its own, but only
// while both other nodes answer.
func TestNodeFarBehindCatchesUpOnATightDisk(t *testing.T) {
	t.Parallel()
	const before, after, resultBytes = 100, 125, 64 << 10
	result := func(n int) string {
		b := make([]byte, resultBytes)
		_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b) // it cannot fail
		return string(b)
	}
	places := loopback(t)
	dir, enlarge := smallDisk(t)
	enlarge()
	places[0].dir = dir
	c := newClusterAt(t, places, append([]string{"--wal-segment-size", "1mb", "--repl-backlog-size", "1mb"}, everyRecordOnDisk...)...)
	tight, leader, other := c.nodes[0], c.nodes[1], c.nodes[2]
	leader.lead()
	client := dial(t, leader.server)
	complete := func(from, to int) {
		for n := from; n < to; n++ {
			client.do("IDEM", fmt.Sprint("op", n), "BEGIN", "digest", "owner", "3600000")
			if got := client.do("IDEM", fmt.Sprint("op", n), "COMPLETE", "digest", "owner", result(n)); got != "1" {
				t.Fatalf("COMPLETE of op%d: %s", n, got)
			}
		}
	}
	complete(0, before)
	tight.awaitKey(fmt.Sprint("op", before-1))
	other.awaitKey(fmt.Sprint("op", before-1))
	tight.dropLog()
	// The leader may still have the snapshot that the others fetched when they joined. Drop it now. Once a node is
	// behind, the leader keeps that snapshot and the log after it, and the node would have no files to fetch.
	leader.dropLog()
	tight.kill()
	complete(before, after)
	leader.dropLog()

	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		t.Fatal(err)
	}
	const restartBytes = 3 << 20
	usedBytes := int64(disk.Blocks-disk.Bfree) * int64(disk.Bsize)
	if err := system("mount", "-o", fmt.Sprint("remount,size=", usedBytes+restartBytes+before*resultBytes/2), dir); err != nil {
		t.Fatal(err)
	}
	resultFiles := func() []string {
		names, _ := filepath.Glob(filepath.Join(dir, "results", "*.hres")) // the pattern is valid
		return names
	}
	own := resultFiles()

	other.kill()
	tight.launch()
	waitFor(t, func() bool { return strings.Contains(tight.log.String(), "keeps its own result files") }, "the node does not say why it stays behind")
	if got := resultFiles(); len(own) == 0 || !slices.Equal(got, own) {
		t.Fatalf("the node had the files %q, and has %q", own, got)
	}

	other.launch()
	waitFor(t, func() bool { return strings.Contains(tight.log.String(), "removes its result files") }, "the node does not make room")
	tight.awaitKey(fmt.Sprint("op", after-1))
	tight.lead()
	client = dial(t, tight.server)
	for n := range after {
		if got := string(valueOf(client, fmt.Sprint("op", n))); !strings.HasSuffix(got, result(n)) {
			t.Fatalf("op%d has %.60q", n, got)
		}
	}
}

// dropLog takes two checkpoints. After them, the node has no log from before the first.
func (n *clusterNode) dropLog() {
	n.c.t.Helper()
	c := dial(n.c.t, n.server)
	n.checkpoint(c)
	n.checkpoint(c)
}
