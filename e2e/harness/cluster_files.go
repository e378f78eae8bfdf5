package harness

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// CheckAudits ends the nodes, and compares the audit file of each with its log.
func (c *Cluster) CheckAudits() {
	t := c.T
	t.Helper()
	for _, n := range c.Nodes {
		n.Kill()
		if code, out := Hapax(t, nil, "check", "--audit", n.AuditFile(), n.Dir); code != 0 {
			t.Errorf("check of %s: %s", n, out)
		}
	}
}

func (n *ClusterNode) AuditFile() string { return filepath.Join(n.Dir, "audit.jsonl") }

// DropLog takes two checkpoints. After them, the node has no log from before the first.
func (n *ClusterNode) DropLog() {
	n.C.T.Helper()
	c := Dial(n.C.T, n.Server)
	n.checkpoint(c)
	n.checkpoint(c)
}

// CopyDirectory stops the node and copies its directory. putBack replaces the directory by that copy.
func (n *ClusterNode) CopyDirectory() (putBack func()) {
	t := n.C.T
	older := filepath.Join(t.TempDir(), "older")
	n.Kill()
	if err := os.CopyFS(older, os.DirFS(n.Dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		n.Wipe()
		if err := os.Rename(older, n.Dir); err != nil {
			t.Fatal(err)
		}
	}
}

// HaltsWith starts the node, and checks that it ends with these words.
func (n *ClusterNode) HaltsWith(words ...string) {
	t := n.C.T
	t.Helper()
	n.Launch()
	code, log := n.Wait(), n.Log.String()
	for _, w := range words {
		if !strings.Contains(log, w) {
			t.Errorf("the log lacks %q", w)
		}
	}
	if code != 1 || strings.Contains(log, "panic") || strings.Contains(log, "Check that the disk") {
		t.Errorf("exit code %d, or the log misleads", code)
	}
}

func (n *ClusterNode) AwaitKey(key string) {
	n.C.T.Helper()
	WaitFor(n.C.T, func() bool { return n.Ask("EXISTS", key) == "1" }, "the node lacks "+key)
}

// SealResults returns when so many records are in result files that get no more.
func (n *ClusterNode) SealResults(records int64) {
	t := n.C.T
	t.Helper()
	c := Dial(t, n.Server)
	WaitFor(t, func() bool { n.checkpoint(c); return c.InfoInt("results_on_disk") == records }, "the records do not move to disk")
	n.checkpoint(c) // the last record may have moved after the other one
}

// checkpoint takes one from its beginning to its end.
func (n *ClusterNode) checkpoint(c *Wire) {
	t := n.C.T
	t.Helper()
	WaitFor(t, func() bool { return strings.Contains(c.Do("BGREWRITEAOF"), "started") }, "no checkpoint begins")
	WaitFor(t, func() bool { return c.Info("aof_rewrite_in_progress") == "0" }, "the checkpoint does not end")
}

// FlipResults damages every block of each result file, because the mover's timing decides which records share one. It
// writes in place, because the running node must never find a file empty.
func (n *ClusterNode) FlipResults() {
	t := n.C.T
	names, _ := filepath.Glob(filepath.Join(n.Dir, "results", "*.hres"))
	for _, name := range names {
		const at = 40
		rest := []byte(Read(t, name)[at:])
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

func (n *ClusterNode) AwaitRepaired() {
	n.C.T.Helper()
	WaitFor(n.C.T, func() bool { return strings.Contains(n.Ask("GET", "op1"), "result-1") }, "the node does not get its record back")
	// The other records may be in another file, which the node repairs later.
	WaitFor(n.C.T, func() bool { return strings.Contains(n.Text("INFO", "everything"), "result_files_damaged:0") }, "files are still damaged")
}

const Receipt = "a value that was acknowledged"

func (c *Cluster) AllHaveTheReceipt() {
	c.T.Helper()
	c.AwaitAll()
	for _, n := range c.Nodes {
		WaitFor(c.T, func() bool { return strings.Contains(n.Ask("GET", "paid"), Receipt) }, n.String()+" lacks the write")
	}
}

// FlipBit damages the files of a node that have this text.
func (n *ClusterNode) FlipBit(pattern, text string) {
	t, found := n.C.T, false
	t.Helper()
	for _, name := range FilesIn(t, n.Dir, pattern) {
		b := Read(t, name)
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			b[at] ^= 1
			Write(t, name, b)
			found = true
		}
	}
	if !found {
		t.Fatalf("no file %s has %q", pattern, text)
	}
}

// Save takes a snapshot as soon as the node has caught up, and returns when it is complete.
func (n *ClusterNode) Save() {
	n.C.T.Helper()
	var reply string
	WaitFor(n.C.T, func() bool {
		reply = n.Ask("SAVE")
		return !strings.Contains(reply, "this node is behind")
	}, "the node does not catch up")
	WantEqual(n.C.T, "+OK", reply)
}

// FollowAdvice does what a waiting node has logged about a cluster that has lost its majority.
func (c *Cluster) FollowAdvice(log string) {
	c.T.Helper()
	withData := regexp.MustCompile(`Its data is on the nodes? at 127.0.0.1:(\d+)`).FindStringSubmatch(log)
	for _, n := range c.Nodes {
		if withData == nil || withData[1] != n.BusPort {
			n.Wipe()
			continue
		}
		n.Kill()
		if code, out := Hapax(c.T, nil, "repair", "--new-cluster", "--yes", n.Dir); code != 0 {
			c.T.Fatal(out)
		}
	}
	for _, n := range c.Nodes {
		n.Launch()
	}
}

// NewestSnapshot returns what dump shows of the file that users take as a backup.
func (n *ClusterNode) NewestSnapshot() string {
	names, err := filepath.Glob(filepath.Join(n.Dir, "snapshot", "*.hsnap"))
	if err != nil || len(names) == 0 {
		n.C.T.Fatalf("no snapshot: %v", err)
	}
	_, out := Hapax(n.C.T, nil, "dump", slices.Max(names))
	return out
}
