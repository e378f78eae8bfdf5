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
		s.Groups[i].Silent = false
	}
}

// unanswered returns the groups that a restored one waits for.
func (l *leader) unanswered() []slotmap.Group {
	return slices.DeleteFunc(l.state().Others(), func(g slotmap.Group) bool { return l.knowsOfUs(g.ID) })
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
