package cluster

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// giveVotes lets the leader give votes to members that have caught up, as long as there are less than
// cluster-voters.
func (n *Node) giveVotes(g *replica.Group) {
	voters := 0
	peers := g.Peers() // none if this node does not lead
	for _, p := range peers {
		if p.Voter {
			voters++
		}
	}
	for _, p := range peers {
		if !p.Voter && voters < n.o.Voters && g.Ready(p) && !g.Changing() {
			n.o.Logf("Node %016x has caught up and votes from now on", p.ID)
			_ = g.Promote(p.ID) // if it fails, it is tried again
			return
		}
	}
}

// enlist makes this node a member: if it is none, or has a new address, it asks the leader to take it
// in.
func (n *Node) enlist(g *replica.Group) {
	self := n.self.Load()
	if self != nil && slices.Contains(g.Members().Members, *self) {
		return
	}
	answers := n.askAll(peers.Hello{})
	switch self = n.self.Load(); {
	case self == nil:
		n.unlisted.Do(func() {
			n.o.Warnf("None of the addresses in cluster-nodes is this node, so the others cannot reach it. Add its address on all nodes, or correct port")
		})
	case g.Leads():
		_ = g.Join(*self, 0) // as in giveVotes
	default:
		n.askToJoin(self, answers)
	}
}

// explainSilence logs why no leader talks to this member: it has been removed. Nobody has told it, because
// the others talk only to members.
func (n *Node) explainSilence(g *replica.Group) {
	silentNano := n.o.Clock.MonoNano() - n.lostNano.Load()
	if self := n.self.Load(); self == nil || n.removed || g.Leader() != 0 || silentNano < 10*int64(n.o.TimeoutMilli)*1e6 {
		return
	}
	if why := n.askToJoin(n.self.Load(), n.askAll(peers.Hello{})); why != "" && why != replica.ErrNotLeader.Error() {
		n.o.Warnf("The leader does not talk to this node: %s", why)
		n.removed = true
	}
}

// askToJoin asks the leader to take this node in. The others have told where it is. refused says why it
// did not.
func (n *Node) askToJoin(self *replica.Member, answers []peers.Hello) (refused string) {
	payload, err := json.Marshal(self)
	if err != nil {
		return "" // it has only texts and numbers
	}
	for _, a := range answers {
		if a.Cluster != n.cluster.Load() || a.LeaderAddress == "" {
			continue
		}
		if a, err := n.peers.Ask(n.stop, a.LeaderAddress, peers.Hello{Node: self.ID, Request: requestJoin, Payload: payload}); err == nil {
			return string(a.Payload)
		}
	}
	return ""
}

// takeIn makes another node a member. If a member with the same address is silent, it takes its
// place: somebody has replaced the machine.
func (n *Node) takeIn(payload []byte) error {
	var m replica.Member
	if err := json.Unmarshal(payload, &m); err != nil {
		return err
	}
	g := n.group()
	if g == nil || !g.Leads() {
		return replica.ErrNotLeader
	}
	if slices.Contains(g.Members().Members, m) {
		return nil // it does not hear this node, or only late
	}
	replaced := uint64(0)
	for _, old := range g.Members().Members {
		if old.ID != m.ID && old.Bus == m.Bus {
			replaced = old.ID
		}
	}
	for _, p := range g.Peers() {
		if p.ID == replaced && p.Active {
			return fmt.Errorf("node %016x has the address %s and still answers", replaced, m.Bus)
		}
	}
	if replaced != 0 && !g.Changing() { // otherwise nothing happens, and the node asks again
		n.o.Logf("Node %016x takes the place of node %016x at %s", m.ID, replaced, m.Bus)
	}
	return g.Join(m, replaced)
}
