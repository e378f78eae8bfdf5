// Package replica keeps one store on several nodes. They share a log by consensus (raft): one
// node leads and decides, the others follow. A record is durable when a majority has synced it.
//
// What it promises: Nothing that is durable is ever lost or changed, whatever fails, as long as a
// majority of the disks survives. All nodes apply the same records in the same order.
//
// What it assumes: The node's own log keeps what was synced. A node that lost its disk comes back
// as a new node. Messages may be lost, late or doubled, but not changed.
//
// What it never does: open a socket, read a clock other than that of Options, or answer clients.
//
// Read in this order: group.go drives the consensus, journal.go is what transactions and replies
// see of it, apply.go changes the store of a node that follows, storage.go keeps the entries.
package replica

import (
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// GroupID is the number of the only group. The formats have space for more.
const GroupID = 1

// Options configures Open.
type Options struct {
	ID    uint64 // of this node, never used by another one
	FS    vfs.FS
	Dir   string // of the node's own log
	Clock *clock.Clock
	Store *shard.Store
	Host  Host
	// Send takes messages to other nodes. It must not wait. Lost messages are sent again.
	Send func(messages []*pb.Message)
	// TickNano is the time between two calls of Tick. A node without a leader tries to become the
	// leader after electionTicks.
	TickNano     int64
	BacklogBytes int64  // how much of the shared log stays in memory for a member that lags
	Inline       bool   // start no goroutines, for simulation
	TermsFile    string // see terms.go
	Logf         func(format string, args ...any)
}

// Host is the server around the group. The group calls it from one goroutine.
type Host interface {
	// StepDown is called when this node has stopped leading, before it follows another one. When it
	// returns, no reply waits for the journal any more: the next leader gives the same LSNs to other
	// records (I14).
	StepDown()
	// Reload empties the store and loads the newest snapshot. It returns its meta data.
	Reload() (Meta, error)
	// Fetch gets the snapshot that another node offers, and checks it. Install makes the next start
	// begin with it, and reads the node's own log from position on.
	Fetch(from uint64, m Meta) error
	Install(m Meta, position journal.LSN) error
	// Damaged tells whether the store has records that cannot be read, and Repaired is called when they were
	// replaced. EndSnapshot returns when this node takes no snapshot any more. See repair.go.
	Damaged() bool
	Repaired()
	EndSnapshot()
	// OlderNodes tells whether some member cannot fetch a checkpoint. It must not call the group.
	OlderNodes() bool
	// Followed is called after the records of an entry were applied, without a lock. It waits if they take too much memory.
	Followed(sizeBytes int)
	// Replayed is called in place of Followed for an entry from before the store was loaded. It may remove keys that had
	// expired at the last mark, without telling clients.
	Replayed(sizeBytes int)
	// Changed is called when the leader or the members are others than before.
	Changed()
	// Fail ends the server, because this node cannot go on.
	Fail(err error)
}

const (
	electionTicks = 10
	leaseTicks    = 8
	maxOpen       = 2 // entries that the leader has proposed and that are not committed
	maxSendBytes  = 4 << 20
	inFlightBytes = 64 << 20 // a follower holds them in memory, so a smaller backlog lowers this limit too
)

// Group is this node's part of the consensus. No goroutine owns it: whoever has work for it, drives
// it.
type Group struct {
	o       Options
	own     ownLog
	storage storage
	Journal *Journal

	mu       sync.Mutex // held while node changes; never during a write
	node     *raft.RawNode
	term     uint64     // the term in which this node leads, or led last
	proposed []proposal // by this node in that term, not committed yet
	answers  []*pb.Message
	members  members
	restored uint64            // the last entry of the newest snapshot of another node. node has its members already
	known    map[uint64]uint64 // by node, see informed.go
	followed uint64            // the term whose leader's clock this node follows
	ticks    int               // since the start, up to electionTicks
	silence  int               // ticks since the last message of any leader
	offered  *Meta             // the snapshot for nodes that lack entries

	activeTicks map[uint64]int // by node, for how long it still counts as up

	repairEnd journal.LSN // the last record in the snapshot that was offered last for repairing

	// See checkpoint.go.
	copied   *Meta // the newest snapshot that has a file with all values
	demanded bool  // the consensus has asked for a snapshot in vain

	askedNano int64     // when the others were asked last whether this node leads
	ended     bool      // see end
	handsOver chan bool // until another node leads, or nothing came of it

	writing sync.Mutex // held by the goroutine that writes to the node's own log
	writes  queue[*pb.Message]
	saved   promise // what was written last, with the newest commit index
	written uint64  // the commit index that was written

	leads      atomic.Bool   // this node decides, and has everything that was decided before
	leader     atomic.Uint64 // 0 if there is none
	inTerm     atomic.Uint64 // the newest term that this node knows
	leaseUntil atomic.Int64  // monotonic: no other node can lead before

	audited   atomic.Bool // the audit file reads the entries, at its own pace
	fetching  atomic.Bool // a snapshot is coming from another node
	repairing atomic.Bool // see repair.go
	applier   applier
	pursuit   pursuit
	space     diskSpace
	terms     terms
	hurry     hurry
	answered  answer
	bell      chan struct{}
	stop      chan struct{}
	done      sync.WaitGroup
}

// proposal is an entry that waits for the majority.
type proposal struct {
	index uint64
	last  journal.LSN
	bytes int64
	nano  int64 // when it was proposed, monotonic
}

// queue collects things for a goroutine that is busy.
type queue[T any] struct {
	mu   sync.Mutex
	list []T
}

func (q *queue[T]) put(v ...T) {
	q.mu.Lock()
	q.list = append(q.list, v...)
	q.mu.Unlock()
}

func (q *queue[T]) take() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}

// New returns a group that continues after the snapshot that m describes, whose data the store
// already has. It keeps the entries after kept, which is m or an older snapshot. Call Replay for the
// records of the node's own log from there on, then Start.
func New(o Options, m Meta, kept Point) *Group {
	g := &Group{o: o, bell: make(chan struct{}, 1), stop: make(chan struct{})}
	g.own = ownLog{FS: o.FS, Dir: o.Dir}
	g.storage.own, g.storage.keepBytes, g.storage.offer = &g.own, o.BacklogBytes, g.offer
	g.storage.begin(kept, m.Conf)
	g.members.begin(m)
	g.space.full, g.hurry.applied = map[uint64]bool{}, map[uint64]journal.LSN{}
	g.Journal = newJournal(g)
	g.Journal.follow(m.LSN, m.LastT)
	g.Journal.durable.Store(uint64(m.LSN))
	g.applier.begin(g, m.Point)
	return g
}

// Replay takes a record of the node's own log.
func (g *Group) Replay(position journal.LSN, payload []byte) error {
	return g.storage.replay(position, payload)
}

// Start begins to take part. log is the node's own log, which Replay has read.
func (g *Group) Start(log *wal.Log) error {
	g.own.Log, g.applier.loadedT = log, g.o.Clock.NowMilli()
	g.loadTerms()
	s := &g.storage
	if s.state == nil {
		s.state = &pb.HardState{}
	}
	// The snapshot may be newer than the last promise that was written. A leader may have known that
	// others have an entry, before it had written that entry itself.
	applied := g.applier.index.Load()
	commit := min(max(s.state.GetCommit(), applied), s.last())
	term := max(s.state.GetTerm(), s.base.Term)
	s.state.Commit, s.state.Term = &commit, &term
	g.saved, g.written = promise{term, s.state.GetVote(), commit}, commit
	g.known, g.activeTicks = map[uint64]uint64{g.o.ID: commit}, map[uint64]int{}
	g.inTerm.Store(term)
	node, err := raft.NewRawNode(&raft.Config{
		ID: g.o.ID, Storage: s, Applied: applied, Logger: logger{g.o.Logf},
		ElectionTick: electionTicks, HeartbeatTick: 1,
		AsyncStorageWrites: true, CheckQuorum: true, PreVote: true,
		DisableProposalForwarding: true, StepDownOnRemoval: true,
		MaxSizePerMsg: maxSendBytes, MaxCommittedSizePerReady: maxSendBytes,
		MaxInflightMsgs: 256, MaxInflightBytes: uint64(min(max(g.o.BacklogBytes, 2*maxSendBytes), inFlightBytes)),
	})
	if err != nil {
		return err
	}
	g.node = node
	if !g.o.Inline {
		g.done.Go(g.drivePushed)
		g.done.Go(g.applier.run)
	}
	g.drive(nil)
	return nil
}

// Close ends the group's goroutines. The node's own log stays open.
func (g *Group) Close() {
	close(g.stop)
	g.Journal.stop(false)
	g.done.Wait()
}

func (g *Group) ring() {
	if g.o.Inline {
		g.drive(nil)
		return
	}
	select {
	case g.bell <- struct{}{}:
	default:
	}
}

func (g *Group) drivePushed() {
	for {
		select {
		case <-g.stop:
			return
		case <-g.bell:
			g.drive(nil)
		}
	}
}

// Tick tells the group that TickNano have passed.
func (g *Group) Tick() {
	g.drive(func() {
		g.ticks = min(g.ticks+1, electionTicks)
		g.ageActive()
		g.countSpace()
		if !g.applier.reloading.Load() { // without its data this node must not become the leader
			g.node.Tick()
		}
		if g.silence++; g.silence%(2*electionTicks) == 0 {
			_ = g.node.ForgetLeader() // a node without a vote would name a dead one for ever. A leader ignores it
		}
		if g.ticks == 1 && g.alone() {
			_ = g.node.Campaign() // nobody else can lead, so there is nothing to wait for
		}
		if g.handsOver != nil && g.node.BasicStatus().LeadTransferee == raft.None {
			g.giveUpHandOver()
		}
		g.offerAgain()
		g.renewLease()
		g.storage.needFrom(g.firstNeeded())
	})
}

// firstNeeded returns the oldest entry that the store, the audit file or another member may still lack. g.mu is held.
func (g *Group) firstNeeded() uint64 {
	if g.audited.Load() {
		return 0
	}
	first := g.applier.index.Load()
	if g.leads.Load() {
		g.node.WithProgress(func(_ uint64, _ raft.ProgressType, p tracker.Progress) { first = min(first, p.Match) })
	}
	return first
}

// alone tells whether this node is the only one that votes. Without entries after its snapshot, no change of
// that can be on its way. g.mu is held.
func (g *Group) alone() bool {
	voters := g.members.now().Conf.GetVoters()
	return len(voters) == 1 && voters[0] == g.o.ID && g.storage.last() == g.storage.base.Index
}

// Receive takes messages from other nodes.
func (g *Group) Receive(messages []*pb.Message) {
	if !g.agreesWith(messages) || !g.hasSpaceFor(messages) {
		return
	}
	messages = g.withoutSnapshots(messages)
	g.drive(func() {
		for _, m := range messages {
			if g.ticks < electionTicks && asksForVote(m) {
				// A node that has just started has forgotten its leader. That one may still
				// answer reads, relying on this node not to vote for another one.
				continue
			}
			if carriesTime(m) {
				g.silence = 0 // also for a new leader: its lease relies on this node remembering it
			}
			g.followClock(m)
			g.pursue(m)
			g.noteActive(m)
			g.takeSpace(m)
			g.takeKnown(m)
			g.takeHurry(m)
			_ = g.node.Step(m) // an error means that the message is of no use any more
		}
	})
}

// asksForVote leaves out the election of a hand-over, which the library marks with a context. That leader
// has ended its lease.
func asksForVote(m *pb.Message) bool {
	return m.GetType() == pb.MsgVote && len(m.GetContext()) == 0 || m.GetType() == pb.MsgPreVote
}

// drive does what there is to do for the consensus:
//
//  1. Lock it. Pass new messages to it, and propose what transactions have appended.
//  2. Take what it wants sent and written, and note what is committed. Unlock it.
//  3. Send the messages. So the others write at the same time as this node.
//  4. Write and sync to the node's own log. If another goroutine is writing, leave it to that one.
//  5. Tell it that this is written. Repeat until nothing is left.
func (g *Group) drive(first func()) {
	for again := true; again; first = nil {
		g.send(g.consult(first))
		again = g.write()
	}
	if g.o.Inline {
		g.applier.all()
	}
}

// consult does steps 1 and 2 of drive, and returns the messages to others.
func (g *Group) consult(first func()) (out []*pb.Message) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended {
		return nil
	}
	defer g.endAfterReadError()
	if first != nil {
		first()
	}
	out = g.tellNews(out)
	for g.propose(); len(g.answers) > 0 || g.node.HasReady(); g.propose() {
		for _, m := range g.answers {
			_ = g.node.Step(m) // as in Receive
		}
		g.answers = g.answers[:0]
		if g.node.HasReady() {
			out = g.ready(g.node.Ready(), out)
		}
	}
	g.space.takenBytes.Store(0)
	return out
}

// endAfterReadError ends the server if an entry could not be read from the disk: the library panics then.
// It must be deferred.
func (g *Group) endAfterReadError() {
	if err := g.storage.readErr; err != nil {
		_ = recover()
		g.end(err)
	}
}

// end ends the consensus on this node, and then the server. g.mu is held.
func (g *Group) end(err error) {
	g.ended = true
	g.stepDown()
	g.o.Host.Fail(err)
}

// send passes messages on, unless the disk hangs: the others must then choose another leader.
func (g *Group) send(messages []*pb.Message) {
	since := g.own.WritingSinceNano()
	if len(messages) == 0 || since != 0 && g.o.Clock.MonoNano()-since > electionTicks*g.o.TickNano {
		return
	}
	for _, m := range messages {
		g.tellSpace(m)
	}
	g.o.Send(messages)
}

// propose offers the open batch to the others, if few entries are on their way.
func (g *Group) propose() {
	for g.leads.Load() && g.handsOver == nil && len(g.proposed) < maxOpen {
		data, last := g.Journal.take()
		if data == nil {
			return
		}
		// Noted first: if the proposal fails, stepDown must know that only this store has the records (I14).
		g.Journal.proposed.Add(int64(len(data)))
		g.proposed = append(g.proposed, proposal{last: last, bytes: int64(len(data)), nano: g.o.Clock.MonoNano()})
		if err := g.node.Propose(data); err != nil {
			g.o.Logf("This node does not lead any more, so records up to %d are not accepted: %v", last, err)
			g.stepDown()
			return
		}
	}
}

// ready handles what the consensus has decided, and returns out with its messages to others.
func (g *Group) ready(rd raft.Ready, out []*pb.Message) []*pb.Message {
	if s := rd.SoftState; s != nil && g.leader.Swap(s.Lead) != s.Lead {
		g.applier.put(task{changed: true})
	}
	state := rd.HardState
	if g.leads.Load() && (rd.SoftState != nil && rd.SoftState.RaftState != raft.StateLeader ||
		!raft.IsEmptyHardState(state) && state.GetTerm() != g.term) {
		g.stepDown()
	}
	g.numberProposals(rd.Entries)
	g.restored = max(g.restored, rd.Snapshot.GetMetadata().GetIndex())
	if !raft.IsEmptyHardState(state) {
		g.inTerm.Store(state.GetTerm())
		g.storage.commit(state.GetCommit())
		g.release(state.GetCommit())
	}
	for _, s := range rd.ReadStates {
		g.takeAnswer(s)
	}
	for _, m := range rd.Messages {
		switch {
		case m.GetTo() == raft.LocalAppendThread:
			g.space.unwrittenBytes.Add(entriesBytes(m))
			g.writes.put(m)
		case m.GetTo() == raft.LocalApplyThread:
			g.apply(m)
		case g.onlyCommits(m):
			// The next entry or heartbeat says it too. This saves a sixth of the processor time of a
			// lone commit.
		default:
			out = append(out, g.withHurry(g.withHistory(g.withTime(g.withCommit(g.withKnown(m))))))
		}
	}
	return out
}

// onlyCommits tells whether m says no more than what is committed. Without entries, m may also ask
// whether the other node has earlier ones, which may be lost.
func (g *Group) onlyCommits(m *pb.Message) bool {
	if m.GetType() != pb.MsgApp || len(m.GetEntries()) > 0 || !g.leads.Load() || g.hurries(m.GetTo()) {
		return false
	}
	has := false
	g.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		has = has || id == m.GetTo() && p.Match >= m.GetIndex()
	})
	return has
}

// stepDown makes this node accept nothing more, at once. What it proposed last may get lost.
func (g *Group) stepDown() {
	g.leads.Store(false)
	g.leaseUntil.Store(0)
	g.Journal.stop(len(g.proposed) > 0)
	g.proposed = g.proposed[:0]
	g.endHandOver(true)
	g.applier.put(task{stepDown: true})
}

// promote makes this node accept commands, if it leads in this term. The store has everything
// that was decided in earlier terms.
func (g *Group) promote(term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	st := g.node.BasicStatus()
	if st.RaftState != raft.StateLeader || st.HardState.GetTerm() != term {
		return
	}
	g.o.Clock.Raise(g.Journal.LastT())
	g.term = term
	g.Journal.lead()
	g.leads.Store(true)
	g.renewLease()
	g.applier.put(task{changed: true})
}

// numberProposals notes which indexes the proposals got.
func (g *Group) numberProposals(entries []*pb.Entry) {
	for _, e := range entries {
		for i := range g.proposed {
			if p := &g.proposed[i]; p.index == 0 && holdsRecords(e) {
				p.index = e.GetIndex()
				break
			}
		}
	}
}

// release makes the records durable that are committed.
func (g *Group) release(commit uint64) {
	n, last := 0, journal.LSN(0)
	for ; n < len(g.proposed) && g.proposed[n].index > 0 && g.proposed[n].index <= commit; n++ {
		last = g.proposed[n].last
		g.Journal.proposed.Add(-g.proposed[n].bytes)
	}
	if n > 0 {
		g.Journal.took(g.o.Clock.MonoNano() - g.proposed[n-1].nano)
		g.proposed = append(g.proposed[:0], g.proposed[n:]...)
		g.Journal.advance(last)
	}
}

// apply handles committed entries. A leader has applied its own ones before it proposed them.
func (g *Group) apply(m *pb.Message) {
	if !g.leads.Load() {
		g.applier.put(task{message: m})
		return
	}
	for _, e := range m.GetEntries() {
		g.changeMembers(e)
	}
	g.applier.skipTo(last(m.GetEntries()))
	g.answers = append(g.answers, m.GetResponses()...)
}

func last(entries []*pb.Entry) uint64 { return entries[len(entries)-1].GetIndex() }

// write writes what the consensus wants stored. It returns true if there are answers for it.
func (g *Group) write() (answers bool) {
	for {
		if !g.writing.TryLock() {
			return false // the other goroutine looks again after it has unlocked
		}
		messages := g.writes.take()
		if len(messages) == 0 {
			g.writing.Unlock()
			if !g.writes.filled() {
				return answers
			}
			continue
		}
		err := g.store(messages)
		g.space.unwrittenBytes.Add(-entriesBytes(messages...))
		if err != nil {
			g.writing.Unlock()
			g.o.Host.Fail(err)
			return false
		}
		out := g.answer(messages)
		g.writing.Unlock()
		g.send(out)
		answers = true
		return true
	}
}

func (q *queue[T]) filled() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list) > 0
}

// answer passes on the answers that waited for a write: those to this node in the order of the
// writes, and returns the others.
func (g *Group) answer(messages []*pb.Message) (out []*pb.Message) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noteKnown(g.o.ID, g.written)
	for _, m := range messages {
		for _, r := range m.GetResponses() {
			if r.GetTo() == g.o.ID {
				g.answers = append(g.answers, r)
			} else {
				out = append(out, r)
			}
		}
	}
	return out
}

// store writes entries and promises to the node's own log and syncs them. A commit index alone is
// no promise. It is written with the next entry. But if it decides a change of the members, it is
// written at once: after a restart, a node must know how many make a majority.
func (g *Group) store(messages []*pb.Message) error {
	for _, m := range messages {
		if m.GetSnapshot() != nil {
			if err := g.install(m); err != nil {
				return err
			}
			continue
		}
		p := g.promiseOf(m)
		if len(m.GetEntries()) == 0 && p.term == g.saved.term && p.vote == g.saved.vote && !g.storage.changesMembers(g.written, p.commit) {
			g.saved = p
			continue
		}
		position := g.append(m.GetEntries(), p)
		if len(m.GetEntries()) > 0 {
			if err := g.storage.add(m.GetEntries(), position); err != nil {
				return err
			}
		}
	}
	return g.own.Commit(g.own.Last())
}

// promise is what this node must never forget: whom it voted for in which term. The commit index
// saves time at a start.
type promise struct{ term, vote, commit uint64 }

// promiseOf returns what m promises, which includes everything promised before.
func (g *Group) promiseOf(m *pb.Message) promise {
	if m.Term == nil {
		return g.saved
	}
	return promise{m.GetTerm(), m.GetVote(), m.GetCommit()}
}

// append writes entries and a promise after them in one frame. So a log that begins with any of
// its entries has the newest promise. It returns the position of the first record.
func (g *Group) append(entries []*pb.Entry, p promise) journal.LSN {
	g.own.Lock()
	defer g.own.Unlock()
	first := g.own.Last() + 1
	t := g.own.LastT()
	for _, e := range entries {
		if records, err := wal.DecodeEntry(e.GetData()); holdsRecords(e) && err == nil {
			t = max(t, records.FirstT)
		}
		g.own.Done(op.AppendRaft(g.own.Next(t), &op.Raft{Code: op.RaftEntry, Group: GroupID,
			Term: e.GetTerm(), Index: e.GetIndex(), Type: uint8(e.GetType()), Data: e.GetData()}))
	}
	g.own.Done(op.AppendRaft(g.own.Next(t), &op.Raft{Code: op.RaftState, Group: GroupID,
		Term: p.term, Vote: p.vote, Commit: p.commit}))
	g.saved, g.written = p, p.commit
	return first
}
