package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Member is a node of the cluster.
type Member struct {
	ID      uint64 `json:"id"`
	Bus     string `json:"bus"`  // host:port for other nodes
	Host    string `json:"host"` // for clients
	Port    int    `json:"port"`
	TLSPort int    `json:"tls_port,omitempty"` // 0: clients with TLS use Port too
}

// Roster is the members of a cluster after some entry.
type Roster struct {
	Conf    *pb.ConfState `json:"conf"` // who votes
	Members []Member      `json:"members"`
	Removed []uint64      `json:"removed,omitempty"` // they cannot come back
}

// Meta describes a snapshot: the state of the store and of the members after an entry.
type Meta struct {
	Point
	Roster
	LastT     int64  `json:"t"`              // of the last record
	MarkT     int64  `json:"mark,omitempty"` // of the last mark
	ID        uint64 `json:"file"`           // number of the snapshot
	SizeBytes int64  `json:"size"`

	Checkpoint  bool  `json:"checkpoint,omitempty"`
	ResultBytes int64 `json:"result_bytes,omitempty"` // of the files that a checkpoint needs
}

// members are the rosters since the oldest snapshot. A snapshot needs the one of its own entry.
type members struct {
	since     []rosterAt    // ascending, never empty
	soleVoter atomic.Uint64 // of the newest roster. 0 unless exactly one member votes
}

type rosterAt struct {
	index uint64
	Roster
}

// change is what an entry does to the members, besides what the consensus itself reads.
type change struct {
	Add    *Member `json:"add,omitempty"`
	Remove uint64  `json:"remove,omitempty"`
}

// Join takes m in. It gets all entries, but has no vote before Promote. It takes the place of
// replaced, which is 0 or the id of a member that is gone.
func (g *Group) Join(m Member, replaced uint64) error {
	if slices.Contains(g.Members().Removed, m.ID) {
		return fmt.Errorf("node %016x was removed from the cluster. It can join again with an empty directory", m.ID)
	}
	kind := pb.ConfChangeAddLearnerNode
	if slices.Contains(g.Members().Conf.GetVoters(), m.ID) {
		kind = pb.ConfChangeAddNode // only its address is new
	}
	changes := []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: &m.ID}}
	if replaced != 0 {
		changes = append(changes, &pb.ConfChangeSingle{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &replaced})
	}
	return g.change(change{Add: &m, Remove: replaced}, changes...)
}

// Promote gives these members a vote, all in one change.
func (g *Group) Promote(ids ...uint64) error {
	var changes []*pb.ConfChangeSingle
	for _, id := range ids {
		changes = append(changes, &pb.ConfChangeSingle{Type: pb.ConfChangeAddNode.Enum(), NodeId: &id})
	}
	return g.change(change{}, changes...)
}

// ErrChanging means that the members cannot be changed at the moment.
var ErrChanging = errors.New("another change of the members is in progress. Try again")

// Remove removes a member.
func (g *Group) Remove(id uint64) error { return g.Replace(id, 0) }

// Replace removes a member, and gives its vote to successor unless that is 0. Both are one change, so that no other
// member gets the vote in between, even if the leader is lost.
func (g *Group) Replace(id, successor uint64) error {
	if g.Changing() {
		return ErrChanging
	}
	changes := []*pb.ConfChangeSingle{{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: &id}}
	if successor != 0 {
		changes = append(changes, &pb.ConfChangeSingle{Type: pb.ConfChangeAddNode.Enum(), NodeId: &successor})
	}
	return g.change(change{Remove: id}, changes...)
}

// Changing tells whether a change of the members is on its way. The library discards another one silently.
func (g *Group) Changing() bool {
	last, _ := g.storage.LastIndex() // it cannot fail
	applied := g.applier.index.Load()
	return g.proposedChange.Load() > applied || g.storage.changesMembers(applied, last) ||
		len(g.Members().Conf.GetVotersOutgoing()) > 0
}

// ErrNotLeader means that only the leader can do this.
var ErrNotLeader = errors.New("this node does not lead")

// change proposes a change of the members. Nothing happens while another one is on its way.
func (g *Group) change(c change, changes ...*pb.ConfChangeSingle) (err error) {
	if g.Leads() && g.Changing() {
		return nil // the library would log an empty entry for each try
	}
	context, err := json.Marshal(c)
	if err != nil {
		return err
	}
	err = ErrNotLeader
	g.drive(func() {
		if g.leads.Load() {
			err = g.node.ProposeConfChange(&pb.ConfChangeV2{Changes: changes, Context: context})
		}
	})
	return err
}

// Members returns the members, and who of them votes.
func (g *Group) Members() Roster {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members.now()
}

// OnlyVoter tells whether this node commits without any other, so that it may have the only copy of a write. It takes no lock.
func (g *Group) OnlyVoter() bool { return g.members.soleVoter.Load() == g.o.ID }

func (m *members) begin(meta Meta) {
	m.since = nil
	m.add(meta.Index, meta.Roster)
}

// add notes the members after entry index.
func (m *members) add(index uint64, r Roster) {
	m.since = append(m.since, rosterAt{index, r})
	sole := uint64(0)
	if voters := r.Conf.GetVoters(); len(voters) == 1 {
		sole = voters[0]
	}
	m.soleVoter.Store(sole)
}

// at returns the members after entry index.
func (m *members) at(index uint64) Roster {
	i := sort.Search(len(m.since), func(i int) bool { return m.since[i].index > index })
	return m.since[max(i-1, 0)].Roster
}

func (m *members) now() Roster { return m.since[len(m.since)-1].Roster }

// index returns an entry since which the members have not changed.
func (m *members) index() uint64 { return m.since[len(m.since)-1].index }

// forget drops the rosters that no snapshot from index on needs.
func (m *members) forget(index uint64) {
	for len(m.since) > 1 && m.since[1].index <= index {
		m.since = m.since[1:]
	}
}

// changeMembers applies a committed change. Other entries do nothing. g.mu is held.
func (g *Group) changeMembers(e *pb.Entry) {
	if e.GetType() != pb.EntryConfChangeV2 || e.GetIndex() <= max(g.restored, g.members.index()) {
		return
	}
	var cc pb.ConfChangeV2
	var c change
	if err := proto.Unmarshal(e.GetData(), &cc); err != nil {
		g.o.Host.Fail(fmt.Errorf("entry %d of the shared log: %w", e.GetIndex(), err))
		return
	}
	if len(cc.GetContext()) > 0 {
		if err := json.Unmarshal(cc.GetContext(), &c); err != nil {
			g.o.Host.Fail(fmt.Errorf("entry %d of the shared log: %w", e.GetIndex(), err))
			return
		}
	}
	now := g.members.now()
	next := Roster{Conf: g.node.ApplyConfChange(&cc), Members: slices.Clone(now.Members), Removed: now.Removed}
	if c.Remove != 0 {
		next.remove(c.Remove)
		next.Removed = append(slices.Clone(now.Removed), c.Remove)
	}
	if c.Add != nil {
		next.remove(c.Add.ID)
		next.Members = append(next.Members, *c.Add)
	}
	g.members.add(e.GetIndex(), next)
	g.applier.put(task{changed: true})
}

func (r *Roster) remove(id uint64) {
	r.Members = slices.DeleteFunc(r.Members, func(m Member) bool { return m.ID == id })
}

// Peer is what the leader knows about a member. Fitness says what follows from that.
type Peer struct {
	ID       uint64
	Voter    bool
	Active   bool        // it answered lately
	Informed bool        // it knows who the members are now
	CaughtUp bool        // it says that its store has all that was committed a moment ago, see behind.go
	Full     bool        // its log cannot grow
	Index    uint64      // the last entry that it has on disk
	Synced   journal.LSN // it has the records of the store up to this one at least
}

// Peers returns what this node knows about the members. It knows something only while it leads.
func (g *Group) Peers() []Peer {
	var out []Peer
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.leads.Load() {
		return nil
	}
	joint := len(g.members.now().Conf.GetVotersOutgoing()) > 0 // a majority of the former voters is still needed
	g.node.WithProgress(func(id uint64, t raft.ProgressType, p tracker.Progress) {
		out = append(out, Peer{
			ID: id, Voter: t == raft.ProgressTypePeer, Active: g.isActive(id, p),
			Informed: !joint && g.known[id] >= g.members.index(), CaughtUp: g.isLevel(id), Full: g.space.full[id],
			Index: p.Match, Synced: g.upToEntry(p.Match),
		})
	})
	return out
}

// upToEntry is storage.upToEntry on a leader, whose own log may end before entry index. g.mu is held.
func (g *Group) upToEntry(index uint64) journal.LSN {
	n := g.aheadUpTo(index)
	if n > 0 {
		return g.ahead[n-1].last
	}
	last, _ := g.storage.LastIndex() // it cannot fail
	return g.storage.upToEntry(min(index, last))
}

// aheadUpTo counts the entries up to index in g.ahead. g.mu is held.
func (g *Group) aheadUpTo(index uint64) int {
	return sort.Search(len(g.ahead), func(i int) bool { return g.ahead[i].index > index })
}

// isActive tells whether a member has answered in the last electionTicks. RecentActive is not enough: the library
// clears it every electionTicks, so a short pause at that moment would count as a failure. g.mu is held.
func (g *Group) isActive(id uint64, p tracker.Progress) bool {
	return p.RecentActive || id == g.o.ID || g.activeTicks[id] > 0
}

// noteActive notes an answer of a member. g.mu is held.
func (g *Group) noteActive(m *pb.Message) {
	if t := m.GetType(); t == pb.MsgAppResp || t == pb.MsgHeartbeatResp {
		g.activeTicks[m.GetFrom()] = electionTicks
	}
}

// ageActive counts one tick of silence for each member, and forgets those whose time is over. g.mu is held.
func (g *Group) ageActive() {
	for id := range g.activeTicks {
		g.activeTicks[id]--
		if g.activeTicks[id] == 0 {
			delete(g.activeTicks, id)
		}
	}
}
