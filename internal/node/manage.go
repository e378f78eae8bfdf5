package node

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/engine/transfer"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

// stragglerTicks is how long a founder waits for the last nodes, when others are ready to vote.
const stragglerTicks = 10 * electionTicks

// giveVotes lets the leader give votes to members that have caught up, as long as there are less than
// cluster-voters. A founder gives all votes at once if it can: of two nodes that vote, neither may get lost.
func (n *Node) giveVotes(g *replica.Group) {
	voters := 0
	var ready []uint64
	for _, p := range g.Peers() { // none if this node does not lead
		if p.Voter {
			voters++
		} else if p.Fitness() >= replica.CanVote {
			ready = append(ready, p.ID)
		}
	}
	if len(ready) == 0 || voters >= n.o.Voters || g.Changing() || n.eng.DirGone() {
		return
	}
	ready = ready[:min(len(ready), n.o.Voters-voters)]
	if voters > 1 {
		ready = ready[:1]
	} else if voters+len(ready) < n.wantedVoters() && n.waitedTicks < stragglerTicks {
		n.waitedTicks++
		return
	}
	for _, id := range ready {
		n.o.Logf("Node %016x has caught up and votes from now on", id)
	}
	_ = g.Promote(ready...) // if it fails, it is tried again
}

// wantedVoters is how many nodes vote when all is well.
func (n *Node) wantedVoters() int { return min(n.o.Voters, len(n.o.Nodes)) }

// enoughVote tells whether a cluster with so many voters serves clients. At the beginning there is one
// voter. What only that one has could get lost with it.
func (n *Node) enoughVote(voters int) bool { return voters > n.wantedVoters()/2 }

// enlist makes this node a member: if it is none, or has a new address, it asks the leader to take it
// in.
func (n *Node) enlist(g *replica.Group) {
	self := n.self.Load()
	if self != nil && slices.Contains(g.Members().Members, *self) {
		return
	}
	answers := n.askAll()
	switch self = n.self.Load(); {
	case self == nil:
		n.unlisted.Do(func() { n.o.Warnf("%s", n.adviceUnlisted()) })
	case g.Leads():
		_ = g.Join(*self, 0) // as in giveVotes
	default:
		n.askToJoin(n.cluster.Load(), self, answers)
	}
}

// explainOtherCluster tells a node without a leader that another cluster has replaced its own.
func (n *Node) explainOtherCluster(g *replica.Group) {
	if g.Leader() != 0 || !n.settled(n.lostNano.Load()) {
		return
	}
	if advice := adviceOtherCluster(n.cluster.Load(), n.askAll()); advice != "" {
		n.outlived.Do(func() { n.o.Warnf("%s", advice) })
	}
}

// explainSilence logs why no leader talks to this member: it has been removed. Nobody has told it, because
// the others talk only to members.
func (n *Node) explainSilence(g *replica.Group) {
	silentNano := n.o.Clock.MonoNano() - n.lostNano.Load()
	if self := n.self.Load(); self == nil || n.removed || g.Leader() != 0 || silentNano < 10*int64(n.o.TimeoutMilli)*1e6 {
		return
	}
	if why := n.askToJoin(n.cluster.Load(), n.self.Load(), n.askAll()); why != "" && why != replica.ErrNotLeader.Error() {
		n.o.Warnf("The leader does not talk to this node: %s", why)
		n.removed = true
	}
}

// askToJoin asks the leader to take this node in. The others have told where it is. refused says why it
// did not.
func (n *Node) askToJoin(cluster uint64, self *replica.Member, answers []peers.Hello) (refused string) {
	payload, err := json.Marshal(self)
	if err != nil {
		return "" // it has only texts and numbers
	}
	for _, a := range answers {
		if a.Cluster != cluster || a.LeaderAddress == "" {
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
	members := g.Members().Members
	if slices.Contains(members, m) {
		return nil // it does not hear this node, or only late
	}
	replaced := uint64(0)
	for _, old := range members {
		if old.ID == m.ID {
			return g.Join(m, 0) // it has moved. If that was the address of another member, that one has moved too
		}
		if old.Bus == m.Bus {
			replaced = old.ID
		}
	}
	if n.eng.DirGone() { // the new node would need a snapshot
		return vfs.ErrGone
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

// askForRelief tells the leader that this node has no disk space for entries, or a damaged file. See transfer.Shortage.
func (n *Node) askForRelief() {
	shortage, ok := n.eng.Shortage()
	if !ok {
		return
	}
	payload, err := json.Marshal(shortage)
	if err != nil {
		return // it has only numbers
	}
	for _, a := range n.askAll() { // this node has not listened to the leader for a while
		if a.Cluster == n.cluster.Load() && a.LeaderAddress != "" {
			_, _ = n.peers.Ask(n.stop, a.LeaderAddress, peers.Hello{Node: n.id.Load(), Request: requestRelief, Payload: payload}) // it asks again
			return
		}
	}
}

// relieve answers askForRelief.
func (n *Node) relieve(q peers.Hello) {
	var shortage transfer.Shortage
	if n.group() != nil && json.Unmarshal(q.Payload, &shortage) == nil {
		n.eng.Sender.Relieve(q.Node, shortage)
	}
}
