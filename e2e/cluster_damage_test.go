package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// clusterWithResults returns a cluster in which each node has the results of op0 to op2 in a result file.
func clusterWithResults(t *testing.T) *cluster {
	cl := newCluster(t, append([]string{"--cluster-node-timeout", "500"}, everyRecordOnDisk...)...)
	for n := range 3 {
		cl.ask("IDEM", fmt.Sprint("op", n), "BEGIN", "digest", "owner", "3600000")
		if got := cl.ask("IDEM", fmt.Sprint("op", n), "COMPLETE", "digest", "owner", fmt.Sprint("result-", n)); got != "1" {
			t.Fatalf("COMPLETE of op%d: %s", n, got)
		}
	}
	for _, n := range cl.nodes {
		n.sealResults(3)
	}
	return cl
}

// sealResults returns when so many records are in result files that get no more.
func (n *clusterNode) sealResults(records int64) {
	t := n.c.t
	t.Helper()
	c := dial(t, n.server)
	waitFor(t, func() bool { n.checkpoint(c); return c.infoInt("results_on_disk") == records }, "the records do not move to disk")
	n.checkpoint(c) // the last record may have moved after the other one
}

// checkpoint takes one from its beginning to its end.
func (n *clusterNode) checkpoint(c *wire) {
	t := n.c.t
	t.Helper()
	waitFor(t, func() bool { return strings.Contains(c.do("BGREWRITEAOF"), "started") }, "no checkpoint begins")
	waitFor(t, func() bool { return c.info("aof_rewrite_in_progress") == "0" }, "the checkpoint does not end")
}

// flipResults damages every block of each result file, because the mover's timing decides which records share one. It
// writes in place, because the running node must never find a file empty.
func (n *clusterNode) flipResults() {
	t := n.c.t
	names, _ := filepath.Glob(filepath.Join(n.dir, "results", "*.hres"))
	for _, name := range names {
		const at = 40
		rest := []byte(read(t, name)[at:])
		for i := range rest {
			rest[i] ^= 1
		}
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt(rest, at)
			f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func (n *clusterNode) awaitRepaired() {
	n.c.t.Helper()
	waitFor(n.c.t, func() bool { return strings.Contains(n.ask("GET", "op1"), "result-1") }, "the node does not get its record back")
	if got := dial(n.c.t, n.server).info("result_files_damaged"); got != "0" {
		n.c.t.Fatalf("%s files are still damaged", got)
	}
}

// The leader finds its damage by a read, and a follower by an entry that edits a record. Only the third node has the results.
func TestRunningNodesReplaceDamagedResults(t *testing.T) {
	t.Parallel()
	cl := clusterWithResults(t)
	old := cl.leader()
	second := old.next()
	second.flipResults()
	if got := old.ask("APPEND", "op2", "more"); got == "" || got[0] == '-' {
		t.Fatalf("APPEND: %q", got)
	}
	old.flipResults()
	if got := old.ask("IDEM", "op0", "BEGIN", "digest", "other", "1000"); !strings.Contains(got, "UNREADABLE") {
		t.Fatal(got)
	}
	waitFor(t, func() bool {
		got := cl.leader().ask("IDEM", "op0", "BEGIN", "digest", "other", "1000")
		if strings.Contains(got, "acquired") {
			t.Fatal("the operation runs again")
		}
		return strings.Contains(got, "result-0")
	}, "no other node answers with the result")
	old.awaitRepaired()
	second.awaitRepaired()
	second.kill()
	second.launch()
	waitFor(t, func() bool { return strings.Contains(second.ask("GET", "op2"), "result-2more") }, "the edit is lost")
}

// Most of the follower's records are in another file, so it needs no snapshot.
func TestNodeFetchesOnlyTheRecordsThatItHasLost(t *testing.T) {
	t.Parallel()
	cl := clusterWithResults(t)
	n := cl.leader().next()
	n.flipResults()
	cl.ask("IDEM", "large", "BEGIN", "digest", "owner", "3600000")
	cl.ask("IDEM", "large", "COMPLETE", "digest", "owner", strings.Repeat("x", 1000))
	n.sealResults(4)
	waitFor(t, func() bool { return strings.Contains(n.ask("GET", "op1"), "result-1") }, "the node does not get its record back")
	n.awaitLog("This node has replaced its damaged result files")
	n.awaitLog("started (a result file is damaged)")
	n.awaitRepaired()
}
