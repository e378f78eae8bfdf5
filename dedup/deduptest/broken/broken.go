// Package broken has stores that are wrong on purpose, each in one way. They show that the checks
// of package deduptest find what they are for. Each fault names exactly the checks that find it,
// and for each check there is a fault that no other check finds. Use them only in tests.
package broken

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/dedup/deduptest"
)

// Fault is one way in which a store can be wrong.
type Fault struct {
	Name  string
	What  string   // what the store does wrong
	Trips []string // the checks that find it, in the order of deduptest.Checks

	fault fault
}

// Faults returns all faults.
func Faults() []Fault {
	all := make([]Fault, len(faults))
	for i, f := range faults {
		all[i] = Fault{Name: f.name, What: f.what, Trips: strings.Fields(f.fails), fault: f}
	}
	return all
}

// Harness returns a harness for stores with this fault. The zero Fault gives correct stores.
func (f Fault) Harness() deduptest.Harness {
	waited := new(atomic.Int64)
	open := func(down bool) (dedup.Store, error) {
		return &store{fault: f.fault, waited: waited, rows: map[string]*row{}, down: down}, nil
	}
	return deduptest.Harness{
		Open: func(context.Context) (dedup.Store, error) { return open(false) },
		Reopen: func(_ context.Context, old dedup.Store) (dedup.Store, error) {
			s := old.(*store)
			s.mu.Lock()
			defer s.mu.Unlock()
			for key := range s.rows {
				s.decide(&call{op: reopen, key: key})
			}
			return s, nil
		},
		Broken: func(context.Context) (dedup.Store, error) { return open(true) },
		Lease:  lease, Retention: retention,
		Wait: func(d time.Duration) { waited.Add(int64(d)) },
	}
}
