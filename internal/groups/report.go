package groups

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

type view = command.ClusterView

const replacedText = "This group serves nothing: the cluster has another one in its place, either the original of its backup or a restored copy. Stop its nodes"

// Standing implements command.Groups.
func (m *Machine) Standing() *command.Standing { return m.standing.Load() }

// Outside tells whether the group serves nothing because it is not in its cluster.
func (m *Machine) Outside() bool {
	v := m.o.Cluster.View()
	return m.waits(&v) || m.Standing().Refusal != nil
}

// Report implements command.Groups. That of a leader has only what is durable.
func (m *Machine) Report() (r slotmap.Report) {
	v := m.o.Cluster.View()
	waits := m.waits(&v) // before the state, because the group may join meanwhile
	if published := m.report.Load(); published != nil && v.Leads() {
		r = *published
	} else if s := m.state(); s != nil {
		r.State, r.Leftovers = s, m.store.HiddenKeys()
	} else {
		r.Leads = v.Serving
	}
	if r.State == nil {
		r.State, r.Joining = m.soleState(&v), r.Joining || waits
		r.State.Runs[0].Held = !r.Joining
	}
	r.DifferentPasswords = v.DifferentPasswords
	// The nodes compare only whether cluster-join is set, so a difference means that one lacks it.
	r.LacksJoin = len(r.State.Others()) > 0 && !r.State.Drill && (!m.joins() || slices.Contains(v.DifferentSettings, "cluster-join"))
	memory, placement := m.store.Memory(), m.store.Placement()
	r.Keys = m.store.DBStats(0).Keys
	if r.Keys > 0 {
		share := float64(r.Keys) / float64(r.Keys+m.store.HiddenKeys())
		r.SizeBytes = int64(share * float64(memory.UnpackedBytes()+placement.OnDiskBytes))
		r.MemoryBytes = int64(share * float64(memory.UsedBytes+memory.SavedBytes)) // as in shard.Load
	}
	r.FreeMemoryBytes, r.FreeDiskBytes = m.freeMemoryBytes(), m.freeDiskBytes()
	return r
}

// freeMemoryBytes and freeDiskBytes return -1 if there is no known limit.
func (m *Machine) freeMemoryBytes() int64 {
	if limit := m.o.Host.MaxMemoryBytes(); limit > 0 {
		return max(limit-m.store.UsedBytes(), 0)
	}
	return -1
}

func (m *Machine) freeDiskBytes() int64 {
	log := m.o.Engine.Log()
	if log == nil {
		return -1
	}
	if disk := log.Budget(); disk.FreeBytes != budget.Unlimited {
		return max(disk.Grant(budget.Write), 0)
	}
	return -1
}

// publish renews the report and the standing, and logs new problems.
func (l *leader) publish() {
	r, standing := &slotmap.Report{State: l.state(), Leads: true}, command.Standing{}
	logf, misplaced := l.o.Warnf, l.misplacement()
	switch {
	case misplaced != "":
		r.Problems, standing.Refusal = []string{misplaced}, command.Error("CLUSTERDOWN "+misplaced)
	case r.State == nil:
		problems, usual := l.joinProblems()
		r.Problems, r.Joining = problems, l.waits(&l.view) // this report stands until the join is durable
		if usual {
			logf = l.o.Logf
		}
	default:
		r.Problems, r.Leftovers = l.problems(), l.leftovers()
		standing.Overdue = r.State.Import != nil && r.State.Import.Ready && l.passed(l.importing().heardNano, patienceTicks)
	}
	if src := l.source; src != nil {
		r.Sending = &slotmap.Progress{Move: src.Move, Frozen: src.seal != nil, SentBytes: src.confirmed, TotalBytes: max(src.offer.SizeBytes, src.confirmed)}
	}
	l.later(func() { l.report.Store(r) })
	l.o.Network.HearPasswords(l.heardPasswords())
	if *l.standing.Load() != standing {
		l.standing.Store(&standing)
		l.o.Host.SlotsChanged()
	}
	for _, problem := range r.Problems {
		if !slices.Contains(l.warned, problem) {
			logf("%s", problem)
		}
	}
	l.warned = r.Problems
}

// problems returns those of a group that has joined.
func (l *leader) problems() (problems []string) {
	s := l.state()
	switch {
	case s.Replaced:
		return []string{replacedText}
	case l.self().Gone:
		return []string{"This group was forgotten by its cluster. Stop its nodes"}
	case s.Restored && s.Drill:
		problems = append(problems, "This drill was restored, and listens for its other groups before it serves")
	case s.Restored:
		problems = append(problems, "This group was restored, and serves nothing until all other groups have answered")
	case !l.view.Slots && !s.Alone():
		problems = append(problems, "This group serves nothing: it is one of several, and its leader lacks cluster-enabled yes")
	}
	for _, g := range s.Peers() {
		if g.Silent {
			problems = append(problems, "The "+l.silence(&g))
		}
	}
	return append(problems, l.drillProblems()...)
}
