package groups

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// A group with cluster-join serves nothing, and asks until some group has logged it as one of the cluster. Then it logs
// that group's map. A group that is asked first, and has no map, logs one in which it holds all slots.

// joining is what a leader without a map remembers.
type joining struct {
	asked   telling
	refusal string
	warned  bool // see warnOfNoSeeds

	// Another group has taken this one for the first group of its cluster.
	mistakenBy   string
	mistakenNano int64
}

// description returns this group as it is now, without Life and Edition.
func (m *Machine) description(v *view, id slotmap.ID) slotmap.Group {
	g := slotmap.Group{ID: id, Term: v.Term, Leader: slotmap.ID(v.Leader)}
	for _, n := range v.Nodes {
		g.Nodes = append(g.Nodes, slotmap.Node{ID: slotmap.ID(n.ID), Host: n.Host, Port: n.Port, TLSPort: n.TLSPort, Bus: n.Bus, Up: n.Up})
	}
	return g
}

// firstState returns the map of a group that is alone.
func (m *Machine) firstState(v *view) *slotmap.State {
	id := slotmap.ID(v.ID)
	return &slotmap.State{
		Version: slotmap.Version, Cluster: id, Self: id, Consensus: id, Groups: []slotmap.Group{m.description(v, id)},
		Runs: slotmap.Runs{{Range: slotmap.All, Owner: id, Held: !m.joins()}},
	}
}

func (m *Machine) joins() bool { return len(m.o.Network.Seeds()) > 0 }

// warnOfNoSeeds is for the first group of a cluster. Only cluster-join tells a group without data that there are others.
func (l *leader) warnOfNoSeeds() {
	if !l.joins() && !l.joining.warned && len(l.state().Others()) > 0 {
		l.joining.warned = true
		l.o.Warnf("This group is one of several. Add the nodes of another group to its cluster-join. Otherwise, if all its nodes lose their data, " +
			"they serve all slots without keys until another group reaches them, and operations can run again")
	}
}

// obstacle returns why a group without a map cannot get one, or nil.
func (l *leader) obstacle() error {
	if err := l.o.Network.Obstacle(); err != nil {
		return err
	}
	for db := range l.store.Databases() {
		switch keys := l.store.DBStats(db).Keys; {
		case keys > 0 && l.joins():
			return errors.New("it has keys, and only an empty group can join. Remove cluster-join, or start it with empty directories")
		case keys > 0 && db > 0:
			return fmt.Errorf("it has keys in database %d, and only those of database 0 can move", db)
		}
	}
	return nil
}

func (l *leader) askToJoin() {
	t := &l.joining.asked
	if !l.joins() || t.attempts > 0 && !l.passed(t.lastNano, repeatTicks) || l.obstacle() != nil {
		return
	}
	seeds := l.o.Network.Seeds()
	l.send(0, seeds[t.attempts%len(seeds)], message{Kind: kindJoin, Group: new(l.description(&l.view, slotmap.ID(l.view.ID)))})
	t.attempts, t.lastNano = t.attempts+1, l.nowNano
}

// admit takes in the group that asks to join.
func (l *leader) admit(m *message) {
	s := l.state()
	if s == nil {
		if l.joins() {
			l.refuse(m, "it has not joined a cluster itself")
			return
		}
		if err := l.obstacle(); err != nil {
			l.refuse(m, err.Error())
			return
		}
		s = l.firstState(&l.view)
	}
	if s.Group(m.Group.ID) == nil {
		if err := l.mayAdmit(s, m.Group); err != nil {
			l.refuse(m, err.Error())
			return
		}
		s = s.Clone()
		if s.Learn(*m.Group); !l.put(s) {
			return
		}
		l.later(func() { l.o.Logf("The cluster has a new %v", m.Group) })
		l.tellAll()
	}
	l.reply(m, message{Kind: kindTell})
}

func (l *leader) mayAdmit(s *slotmap.State, g *slotmap.Group) error {
	switch {
	case s.Restored || s.Replaced || s.Group(s.Self).Gone || l.joining.mistakenBy != "":
		return errors.New("it was restored, replaced or forgotten")
	case len(s.Others())+1 >= slotmap.MaxGroups:
		return fmt.Errorf("the cluster has %d groups, which is the limit", slotmap.MaxGroups)
	}
	for _, known := range s.Groups {
		for _, n := range known.Nodes {
			if !known.Gone && slices.ContainsFunc(g.Nodes, func(its slotmap.Node) bool { return its.Bus == n.Bus }) {
				return fmt.Errorf("%s is a node of group %v. If that has lost its data, restore its backup, or remove it with hapax cluster forget", n.Address(), known.ID)
			}
		}
	}
	return nil
}

func (l *leader) receiveWithoutMap(m *message) {
	id := slotmap.ID(l.view.ID)
	switch {
	case m.state == nil:
	case m.To == id && m.state.Group(id) != nil && l.joins() && l.obstacle() == nil:
		s := m.state.Clone()
		s.Self, s.Consensus, s.Restored, s.Replaced, s.Import, s.Given = id, id, false, false, nil, nil
		s.Runs = s.Runs.Edit(slotmap.All, func(r slotmap.Run) slotmap.Run { r.Held = false; return r })
		for i := range s.Groups {
			s.Groups[i].Silent = false
		}
		if l.put(s) {
			l.later(func() { l.o.Logf("This group has joined cluster %v as group %v. It has no slots yet", s.Cluster, id) })
			l.tellAll()
		}
	default:
		// This may be a backup from before the first join, or an empty store in its place. Both believe that they have all slots.
		if !l.joins() && (m.To == m.Cluster || m.To == id) {
			l.joining.mistakenBy, l.joining.mistakenNano = m.state.Group(m.From).String(), l.nowNano
		}
		l.refuse(m, "the node at that address knows no other groups. It has lost its data, or has a backup from before the join")
	}
}

// joinProblems returns why a group without a map serves nothing.
func (l *leader) joinProblems() (problems []string) {
	j := &l.joining
	if l.passed(j.mistakenNano, 3*patienceTicks) {
		j.mistakenBy = ""
	}
	if j.mistakenBy != "" {
		return []string{"This group serves nothing, because " + j.mistakenBy + " expects a group of its cluster here, but this data knows no other groups. " +
			"Restore a backup from after the join, or stop that cluster"}
	}
	if !l.joins() {
		return nil
	}
	const cannot = "This group cannot join: "
	if err := l.obstacle(); err != nil {
		return []string{cannot + err.Error()}
	}
	if j.refusal != "" {
		return []string{cannot + "the group in cluster-join refuses, because " + j.refusal}
	}
	for _, bus := range l.o.Network.Seeds() {
		if err := l.o.Network.Unreachable(bus); errors.Is(err, syscall.ECONNREFUSED) {
			problems = append(problems, fmt.Sprintf("%snothing listens on the cluster port %s. That node must run, and have cluster-nodes even if it is alone", cannot, bus))
		} else if err != nil {
			problems = append(problems, fmt.Sprintf("%s%s: %v", cannot, bus, err))
		}
	}
	return problems
}
