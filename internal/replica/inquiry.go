package replica

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
)

// Inquiry finds out whether the store of this node has all that was committed when the inquiry began. The
// node asks the leader for its commit index, which the leader tells after a majority has confirmed that it
// still leads. So it relies on no clock, and works on the leader too.
type Inquiry struct {
	g         *Group
	sinceNano int64
	index     uint64 // the answer; 0 before it has come
}

// answer is the newest answer to any inquiry. Group.mu guards it.
type answer struct {
	askedNano int64
	index     uint64
}

// inquiryBytes is the length of the question. That for the lease has 8 bytes.
const inquiryBytes = 9

// Inquire begins an inquiry.
func (g *Group) Inquire() *Inquiry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return &Inquiry{g: g, sinceNano: max(g.askedNano+1, g.o.Clock.MonoNano())}
}

// Ask sends the question. It is lost if no node leads, so call Ask again after a tick.
func (q *Inquiry) Ask() {
	if g := q.g; q.index == 0 {
		g.drive(func() {
			g.askedNano = max(g.askedNano+1, q.sinceNano)
			g.node.ReadIndex(append(binary.LittleEndian.AppendUint64(nil, uint64(g.askedNano)), 0))
		})
	}
}

// Current tells whether the answer has come, and the store has reached it.
func (q *Inquiry) Current() bool {
	g := q.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if q.index == 0 && g.answered.askedNano >= q.sinceNano {
		q.index = g.answered.index
	}
	return q.index != 0 && g.applier.index.Load() >= q.index && !g.Reloading()
}

// takeAnswer is called when a majority has confirmed the leader after a question of this node. g.mu is held.
func (g *Group) takeAnswer(s raft.ReadState) {
	if len(s.RequestCtx) != inquiryBytes {
		g.confirmLease(s.RequestCtx)
	} else if askedNano := int64(binary.LittleEndian.Uint64(s.RequestCtx)); askedNano > g.answered.askedNano {
		g.answered = answer{askedNano, s.Index}
	}
}
