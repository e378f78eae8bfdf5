package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

var pushLarge = "RPUSH list " + strings.Repeat("x", 500)

// fillUp pushes large elements until the leader does not acknowledge one. It returns how many it did, and that reply.
func (n *node) fillUp() (elements int, reply string) {
	for ; elements < 1000; elements++ {
		if reply = n.say(pushLarge); !strings.HasPrefix(reply, ":") {
			return elements, reply
		}
	}
	n.c.t.Fatal("no disk becomes full")
	return 0, ""
}

// Nodes that store the same data tend to fill up together. Deletes need the reserve of a majority then.
func TestDeletesOnThreeFullDisks(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	for _, n := range c.nodes {
		n.fs.Full(true)
	}
	elements, reply := leader.fillUp()
	require.Regexp(t, "^-MISCONF", reply)
	for _, n := range c.nodes {
		require.Error(t, n.eng.Log().MayGrow(n.eng.Log().ReserveBytes()), "node %d has not noticed", n.id)
	}
	require.Regexp(t, `^\$500`, leader.say("LPOP list"))
	c.allHave(elements - 1)
}

func TestQuorumReadsOnFullDisks(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	c.readByQuorum()
	c.losesQuestions = true
	ask := func(request string) string {
		reply := leader.say(request)
		c.rounds(1, c.nodes...)
		return reply + leader.hear()
	}
	require.Contains(t, ask("IDEM op BEGIN f me 100000000"), "acquired")
	for _, n := range c.nodes {
		n.fs.Full(true)
	}
	elements, _ := leader.fillUp()
	last, length := leader.eng.Last(), fmt.Sprintf(":%d\r\n", elements)
	require.Equal(t, length, ask("LLEN list"))
	require.Equal(t, length, ask(`EVAL "return redis.call('LLEN', 'list')" 0`))
	require.Equal(t, "+OK\r\n+QUEUED\r\n*1\r\n"+length, ask("MULTI\r\nLLEN list\r\nEXEC"))
	require.Regexp(t, "^-MISCONF", ask("IDEM new BEGIN f me 1000"))
	require.Equal(t, last, leader.eng.Last(), "the reserve is for results and deletes")
	require.Equal(t, "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n", ask("MULTI\r\nIDEM op COMPLETE f me result\r\nEXEC"))

	c.isolate(leader)
	require.Empty(t, ask("LLEN list"), "no majority has confirmed it")
}

// If the others fill up first, the leader must keep their reserves for deletes, although it has space itself.
func TestLeaderRefusesWhatAMajorityCannotStore(t *testing.T) {
	for _, thirdIsDown := range []bool{false, true} {
		c, leader, second, third := calmCluster(t)
		if third.fs.Full(true); thirdIsDown {
			third.stop()
			c.rounds(25, c.nodes...)
		}
		second.fs.Full(true)
		elements, reply := leader.fillUp()
		require.Regexp(t, "^-MISCONF .* other nodes", reply)
		require.Regexp(t, `^\$500`, leader.say("LPOP list"))
		second.fs.Full(false)
		c.rounds(3, c.nodes...)
		leader.push(1)
		c.allHave(elements)
	}
}

// A leader must not wait for ever for a node that answers, but stores nothing. All its clients would wait with it.
func TestNodeWithoutSpaceCountsAsDown(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	leader.outgrow(second)
	third.stop()
	require.Empty(t, leader.say("SET k 1"))
	c.rounds(25, c.nodes...)
	for range 100 {
		c.rounds(1, c.nodes...)
		require.Nil(t, c.leader())
	}
	require.Regexp(t, "^-READONLY No node leads", leader.say("SET k 1"))
	leader.clients[0].connect() // a former leader closes the connection after that reply
	second.fs.Full(false)
	c.rounds(60, c.nodes...)
	require.Equal(t, ":100\r\n", c.leader().say("LLEN list"))
}

// outgrow fills the disk of another node, and pushes 100 elements, which is more than that node can take.
func (n *node) outgrow(other *node) {
	other.fs.Full(true)
	for range 100 {
		require.Regexp(n.c.t, `^:\d`, n.say(pushLarge))
		n.eng.Group().Tick() // the others learn that it is committed
		n.c.flush()
	}
	require.Less(n.c.t, other.eng.Last(), n.eng.Last())
}

// A large entry enlarges its segment, and a restart removes the unused space. The next vote then needs a new segment.
func TestVoteRightAfterAStart(t *testing.T) {
	c, leader, second, _ := calmCluster(t)
	require.Equal(t, ":1\r\n", leader.say("RPUSH list "+strings.Repeat("x", 60_000)))
	c.allHave(1)
	second.stop()
	leader.stop()
	second.mem = second.mem.Kill()
	second.start()
	second.fs.Full(true)
	c.rounds(60, c.nodes...)
	require.NoError(t, second.eng.Err())
	require.Equal(t, ":1\r\n", c.leader().say("LLEN list"))
}

// Each snapshot adds a record to the node's own log. It must fail before the log does.
func TestSnapshotsOfANodeWithoutSpace(t *testing.T) {
	c, leader, second, _ := calmCluster(t)
	leader.outgrow(second)
	second.fs.Full(false)
	second.fs.Inject(vfstest.Fault{Op: vfstest.OpCreate, Path: datadir.WALDir, Err: vfs.NoSpace(dataDir, 1, 0), Sticky: true})
	c.isolate(second)
	for range 100 {
		_, _ = second.eng.Snapshots.Start(cause.Rule) // one may be running
		for !second.eng.Snapshots.Step() {
		}
		require.NoError(t, second.eng.Err())
	}
	require.True(t, vfs.IsNoSpace(second.eng.Snapshots.Status().LastErr))
}

// Records that wait for their entry need space too.
func TestPipelineOnFullDisks(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	require.Equal(t, "+OK\r\n", leader.say("SET k 1"))
	for _, n := range c.nodes {
		n.fs.Full(true)
	}
	leader.fillUp()
	replies := leader.say(strings.Repeat("PEXPIRE k 100000\r\nPERSIST k\r\n", 2000))
	require.NoError(t, leader.eng.Err())
	require.Regexp(t, "^:1\r\n(?s:.*)its reserve is used up", replies)
}
