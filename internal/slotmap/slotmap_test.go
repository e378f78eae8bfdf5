package slotmap

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// three returns the State of one of three groups, of which the first has all slots.
func three(self ID) *State {
	s := &State{Version: Version, Cluster: 1, Self: self, Runs: Runs{{Range: All, Owner: 1, Held: self == 1}}}
	for id := range ID(3) {
		s.Learn(Group{ID: id + 1, Nodes: []Node{{ID: 7, Host: "h", Port: int(id + 1)}}})
	}
	return s
}

// give notes a move in s.
func give(s *State, slots Range, to ID, epoch uint64) *State {
	s.Runs = s.Runs.Edit(slots, func(r Run) Run { return Run{r.Range, to, epoch, to == s.Self} })
	return s
}

func TestMergeKeepsTheHighestEpochInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		states := []*State{three(1), three(2), three(3)}
		for _, s := range states {
			for range rnd.IntN(5) {
				first := rnd.IntN(Slots)
				give(s, Range{first, first + rnd.IntN(Slots-first)}, ID(1+rnd.IntN(3)), uint64(1+rnd.IntN(4)))
			}
		}
		a, b := states[0].Clone(), states[0].Clone()
		a.Merge(states[1])
		a.Merge(states[2])
		b.Merge(states[2])
		b.Merge(states[1])
		require.NoError(t, a.Validate())
		require.Equal(t, a, b)
		for _, r := range a.Runs {
			own := states[0].Runs.At(r.First)
			require.Equal(t, max(own.Epoch, states[1].Runs.At(r.First).Epoch, states[2].Runs.At(r.First).Epoch), r.Epoch)
			require.Equal(t, own.Held && own.Epoch == r.Epoch && own.Owner == r.Owner, r.Held, "no message makes it hold a slot")
		}
	}
}

func TestForgottenGroupNeverComesBack(t *testing.T) {
	s, later := three(1), *three(2).Group(2)
	s.Group(2).Gone = true
	later.Life = 9
	s.Learn(later)
	require.True(t, s.Group(2).Gone)
	require.Len(t, s.Others(), 1)
}

func TestCheck(t *testing.T) {
	moved := Range{10, 19}
	move := Move{ID: MoveID{From: 1, Count: 1}, To: 2, Slots: moved, Epoch: 1}
	after := func(self ID) *State { return give(three(self), moved, 2, 1) }
	decided, ready, forgot := after(1), three(2), after(1)
	decided.Given, ready.Import, forgot.Group(2).Gone = &Given{Move: move}, &Import{move, true}, true
	for name, c := range map[string]struct {
		states  []*State
		problem string
		lost    bool
	}{
		"all after a move":         {[]*State{after(1), after(2), three(3)}, "", false},
		"the source from before":   {[]*State{three(1), after(2), three(3)}, "", false},
		"in the hand-over":         {[]*State{decided, ready, three(3)}, "", false},
		"the target from before":   {[]*State{after(1), three(2), three(3)}, "no group has slots 10-19", true},
		"only a third one knows":   {[]*State{three(1), three(2), after(3)}, "no group has slots 10-19", true},
		"the decision is not kept": {[]*State{after(1), ready, three(3)}, "no group has slots 10-19", true},
		"a forgotten owner":        {[]*State{forgot, three(3)}, "was forgotten", true},
		"one is missing":           {[]*State{after(1), three(3)}, "group 0000000000000002 at h:2 is missing. It owns 10 slots", false},
		"one is there twice":       {[]*State{three(1), three(2), three(3), three(3)}, "is there twice", false},
	} {
		f := Check(c.states)
		require.Contains(t, strings.Join(f.Problems, "\n"), c.problem, name)
		require.Equal(t, c.problem == "", len(f.Problems) == 0, name)
		require.Equal(t, c.lost, len(f.Lost) == 1 && f.Lost[0].Range == moved, name)
	}
}

func TestDecodeRefuses(t *testing.T) {
	text := string(give(three(1), Range{10, 19}, 2, 1).Encode())
	s, err := Decode([]byte(text))
	require.NoError(t, err)
	require.Equal(t, text, string(s.Encode()))
	for old, broken := range map[string]string{
		`"version":1`: `"version":2`, `"first":10`: `"first":11`, `"last":16383`: `"last":16384`, `"groups":`: `"groups":7,"x":`,
		`"owner":"0000000000000002"`: `"owner":"0000000000000004"`, `"epoch":1`: `"epoch":1,"held":true`, `"self":"0`: `"self":"x`,
	} {
		require.Contains(t, text, old)
		_, err := Decode([]byte(strings.Replace(text, old, broken, 1)))
		require.Error(t, err, broken)
	}
}
