// Package groups makes a group of nodes one of several in a cluster: it joins, tells the others what it knows, and
// moves slots to and from them.
//
// What it promises: No slot is served by two groups, and a slot arrives with every acknowledged write (I16). Messages
// may come late, twice or never, and any node may stop at any time.
//
// What it assumes: The groups mean no harm, and a group is only restored when its nodes have stopped.
//
// What it never does: input or output of its own, or read a clock but the engine's. So the simulation can step it.
//
// Only the leader acts. Like a reply to a client, nothing that it says leaves before its records are durable (I5). The files:
// found.go, join.go, gossip.go, restore.go and drill.go keep the map; source.go and target.go are the two sides of a move;
// brake.go and rest.go set its pace; leftovers.go drops keys; orders.go has what operators ask for.
//
// Restores and drills are marked in the map, so that every later leader knows about them. While the leader's data directory
// is gone, its group neither gives nor takes slots, because no start would find these records.
//
// A move takes about 64 MB of slots from a source to a target. Every message has the move's id. Its steps are:
//
//  1. The target checks its space, the settings and the epoch, and logs that the import has begun. The source checks
//     the clocks.
//  2. The source sends the keys, and its later records about them (shard/export.go). It still serves these keys, and
//     slows down clients that write faster than it can send.
//  3. The source freezes the slots in memory, for a second at most, and sends the rest. Requests wait.
//  4. The target verifies its copy, and logs that it is ready. From now on it waits for the source's decision, without a
//     timeout.
//  5. The source logs that it has given the slots away. Only the leader that froze them may do so. After a failover,
//     the new leader reads the decision from the log.
//  6. The target raises its fencing tokens, waits until its own T reaches the source's T, begins a grace period for
//     leases, and logs that it holds the slots.
//  7. The source deletes its copy of the keys, the leftovers, when the target has confirmed.
package groups

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Network connects this node with those of other groups. All of it is safe from any goroutine.
type Network interface {
	// Post sends a message to the cluster port of a node. It never waits, and may lose the message.
	Post(bus string, message []byte)
	// Unreachable returns why the last attempt to reach that port has failed, or nil.
	Unreachable(bus string) error
	// Join returns cluster-join.
	Join() slotmap.Join
	// Obstacle returns why this group can neither join nor be joined, or nil.
	Obstacle() error
	// Settings returns those that should be the same on all nodes.
	Settings() map[string]string
	// Passwords returns the digests for other groups, or nil. HearPasswords takes those of all other groups.
	Passwords() *acl.Digests
	HearPasswords(ofGroups []*acl.Digests)
}

// Host is the server around the machine.
type Host interface {
	MaxMemoryBytes() int64 // 0: no limit
	Audited() bool
	// GraceUntilMilli returns the end of the grace period for leases. Missed begins one that lasts at least as long,
	// because no lease could be renewed since fromMilli.
	GraceUntilMilli() int64
	Missed(fromMilli, graceUntilMilli int64)
	// Discarded notes that a large buffer has become garbage.
	Discarded(sizeBytes int)
	// SlotsChanged wakes the clients that wait for slots or for an order.
	SlotsChanged()
}

// Options configures New.
type Options struct {
	Engine      *engine.Engine
	Cluster     command.Cluster
	Network     Network
	Host        Host
	Logf, Warnf func(format string, args ...any)
	Tiny        bool // a move has a few kilobytes, in many messages. For simulation
}

// Machine implements command.Groups. Step and Stop must not run at the same time. The rest is safe from any goroutine.
type Machine struct {
	o     Options
	store *shard.Store
	sizes sizes
	wake  chan struct{}

	mu         sync.Mutex
	inbox      [][]byte
	inboxBytes int
	orders     []*order // that no step has seen

	awaits   atomic.Bool                    // the next step waits for the log
	report   atomic.Pointer[slotmap.Report] // nil unless this node leads
	standing atomic.Pointer[command.Standing]

	leader *leader // nil unless this node leads
}

// leader is all that is forgotten when a term ends.
type leader struct {
	*Machine
	term      uint64
	sinceNano int64
	tx        *shard.Tx

	view              command.ClusterView // of this step, like the next three
	nowNano, nowMilli int64
	timeoutNano       int64         // cluster-node-timeout
	pause             time.Duration // until the next step

	appended journal.LSN
	held     []func() // what leaves when appended is durable

	joining joining
	peers   map[slotmap.ID]*peer
	pending []*order
	moves   uint64
	source  *source
	given   telling
	target  *target
	warned  []string
}

// New returns a machine that has not stepped yet.
func New(o Options) *Machine {
	m := &Machine{o: o, store: o.Engine.Store, sizes: usualSizes, wake: make(chan struct{}, 1)}
	if o.Tiny {
		m.sizes = tinySizes
	}
	m.standing.Store(&command.Standing{})
	return m
}

// Woken has a value when Step should be called before its pause is over. Wake asks for that.
func (m *Machine) Woken() <-chan struct{} { return m.wake }

func (m *Machine) Wake() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// LogAdvanced must be called when more records are durable.
func (m *Machine) LogAdvanced() {
	if m.awaits.Load() {
		m.Wake()
	}
}

// mostInboxBytes limits the messages that wait for a step (I12).
const mostInboxBytes = 32 << 20

// Receive takes a message of another node, and keeps it. It never waits.
func (m *Machine) Receive(message []byte) {
	m.mu.Lock()
	if m.inboxBytes < mostInboxBytes {
		m.inbox, m.inboxBytes = append(m.inbox, message), m.inboxBytes+len(message)
	}
	m.mu.Unlock()
	m.Wake()
}

func (m *Machine) takeInput() (inbox [][]byte, orders []*order) {
	m.mu.Lock()
	defer m.mu.Unlock()
	inbox, orders = m.inbox, m.orders
	m.inbox, m.inboxBytes, m.orders = nil, 0, nil
	return inbox, orders
}

// idle tells whether this group has nothing to do with others.
func (m *Machine) idle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.inbox) == 0 && len(m.orders) == 0 && m.store.Ownership() == nil && !m.joins() &&
		m.standing.Load().Refusal == nil
}

// idlePause is only a safeguard: all that ends the idleness also wakes the machine.
const idlePause = time.Minute

// Step does what is due, and returns the time until the next step. Like a command, it must not run while the node steps
// down. If commit is true, the caller must start a commit of the log.
func (m *Machine) Step() (pause time.Duration, commit bool) {
	if m.idle() {
		m.Stop()
		return idlePause, false
	}
	v := m.o.Cluster.View()
	tick := time.Duration(v.TimeoutMilli) * time.Millisecond / 10
	if !v.Leads() || m.o.Engine.Loading() {
		m.follow(&v)
		return tick, false
	}
	clock := m.o.Engine.Clock
	if m.leader == nil || m.leader.term != v.Term {
		m.Stop()
		m.leader = &leader{Machine: m, term: v.Term, sinceNano: clock.MonoNano(), tx: m.store.NewTx(), peers: map[slotmap.ID]*peer{}}
		m.leader.joining.answers = map[string]*message{}
	}
	l := m.leader
	l.view, l.nowNano, l.nowMilli, l.timeoutNano, l.pause = v, clock.MonoNano(), clock.NowMilli(), int64(v.TimeoutMilli)*1e6, tick
	l.limitFreeze()
	if !v.Serving || !l.release() || m.store.Suspended() {
		return l.pause, false
	}
	l.act()
	return l.pause, !l.release()
}

// Stop forgets what this node did as the leader. It must be called before the store is loaded again or closed.
func (m *Machine) Stop() {
	l := m.leader
	if l == nil {
		return
	}
	m.leader = nil
	if l.source != nil {
		l.source.export.Close()
	}
	for _, o := range l.pending {
		o.end(0, errDeposed)
	}
	m.awaits.Store(false)
	m.report.Store(nil)
	m.o.Network.HearPasswords(nil)
	m.standing.Store(&command.Standing{})
	m.o.Host.SlotsChanged()
}

// follow is the step of a node that does not lead. So other groups need not know who does.
func (m *Machine) follow(v *command.ClusterView) {
	m.Stop()
	inbox, orders := m.takeInput()
	for _, o := range orders {
		o.end(0, errNotLeader)
		m.o.Host.SlotsChanged()
	}
	for _, text := range inbox {
		if to := v.Node(v.Leader); to != nil && !v.Leads() && mayPassOn(text) {
			m.o.Network.Post(to.Bus, passedOn(text))
		}
	}
}

// act is the step of a leader whose records are all durable.
func (l *leader) act() {
	if !l.describeSelf() {
		return
	}
	inbox, orders := l.takeInput()
	l.pending = append(l.pending, orders...)
	for _, text := range inbox {
		if m, err := decode(text); err != nil {
			l.o.Warnf("A message of another group is not understood: %v", err)
		} else {
			l.receive(m)
		}
	}
	if s := l.state(); s == nil {
		l.seekCluster()
	} else if !s.Replaced {
		l.endRestore()
		l.gossip()
		l.stepTarget()
		l.stepSource()
		l.dropLeftovers()
	}
	l.publish()
	l.carryOutOrders()
}

// later calls f when all records so far are durable, unless the term ends first.
func (l *leader) later(f func()) { l.held = append(l.held, f) }

// release does what has waited for the log. It returns false if that must wait longer.
func (l *leader) release() bool {
	l.awaits.Store(true) // first, so that no commit goes unnoticed
	if l.o.Engine.Durable() < l.appended {
		return false
	}
	l.awaits.Store(false)
	for _, f := range l.held {
		f()
	}
	l.held = nil
	l.pending = slices.DeleteFunc(l.pending, func(o *order) bool { return o.outcome.Load() != nil })
	return true
}

// stepWithin shortens the pause after this step.
func (l *leader) stepWithin(d time.Duration) { l.pause = min(l.pause, max(d, 0)) }

// passed tells whether so many tenths of cluster-node-timeout have passed since a time of the monotonic clock.
func (l *leader) passed(sinceNano, ticks int64) bool {
	return l.nowNano-sinceNano >= ticks*l.timeoutNano/10
}

const (
	repeatTicks   = 3  // after which a message that got no answer is sent again
	patienceTicks = 30 // after which the other side counts as silent. It has had time for an election
)

// state returns nil if the group has not joined a cluster. It may have a map of itself alone, see slotmap.Sole.
func (m *Machine) state() *slotmap.State {
	if o := m.store.Ownership(); o != nil && o.State.Joined() {
		return o.State
	}
	return nil
}

func (l *leader) self() *slotmap.Group { return l.state().Group(l.state().Self) }

// transact calls f in a transaction, and notes what it has appended.
func (l *leader) transact(f func(tx *shard.Tx)) {
	l.tx.Begin(l.nowMilli, 0)
	writes := l.tx.Writes
	f(l.tx)
	l.tx.End()
	if l.tx.Writes != writes {
		l.appended = l.tx.Observed()
	}
}

// exclusively calls f while no command runs. It returns false if a script keeps it from that.
func (l *leader) exclusively(f func(tx *shard.Tx)) (called bool) {
	l.transact(func(tx *shard.Tx) {
		if called = tx.LockAll(); called {
			f(tx)
		}
	})
	return called
}

// put logs a new state. It returns false if that is impossible now. Then the caller acts as if its message was lost.
func (l *leader) put(s *slotmap.State) bool {
	return l.fits(s) && l.exclusively(func(tx *shard.Tx) { tx.PutSlots(s, 0, "") })
}

// edit is put for a change of the present state.
func (l *leader) edit(change func(s *slotmap.State)) bool {
	s := l.state().Clone()
	change(s)
	return l.put(s)
}

// fits tells whether the log has space for s. It may use the reserve, so that a full group can give slots away.
func (l *leader) fits(s *slotmap.State) bool {
	return l.o.Engine.Group().Journal.MayAppend(int64(len(s.Encode()))+command.NoteBytes+1<<10) == nil
}

// putMoved logs a state in which the group has gained or lost slots, with a line for the audit file. tx holds LockAll.
func (l *leader) putMoved(tx *shard.Tx, s *slotmap.State, fence int64, by shard.Witness, event string) {
	if l.o.Host.Audited() {
		tx.SetWitness(&by)
	}
	s.Group(s.Self).Edition++ // see command.GroupView.Epoch
	tx.PutSlots(s, fence, event)
	l.later(func() { l.o.Logf("This group %s", event) })
}
