package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// scanCount is how many keys the server may look at for one request, while other clients wait.
const scanCount = 5000

// Progress is the state of a search after one of its steps.
type Progress struct {
	Percent int         // an estimate, below 100
	Total   int         // of operations found so far
	New     []Operation // found in this step
}

// List returns the open operations, the oldest first. If report is not nil, List calls it after each
// step, one call at a time. If the search fails or ctx ends, List returns what it has found, and the error.
func List(ctx context.Context, c Store, f Filter, report func(Progress)) ([]Operation, error) {
	s := &search{Filter: f, report: report, wants: func(o Operation) bool { return o.State.Open() && f.fits(o) }}
	return s.run(ctx, c)
}

func (s *search) run(ctx context.Context, c Store) ([]Operation, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s.stop, s.found = stop, map[string]Operation{}
	c.scan(ctx, s)
	return slices.SortedFunc(maps.Values(s.found), olderFirst), explain(context.Cause(ctx))
}

// scan searches for both kinds of records, side by side.
func (c server) scan(ctx context.Context, s *search) {
	s.begin(2)
	var errs [2]error
	ended := func(i int, err error) {
		if errs[i] = err; !errors.Is(err, leader.ErrIncomplete) { // otherwise the other scan may still find some
			s.fail(err)
		}
	}
	var scans sync.WaitGroup
	scans.Go(func() { ended(0, s.scan(ctx, c.Redis(), "idem", "pending")) })
	scans.Go(func() {
		err := s.scan(ctx, c.Redis(), "dedup", "open")
		if redis.HasErrorPrefix(err, "syntax error") { // an older server, which holds no claims
			err = s.scan(ctx, c.Redis(), "dedup", "claimed")
		}
		ended(1, err)
	})
	scans.Wait()
	s.fail(cmp.Or(errs[:]...))
}

// search is one scan of a whole store.
type search struct {
	Filter
	ended  bool // it also reads operations that have ended, but none of the secrets and results of DEDUP
	wants  func(Operation) bool
	report func(Progress)
	stop   context.CancelCauseFunc

	mu               sync.Mutex
	found            map[string]Operation // a scan may return a key twice
	scans, slotsDone int                  // of all scans together
}

// olderFirst compares when two operations began. Their ages were read at different moments.
func olderFirst(a, b Operation) int {
	return cmp.Or(a.Began.Compare(b.Began), strings.Compare(a.Key, b.Key))
}

// fail ends all scans if err is not nil. List returns the first such error.
func (s *search) fail(err error) {
	if err != nil {
		s.stop(err)
	}
}

// begin counts scans, for the progress.
func (s *search) begin(scans int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scans += scans
}

func (s *search) scan(ctx context.Context, rdb redis.UniversalClient, command, state string) error {
	step := func(node leader.Node, cursor uint64) ([]string, uint64, error) {
		args := []any{command, "scan", cursor, "older", s.Older.Milliseconds(), "count", scanCount}
		if !s.ended {
			args = append(args, "state", state)
		}
		if s.Match != "" {
			args = append(args, "match", s.Match)
		}
		request := redis.NewScanCmd(ctx, node.Process, args...)
		_ = node.Process(ctx, request) // Result returns this error
		return request.Result()
	}
	var readErr error
	found := func(keys []string, slotsDone int) bool {
		var operations []Operation
		if len(keys) > 0 { // their slots may have moved since the step
			readErr = leader.Follow(ctx, rdb, keys[0], func() (err error) {
				operations, err = s.read(ctx, rdb.Pipeline(), command, keys)
				return err
			})
		}
		if readErr == nil {
			s.add(operations, slotsDone)
		}
		return readErr == nil
	}
	err := leader.Scan{Step: step, Found: found, OneConnection: true}.Run(ctx, rdb)
	if redis.HasErrorPrefix(err, "unknown command") {
		return hapax.ErrNoCommand
	}
	return cmp.Or(readErr, err)
}

// read returns the operations with these keys, except those that are gone.
func (s *search) read(ctx context.Context, pipe redis.Pipeliner, command string, keys []string) ([]Operation, error) {
	var results []func() (Operation, error)
	for _, key := range keys {
		switch {
		case command == "idem":
			results = append(results, converted(key, hapax.On(pipe).IdemInfoWithTokens(ctx, key), fromIdem))
		case s.ended:
			results = append(results, converted(key, hapax.On(pipe).DedupInfo(ctx, key), func(key string, r hapax.Info) Operation {
				return fromDedup(key, hapax.InfoWithTokens{Info: r})
			}))
		default:
			results = append(results, lookAtClaim(ctx, pipe, key))
		}
	}
	_, _ = pipe.Exec(ctx) // each command has its own error
	var operations []Operation
	for _, result := range results {
		switch o, err := result(); {
		case err == nil:
			operations = append(operations, o)
		case s.ended && unreadable(err):
			operations = append(operations, Operation{Key: o.Key})
		case !noRecord(err):
			return nil, err
		}
	}
	return operations, nil
}

func converted[T any](key string, cmd *hapax.Cmd[T], convert func(string, T) Operation) func() (Operation, error) {
	return func() (Operation, error) {
		record, err := cmd.Result()
		return convert(key, record), err
	}
}

// lookAtClaim adds the commands that read a DEDUP record to the pipeline. Call the result after it has run.
func lookAtClaim(ctx context.Context, pipe redis.Pipeliner, key string) func() (Operation, error) {
	record, note := converted(key, hapax.On(pipe).DedupInfoWithTokens(ctx, key), fromDedup), pipe.Get(ctx, operation.NoteKey(key))
	return func() (Operation, error) {
		o, err := record()
		o.noteReconciliation(note.Val())
		return o, err
	}
}

// add takes the operations of one step.
func (s *search) add(operations []Operation, slotsDone int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var p Progress
	for _, o := range operations {
		if _, known := s.found[o.Key]; !known && s.wants(o) {
			s.found[o.Key] = o
			p.New = append(p.New, o)
		}
	}
	s.slotsDone += slotsDone
	p.Percent = min(99, 100*s.slotsDone/(s.scans*leader.Slots))
	if p.Total = len(s.found); s.report != nil {
		s.report(p)
	}
}
