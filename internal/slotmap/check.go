package slotmap

import "fmt"

// Findings is what Check has found. Without any, the groups serve each slot exactly once, as soon as they have talked.
type Findings struct {
	Merged   *State  // all that the groups know together. Only Groups and Runs mean something
	Missing  []Group // they were not forgotten, but no State is theirs
	Lost     []Run   // their owner was forgotten, or its State lacks them
	Problems []string
}

// Check compares the States of running groups, or those in a set of backups. It needs one State at least.
//
// Running groups must be asked again before a finding counts, because slots may move between two answers.
func Check(states []*State) (f Findings) {
	f.Merged = states[0].Clone()
	byID := map[ID]*State{}
	for _, s := range states {
		switch {
		case s.Cluster != f.Merged.Cluster:
			f.problem("group %v belongs to cluster %v, but group %v to cluster %v", s.Self, s.Cluster, f.Merged.Self, f.Merged.Cluster)
		case byID[s.Self] != nil:
			f.problem("group %v is there twice", s.Self)
		default:
			byID[s.Self] = s
			f.Merged.Merge(s)
		}
	}
	for _, g := range f.Merged.Groups {
		if !g.Gone && byID[g.ID] == nil {
			f.Missing = append(f.Missing, g)
			f.problem("%v is missing. It owns %d slots", &g, Count(f.Merged.Runs.Of(g.ID)))
		}
	}
	for _, r := range f.Merged.Runs {
		f.checkRun(r, byID)
	}
	return f
}

func (f *Findings) problem(format string, args ...any) {
	f.Problems = append(f.Problems, fmt.Sprintf(format, args...))
}

func (f *Findings) checkRun(r Run, byID map[ID]*State) {
	owner, state := f.Merged.Group(r.Owner), byID[r.Owner]
	if owner.Gone {
		f.Lost = append(f.Lost, r)
		f.problem("no group has slots %v: their owner, group %v, was forgotten", r.Range, r.Owner)
		return
	}
	if state == nil {
		return
	}
	for _, lacking := range state.Runs.Within(r.Range).Where(func(own Run) bool { return !own.Held || own.Epoch != r.Epoch }) {
		if !willTake(state, byID, lacking, r.Epoch) {
			f.Lost = append(f.Lost, Run{Range: lacking, Owner: r.Owner, Epoch: r.Epoch})
			f.problem("no group has slots %v: they were given to %v, whose data is from before that move", lacking, owner)
		}
	}
}

// willTake tells whether the target has all keys of the slots, and the source can still tell it of the decision.
func willTake(target *State, byID map[ID]*State, slots Range, epoch uint64) bool {
	in := target.Import
	if in == nil || !in.Ready || in.Epoch != epoch || !in.Slots.Has(slots.First) || !in.Slots.Has(slots.Last) {
		return false
	}
	source := byID[in.ID.From]
	return source != nil && source.Given != nil && source.Given.Move == in.Move
}
