package groups

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// order is a request of an operator.
type order struct {
	step    func(l *leader, o *order) // is called in each step of a leader with a map, until it calls finish
	by      shard.Witness
	outcome atomic.Pointer[outcome]

	sinceNano int64
	finished  bool
	move      *slotmap.Move // once it has begun
}

type outcome struct {
	result int
	err    error
}

// failed returns the error of an order that may succeed if it is given again, and refused that of one which will not.
func failed(format string, args ...any) error {
	return command.Error("MOVEFAILED " + command.OneLine.Replace(fmt.Sprintf(format, args...)))
}

func refused(format string, args ...any) error {
	return command.Error("ERR " + command.OneLine.Replace(fmt.Sprintf(format, args...)))
}

var (
	errNotLeader = failed("This node does not lead its group")
	errDeposed   = failed("This node has stopped leading its group. Look at CLUSTER GROUPS for the outcome")
	errDirGone   = refused("This group moves no slots, because %v. %s", vfs.ErrGone, alarm.DirectoryGoneAdvice)
)

func (o *order) end(result int, err error) { o.outcome.CompareAndSwap(nil, &outcome{result, err}) }

func (m *Machine) order(by shard.Witness, step func(l *leader, o *order)) command.Order {
	o := &order{step: step, by: by, sinceNano: m.o.Engine.Clock.MonoNano()}
	m.mu.Lock()
	m.orders = append(m.orders, o)
	m.mu.Unlock()
	m.Wake()
	return func() (bool, int, error) {
		if out := o.outcome.Load(); out != nil {
			return true, out.result, out.err
		}
		return false, 0, nil
	}
}

// finish ends an order when its records are durable, and the report shows them.
func (l *leader) finish(o *order, result int, err error) {
	if !o.finished {
		o.finished = true
		l.publish()
		l.later(func() {
			o.end(result, err)
			l.o.Host.SlotsChanged()
		})
	}
}

func (l *leader) carryOutOrders() {
	for _, o := range l.pending {
		switch s := l.state(); {
		case o.finished:
		case s == nil:
			l.finish(o, 0, refused("This group knows no other one. Start a new group with cluster-join"))
		case s.Replaced:
			l.finish(o, 0, refused("%s", replacedText))
		default:
			o.step(l, o)
		}
	}
}

// orderOf returns the order that has begun a move, or nil if that was in another term.
func (l *leader) orderOf(id slotmap.MoveID) *order {
	if i := slices.IndexFunc(l.pending, func(o *order) bool { return o.move != nil && o.move.ID == id }); i >= 0 {
		return l.pending[i]
	}
	return nil
}

// Move implements command.Groups.
func (m *Machine) Move(slots slotmap.Range, to slotmap.ID, by shard.Witness) command.Order {
	return m.order(by, func(l *leader, o *order) {
		s := l.state()
		switch target := s.Group(to); {
		case o.move != nil:
			if l.source == nil && target.Silent {
				l.finish(o, 0, failed("Slots %v are given away, and wait for their owner: %s", o.move.Slots, l.silence(target)))
			}
		case !slots.Valid():
			l.finish(o, 0, refused("Invalid slots"))
		case target == nil || target.Gone || to == s.Self:
			l.finish(o, 0, refused("The cluster has no other group %v", to))
		case l.store.Ownership().Doubted:
			l.finish(o, 0, failed("This group was restored and waits for the others, or was forgotten"))
		case l.store.Quarantined():
			l.finish(o, 0, refused("This group is in quarantine, so its slots stay. %s", quarantine.Advice))
		case l.source != nil || s.Given != nil || s.Import != nil:
			l.finish(o, 0, failed("This group takes part in another move"))
		case !s.Runs.At(slots.First).Held:
			l.finish(o, 0, refused("This group does not own slot %d", slots.First))
		case target.Silent:
			l.finish(o, 0, failed("%s", l.silence(target)))
		default:
			l.beginMove(o, s.Runs.Within(slots).Held()[0], to)
		}
	})
}

// Forget implements command.Groups.
func (m *Machine) Forget(id slotmap.ID, loseSlots bool) command.Order {
	return m.order(shard.Witness{}, func(l *leader, o *order) {
		s := l.state()
		g, slots := s.Group(id), slotmap.Count(s.Runs.Of(id))
		switch {
		case g == nil:
			l.finish(o, 0, refused("The cluster has no group %v", id))
		case g.Gone && id == s.Self: // its nodes may only be stopped when another group knows
			if others := s.Others(); len(l.unanswered()) < len(others) || len(others) == 0 {
				l.finish(o, 0, nil)
			} else if l.passed(o.sinceNano, patienceTicks) {
				l.finish(o, 0, failed("This group has left, but no other group has answered yet"))
			}
		case g.Gone:
			l.finish(o, 0, nil)
		case id != s.Self && !g.Silent:
			l.finish(o, 0, refused("%v still answers. Send this command to its leader, or stop its nodes", g))
		case slots > 0 && (id == s.Self || !loseSlots):
			l.finish(o, 0, refused("%v owns %d slots. Drain it first, or restore its backup", g, slots))
		case id == s.Self && (s.Import != nil || s.Given != nil || s.Restored):
			l.finish(o, 0, failed("This group takes part in a move, or waits for the others"))
		case l.edit(func(s *slotmap.State) { s.Group(id).Gone = true }):
			l.later(func() { l.o.Logf("The cluster has forgotten %v", g) })
			l.tellAll()
		}
	})
}

// Take implements command.Groups.
func (m *Machine) Take(slots slotmap.Range, by shard.Witness) command.Order {
	return m.order(by, func(l *leader, o *order) {
		if !slots.Valid() {
			l.finish(o, 0, refused("Invalid slots"))
			return
		}
		if l.o.Engine.DirGone() {
			l.finish(o, 0, errDirGone)
			return
		}
		if err := l.lost(slots, o.sinceNano); err != nil {
			if l.passed(o.sinceNano, l.askTicks()+patienceTicks) { // the others may not have heard everything yet
				l.finish(o, 0, refused("Slots %v cannot be taken: %v", slots, err))
			}
			return
		}
		s := l.state().Clone()
		// A move that only a lost group knows of has the next epoch, and must not win if that group is restored.
		epoch := s.Runs.Within(slots).Epoch() + 2
		s.Runs = s.Runs.Edit(slots, func(r slotmap.Run) slotmap.Run {
			return slotmap.Run{Range: r.Range, Owner: s.Self, Epoch: epoch, Held: true}
		})
		if l.fits(s) && l.exclusively(func(tx *shard.Tx) {
			l.o.Host.Missed(0, 0)
			tx.SetQuarantined(true) // the slots lack their records, so retries would run again
			l.putMoved(tx, s, 0, o.by, fmt.Sprintf("took slots %v, which no group had", slots))
		}) {
			l.tellAll()
			l.finish(o, 0, nil)
		}
	})
}

// lost returns an error unless every group has said that it knows the last move of these slots, and neither holds
// nor imports them. That cannot change by itself, but another group may have been told to take them. So only
// what has arrived since the order counts.
func (l *leader) lost(slots slotmap.Range, sinceNano int64) error {
	s := l.state()
	if l.store.Ownership().Doubted {
		return errors.New("this group was restored and waits for the others, or was forgotten")
	}
	for _, g := range append(s.Others(), *l.self()) {
		theirs := s
		if g.ID != s.Self {
			theirs = l.peer(g.ID).state
		}
		switch {
		case theirs == nil || g.Silent || g.ID != s.Self && l.peer(g.ID).heardNano <= sinceNano:
			return errors.New(l.silence(&g))
		case len(theirs.Runs.Within(slots).Held()) > 0:
			return fmt.Errorf("%v has some of them", &g)
		case theirs.Import != nil && theirs.Import.Slots.Overlaps(slots), l.outdated(theirs, slots):
			return fmt.Errorf("%v may still get them", &g)
		}
	}
	return nil
}

// outdated tells whether another state lacks something that this group knows about the owners of the slots.
func (l *leader) outdated(theirs *slotmap.State, slots slotmap.Range) bool {
	s := l.state()
	for _, r := range s.Runs.Within(slots) {
		for _, its := range theirs.Runs.Within(r.Range) {
			if its.Epoch != r.Epoch || its.Owner != r.Owner || theirs.Group(its.Owner).Gone != s.Group(r.Owner).Gone {
				return true
			}
		}
	}
	return false
}
