package cluster

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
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
	places := inMemory(t)
	dir := places[0].Dir
	c := harness.NewClusterAt(t, places, append([]string{"--wal-segment-size", "1mb", "--repl-backlog-size", "1mb"}, harness.EveryRecordOnDisk...)...)
	tight, leader, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	leader.Lead()
	client := harness.Dial(t, leader.Server)
	complete := func(from, to int) {
		for n := from; n < to; n++ {
			client.Do("IDEM", fmt.Sprint("op", n), "BEGIN", "digest", "owner", "3600000")
			if got := client.Do("IDEM", fmt.Sprint("op", n), "COMPLETE", "digest", "owner", result(n)); got != "1" {
				t.Fatalf("COMPLETE of op%d: %s", n, got)
			}
		}
	}
	complete(0, before)
	// A result that is still in memory at the kill would move to a new file after the restart.
	tight.SealResults(before)
	other.AwaitKey(fmt.Sprint("op", before-1))
	tight.DropLog()
	// The leader may still have the snapshot that the others fetched when they joined. Drop it now. Once a node is
	// behind, the leader keeps that snapshot and the log after it, and the node would have no files to fetch.
	leader.DropLog()
	tight.Kill()
	complete(before, after)
	leader.DropLog()

	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		t.Fatal(err)
	}
	const restartBytes = 3 << 20
	usedBytes := int64(disk.Blocks-disk.Bfree) * int64(disk.Bsize)
	if err := harness.RunSystem("mount", "-o", fmt.Sprint("remount,size=", usedBytes+restartBytes+before*resultBytes/2), dir); err != nil {
		t.Fatal(err)
	}
	resultFiles := func() []string {
		names, _ := filepath.Glob(filepath.Join(dir, "results", "*.hres")) // the pattern is valid
		return names
	}
	own := resultFiles()

	other.Kill()
	tight.Launch()
	harness.WaitFor(t, func() bool { return strings.Contains(tight.Log.String(), "keeps its own result files") }, "the node does not say why it stays behind")
	if got := resultFiles(); len(own) == 0 || !slices.Equal(got, own) {
		t.Fatalf("the node had the files %q, and has %q", own, got)
	}

	other.Launch()
	harness.WaitFor(t, func() bool { return strings.Contains(tight.Log.String(), "removes its result files") }, "the node does not make room")
	tight.AwaitKey(fmt.Sprint("op", after-1))
	tight.Lead()
	client = harness.Dial(t, tight.Server)
	for n := range after {
		if got := string(harness.ValueOf(client, fmt.Sprint("op", n))); !strings.HasSuffix(got, result(n)) {
			t.Fatalf("op%d has %.60q", n, got)
		}
	}
}
