package groups

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// The source of a move serves its slots while it sends them, and freezes them for the rest. When the target is ready,
// one record in the source's log decides. Only the leader that froze the slots appends it, so a source that is
// interrupted before has logged nothing.

// sizes are those of a move.
type sizes struct {
	moveBytes    int64
	messageBytes int
	windowBytes  int // that the target has not confirmed. At the freeze, at most half of this is left to send
}

var (
	usualSizes = sizes{moveBytes: 64 << 20, messageBytes: 128 << 10, windowBytes: 512 << 10}
	tinySizes  = sizes{moveBytes: 8 << 10, messageBytes: 256, windowBytes: 1 << 10}
)

const (
	// mostSkewMilli is how much the T of two groups may differ. A record expires earlier by what the target's is ahead.
	mostSkewMilli = 250
	// mostFrozen is how long requests wait for a target that does not get ready.
	mostFrozen = time.Second
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// source is a move until its decision.
type source struct {
	slotmap.Move
	order     *order
	export    *shard.Export
	offer     offer
	begin     telling
	beganT    int64
	bus       string // of the target's leader. "" until it imports
	heardNano int64  // of the last progress

	stream     []byte // from confirmed on
	confirmed  int64
	sentBytes  int // of stream
	repeatNano int64
	checksum   uint32
	peakBytes  int // of stream
	// largeEnd is the end of what may be a large value. The target stores that only then, which must not be in the last freeze.
	largeEnd int64

	brake       brake
	rest        rest
	seal        *seal // nil until the last freeze
	sealSent    bool
	frozen      bool
	frozenNano  int64
	frozenMilli int64
}

// beginMove is step 1.
func (l *leader) beginMove(o *order, slots slotmap.Range, to slotmap.ID) {
	s, settings := l.state(), l.settings()
	l.exclusively(func(tx *shard.Tx) {
		load, last := tx.LoadOf(slots, l.sizes.moveBytes)
		slots.Last = last
		l.moves++
		id := slotmap.MoveID{From: s.Self, Life: l.self().Life, Term: l.term, Count: l.moves}
		l.source = &source{
			ID: id, To: to, Slots: slots, Epoch: s.Runs.Within(slots).Epoch() + 1,
			order: o, export: tx.Export(slots), offer: offer{load.MemoryBytes, load.SizeBytes, settings},
			beganT: l.nowMilli, heardNano: l.nowNano,
		}
		o.move = &l.source.Move
	})
	l.stepWithin(0)
}

// settings returns what must be the same in both groups of a move.
func (l *leader) settings() map[string]string {
	all, settings := l.o.Network.Settings(), map[string]string{}
	for _, name := range append([]string{"users"}, slotmap.SameSettings...) {
		settings[name] = all[name]
	}
	l.exclusively(func(tx *shard.Tx) {
		libraries, digest := tx.Libraries().All(), sha256.New()
		for _, library := range libraries {
			fmt.Fprintf(digest, "%q\n", library.Code)
		}
		settings["functions"] = fmt.Sprintf("%d libraries, with code %x", len(libraries), digest.Sum(nil)[:6])
	})
	return settings
}

func (l *leader) stepSource() {
	l.tellGiven()
	src := l.source
	if src == nil {
		return
	}
	target := l.state().Group(src.To)
	switch {
	case l.o.Engine.DirGone():
		l.cancel(errDirGone)
	case l.passed(src.heardNano, 2*patienceTicks): // the target gives up first, and knows more of the reason
		l.cancel(failed("%v has stopped answering", target))
	case src.bus == "":
		l.repeat(&src.begin, target, message{Kind: kindBegin, Move: src.Move, Offer: &src.offer})
	default:
		if err := l.fill(src); err != nil {
			l.cancel(l.exportFailure(err))
		} else {
			l.flush(src)
		}
	}
}

// exportFailure returns the reply to an order whose keys could not be read. An unreadable record keeps its slot here,
// because only this group can still repair it. A placeholder at the target would lose the result for good.
func (l *leader) exportFailure(err error) error {
	var unreadable *shard.ExportReadError
	if !errors.As(err, &unreadable) {
		return failed("%v", err)
	}
	const advice = `Repair or erase the record as docs/operating/failures.md says under "A result file is damaged", and move the slot again`
	if len(l.view.Nodes) > 1 {
		return failed("%v. The node tries to get it from another one. If that fails: %s", err, advice)
	}
	return refused(slotmap.StuckSlotFormat+" %v. %s", unreadable.Slot, err, advice)
}

// fill is step 2, and begins step 3.
func (l *leader) fill(src *source) error {
	if src.seal != nil {
		return nil
	}
	if l.applyBrake(src); len(src.stream) >= l.sizes.windowBytes || l.rests(src) {
		return nil
	}
	before := len(src.stream)
	walked, err := src.read(l.sizes.messageBytes)
	if len(src.stream)-before > l.sizes.windowBytes {
		src.largeEnd = src.confirmed + int64(len(src.stream))
	}
	if !walked {
		l.beginRest(src)
	}
	if err != nil || !walked || len(src.stream) > l.sizes.windowBytes/2 || src.confirmed < src.largeEnd {
		return err
	}
	var load shard.Load
	if !l.exclusively(func(tx *shard.Tx) {
		l.freeze(src)
		load, _ = tx.LoadOf(src.Slots, math.MaxInt64)
	}) {
		return nil
	}
	_, err = src.read(0)
	src.seal = &seal{src.checksum, load.Keys}
	l.stepWithin(mostFrozen - time.Duration(l.nowNano-src.frozenNano))
	return err
}

func (src *source) read(limitBytes int) (walked bool, err error) {
	before := len(src.stream)
	src.stream, walked, err = src.export.Read(src.stream, limitBytes)
	src.checksum = crc32.Update(src.checksum, castagnoli, src.stream[before:])
	src.peakBytes = max(src.peakBytes, len(src.stream))
	return walked, err
}

// endSource also thaws the slots.
func (l *leader) endSource() {
	l.source.export.Close()
	l.o.Host.Discarded(l.source.peakBytes)
	l.source = nil
}

// flush sends what fits into the window. If the target has confirmed nothing for a while, it sends all that again.
func (l *leader) flush(src *source) {
	if l.passed(src.repeatNano, repeatTicks) {
		src.sentBytes, src.sealSent, src.repeatNano = 0, false, l.nowNano
	}
	for src.sentBytes < l.sizes.windowBytes && (src.sentBytes < len(src.stream) || src.seal != nil && !src.sealSent) {
		end := min(src.sentBytes+l.sizes.messageBytes, len(src.stream))
		m := message{Kind: kindRecords, Move: src.Move, Offset: src.confirmed + int64(src.sentBytes), data: src.stream[src.sentBytes:end]}
		m.Fence = src.export.Fence()
		if end == len(src.stream) {
			m.Seal, src.sealSent = src.seal, src.seal != nil
		}
		l.send(src.To, src.bus, m)
		src.sentBytes = end
	}
}

// cancel ends a move that is not decided.
func (l *leader) cancel(why error) {
	src := l.source
	l.thaw(src)
	l.endSource()
	l.o.Logf("Slots %v stay in this group: %v", src.Slots, why)
	l.send(src.To, l.state().Group(src.To).Contact().Bus, message{Kind: kindNo, Move: src.Move})
	l.finish(src.order, 0, why)
}

func (l *leader) receiveAsSource(m *message) {
	src := l.source
	if src == nil || src.ID != m.Move.ID {
		l.giveVerdict(m)
		return
	}
	target := l.state().Group(src.To)
	switch {
	case l.o.Engine.DirGone():
		l.cancel(errDirGone)
	case m.Kind == kindAbort && m.Final:
		l.cancel(refused("%v refuses the slots: %s", target, m.Reason))
	case m.Kind == kindAbort:
		l.cancel(failed("%v does not take the slots now: %s", target, m.Reason))
	case m.TMilli > l.nowMilli+mostSkewMilli || m.TMilli < src.beganT-mostSkewMilli:
		l.cancel(refused(slotmap.ClockRefusal+"%v differs by %d ms from that of this group, and at most %d are allowed. Set the clocks",
			target, m.TMilli-l.nowMilli, mostSkewMilli))
	case m.Kind == kindWait:
		src.heardNano = l.nowNano
	case m.Kind == kindHave:
		src.confirm(m, l.nowNano)
	case src.seal != nil:
		l.decide(src)
	}
}

func (src *source) confirm(m *message, nowNano int64) {
	n := m.Offset - src.confirmed
	if src.bus == "" || 0 < n && n <= int64(len(src.stream)) {
		n = min(max(n, 0), int64(len(src.stream)))
		src.bus, src.heardNano, src.repeatNano = m.ReplyTo, nowNano, nowNano
		src.stream, src.confirmed, src.sentBytes = src.stream[n:], src.confirmed+n, max(src.sentBytes-int(n), 0)
	}
}

// decide is step 5. From its record on the slots are hidden, so nothing thaws them. Clients are redirected after the commit.
func (l *leader) decide(src *source) {
	s := l.state().Clone()
	for _, r := range s.Runs.Within(src.Slots) {
		if !r.Held || s.Replaced || s.Group(s.Self).Gone || s.Group(src.To).Gone {
			l.cancel(failed("the cluster has changed during the move"))
			return
		}
	}
	s.Runs = s.Runs.Edit(src.Slots, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: src.To, Epoch: src.Epoch} })
	s.Given = &slotmap.Given{
		Move: src.Move, Fence: l.store.Fence(), TMilli: max(l.nowMilli, l.o.Engine.Group().Journal.LastT()),
		FrozenMilli: src.frozenMilli, GraceUntilMilli: l.o.Host.GraceUntilMilli(),
	}
	if !l.fits(s) {
		l.cancel(refused("the disk of this group has no space for the decision"))
		return
	}
	l.exclusively(func(tx *shard.Tx) {
		if src.export.Complete() {
			l.putMoved(tx, s, 0, src.order.by, fmt.Sprintf("gave slots %v to group %v", src.Slots, src.To))
			l.endSource()
		}
	})
	if l.source != nil {
		l.cancel(failed("the keys were flushed"))
		return
	}
	l.given = telling{attempts: 1, lastNano: l.nowNano}
	l.send(src.To, src.bus, l.givenMessage())
	l.tellAll()
}

func (l *leader) givenMessage() message {
	g := l.state().Given
	m := message{Kind: kindGiven, Move: g.Move, Given: g}
	if o := l.orderOf(g.ID); o != nil {
		m.User, m.Peer = o.by.User, o.by.Peer
	}
	return m
}

// giveVerdict answers a target whose move does not run here. A leader of an earlier term knows nothing of a later move.
func (l *leader) giveVerdict(m *message) {
	id, life := m.Move.ID, l.self().Life
	switch given := l.state().Given; {
	case m.Kind == kindAbort:
	case given != nil && given.ID == id:
		l.reply(m, l.givenMessage())
	case id.Life < life || id.Life == life && id.Term <= l.term:
		l.reply(m, message{Kind: kindNo, Move: m.Move})
	}
}

// tellGiven repeats the decision, until the target has said that it knows of it and no longer waits for it.
func (l *leader) tellGiven() {
	given := l.state().Given
	if given == nil {
		return
	}
	target, theirs := l.state().Group(given.To), l.peer(given.To).state
	knows := theirs != nil && theirs.Runs.At(given.Slots.First).Epoch >= given.Epoch
	if !target.Gone && (!knows || theirs.Import != nil && theirs.Import.ID == given.ID) {
		l.repeat(&l.given, target, l.givenMessage())
		return
	}
	if !l.edit(func(s *slotmap.State) { s.Given = nil }) {
		return
	}
	o := l.orderOf(given.ID)
	switch {
	case o == nil:
	case knows && (theirs.Runs.At(given.Slots.First).Held || theirs.Runs.At(given.Slots.First).Epoch > given.Epoch):
		l.finish(o, given.Slots.Last, nil)
	default:
		l.finish(o, 0, refused("%v was restored or forgotten during the move. Run hapax cluster check", target))
	}
}
