package clusterops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// fake is groups of one node, which all know the same. Group N has the address gN:6379. It moves 1,000 slots in a second.
type fake struct {
	mu        sync.Mutex
	state     *slotmap.State
	groups    map[slotmap.ID]*fakeGroup
	strangers map[string]slotmap.Report
	// fault may answer a MOVESLOTS instead. A move goes on if its error is io.EOF.
	fault func() error
	// slow tells for how long a move runs before it fails because of its target, or 0.
	slow    func(slots slotmap.Range) time.Duration
	changes []string
}

type fakeGroup struct {
	slotmap.Report
	down      bool
	functions libraries
	users     []any
	settings  []any
	hidden    bool            // from the tool only
	lacks     []slotmap.Range // it owns them, but does not hold them
}

type libraries = map[string]string

type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// withFake runs a test on a clock of its own. Group 1 has all slots.
func withFake(t *testing.T, groups int, test func(t *testing.T, f *fake, tool *Tool)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{groups: map[slotmap.ID]*fakeGroup{}, fault: func() error { return nil }, slow: func(slotmap.Range) time.Duration { return 0 }}
		f.state = &slotmap.State{Version: slotmap.Version, Cluster: 1, Runs: slotmap.Runs{{Range: slotmap.All, Owner: 1}}}
		for _, id := range firstIDs(groups) {
			f.state.Learn(slotmap.Group{ID: id, Nodes: []slotmap.Node{{Host: fmt.Sprint("g", int(id)), Port: 6379}}})
			f.groups[id] = &fakeGroup{Leads: true, FreeMemoryBytes: -1, FreeDiskBytes: -1}
		}
		test(t, f, f.tool())
		time.Sleep(time.Hour) // for moves that nobody waits for
	})
}

func (f *fake) tool() *Tool { return &Tool{Nodes: f, Patience: time.Minute, Progress: func(string) {}} }

func (f *fake) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fake) later(d time.Duration, do func()) { time.AfterFunc(d, func() { f.locked(do) }) }

func (f *fake) give(slots slotmap.Range, to slotmap.ID) {
	epoch := f.state.Runs.Epoch() + 1
	f.state.Runs = f.state.Runs.Edit(slots, func(r slotmap.Run) slotmap.Run { return slotmap.Run{Range: r.Range, Owner: to, Epoch: epoch} })
}

func (f *fake) report(id slotmap.ID) (slotmap.Report, error) {
	g := f.groups[id]
	if g.down || g.hidden {
		return slotmap.Report{}, errors.New("connection refused")
	}
	r := g.Report
	r.State = f.state.Clone()
	r.State.Self = id
	r.State.Runs = r.State.Runs.Edit(slotmap.All, func(r slotmap.Run) slotmap.Run { r.Held = r.Owner == id; return r })
	for _, slots := range g.lacks {
		r.State.Runs = r.State.Runs.Edit(slots, func(r slotmap.Run) slotmap.Run { r.Held = false; return r })
	}
	for i, other := range r.State.Groups {
		r.State.Groups[i].Silent = f.groups[other.ID].down
	}
	return r, nil
}

func (f *fake) Groups(context.Context) (found []store.Group, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, g := range f.state.Groups {
		if !g.Gone {
			r, err := f.report(g.ID)
			found = append(found, store.Group{Group: g, Report: r, Err: err})
		}
	}
	return found, nil
}

func (f *fake) Address(n slotmap.Node) string { return n.Address() }

func idAt(address string) slotmap.ID { return slotmap.ID(address[1] - '0') }

func (f *fake) Report(_ context.Context, address string) (slotmap.Report, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r, there := f.strangers[address]; there {
		return r, nil
	}
	if f.groups[idAt(address)] == nil {
		return slotmap.Report{}, errors.New("no such host")
	}
	return f.report(idAt(address))
}

func idOf(arg any) (id slotmap.ID) {
	_ = id.UnmarshalText([]byte(arg.(string)))
	return id
}

func (f *fake) Do(ctx context.Context, address string, args ...any) (any, error) {
	self := idAt(address)
	if args[1] == "MOVESLOTS" {
		return nil, f.move(ctx, self, slotmap.Range{First: args[2].(int), Last: min(args[3].(int), args[2].(int)+999)}, idOf(args[4]))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.groups[self]
	switch args[1] {
	case "GET":
		return g.settings, nil
	case "LIST":
		if args[0] == "ACL" {
			return g.users, nil
		}
		var list []any
		for name, code := range g.functions {
			list = append(list, []any{"library_name", name, "functions", []any{}, "library_code", code})
		}
		return list, nil
	case "DUMP":
		return maps.Clone(g.functions), nil
	case "RESTORE":
		g.functions, args = args[2].(libraries), args[:2]
	case "FORGETGROUP":
		f.state.Group(idOf(args[2])).Gone = true
	case "TAKESLOTS":
		slots := slotmap.Range{First: args[2].(int), Last: args[3].(int)}
		f.give(slots, self)
		for _, g := range f.groups {
			g.lacks = slices.DeleteFunc(g.lacks, func(r slotmap.Range) bool { return r == slots })
		}
	}
	f.changes = append(f.changes, fmt.Sprint(address, args[1:]))
	return "OK", nil
}

var errHangs = errors.New("no reply ever comes")

func (f *fake) move(ctx context.Context, from slotmap.ID, slots slotmap.Range, to slotmap.ID) (err error) {
	g, ended := f.groups[from], make(chan struct{})
	var failure error
	f.locked(func() {
		switch err = f.fault(); {
		case err != nil && err != io.EOF:
		case g.Sending != nil:
			err = serverError("MOVEFAILED busy")
		case !slices.Equal(f.state.Runs.Within(slots).Of(from), []slotmap.Range{slots}):
			err = serverError("ERR not the owner")
		default:
			g.Sending = &slotmap.Progress{ID: slotmap.MoveID{From: from}, To: to, Slots: slots, SentBytes: 1}
			if wasted := f.slow(slots); wasted > 0 {
				f.later(wasted, func() {
					g.Sending, failure = nil, serverError("MOVEFAILED group 2"+slotmap.SlowTarget+"1s")
					close(ended)
				})
				return
			}
			f.later(time.Second, func() {
				f.give(slots, to)
				g.Sending, f.changes = nil, append(f.changes, "moved "+slots.String())
				close(ended)
			})
		}
	})
	if err != nil && err != errHangs {
		return err
	}
	select {
	case <-ended:
		return failure
	case <-ctx.Done():
		return ctx.Err()
	}
}

// planned does what a command does before it asks.
func planned(t *testing.T, tool *Tool, steps func(*Cluster) Steps) (*Plan, error) {
	c, err := tool.Settle(t.Context())
	if err != nil {
		return nil, err
	}
	return tool.Plan(t.Context(), c, steps(c))
}

func evenly(c *Cluster) Steps { return Rebalance(c.Map.Runs, c.IDs()) }

func mustPlan(t *testing.T, tool *Tool, steps func(*Cluster) Steps) *Plan {
	t.Helper()
	p, err := planned(t, tool, steps)
	require.NoError(t, err)
	return p
}
