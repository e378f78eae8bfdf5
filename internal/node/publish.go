package node

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"unsafe"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/notify/hub"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// A published message goes to the subscribers of all nodes. It leaves this node when everything is
// durable that its client had done before, like a reply. As in Redis, it is sent once and not kept.
//
// It travels as a proposal of the consensus. Nodes do not send each other any, because only the leader
// proposes.
//
// A subscriber may read the data that the message is about, on the node where it has subscribed. So the message
// names the last durable record, and each node holds it back until its store has that record.

// publications are messages that wait for the journal.
type publications struct {
	mu      sync.Mutex
	waiting []publication
	hears   sync.Once // OnDurable is registered
	told    uint64    // how many went to other groups

	arrivals arrivals
}

// arrivals are messages of other nodes that wait for the store of this one.
type arrivals struct {
	mu        sync.Mutex
	waiting   []arrival
	sizeBytes int
	hears     sync.Once     // OnDurable is registered
	overtaken atomic.Uint64 // a message has not waited for this record. Without it, the node answers no reads
}

type arrival struct {
	kind             hub.Kind
	channel, payload []byte
	need             journal.LSN
	sinceNano        int64
}

// maxArrivalsBytes limits them (I12). They also wait no longer than cluster-node-timeout.
const maxArrivalsBytes = 64 << 20

func (a *arrival) bytes() int { return len(a.channel) + len(a.payload) + int(unsafe.Sizeof(*a)) }

type publication struct {
	text []byte
	need journal.LSN
}

// Publish implements command.Cluster.
func (n *Node) Publish(kind hub.Kind, channel, payload []byte, need journal.LSN) {
	g := n.group()
	if g == nil {
		return
	}
	p := &n.publications
	p.hears.Do(func() { g.Journal.OnDurable(n.spread) })
	text := binary.AppendUvarint([]byte{byte(kind)}, uint64(len(channel)))
	text = append(append(text, channel...), payload...)
	p.mu.Lock()
	p.waiting = append(p.waiting, publication{text, need})
	p.mu.Unlock()
	n.spread()
}

// spread sends the messages that need not wait any more, in their order. The consensus calls it and is
// locked meanwhile.
func (n *Node) spread() {
	p := &n.publications
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		return
	}
	durable, sent := n.eng.Durable(), 0
	for ; sent < len(p.waiting) && p.waiting[sent].need <= durable; sent++ {
		n.tellOwnGroup(p.waiting[sent].text, durable)
		n.tellGroups(p.waiting[sent].text)
	}
	p.waiting = append(p.waiting[:0], p.waiting[sent:]...)
}

// tellOwnGroup sends the text of a publication to the other members, which hold it back until they have record need.
func (n *Node) tellOwnGroup(text []byte, need journal.LSN) {
	self, entries := n.id.Load(), []*pb.Entry{{Data: text}}
	for id := range *n.members.Load() {
		if id != self {
			n.peers.Send([]*pb.Message{{Type: pb.MsgProp.Enum(), From: &self, To: &id, Index: new(uint64(need)), Entries: entries}})
		}
	}
}

// readPublication reads the text that Publish has made.
func readPublication(text []byte) (m arrival, ok bool) {
	if len(text) == 0 {
		return m, false
	}
	size, used := binary.Uvarint(text[1:])
	rest := text[1+max(used, 0):]
	if used <= 0 || size > uint64(len(rest)) {
		return m, false
	}
	return arrival{kind: hub.Kind(text[0]), channel: rest[:size], payload: rest[size:]}, true
}

// stepDown drops the messages that wait for what this node does not decide any more.
func (n *Node) stepDown() {
	n.publications.mu.Lock()
	n.publications.waiting = nil
	n.publications.mu.Unlock()
	n.srv.StepDown()
}

// deliver passes on what the clients of other nodes have published, and returns the other messages.
func (n *Node) deliver(messages []*pb.Message) []*pb.Message {
	kept := messages[:0]
	for _, m := range messages {
		if m.GetType() != pb.MsgProp {
			kept = append(kept, m)
			continue
		}
		for _, e := range m.GetEntries() {
			if a, ok := readPublication(e.GetData()); ok {
				a.need = journal.LSN(m.GetIndex())
				n.arrive(a)
			}
		}
	}
	return kept
}

// arrive delivers a message as soon as the store has the record that it needs.
func (n *Node) arrive(m arrival) {
	if !n.srv.HasSubscribers(m.kind, m.channel) {
		return // so the leader need not hurry
	}
	g, a := n.group(), &n.publications.arrivals
	if g == nil {
		n.srv.Deliver(m.kind, m.channel, m.payload) // a node that is loading answers no reads
		return
	}
	a.hears.Do(func() { g.Journal.OnDurable(func() { n.release(g, 0) }) })
	n.hold(g, m)
}

// hold puts a message behind those that wait, and delivers all that need not.
func (n *Node) hold(g *replica.Group, m arrival) {
	a := &n.publications.arrivals
	m.sinceNano = n.o.Clock.MonoNano()
	a.mu.Lock()
	a.waiting, a.sizeBytes = append(a.waiting, m), a.sizeBytes+m.bytes()
	a.mu.Unlock()
	if n.release(g, 0); g.Journal.Durable() < m.need {
		g.Hurry(m.need)
	}
}

// release delivers the messages that wait no longer, in their order. It is also called at each tick.
func (n *Node) release(g *replica.Group, _ int) {
	a := &n.publications.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.waiting) > 0 {
		m := &a.waiting[0]
		if m.need > g.Journal.Durable() {
			if a.sizeBytes <= maxArrivalsBytes && n.o.Clock.MonoNano()-m.sinceNano < electionTicks*n.tickNano() {
				return
			}
			a.overtaken.Store(max(a.overtaken.Load(), uint64(m.need)))
		}
		n.srv.Deliver(m.kind, m.channel, m.payload)
		a.sizeBytes -= m.bytes()
		*m, a.waiting = arrival{}, a.waiting[1:]
	}
}

// keepsUpWithMessages tells whether the store has all that was written before the messages that were delivered.
func (n *Node) keepsUpWithMessages(g *replica.Group) bool {
	return n.publications.arrivals.overtaken.Load() <= uint64(g.Journal.Durable())
}
