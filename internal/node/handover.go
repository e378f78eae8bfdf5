package node

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/node/peers"
	"github.com/hapaxkv/hapax/internal/replica"
)

var (
	errNoLeader    = command.Error("ERR No node leads at the moment. Try again later.")
	errNoAnswer    = command.Error("ERR The leader has not answered, but may still hand over. Try again later.")
	errNotLeader   = command.Error("ERR Send CLUSTER FORGET to the leader.")
	errNoMajority  = command.Error("ERR Without this node, too few nodes are up for a majority. First start or remove the nodes that are down.")
	errTooFew      = command.Error("ERR Without this node, too few nodes vote, and the cluster would stop. First start a new node with an empty directory.")
	errNoTarget    = command.Error("ERR FAILOVER requires a connected replica that votes.")
	errNoVote      = command.Error("ERR This node has no vote to pass on. Remove it without SUCCESSOR.")
	errNoSuccessor = command.Error("ERR The successor must be a node without a vote that is up and has caught up.")
	errInProgress  = command.Error("ERR FAILOVER already in progress.")
)

// handOverPatience is how long a hand-over waits for each of these: a script, the copies that WAIT counts, and a
// successor that can lead.
const handOverPatience = time.Second

// HandOver implements command.Cluster.
func (n *Node) HandOver(to uint64) error {
	_, err := n.handOver(to)
	return err
}

// handOver begins to make another member the leader. over is set when that is done, or when
// nothing came of it. No command fails and no outcome is in doubt:
//
//  1. New commands wait. Those that run end.
//  2. Everything that they appended becomes durable, and their replies leave.
//  3. A node that can lead becomes the leader. It is chosen only now, because a node that has lagged under the load
//     catches up when the writes pause. The commands that waited are sent there, or run here if this node still leads.
func (n *Node) handOver(to uint64) (over *atomic.Bool, err error) {
	g := n.group()
	if g == nil {
		return nil, errNoLeader
	}
	if !g.Leads() {
		return nil, n.askToLead(to)
	}
	if to == n.id.Load() {
		return nil, nil
	}
	if len(n.candidates(g, to)) == 0 {
		return nil, errNoTarget
	}
	if !n.handsOver.CompareAndSwap(false, true) {
		return nil, errInProgress
	}
	over = new(atomic.Bool)
	n.spawn(func() {
		defer over.Store(true)
		if !n.finishWork(g) || !n.transfer(g, to) {
			n.handsOver.Store(false)
			n.srv.ClusterChanged()
		}
	})
	return over, nil
}

// finishWork does steps 1 and 2 of a hand-over. It returns false if the node stops meanwhile.
func (n *Node) finishWork(g *replica.Group) bool {
	ticks, stop := clock.NewTicker(handOverPatience)
	defer stop()
	n.srv.FinishCommands(ticks)
	last := g.Journal.Last()
	g.Journal.Kick()
	n.await(noLimit, func() bool { return g.Journal.Durable() >= last || !g.Leads() || n.eng.Err() != nil })
	n.finishWaits(g, last)
	return n.stop.Err() == nil && n.eng.Err() == nil
}

// transfer does step 3. It returns false if this node goes on leading.
func (n *Node) transfer(g *replica.Group, to uint64) bool {
	var successor uint64
	n.await(handOverPatience, func() bool {
		successor = fittest(n.candidates(g, to))
		return successor != 0 || !g.Leads()
	})
	if successor == 0 && g.Leads() {
		n.o.Logf("The hand-over is given up, because the successor has not caught up, or has no disk space. This node goes on leading")
		return false
	}
	handed := g.HandOver(successor)
	return n.await(noLimit, func() bool { return len(handed) > 0 }) && <-handed
}

// handicap is a reason why a node is a bad leader. A greater one is worse.
type handicap int

const (
	noHandicap handicap = iota
	slowDisk            // only in comparison with another node, see slowdisk.go
	damagedFile
	auditRefuses
	fullDisk
)

var handicapTexts = map[handicap]string{
	slowDisk:     "The disk of this node has been slow for a minute",
	damagedFile:  "This node has a damaged result file",
	auditRefuses: "The audit file of this node does not keep up",
	fullDisk:     "The disk of this node is full",
}

func handicapOf(h peers.Hello) handicap {
	switch {
	case h.DiskFull:
		return fullDisk
	case h.AuditRefuses:
		return auditRefuses
	case h.Damaged:
		return damagedFile
	}
	return noHandicap
}

// makeWay lets another node lead if this one must refuse commands that the other one can run.
func (n *Node) makeWay(g *replica.Group) {
	if !g.Leads() {
		return
	}
	own := handicapOf(n.hello())
	if own == noHandicap {
		return
	}
	for _, a := range betterLeaders(own, n.askAll(), g.Peers()) {
		if a.Node != n.id.Load() && n.yieldTo(a.Node, own) {
			return
		}
	}
}

// yieldTo begins a hand-over because of a handicap, and tells whether that was possible.
func (n *Node) yieldTo(id uint64, own handicap) bool {
	if n.HandOver(id) != nil {
		return false
	}
	n.o.Warnf("%s. Node %016x leads instead", handicapTexts[own], id)
	return true
}

// betterLeaders returns the nodes that are better off, the best first. An equal one would hand leadership back.
// One that is behind may never take over, and each attempt would make reads wait.
func betterLeaders(own handicap, answers []peers.Hello, members []replica.Peer) []peers.Hello {
	answers = slices.DeleteFunc(answers, func(a peers.Hello) bool {
		canLead := slices.ContainsFunc(members, func(p replica.Peer) bool { return p.ID == a.Node && p.Fitness() == replica.CanLead })
		return a.Leader == 0 || handicapOf(a) >= own || !canLead
	})
	slices.SortStableFunc(answers, func(a, b peers.Hello) int { return cmp.Compare(handicapOf(a), handicapOf(b)) })
	return answers
}

// candidates returns the other voters that answer. Unless to is 0, only that member counts.
func (n *Node) candidates(g *replica.Group, to uint64) []replica.Peer {
	return slices.DeleteFunc(g.Peers(), func(p replica.Peer) bool {
		return !p.Voter || !p.Active || p.ID == n.id.Load() || to != 0 && p.ID != to
	})
}

// fittest returns the member with the longest log among those that can lead, or 0.
func fittest(members []replica.Peer) uint64 {
	best := replica.Peer{}
	for _, p := range members {
		if p.Fitness() == replica.CanLead && p.Index >= best.Index {
			best = p
		}
	}
	return best.ID
}

// askToLead asks the leader to hand over to the member to. 0 is this node.
func (n *Node) askToLead(to uint64) error {
	if to == 0 {
		to = n.id.Load()
	}
	return n.askLeaderAt(n.hello().LeaderAddress, to)
}

// askLeaderAt is askToLead with the leader's cluster port, which is empty if no leader is known.
func (n *Node) askLeaderAt(leader string, to uint64) error {
	payload, err := json.Marshal(to)
	if err != nil || leader == "" {
		return errNoLeader
	}
	a, err := n.peers.Ask(n.stop, leader, peers.Hello{Node: n.id.Load(), Request: requestLead, Payload: payload})
	switch {
	case err != nil: // a busy leader may read the request after this node has stopped waiting
		return errNoAnswer
	case a.Request != requestLead:
		return errNoTarget
	}
	return nil
}

// Forget implements command.Cluster.
func (n *Node) Forget(id, successor uint64) error {
	n.forgetting.Lock()
	defer n.forgetting.Unlock()
	g := n.group()
	switch {
	case g == nil || g.Leader() == 0:
		return errNoLeader
	case !g.Leads():
		return errNotLeader
	case g.Changing(): // first, because the next checks need the members after that change
		return command.Error("ERR " + replica.ErrChanging.Error())
	case !majorityWithout(g.Peers(), id):
		return errNoMajority
	}
	voters := g.Members().Conf.GetVoters()
	takesVote := func(p replica.Peer) bool { return p.ID == successor && !p.Voter && p.Fitness() >= replica.CanVote }
	switch votes := slices.Contains(voters, id); {
	case successor == 0 && votes && !n.enoughVote(len(voters)-1):
		return errTooFew
	case successor != 0 && !votes:
		return errNoVote
	case successor != 0 && !slices.ContainsFunc(g.Peers(), takesVote):
		return errNoSuccessor
	}
	if err := g.Replace(id, successor); err != nil {
		return command.Error("ERR " + err.Error())
	}
	return nil
}

// majorityWithout reports whether most of the voters other than id are up.
func majorityWithout(members []replica.Peer, id uint64) bool {
	up, down := 0, 0
	for _, p := range members {
		switch {
		case !p.Voter || p.ID == id:
		case p.Active:
			up++
		default:
			down++
		}
	}
	return up > down
}

// farewell is how long a former leader still answers before it stops. Its clients learn from it that
// another node leads. Otherwise many would go on trying to reach this one.
const farewell = time.Second

// Leave hands leadership over before the server stops. It returns at once if no other node can lead, or
// if this one does not. But a node that must rescue its data first waits until it leads: after a start, only then
// has it applied its last entries.
func (n *Node) Leave() {
	g := n.group()
	if g != nil && n.eng.NeedsRescue() {
		const elections = 10
		n.await(elections*time.Duration(n.o.TimeoutMilli)*time.Millisecond, func() bool { return g.Leads() || n.eng.Err() != nil })
	}
	if g == nil || !g.Leads() {
		return
	}
	over, err := n.handOver(0)
	if err != nil || over == nil {
		return
	}
	if n.await(noLimit, over.Load) && !g.Leads() {
		n.await(farewell, func() bool { return false })
	}
}
