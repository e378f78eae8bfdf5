package clusterops

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

var upperHalf = slotmap.Range{First: 8192, Last: 16383}

var errClocks = serverError("ERR the clock of group 2 differs by -300 ms from that of this group, and at most 250 are allowed. Set the clocks")

func TestRunOutlastsFaults(t *testing.T) {
	withFake(t, 4, func(t *testing.T, f *fake, tool *Tool) {
		faults, next := []error{serverError("MOVEFAILED no leader"), serverError("LOADING"), errClocks, io.ErrUnexpectedEOF, io.EOF}, 0
		f.fault = func() error {
			next++
			if g := f.groups[1]; next%len(faults) == 0 {
				g.down = true
				f.later(40*time.Second, func() { g.down = false }) // all outages together are longer than the patience
			}
			return faults[next%len(faults)]
		}
		moved, err := tool.Run(t.Context(), mustPlan(t, tool, evenly))
		require.NoError(t, err)
		require.Equal(t, 12288, moved)
		require.Equal(t, map[slotmap.ID]int{1: 4096, 2: 4096, 3: 4096, 4: 4096}, shares(f.state.Runs))
	})
}

func TestRunEndsWithTheCause(t *testing.T) {
	for cause, c := range map[string]struct {
		fault error
		lasts time.Duration
	}{
		"ERR the clocks differ": {serverError("ERR the clocks differ"), 0},
		"differs by 1000 ms":    {serverError("ERR the clock of group 2 differs by 1000 ms from that of this group"), 0},
		"Set the clocks":        {errClocks, time.Minute},
		"MOVEFAILED busy":       {serverError("MOVEFAILED busy"), time.Minute},
		"stands still":          {errHangs, time.Minute},
	} {
		withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
			f.later(2500*time.Millisecond, func() { f.fault = func() error { return c.fault } })
			began := time.Now()
			moved, err := tool.Run(t.Context(), mustPlan(t, tool, evenly))
			require.ErrorContains(t, err, cause)
			require.Equal(t, 3000, moved)
			require.WithinDuration(t, began.Add(3*time.Second+c.lasts), time.Now(), time.Second)
		})
	}
}

func TestASlowTargetGetsFewerSlotsAtOnce(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		var failed []int
		f.slow = func(slots slotmap.Range) time.Duration {
			if slots.Count() <= 100 {
				return 0
			}
			failed = append(failed, slots.Count())
			return 40 * time.Second // two attempts are longer than the patience
		}
		moved, err := tool.Run(t.Context(), mustPlan(t, tool, evenly))
		require.NoError(t, err)
		require.Equal(t, 8192, moved)
		require.Equal(t, []int{1000, 500, 250, 125}, failed[:4], "half of what the source has tried")
		require.Less(t, 4*len(failed), len(f.changes), "clients wait during each failure")
	})
}

func TestMovesGrowAgainAfterASlowSpell(t *testing.T) {
	for spell, ends := range map[time.Duration]bool{30 * time.Second: true, time.Hour: false} {
		withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
			began := time.Now()
			f.slow = func(slotmap.Range) time.Duration { return min(spell-time.Since(began), time.Second) }
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // single slots would take hours
			defer cancel()
			_, err := tool.Run(ctx, mustPlan(t, tool, evenly))
			if ends {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "has not moved slots 8192 to group")
			}
		})
	}
}

func TestTheSameCommandGoesOn(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		_, err := tool.Run(ctx, mustPlan(t, tool, evenly))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		p := mustPlan(t, tool, evenly)
		require.Equal(t, Steps{{slotmap.Range{First: 11192, Last: 16383}, 1, 2}}, p.Steps, "the third move was awaited")
		_, err = tool.Run(t.Context(), p)
		require.NoError(t, err)
		require.Equal(t, []slotmap.Range{upperHalf}, f.state.Runs.Of(2))
	})
}

func TestAMoveThatAdvancesHasNoTimeLimit(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		for i := range 60 {
			f.later(time.Duration(i)*10*time.Second, func() { f.groups[1].Sending = &slotmap.Progress{SentBytes: int64(i) << 20} })
		}
		f.later(10*time.Minute, func() { f.groups[1].Sending = nil })
		time.Sleep(time.Second)
		mustPlan(t, tool, evenly)
	})
}

func TestRunWaitsUntilTheTargetServes(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		p := mustPlan(t, tool, evenly)
		f.groups[2].lacks = []slotmap.Range{{First: 16383, Last: 16383}}
		_, err := tool.Run(t.Context(), p)
		require.ErrorContains(t, err, "has not taken all of the slots")
	})
}

func TestTwoToolsAtOnce(t *testing.T) {
	withFake(t, 3, func(t *testing.T, f *fake, tool *Tool) {
		var both sync.WaitGroup
		for _, p := range []*Plan{mustPlan(t, tool, evenly), mustPlan(t, tool, evenly)} {
			both.Go(func() {
				if _, err := f.tool().Run(t.Context(), p); err != nil {
					t.Errorf("the same plan twice: %v", err)
				}
			})
		}
		both.Wait()
	})
	for _, elsewhere := range []slotmap.ID{1, 3} {
		withFake(t, 3, func(t *testing.T, f *fake, tool *Tool) {
			p := mustPlan(t, tool, func(c *Cluster) Steps { return Move(c.Map.Runs, []slotmap.Range{upperHalf}, 2) })
			f.later(1500*time.Millisecond, func() { f.give(slotmap.Range{First: 8200, Last: 8200}, elsewhere) })
			_, err := tool.Run(t.Context(), p)
			require.ErrorContains(t, err, "slots 8200 have gone to group "+elsewhere.String())
		})
	}
}

func TestRefusalsBeforeAnythingMoves(t *testing.T) {
	for cause, spoil := range map[string]func(source, last *fakeGroup){
		"g3:6379 does not answer: connection refused": func(_, last *fakeGroup) { last.down = true },
		"g3:6379: it is restored":                     func(_, last *fakeGroup) { last.Problems = []string{"it is restored"} },
		"no group has slots 7":                        func(source, _ *fakeGroup) { source.lacks = []slotmap.Range{{First: 7, Last: 7}} },
		"about 1.0 MiB of memory":                     func(source, last *fakeGroup) { source.MemoryBytes, last.FreeMemoryBytes = 3<<20+300, 1e6 },
		"of disk space for its new slots":             func(source, last *fakeGroup) { source.SizeBytes, last.FreeDiskBytes = 3<<20, 0 },
		`idem-protect is "" in group`:                 func(_, last *fakeGroup) { last.settings = []any{"idem-protect", "yes"} },
		`user "shop" differs`:                         func(_, last *fakeGroup) { last.users = []any{"user shop on ~* +@all"} },
		`functions "pay" differs`: func(source, last *fakeGroup) {
			source.functions, last.functions = libraries{"pay": "new"}, libraries{"pay": "old"}
		},
	} {
		withFake(t, 3, func(t *testing.T, f *fake, tool *Tool) {
			spoil(f.groups[1], f.groups[3])
			_, err := planned(t, tool, evenly)
			require.ErrorContains(t, err, cause)
			require.ErrorAs(t, err, &Refused{})
			require.Empty(t, f.changes)
		})
	}
}

func TestAGroupWithoutFunctionsGetsThemFirst(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		f.groups[1].functions = libraries{"pay": "text"}
		p := mustPlan(t, tool, func(c *Cluster) Steps { return Move(c.Map.Runs, []slotmap.Range{{First: 0, Last: 1999}}, 2) })
		require.Empty(t, f.changes)
		_, err := tool.Run(t.Context(), p)
		require.NoError(t, err)
		require.Equal(t, []string{"g2:6379[RESTORE]", "moved 0-999", "moved 1000-1999"}, f.changes)
	})
}

func TestDrainEndsWhenTheLeftoversAreGone(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		f.groups[2].Leftovers = 5
		for i := range 5 {
			f.later(time.Duration(i+1)*50*time.Second, func() { f.groups[2].Leftovers-- })
		}
		require.NoError(t, tool.AwaitEmpty(t.Context(), []slotmap.ID{2}))
		require.Zero(t, f.groups[2].Leftovers)
		require.ErrorContains(t, tool.AwaitEmpty(t.Context(), []slotmap.ID{1}), "has got slots")
	})
}

func TestCheckAsksAgain(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		f.groups[1].lacks = []slotmap.Range{upperHalf}
		_, found, err := tool.Check(t.Context())
		require.NoError(t, err)
		require.Equal(t, []slotmap.Range{upperHalf}, found.Lost)
		f.later(time.Second, func() { f.groups[1].lacks = nil })
		_, found, err = tool.Check(t.Context())
		require.NoError(t, err)
		require.Equal(t, Findings{}, found)
	})
}

func TestNamesOfGroups(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		alias, _ := f.report(2)
		other := &slotmap.State{Cluster: 9, Self: 9}
		f.strangers = map[string]slotmap.Report{
			"alias:6379": alias, "other:6379": {State: other}, "new:6379": {State: other, Joining: true, Problems: []string{"another secret"}},
		}
		c, err := tool.Survey(t.Context())
		require.NoError(t, err)
		ids, err := tool.Find(t.Context(), c, "g2:6379", "g2", "alias", "0000000000000002", "g1")
		require.NoError(t, err)
		require.Equal(t, []slotmap.ID{2, 1}, ids)
		for name, cause := range map[string]string{"new": "another secret", "other": "another cluster", "g7": "no such host", "0000000000000007": "not the id"} {
			_, err := tool.Find(t.Context(), c, name)
			require.ErrorIs(t, err, ErrNoGroup)
			require.ErrorContains(t, err, cause)
		}
	})
}

func TestForget(t *testing.T) {
	const second = "FORGETGROUP 0000000000000002"
	full := func(f *fake) { f.give(upperHalf, 2) }
	lost := func(f *fake) { full(f); f.groups[2].down = true }
	restarted := func(r slotmap.Report) func(*fake) {
		r.State = slotmap.Sole(slotmap.Group{ID: 9})
		return func(f *fake) { lost(f); f.strangers = map[string]slotmap.Report{"g2:6379": r} }
	}
	for name, c := range map[string]struct {
		prepare func(*fake)
		groups  []slotmap.ID
		lose    bool
		refusal string
		changes []string
	}{
		"drained":                        {func(*fake) {}, []slotmap.ID{2}, false, "", []string{"g2:6379[" + second + "]"}},
		"drained, and down":              {func(f *fake) { f.groups[2].down = true }, []slotmap.ID{2}, false, "", []string{"g3:6379[" + second + "]"}},
		"with leftovers":                 {func(f *fake) { f.groups[2].Leftovers = 3 }, []slotmap.ID{2}, false, "yet to drop 3 keys", nil},
		"alive with slots":               {full, []slotmap.ID{2}, true, "hapax cluster drain", nil},
		"lost":                           {lost, []slotmap.ID{2}, false, "--lose-slots", nil},
		"only cut off from the tool":     {func(f *fake) { full(f); f.groups[2].hidden = true }, []slotmap.ID{2}, true, "so it is not lost", nil},
		"another is down":                {func(f *fake) { lost(f); f.groups[3].down = true }, []slotmap.ID{2}, true, "name both", nil},
		"all":                            {func(*fake) {}, firstIDs(3), true, "must stay", nil},
		"restarted empty":                {restarted(slotmap.Report{}), []slotmap.ID{2}, true, "is still running", nil},
		"restarted with an early backup": {restarted(slotmap.Report{Joining: true, Keys: 1}), []slotmap.ID{2}, true, "is still running", nil},
		"restarted empty, with cluster-join": {restarted(slotmap.Report{Joining: true}), []slotmap.ID{2}, true, "",
			[]string{"g3:6379[" + second + " LOSESLOTS]", "g3:6379[TAKESLOTS 8192 16383]"}},
		"lost, with the flag": {lost, []slotmap.ID{2}, true, "",
			[]string{"g3:6379[" + second + " LOSESLOTS]", "g3:6379[TAKESLOTS 8192 16383]"}},
		"interrupted": {func(f *fake) { lost(f); f.state.Group(2).Gone = true }, []slotmap.ID{2}, true, "", []string{"g3:6379[TAKESLOTS 8192 16383]"}},
		"after a restore": {func(f *fake) { full(f); f.groups[2].lacks, f.groups[1].Leftovers = []slotmap.Range{upperHalf}, 7 }, nil, true, "",
			[]string{"g1:6379[TAKESLOTS 8192 16383]"}},
		"lost for a moment": {func(f *fake) {
			f.groups[1].lacks = []slotmap.Range{upperHalf}
			f.later(time.Second, func() { f.groups[1].lacks = nil })
		}, nil, true, "", nil},
	} {
		withFake(t, 3, func(t *testing.T, f *fake, tool *Tool) {
			c.prepare(f)
			_, removal, err := tool.PlanRemoval(t.Context(), c.groups, c.lose, 0)
			if c.refusal != "" {
				require.ErrorContains(t, err, c.refusal, name)
				require.ErrorAs(t, err, &Refused{}, name)
				return
			}
			require.NoError(t, err, name)
			require.NoError(t, tool.Remove(t.Context(), removal), name)
			require.Equal(t, c.changes, f.changes, name)
		})
	}
}

func TestForgetLooksAgainAfterTheQuestion(t *testing.T) {
	withFake(t, 2, func(t *testing.T, f *fake, tool *Tool) {
		f.give(upperHalf, 2)
		f.groups[2].down = true
		_, removal, err := tool.PlanRemoval(t.Context(), []slotmap.ID{2}, true, 0)
		require.NoError(t, err)
		f.strangers = map[string]slotmap.Report{"g2:6379": {State: slotmap.Sole(slotmap.Group{ID: 9})}}
		require.ErrorContains(t, tool.Remove(t.Context(), removal), "is still running")
		require.Empty(t, f.changes)
	})
}
