package ops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// batchWorkers is how many operations are read or resolved at a time. Their writes share the server's syncs.
const batchWorkers = 8

// ErrNotTried is the error of the operations that Apply has left alone after an interrupt, or because the store is away.
var ErrNotTried = errors.New("not tried, and not changed")

// Item is a decision about one operation of a Batch.
type Item struct {
	Operation // as it was when the batch was planned. If it was not found, only with the key
	Decision  Decision
	Line      int   // in the file of decisions, or 0
	Err       error // why it is not resolved

	request Request // names the operation if there is no key. Otherwise it has only the prefix
}

// Name returns the operation as the person has named it. It is safe to print.
func (it Item) Name() string {
	name := QuoteKey(it.Key)
	if it.Key == "" {
		name = QuoteKey(it.request.IdempotencyKey)
	}
	if it.Line != 0 {
		return fmt.Sprintf("line %d, %s", it.Line, name)
	}
	return name
}

// Batch is a plan to resolve or erase many operations. Show it before you apply it.
type Batch struct {
	Ready   []Item
	Refused []Item // these cannot be resolved now. Each has its Err
	Left    int    // rows without an outcome, or operations that the filter has found in another state
	Met     int    // operations that need no change: see Decision.IsMetBy
	// OwnColumns are the user's own columns in the file. Show them, because one may have been meant as one of ours.
	OwnColumns []string
	// Warnings name the lines of the file that may not be read as they were meant. They are safe to print.
	Warnings []string
	// Named has the operations that a file with Create says have happened, also those that need no change.
	Named []Operation

	// These say what PlanEraseCaller has seen, and leaves alone.
	Unlabelled    int64    // as in Found
	CallerNote    string   // as in Found
	OtherPrefixes []string // under which the caller has operations too, sorted

	erases bool
}

// Report learns how many operations of a batch have been handled, one call at a time. It may be nil.
type Report func(done, total int)

// PlanFilter plans d for the open operations that f selects and that have this state, by its name for people.
func PlanFilter(ctx context.Context, c Store, f Filter, state string, d Decision, report Report) (*Batch, error) {
	found, err := List(ctx, c, f, nil)
	if err != nil {
		return nil, err
	}
	var items []Item
	for _, o := range found {
		if o.State.String() == state && o.Kind() == KindOperation {
			items = append(items, Item{Operation: o, Decision: d})
		}
	}
	if err := checkEach(ctx, c, items, report); err != nil {
		return nil, err
	}
	return (&Batch{Left: len(found) - len(items)}).with(items), nil
}

// FileOptions apply to each row of a file.
type FileOptions struct {
	OwnersAreDead, Create, VerbatimKeys bool   // as in Decision
	AllHappened                         bool   // the file has no column outcome
	Prefix                              string // of the ids and requests, or empty for the default
}

// PlanFile plans the decisions in a file. If one of them does not fit its operation, it refuses the whole
// file with ErrDecision.
func PlanFile(ctx context.Context, c Store, content []byte, options FileOptions, report Report) (*Batch, error) {
	if err := checkCreator(c); options.Create && err != nil {
		return nil, err
	}
	file, err := options.read(content)
	if err == nil {
		err = checkEach(ctx, c, file.items, report)
	}
	if err != nil {
		return nil, err
	}
	var problems fileProblems
	var items []Item
	firsts := map[string]*Item{}
	for i, it := range file.items {
		switch first := firsts[it.Key]; {
		case first != nil && options.Create && first.Decision.Happened == it.Decision.Happened && bytes.Equal(first.Decision.Result, it.Decision.Result):
			continue // a ledger can have several rows for one payment
		case first != nil:
			problems.add(it.Line, "line %d names the same operation", first.Line)
		case errors.Is(it.Err, ErrDecision):
			problems.add(it.Line, "%v", it.Err)
		case it.Key != "":
			firsts[it.Key] = &file.items[i]
		}
		items = append(items, it)
	}
	return (&Batch{Left: file.undecided, OwnColumns: file.ownColumns, Warnings: file.warnings.shortened()}).with(items), problems.err()
}

// checkEach reads and checks the operation of each item.
func checkEach(ctx context.Context, c Store, items []Item, report Report) error {
	return forEach(ctx, c, items, report, func(it *Item) error {
		return Reread(ctx, func() error { return it.check(ctx, c) })
	})
}

func (b *Batch) with(items []Item) *Batch {
	for _, it := range items {
		if it.Decision.Create && it.Decision.Happened {
			b.Named = append(b.Named, it.Operation)
		}
		switch {
		case it.Decision.IsMetBy(it.Operation):
			b.Met++
		case it.Err == nil:
			b.Ready = append(b.Ready, it)
		default:
			b.Refused = append(b.Refused, it)
		}
	}
	return b
}

func (it *Item) check(ctx context.Context, c Store) (err error) {
	var now Operation
	switch {
	case it.Decision.Create:
		now, err = LookToCreate(ctx, c, it.Key, it.request.Prefix)
	case it.Key != "":
		now, err = LookByKeyOrID(ctx, c, it.Key, it.request.Prefix)
	default:
		now, err = Find(ctx, c, it.request)
	}
	if err != nil {
		return err
	}
	seen := it.Version
	it.Operation = now
	if seen != "" && seen != now.Version {
		return fmt.Errorf("%w: it is %s now", ErrChanged, now.State)
	}
	if seen == "" && it.Decision.Create && !it.Decision.Happened && now.State.Open() {
		return fmt.Errorf("%w: %w", ErrDecision, errNeedsVersion)
	}
	return it.Decision.Check(now)
}

// Plan says in whole sentences what Apply does, each with the number of operations that it is about.
func (b *Batch) Plan() []string {
	var sentences []string
	counts := map[string]int{}
	for _, it := range b.Ready {
		for _, s := range it.Decision.Plan(it.Operation) {
			if counts[s]++; counts[s] == 1 {
				sentences = append(sentences, s)
			}
		}
	}
	for i, s := range sentences {
		sentences[i] = fmt.Sprintf("%d of %d: %s", counts[s], len(b.Ready), s)
	}
	return sentences
}

// Apply resolves each operation that is ready, as Resolve does: only if it is still as it was planned. It
// returns those that were not resolved, each with its Err. If ctx ends, it finishes those that it has begun.
func (b *Batch) Apply(ctx context.Context, c Store, report Report) (failed []Item) {
	items := slices.Clone(b.Ready)
	_ = forEach(ctx, c, items, report, func(it *Item) error { // each item has its error
		if b.erases {
			return c.Erase(context.WithoutCancel(ctx), it.Operation)
		}
		return Resolve(context.WithoutCancel(ctx), c, it.Key, it.Version, it.Decision)
	})
	if b.erases {
		confirmErased(ctx, c, items)
	}
	return slices.DeleteFunc(items, func(it Item) bool { return it.Err == nil })
}

// forEach sets the Err of each item to what do returns. If the store is away or ctx ends, it gives the
// remaining items ErrNotTried, and returns why.
func forEach(ctx context.Context, c Store, items []Item, report Report, do func(*Item) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var workers sync.WaitGroup
	var reporting sync.Mutex
	done := 0
	for range batchWorkers {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
				it := &items[i]
				if ctx.Err() != nil {
					it.Err = ErrNotTried
					continue
				}
				it.Err = do(it)
				if it.Err != nil && !refusal(it.Err) && c.IsTransient(it.Err) {
					stop(it.Err)
				}
				if report != nil {
					reporting.Lock()
					done++
					report(done, len(items))
					reporting.Unlock()
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
