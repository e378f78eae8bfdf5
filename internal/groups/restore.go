package groups

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// A restored group may hold slots that it has given away since its backup. So it begins a new life, and serves nothing
// until every other group has logged that life and has answered. Each answer has the higher epochs that the group
// yields to. And from then on the others ignore the messages of its former life, so no decision of that one takes effect later.

// beginRestore edits s, whose consensus was another one.
func (l *leader) beginRestore(s *slotmap.State) {
	self := s.Group(s.Self)
	// The backup does not know of earlier restores from it, but they were at an earlier time.
	self.Life = max(self.Life+1, l.nowMilli)
	s.Consensus, s.Restored = slotmap.ID(l.view.ID), true
	for i := range s.Groups {
		s.Groups[i].Silent = !s.Groups[i].Located()
	}
}

// unanswered returns the groups that a restored one waits for. A drill waits only for the groups that it has heard of.
func (l *leader) unanswered() []slotmap.Group {
	return slices.DeleteFunc(l.state().Peers(), func(g slotmap.Group) bool { return l.knowsOfUs(g.ID) })
}

func (l *leader) endRestore() {
	if !l.state().Restored {
		return
	}
	if len(l.unanswered()) > 0 {
		l.askSeeds()
		return
	}
	if !l.passed(l.sinceNano, patienceTicks) { // a group that has joined after the backup gets the time to ask
		return
	}
	l.o.Host.Missed(0, 0)
	if l.edit(func(s *slotmap.State) { s.Restored = false }) {
		held := slotmap.Count(l.state().Runs.Held())
		l.later(func() { l.o.Logf("All groups know of the restore. This one serves %d slots", held) })
		l.tellAll()
	}
}

// acceptsLife refuses a restored group while its former life still answers. It may be a copy for a test.
func (l *leader) acceptsLife(m *message, known *slotmap.Group) bool {
	if known == nil || m.Life == known.Life || known.Silent {
		return true
	}
	l.reply(m, message{
		Kind: kindRefuse, Reason: "it does not know yet that the original of this group has stopped", Final: l.peer(m.From).state != nil,
	})
	return false
}

// noteOriginal is called when another group refuses this one, because it has heard from the original. If that goes on,
// this is a copy, and gives up for good. Otherwise it would replace the original, and its writes, at the first outage.
func (l *leader) noteOriginal(p *peer) {
	if p.lastRefusedNano == 0 || l.passed(p.lastRefusedNano, patienceTicks) { // that group may have stood still
		p.firstRefusedNano = l.nowNano
	}
	if p.lastRefusedNano = l.nowNano; l.state().Restored && l.passed(p.firstRefusedNano, 3*(l.askTicks()+patienceTicks)) {
		l.edit(func(s *slotmap.State) { s.Replaced = true })
	}
}

// restoredAlone tells whether the data comes from a backup that knows no other groups, and has not been served since.
// Groups may have joined after that backup, and may have got slots.
func (m *Machine) restoredAlone(v *view) bool {
	o := m.store.Ownership()
	return o != nil && !o.State.Joined() && (o.State.Restored || o.State.Consensus != slotmap.ID(v.ID))
}

// listen lets such data be served if no other group calls for a while. That proves nothing if the others are down, so a
// real group with cluster-join waits for their answers instead.
func (l *leader) listen() {
	if l.joins() && !l.drill() || l.joining.expectedBy != "" || l.view.Slots && !l.passed(l.sinceNano, patienceTicks) {
		return
	}
	l.o.Host.Missed(0, 0)
	if l.put(l.soleState(&l.view)) {
		l.later(func() { l.o.Logf("No other group has called. This restored group serves all slots") })
	}
}

// wasFounder tells whether this group has a backup of the founder of another group's cluster, from before the founding.
// A backup of a standalone server or a single file has no id of a group. For those, the operator says so by restoring
// them at the founder's address, with cluster-join.
func (l *leader) wasFounder(theirs *slotmap.State) bool {
	founder, own := theirs.Group(theirs.Founder()), l.description(&l.view, 0)
	if !l.restoredAlone(&l.view) || !l.store.HasKeys() || founder == nil || founder.Gone {
		return false
	}
	return l.store.Ownership().State.Self == founder.ID || l.joins() && sharedNode(founder, &own) != nil
}

// rejoin continues as a restored founder. The backup has the keys of only those slots that have never moved.
func (l *leader) rejoin(theirs *slotmap.State) {
	s := l.adopted(theirs, theirs.Founder())
	s.Runs = s.Runs.Edit(slotmap.All, func(r slotmap.Run) slotmap.Run {
		r.Held = r.Owner == s.Self && r.Epoch == 0
		return r
	})
	was, is := s.Group(s.Self), l.description(&l.view, s.Self)
	is.Life, is.Edition = was.Life, was.Edition+1
	*was = is
	l.beginRestore(s)
	if l.putFirst(s) {
		l.later(func() {
			l.o.Logf("This backup is from before cluster %v was founded. It continues as group %v", s.Cluster, s.Self)
		})
	}
}
