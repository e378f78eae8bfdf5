package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestClusterAudit makes a cluster of a server with an audit file. A leader that cannot write its file hands
// over, and transitions are refused only if no node can. In the end all files have the same lines.
func TestClusterAudit(t *testing.T) {
	t.Parallel()
	places := loopback(t)
	places[0].dir = t.TempDir()
	alone := start(t, places[0].dir, "--audit-file", "audit.jsonl")
	dial(t, alone).want("1", "ONCE before 600000")
	alone.kill()
	c := newClusterAt(t, places, "--audit-file", "audit.jsonl")
	once := func(key string, nodes ...*clusterNode) {
		t.Helper()
		waitFor(t, func() bool { return c.leader().ask("ONCE", key, "600000") == "0" }, "ONCE is refused")
		for _, n := range nodes {
			waitFor(t, func() bool { return strings.Contains(string(read(t, n.auditFile())), key) }, "a line is missing")
		}
	}
	mend := map[*clusterNode]func(){}
	spoil := func(n *clusterNode) {
		mend[n] = appendTo(t, n.auditFile(), "text of somebody else")
	}

	once("one-key", c.nodes...)
	first := c.leader()
	spoil(first)
	waitFor(t, func() bool { return c.leader() != first }, "the leader does not hand over")
	once("two-key", first.next(), first.next().next())
	spoil(first.next())
	spoil(first.next().next())
	waitFor(t, func() bool { return strings.Contains(c.leader().ask("ONCE", "probe", "1"), "MISCONF") }, "ONCE is accepted")
	first.kill()
	for _, n := range c.nodes {
		mend[n]()
	}
	first.launch()
	once("three-key", c.nodes...)

	c.checkAudits()
	if got := auditTrail(t, c.nodes[0].auditFile())[0].Key; got != "before" {
		t.Errorf("the file of the first server begins with %q", got)
	}
	want := transitionsIn(t, c.nodes[0].auditFile())[1:]
	for _, n := range c.nodes[1:] {
		if got := transitionsIn(t, n.auditFile()); !slices.Equal(got, want) {
			t.Errorf("%s has %q instead of %q", n, got, want)
		}
	}
}

// checkAudits ends the nodes, and compares the audit file of each with its log.
func (c *cluster) checkAudits() {
	t := c.t
	t.Helper()
	for _, n := range c.nodes {
		n.kill()
		if code, out := hapax(t, nil, "check", "--audit", n.auditFile(), n.dir); code != 0 {
			t.Errorf("check of %s: %s", n, out)
		}
	}
}

func (n *clusterNode) auditFile() string { return filepath.Join(n.dir, "audit.jsonl") }

// appendTo appends text to a file. undo removes it.
func appendTo(t *testing.T, name, text string) (undo func()) {
	t.Helper()
	size := int64(len(read(t, name)))
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		defer f.Close()
		_, err = f.WriteString(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.Truncate(name, size); err != nil {
			t.Fatal(err)
		}
	}
}

// transitionsIn returns the lines of transitions without their chain.
func transitionsIn(t *testing.T, name string) (lines []string) {
	t.Helper()
	for line := range strings.Lines(string(read(t, name))) {
		if body, _, _ := strings.Cut(line, `,"chain":"`); strings.Contains(body, `"action"`) {
			lines = append(lines, body)
		}
	}
	return lines
}
