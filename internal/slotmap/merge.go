package slotmap

import (
	"cmp"
	"slices"
)

// Merge adds to s what another group knows. s stops holding the slots that have a higher epoch there.
func (s *State) Merge(other *State) {
	for _, g := range other.Groups {
		s.Learn(g)
	}
	var merged Runs
	for _, ours := range s.Runs {
		for _, theirs := range other.Runs.Within(ours.Range) {
			run := ours
			// Only operators who take lost slots in two places make equal epochs. Then all groups choose the same owner.
			if cmp.Or(cmp.Compare(theirs.Epoch, ours.Epoch), cmp.Compare(theirs.Owner, ours.Owner)) > 0 {
				run, run.Held = theirs, false
			}
			run.Range = theirs.Range
			merged = merged.add(run)
		}
	}
	s.Runs = merged
}

// Learn adds a group to s, or keeps the later of two descriptions.
func (s *State) Learn(g Group) {
	i, found := s.find(g.ID)
	if !found {
		g.Silent = false
		s.Groups = slices.Insert(s.Groups, i, g)
		return
	}
	known := &s.Groups[i]
	gone, silent := known.Gone || g.Gone, known.Silent
	if cmp.Or(cmp.Compare(g.Life, known.Life), cmp.Compare(g.Term, known.Term), cmp.Compare(g.Edition, known.Edition)) > 0 {
		*known = g
	}
	known.Gone, known.Silent = gone, silent
}

func (s *State) find(id ID) (int, bool) {
	return slices.BinarySearchFunc(s.Groups, id, func(g Group, id ID) int { return cmp.Compare(g.ID, id) })
}
