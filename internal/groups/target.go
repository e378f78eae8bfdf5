package groups

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// The target of a move logs that it imports, then the keys, then that it is ready. Until then it may give up at any
// time. From then on only the source's verdict ends the move, however long that takes.

// target is what a leader remembers of the import in its map.
type target struct {
	id        slotmap.MoveID
	asked     telling
	heardNano int64 // of the last progress

	// Only the leader that began the import has these.
	began         bool
	receivedBytes int64
	checksum      uint32
	fence         int64  // to which it has raised its own
	rest          []byte // received, and not applied yet
	seal          *seal
	lacks         error // why the last message was not taken

	verdict *message // a kindGiven that waits for T
}

func (l *leader) receiveAsTarget(m *message) {
	in := l.state().Import
	switch {
	case m.Kind == kindBegin && (in == nil || in.ID != m.Move.ID):
		l.beginImport(m)
	case in == nil || in.ID != m.Move.ID:
		l.answerStray(m)
	case m.Kind == kindNo:
		l.dropImport()
	case m.Kind == kindGiven && in.Ready:
		l.importing().verdict = m
	case in.Ready:
		l.reply(m, message{Kind: kindReady, Move: in.Move})
	case l.importing().began && m.Kind != kindGiven:
		l.takeRecords(m)
	}
}

// answerStray answers a message about a move that this group does not import.
func (l *leader) answerStray(m *message) {
	switch m.Kind {
	case kindGiven:
		l.reply(m, message{Kind: kindTell})
	case kindRecords:
		l.reply(m, message{Kind: kindAbort, Move: m.Move, Reason: "it has given up the import, or has another leader"})
	}
}

// importing returns the target for the import in the map.
func (l *leader) importing() *target {
	if id := l.state().Import.ID; l.target == nil || l.target.id != id {
		l.target = &target{id: id, heardNano: l.nowNano}
	}
	return l.target
}

// beginImport is step 1.
func (l *leader) beginImport(m *message) {
	s, move := l.state(), m.Move
	abort := func(final bool, reason string) {
		l.reply(m, message{Kind: kindAbort, Move: move, Reason: reason, Final: final})
	}
	var leftovers shard.Load
	if !l.exclusively(func(tx *shard.Tx) { leftovers, _ = tx.LoadOf(move.Slots, math.MaxInt64) }) {
		return
	}
	switch err := cmp.Or(differences(m.Offer.Settings, l.settings()), l.lacksSpace(m.Offer.MemoryBytes, m.Offer.SizeBytes)); {
	case l.self().Gone:
		abort(true, "it was forgotten")
	case l.o.Engine.DirGone():
		abort(true, vfs.ErrGone.Error())
	case s.Restored:
		abort(false, "it was restored, and waits for the other groups")
	case l.store.Quarantined():
		abort(true, "it is in quarantine. "+quarantine.Advice)
	case s.Import != nil || s.Given != nil || l.source != nil:
		abort(false, "it takes part in another move")
	case move.Epoch <= s.Runs.Within(move.Slots).Epoch():
		abort(false, "it knows of a later owner")
	case leftovers.Keys > 0:
		l.reply(m, message{Kind: kindWait, Move: move})
	case err != nil:
		abort(true, err.Error())
	case l.edit(func(s *slotmap.State) { s.Import = &slotmap.Import{Move: move} }):
		l.target = &target{id: move.ID, began: true, heardNano: l.nowNano, asked: telling{attempts: 1, lastNano: l.nowNano}}
		l.reply(m, message{Kind: kindHave, Move: move})
	}
}

func differences(source, own map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if theirs, has := source[name]; has && theirs != own[name] {
			return fmt.Errorf("%s must be the same in both groups, but it is %q in the source and %q in the target", name, theirs, own[name])
		}
	}
	return nil
}

// lacksSpace returns an error unless so much fits into the memory and onto the disk.
func (l *leader) lacksSpace(memoryBytes, sizeBytes int64) error {
	if free := l.freeMemoryBytes(); free >= 0 && free < memoryBytes {
		return fmt.Errorf("they need about %d bytes of memory, and maxmemory leaves %d", memoryBytes, free)
	}
	if free := l.freeDiskBytes(); free >= 0 && free < 2*sizeBytes { // in the log, and in a checkpoint or result files
		return fmt.Errorf("they need about %d bytes of disk space, and %d are free", 2*sizeBytes, free)
	}
	return nil
}

// takeRecords is step 2. A message after a gap is ignored, because the source sends again what is not confirmed.
func (l *leader) takeRecords(m *message) {
	t := l.target
	if skip := t.receivedBytes - m.Offset; m.Kind == kindRecords && 0 <= skip && skip <= int64(len(m.data)) {
		fresh := m.data[skip:]
		if t.lacks = l.lacksRoom(len(t.rest) + len(fresh)); t.lacks != nil || !l.raiseFences(t, m.Fence) {
			return
		}
		if len(fresh) > 0 {
			l.later(func() { t.heardNano = l.nowNano }) // the time that its own disk takes is no silence of the source
			t.heardNano = l.nowNano
		}
		t.rest, t.seal = append(t.rest, fresh...), cmp.Or(m.Seal, t.seal)
		t.receivedBytes, t.checksum = t.receivedBytes+int64(len(fresh)), crc32.Update(t.checksum, castagnoli, fresh)
		if !l.apply(t) {
			return
		}
	}
	t.asked = telling{attempts: 1, lastNano: l.nowNano}
	l.reply(m, l.progress())
}

// raiseFences lets imported DEDUP records move to disk. A record stays in memory while its fence is greater than that of
// its shard. The new fence is logged, because the followers need it too.
func (l *leader) raiseFences(t *target, fence int64) bool {
	return fence <= t.fence || l.fits(l.state()) && l.exclusively(func(tx *shard.Tx) {
		tx.PutSlots(l.state(), fence, "")
		t.fence = fence
	})
}

// lacksRoom is admission for imported records. They never make the group evict its own keys.
func (l *leader) lacksRoom(sizeBytes int) error {
	if free := l.freeMemoryBytes(); free >= 0 && free < int64(sizeBytes) {
		return errors.New("its memory has reached maxmemory")
	}
	if err := l.o.Engine.Group().Journal.MayGrow(2 * int64(sizeBytes)); err != nil {
		return fmt.Errorf("its disk is full: %w", err)
	}
	return nil
}

// apply applies the complete records, and does step 4 after the last one. It returns false if it has given up.
func (l *leader) apply(t *target) bool {
	var err error
	all := t.rest
	for used := 1; used > 0 && err == nil; t.rest = t.rest[used:] {
		l.transact(func(tx *shard.Tx) { used, err = tx.Import(t.rest) })
	}
	switch nextBytes := shard.FirstRecordBytes(t.rest); {
	case len(t.rest) < len(all) && len(all) > l.sizes.windowBytes:
		t.rest = append([]byte(nil), t.rest...)
		l.o.Host.Discarded(cap(all))
	case len(t.rest) < len(all):
		t.rest = append(all[:0], t.rest...)
	case nextBytes > cap(t.rest): // at once, because growing by steps takes five times the size of a large value
		t.rest = slices.Grow(t.rest, nextBytes-len(t.rest)+l.sizes.messageBytes)
	}
	if err == nil && t.seal != nil && !l.tx.Barred {
		err = l.getReady(t)
	}
	if err != nil {
		l.giveUp(err, false)
	}
	return err == nil
}

func (l *leader) getReady(t *target) (err error) {
	s := l.state().Clone()
	s.Import.Ready = true
	s.Group(s.Self).Edition++ // clients can hear of the new owner from the source, before this group does
	if !l.fits(s) {
		return errors.New("its disk is full")
	}
	l.exclusively(func(tx *shard.Tx) {
		if load, _ := tx.LoadOf(s.Import.Slots, math.MaxInt64); len(t.rest) > 0 || t.checksum != t.seal.Checksum || load.Keys < t.seal.Keys {
			err = fmt.Errorf("it has %d keys and checksum %08x, but the source has %d and %08x", load.Keys, t.checksum, t.seal.Keys, t.seal.Checksum)
			return
		}
		tx.PutSlots(s, 0, "")
		t.heardNano = l.nowNano
	})
	return err
}

// progress returns the message that says how far the import is. It also asks for the verdict.
func (l *leader) progress() message {
	in := l.state().Import
	if in.Ready {
		return message{Kind: kindReady, Move: in.Move}
	}
	return message{Kind: kindHave, Move: in.Move, Offset: l.target.receivedBytes}
}

func (l *leader) stepTarget() {
	in := l.state().Import
	if in == nil {
		return
	}
	t, source := l.importing(), l.state().Group(in.ID.From)
	switch gone := l.o.Engine.DirGone(); {
	case gone && !in.Ready:
		l.giveUp(vfs.ErrGone, true)
	case gone && t.verdict != nil: // until this group owns the slots, the source keeps its copy of the keys
	case t.verdict != nil && t.verdict.Life == source.Life:
		l.own(t.verdict)
	case source.Gone: // nobody can give the verdict. The keys stay as leftovers, for an operator who takes the slots
		l.dropImport()
	case !in.Ready && !t.began:
		l.giveUp(errors.New("it has another leader"), false)
	case !in.Ready && l.passed(t.heardNano, patienceTicks):
		l.giveUp(cmp.Or(t.lacks, errors.New("no keys have arrived for too long")), t.lacks != nil)
	default:
		l.repeat(&t.asked, source, l.progress())
	}
}

// giveUp ends an import that is not ready.
func (l *leader) giveUp(why error, final bool) {
	move := l.state().Import.Move
	l.target.began = false
	l.o.Logf("This group stops importing slots %v: %v", move.Slots, why)
	l.dropImport()
	l.send(move.ID.From, l.state().Group(move.ID.From).Contact().Bus, message{Kind: kindAbort, Move: move, Reason: why.Error(), Final: final})
}

func (l *leader) dropImport() {
	if l.edit(func(s *slotmap.State) { s.Import = nil }) {
		l.target = nil
	}
}

// own is step 6. It waits for the source's T, because clients there may have seen keys expire (I10).
func (l *leader) own(m *message) {
	given, s := m.Given, l.state().Clone()
	if l.nowMilli < given.TMilli {
		l.stepWithin(time.Duration(given.TMilli-l.nowMilli) * time.Millisecond)
		return
	}
	move := s.Import.Move
	s.Import, s.Runs = nil, s.Runs.Edit(move.Slots, func(r slotmap.Run) slotmap.Run {
		if r.Epoch > move.Epoch || r.Epoch == move.Epoch && r.Owner != s.Self { // this group was restored
			return r
		}
		return slotmap.Run{Range: r.Range, Owner: s.Self, Epoch: move.Epoch, Held: true}
	})
	if l.fits(s) && l.exclusively(func(tx *shard.Tx) {
		l.o.Host.Missed(given.FrozenMilli, given.GraceUntilMilli)
		l.putMoved(tx, s, given.Fence, m.witness(), fmt.Sprintf("took slots %v from group %v", move.Slots, move.ID.From))
	}) {
		l.o.Logf("Requests for slots %v have waited for up to %d ms", move.Slots, l.nowMilli-given.FrozenMilli)
		l.target = nil
		l.tellAll()
	}
}
