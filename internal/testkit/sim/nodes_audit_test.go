package sim

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/engine/auditfile"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// auditLines returns the transitions in the audit files of n, and the remarks about missing ones.
func (n *node) auditLines() (lines []auditfile.Transition, notes []string) {
	require.NoError(n.c.t, n.audit.Step())
	files, err := auditfile.Files(n.mem, auditFile)
	require.NoError(n.c.t, err)
	report, err := auditfile.Verify(n.mem, files, func(v *auditfile.Visited) {
		if !v.Begins {
			lines = append(lines, v.Transition)
		}
	})
	require.NoError(n.c.t, err)
	require.Empty(n.c.t, report.Problems)
	return lines, report.Notes
}

// compareAudits checks that the audit files of all nodes say the same about each record. A file that lacks
// lines must say so. Unless a disk was lost, some file has each operation that a client saw (I13).
func (c *cluster) compareAudits(p *promises) {
	all, keys := map[journal.LSN]auditfile.Transition{}, map[string]int{}
	var complete []int
	for _, n := range c.nodes {
		lines, notes := n.auditLines()
		for _, l := range lines {
			if other, ok := all[l.LSN]; !ok {
				all[l.LSN] = l
				keys[l.Key]++
			} else if other != l {
				c.fail("node %d has the line %+v, another one %+v", n.id, l, other)
			}
		}
		if len(notes) == 0 {
			complete = append(complete, len(lines))
		}
	}
	for _, lines := range complete {
		if lines != len(all) {
			c.fail("an audit file has %d of %d lines, and does not say so", lines, len(all))
		}
	}
	for key := range p.acquired {
		if lines := keys["op"+key]; lines > 1 || lines == 0 && c.lostDisks == 0 {
			c.fail("operation %s has %d lines", key, lines)
		}
	}
}

// snapshot takes a whole snapshot.
func (n *node) snapshot() {
	finish := func() {
		for range 200 {
			n.eng.Snapshots.Step()
		}
	}
	finish() // one may be running
	_, err := n.eng.Snapshots.Start(cause.Rule)
	require.NoError(n.c.t, err)
	finish()
}

// acquire lets the leader make ten transitions, and tells the others that they are committed.
func (c *cluster) acquire(leader *node) {
	for range 10 {
		require.Contains(c.t, leader.say(fmt.Sprintf("IDEM op%d BEGIN digest owner 1000000", c.rnd.Uint64())), "acquired")
	}
	c.rounds(2, c.nodes...)
}

var fullAuditDisk = vfstest.Fault{Op: vfstest.OpWrite, Path: auditFile, Err: syscall.ENOSPC, Sticky: true}

// A node cannot write its audit file for a while. Its own snapshots, that of the leader and a power cut
// remove no record that the file lacks.
func TestEntriesStayForTheAudit(t *testing.T) {
	c, leader, second, _ := calmed(newCluster(t, 1, nodesAtFirst, true))
	_, joined := second.auditLines() // the leader's first mark came in the snapshot with which it joined
	second.fs.Inject(fullAuditDisk)
	for range 4 {
		c.acquire(leader)
		second.snapshot()
	}
	c.isolate(second)
	for range 3 {
		c.acquire(leader)
		leader.snapshot()
	}
	clear(c.cut)
	c.rounds(10, c.nodes...)
	second.powerCut()
	c.settle(newPromises())
	c.acquire(leader)

	want, notes := leader.auditLines()
	require.Len(t, want, 80)
	require.Empty(t, notes)
	got, notes := second.auditLines()
	require.Equal(t, append(want[:40], want[70:]...), got, "the others came in a snapshot")
	require.Len(t, notes, len(joined)+1)
	require.Contains(t, notes[len(joined)], "there are no lines for records")
	c.prove()
}

// A leader that is cut off has a transition on its disk that never counts. It gets no line.
func TestNoAuditLineWithoutAMajority(t *testing.T) {
	c, old, _, _ := calmed(newCluster(t, 1, nodesAtFirst, true))
	c.isolate(old)
	require.Empty(t, old.say("ONCE lost 1000000"))
	c.rounds(30, c.nodes...)
	c.acquire(c.leader())
	c.settle(newPromises())
	want, _ := c.leader().auditLines()
	got, _ := old.auditLines()
	require.Equal(t, want, got)
}
