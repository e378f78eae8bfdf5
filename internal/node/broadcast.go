package node

import (
	"encoding/binary"

	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// PUBLISH reaches the subscribers of all groups. The publisher's node posts the message to one node of each other
// group, which passes it on to the members there. It is never sent a second time. In front of its text are the ids
// of both groups, because an address may belong to another group, or another cluster, by now.

const groupIDsBytes = 16

// slotMap returns nil if the group has no map of slots.
func (n *Node) slotMap() *slotmap.State {
	if o := n.eng.Store.Ownership(); o != nil {
		return o.State
	}
	return nil
}

// tellGroups sends the text of a publication to the other groups. The publications are locked.
func (n *Node) tellGroups(text []byte) {
	state := n.slotMap()
	if state == nil || hub.Kind(text[0]) != hub.Channel {
		return
	}
	n.publications.told++
	for _, g := range state.Peers() {
		message := binary.LittleEndian.AppendUint64(make([]byte, 0, groupIDsBytes+len(text)), uint64(state.Self))
		message = binary.LittleEndian.AppendUint64(message, uint64(g.ID))
		reachable := func(bus string) bool { return n.peers.Unreachable(bus, peers.Published) == nil }
		n.peers.Post(gateOf(g.Nodes, n.id.Load(), n.publications.told, reachable), peers.Published, append(message, text...))
	}
}

// gateOf returns the cluster port of the node that gets the messages of node self. It stays the same while it is
// there, so they keep their order. If none seems to be, each one is tried in turn.
func gateOf(nodes []slotmap.Node, self, turn uint64, reachable func(bus string) bool) string {
	count := uint64(len(nodes))
	for i := range count {
		if to := &nodes[(self+i)%count]; to.Up && reachable(to.Bus) {
			return to.Bus
		}
	}
	return nodes[turn%count].Bus
}

// hearGroup passes on a message of tellGroups. It waits for no record: what its publisher wrote is in another group,
// or was acknowledged.
func (n *Node) hearGroup(message []byte) {
	state := n.slotMap()
	if state == nil || len(message) < groupIDsBytes {
		return
	}
	from, to := slotmap.ID(binary.LittleEndian.Uint64(message)), slotmap.ID(binary.LittleEndian.Uint64(message[8:]))
	if g := state.Group(from); to != state.Self || g != nil && g.Gone {
		return
	}
	text := message[groupIDsBytes:]
	if m, ok := readPublication(text); ok {
		n.tellOwnGroup(text, 0)
		n.arrive(m)
	}
}
