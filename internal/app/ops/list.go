package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/clientkit/leader"
)

// Progress is the state of a search after one of its steps.
type Progress struct {
	Percent int         // an estimate, below 100
	Total   int         // of operations found so far
	New     []Operation // found in this step
}

// List returns the open operations, the oldest first. If report is not nil, List calls it after each
// step, one call at a time. If the search fails or ctx ends, List returns what it has found, and the error.
func List(ctx context.Context, c Store, f Filter, report func(Progress)) ([]Operation, error) {
	s := &Search{Filter: f, report: report, Wants: func(o Operation) bool { return o.State.Open() && f.fits(o) }}
	return s.run(ctx, c)
}

func (s *Search) run(ctx context.Context, c Store) ([]Operation, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s.stop, s.found = stop, map[string]Operation{}
	wants := s.Wants
	s.Wants = func(o Operation) bool { return !s.Skips(o.Key) && wants(o) }
	c.Scan(ctx, s)
	s.dropOlder()
	return slices.SortedFunc(maps.Values(s.found), olderFirst), context.Cause(ctx)
}

// Search is one scan of a whole store. It finds no record for which Look returns ErrNoOperation.
type Search struct {
	Filter
	Ended bool // it also reads operations that have ended, but none of the secrets and results of DEDUP
	Wants func(Operation) bool
	// Sieve, if set, lets a store leave out records before Wants sees them. It needs Ended, and excludes Older.
	Sieve *Sieve
	// ToleratesDenied, if set, selects the keys that the user need not be allowed to read. A forbidden one is then like a
	// damaged one: Wants gets only its key.
	ToleratesDenied func(key string) bool

	newest   int // if it is not 0, the search keeps only so many operations
	report   func(Progress)
	stop     context.CancelCauseFunc
	sawInbox atomic.Bool
	damage   atomic.Pointer[error]

	unlabelled atomic.Int64

	mu               sync.Mutex
	found            map[string]Operation // a scan may return a key twice
	scans, slotsDone int                  // of all scans together
	dropped          int                  // by dropOlder
}

func anyKey(string) bool { return true }

// Skips is true for the key of one of Hapax's own records. A store need not read such a record.
func (s *Search) Skips(key string) bool {
	if (Operation{Key: key}).Kind() == KindInbox {
		s.sawInbox.Store(true)
	}
	return checkKey(key) != nil
}

// NoteDamage takes the error for a record whose file is damaged. The store also passes its key to Add.
func (s *Search) NoteDamage(err error) { s.damage.CompareAndSwap(nil, &err) }

// olderFirst compares when two operations began. Their ages were read at different moments.
func olderFirst(a, b Operation) int {
	return cmp.Or(a.Began.Compare(b.Began), strings.Compare(a.Key, b.Key))
}

// Fail ends all scans if err is not nil. List returns the first such error.
func (s *Search) Fail(err error) {
	if err != nil {
		s.stop(err)
	}
}

// Begin counts the passes that a store is going to make, for the progress.
func (s *Search) Begin(scans int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scans += scans
}

// Add takes the operations of one step, which has covered so many hash slots.
func (s *Search) Add(operations []Operation, slotsDone int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var p Progress
	for _, o := range operations {
		if _, known := s.found[o.Key]; !known && s.Wants(o) {
			s.found[o.Key] = o
			p.New = append(p.New, o)
		}
	}
	s.slotsDone += slotsDone
	p.Percent = min(99, 100*s.slotsDone/(s.scans*leader.Slots))
	p.Total = len(s.found) + s.dropped
	if len(s.found)/2 > s.newest { // not at each step, because it sorts
		s.dropOlder()
	}
	if s.report != nil {
		s.report(p)
	}
}

// dropOlder keeps the newest operations of a search with a limit.
func (s *Search) dropOlder() {
	if s.newest == 0 || len(s.found) <= s.newest {
		return
	}
	for _, o := range slices.SortedFunc(maps.Values(s.found), newerFirst)[s.newest:] {
		delete(s.found, o.Key)
		s.dropped++
	}
}
