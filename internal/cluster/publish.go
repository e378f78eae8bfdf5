package cluster

import (
	"encoding/binary"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/journal"
	"github.com/hapaxkv/hapax/internal/pubsub"
)

// A published message goes to the subscribers of all nodes. It leaves this node when everything is
// durable that its client had done before, like a reply. As in Redis, it is sent once and not kept.
//
// It travels as a proposal of the consensus. Nodes do not send each other any, because only the leader
// proposes.

// publications are messages that wait for the journal.
type publications struct {
	mu      sync.Mutex
	waiting []publication
	hears   sync.Once // OnDurable is registered
}

type publication struct {
	text []byte
	need journal.LSN
}

// Publish implements command.Cluster.
func (n *Node) Publish(kind pubsub.Kind, channel, payload []byte, need journal.LSN) {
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
	durable, self := n.eng.Durable(), n.id.Load()
	sent := 0
	for ; sent < len(p.waiting) && p.waiting[sent].need <= durable; sent++ {
		entries := []*pb.Entry{{Data: p.waiting[sent].text}}
		for id := range *n.members.Load() {
			if id != self {
				n.peers.Send([]*pb.Message{{Type: pb.MsgProp.Enum(), From: &self, To: &id, Entries: entries}})
			}
		}
	}
	p.waiting = append(p.waiting[:0], p.waiting[sent:]...)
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
			text := e.GetData()
			if len(text) == 0 {
				continue
			}
			size, used := binary.Uvarint(text[1:])
			if rest := text[1+max(used, 0):]; used > 0 && size <= uint64(len(rest)) {
				n.srv.Deliver(pubsub.Kind(text[0]), rest[:size], rest[size:])
			}
		}
	}
	return kept
}
