package groups

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// An empty group cannot tell by itself whether it is new or has lost its data. So if cluster-join names all groups, a
// cluster is founded only when each of them has just answered that it is in none. No timeout replaces an answer.
// The founder is the only group with keys, or the first named if none has any. Its first map has all the others.

// probe asks a node in cluster-join whether its group is in a cluster. The answer repeats it.
type probe struct {
	Bus      string `json:"bus"`
	Term     uint64 `json:"term"`      // of the leader that asks
	SentNano int64  `json:"sent_nano"` // by its monotonic clock
}

// candidacy is what a group that is in no cluster says about its claim to found one.
type candidacy struct {
	HasData    bool     `json:"has_data,omitempty"`
	NamedFirst bool     `json:"named_first,omitempty"`
	Seeds      []string `json:"seeds,omitempty"`
}

const probeTicks = 10 // between two probes to a node

// hasData tells whether a group that has not joined has keys, or may get some at any moment.
func (l *leader) hasData() bool { return l.store.HasKeys() || !l.waits(&l.view) }

// mayFound tells whether this group is the founder, unless an answer says otherwise.
func (l *leader) mayFound() bool {
	join := l.o.Network.Join()
	return join.NamesAll() && !l.drill() && (join.NamedFirst() || l.hasData())
}

func (l *leader) probeSeeds() {
	if l.due(&l.joining.probed, probeTicks) {
		for _, bus := range l.seeds() {
			l.send(0, bus, message{Kind: kindProbe, Probe: &probe{Bus: bus, Term: l.term, SentNano: l.nowNano}})
		}
	}
}

func (l *leader) answerProbe(m *message) {
	if l.state() != nil {
		l.reply(m, message{Kind: kindTell})
		return
	}
	join := l.o.Network.Join()
	answer := message{
		Kind: kindUnjoined, Probe: m.Probe, Group: new(l.description(&l.view, slotmap.ID(l.view.ID))),
		Candidacy: &candidacy{HasData: l.hasData(), NamedFirst: join.NamedFirst(), Seeds: join.Seeds},
	}
	if err := l.obstacle(); err != nil {
		answer.Reason = err.Error()
	}
	l.reply(m, answer)
}

func (l *leader) noteAnswer(m *message) {
	if m.To == slotmap.ID(l.view.ID) && m.Probe.Term == l.term && slices.Contains(l.seeds(), m.Probe.Bus) {
		l.joining.answers[m.Probe.Bus] = m
	}
}

// census returns the current answers of other groups, and the nodes in cluster-join that have given none. An old answer
// proves nothing, because that group may have been restored since.
func (l *leader) census() (answers []*message, silent []string) {
	for _, bus := range l.seeds() {
		switch m := l.joining.answers[bus]; {
		case m == nil || l.passed(m.Probe.SentNano, patienceTicks):
			silent = append(silent, bus)
		case m.From != slotmap.ID(l.view.ID): // cluster-join may have another name for a node of this group
			answers = append(answers, m)
		}
	}
	return answers, slices.DeleteFunc(silent, func(bus string) bool { // a leader answers for all its nodes
		return slices.ContainsFunc(answers, func(m *message) bool { return hasNodeAt(m.Group, bus) })
	})
}

// conflict returns why no cluster can be founded with the group that has given this answer, or nil.
func (l *leader) conflict(m *message) error {
	join, own := l.o.Network.Join(), l.description(&l.view, 0)
	answers, _ := l.census()
	unknown := slices.IndexFunc(m.Candidacy.Seeds, func(bus string) bool {
		return !slices.Contains(join.Named, bus) && !hasNodeAt(&own, bus) &&
			!slices.ContainsFunc(answers, func(other *message) bool { return hasNodeAt(other.Group, bus) })
	})
	switch {
	case m.Reason != "":
		return fmt.Errorf("in %v, %s", m.Group, m.Reason)
	case m.Candidacy.HasData && l.hasData():
		return fmt.Errorf("both this group and %v have keys or are serving. Start one of them with empty directories, and give it the same cluster-join", m.Group)
	case unknown >= 0:
		return fmt.Errorf("%v also names the cluster port %s. Give all nodes the same cluster-join", m.Group, m.Candidacy.Seeds[unknown])
	case m.Candidacy.NamedFirst && !m.Candidacy.HasData && !l.hasData():
		return fmt.Errorf("both this group and %v name themselves first. Give all nodes the same cluster-join", m.Group)
	}
	return nil
}

// firstMap returns the map with which this group founds the cluster. It returns nil without an error while answers are
// missing, or if another group is the founder.
func (l *leader) firstMap() (*slotmap.State, error) {
	answers, silent := l.census()
	if len(silent) > 0 {
		return nil, nil
	}
	s := l.soleState(&l.view)
	for _, m := range answers {
		if err := l.conflict(m); err != nil || m.Candidacy.HasData {
			return nil, err
		}
		if s.Group(m.From) != nil {
			continue
		}
		if err := mayAdmit(s, m.Group); err != nil {
			return nil, err
		}
		s.Learn(*m.Group)
	}
	if !s.Joined() {
		return nil, fmt.Errorf("%s in cluster-join is this group itself. Write its nodes as in cluster-nodes", strings.Join(l.seeds(), ", "))
	}
	return s, nil
}

func (l *leader) found() {
	if l.obstacle() != nil {
		return
	}
	s, _ := l.firstMap() // joinProblems reports the error
	switch {
	case s != nil:
		if l.restoredAlone(&l.view) {
			l.o.Host.Missed(0, 0)
		}
		if l.putFirst(s) {
			l.later(func() {
				l.o.Logf("This group has founded cluster %v of %d groups, and has all slots", s.Cluster, len(s.Groups))
			})
		}
	case l.store.Ownership() == nil && !l.view.Joins && l.joining.expectedBy == "":
		l.put(l.soleState(&l.view)) // so that it goes on serving when its last key has expired
	}
}
