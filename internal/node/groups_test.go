package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

func TestEachMemberCanBeAnObstacle(t *testing.T) {
	n := &Node{o: Options{Slots: true}}
	n.id.Store(1)
	n.members.Store(&map[uint64]string{1: "a:1", 2: "b:1"})
	require.ErrorContains(t, n.Obstacle(), "b:1 has not answered yet")
	for want, h := range map[string]peers.Hello{
		"b:1 has cluster-enabled no": {Node: 2, KnowsGroups: true},
		"b:1 has leader-port":        {Node: 2, KnowsGroups: true, Slots: true, LeaderPort: true},
		"have not found each other":  {Node: 2, KnowsGroups: true, Slots: true},
	} {
		n.obstacles.learn(h)
		require.ErrorContains(t, n.Obstacle(), want)
	}
	n.member.Store(true)
	n.formed.Store(true)
	n.obstacles.learn(peers.Hello{Node: 2, KnowsGroups: true, Slots: true})
	n.obstacles.learn(peers.Hello{Node: 3}) // no member
	require.NoError(t, n.Obstacle())
	n.o.LeaderPort = true
	require.ErrorContains(t, n.Obstacle(), "a:1 has leader-port")
}

func TestMessagesGoToOneNodeThatIsThere(t *testing.T) {
	nodes := []slotmap.Node{{Bus: "a", Up: true}, {Bus: "b", Up: true}, {Bus: "c"}}
	gates := func(self uint64, dead string) (buses string) {
		for turn := range uint64(3) {
			buses += gateOf(nodes, self, turn, func(bus string) bool { return !strings.Contains(dead, bus) })
		}
		return buses
	}
	require.Equal(t, []string{"aaa", "bbb", "aaa"}, []string{gates(0, ""), gates(1, ""), gates(2, "")})
	require.Equal(t, "aaa", gates(1, "b"))
	require.Equal(t, "abc", gates(1, "ab"))
}
