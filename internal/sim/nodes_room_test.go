package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fillUp pushes large elements until the leader does not acknowledge one. It returns how many it did, and that reply.
func (n *node) fillUp() (elements int, reply string) {
	for ; elements < 1000; elements++ {
		if reply = n.say("RPUSH list " + strings.Repeat("x", 500)); !strings.HasPrefix(reply, ":") {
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

// A leader must not wait for ever for nodes that answer, but store nothing. All its clients would wait with it.
func TestLeaderWithoutAMajorityThatHasRoom(t *testing.T) {
	for _, thirdIsDown := range []bool{false, true} {
		c, leader, second, third := calmCluster(t)
		second.fs.Full(true)
		if third.fs.Full(true); thirdIsDown {
			third.stop()
		}
		elements, reply := leader.fillUp()
		require.Empty(t, reply)
		c.rounds(25, c.nodes...)
		for range 100 {
			c.rounds(1, c.nodes...)
			require.Nil(t, c.leader())
		}
		require.Regexp(t, "^-READONLY No node leads", leader.say("SET k 1"))
		second.fs.Full(false)
		c.rounds(60, c.nodes...)
		require.NotNil(t, c.leader())
		require.Regexp(t, fmt.Sprintf(`^:(%d|%d)\r`, elements, elements+1), c.leader().say("LLEN list"))
	}
}
