package reconcile

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// BackgroundCalls is how many questions a sweep asks each reconciler at a time.
const BackgroundCalls = 4

const (
	maxRound       = 10_000 // questions that wait in memory, for each reconciler
	longestBackoff = 10 * time.Minute
	// turnTime is how long a gateway may have an operation to itself. It is longer than a call of the reconciler.
	turnTime = 45 * time.Second
)

// sweep searches the store for unknown outcomes that no retry comes for. One search serves all reconcilers. Each
// then works through its own round of questions, so one that hangs delays no other (E6).
type sweep struct {
	store       store.Store
	retired     context.Context
	log         *slog.Logger
	pause       time.Duration // between two searches
	reconcilers []*Reconciler
	callers     map[string]*atomic.Int64 // that work on the round of the reconciler with this address
	running     sync.WaitGroup
	failing     atomic.Bool // the log has said so
}

// question is an unknown outcome, and who is asked about it.
type question struct {
	store.Unknown
	to *Reconciler
	id string // of the operation
}

// round has the questions for one reconciler.
type round struct {
	questions []question
	found     int
}

// add keeps a fair sample if there are too many. The same first ones could stay unknown for ever.
func (r *round) add(q question) {
	if r.found++; r.found <= maxRound {
		r.questions = append(r.questions, q)
	} else if i := rand.IntN(r.found); i < maxRound {
		r.questions[i] = q
	}
}

// Sweep runs until retired ends. ctx ends the calls that run.
func Sweep(ctx, retired context.Context, in store.Store, reconcilers []*Reconciler, log *slog.Logger) {
	s := &sweep{store: in, retired: retired, log: log, reconcilers: reconcilers, pause: 30 * time.Second, callers: map[string]*atomic.Int64{}}
	defer s.running.Wait()
	for _, rc := range reconcilers {
		s.callers[addressOf(rc.Route)] = new(atomic.Int64)
		s.pause = min(s.pause, max(rc.ReconcileAfter/2, 100*time.Millisecond))
	}
	for len(s.reconcilers) > 0 {
		select {
		case <-retired.Done():
			return
		case <-time.After(s.pause):
		}
		rounds, err := s.search(ctx)
		if err != nil || len(rounds) == 0 { // otherwise the calls for the turns show whether the store works
			s.note(ctx, err)
		}
		for address, r := range rounds {
			s.begin(ctx, r, s.callers[address])
		}
	}
}

// note warns once for each series of errors of the store.
func (s *sweep) note(ctx context.Context, err error) {
	if failed := s.failing.Swap(err != nil); err != nil && !failed && ctx.Err() == nil {
		s.log.Warn("Cannot reconcile in the background. Retries still ask the reconciler", "reason", err)
	}
}

// search returns the rounds by the addresses of their reconcilers. After an error, it returns what it has found.
func (s *sweep) search(ctx context.Context) (map[string]*round, error) {
	rounds := map[string]*round{}
	for u, err := range s.store.Unknown(ctx) {
		if err != nil || s.retired.Err() != nil {
			return rounds, err
		}
		for _, rc := range s.reconcilers {
			if rest, ok := strings.CutPrefix(u.Key, rc.Prefix+"{"); ok && rc.began(u.AttemptID) && u.For >= rc.ReconcileAfter {
				address := addressOf(rc.Route)
				if rounds[address] == nil {
					rounds[address] = &round{}
				}
				rounds[address].add(question{u, rc, strings.TrimSuffix(rest, "}")})
			}
		}
	}
	return rounds, nil
}

// begin gives a round to as many callers as the reconciler has left. Those of an earlier round may still wait for it.
func (s *sweep) begin(ctx context.Context, r *round, callers *atomic.Int64) {
	var taken atomic.Int64
	for range min(BackgroundCalls-int(callers.Load()), len(r.questions)) {
		callers.Add(1)
		s.running.Go(func() {
			defer callers.Add(-1)
			for i := int(taken.Add(1)); i <= len(r.questions) && s.retired.Err() == nil; i = int(taken.Add(1)) {
				err := s.ask(ctx, r.questions[i-1])
				if s.note(ctx, err); err != nil {
					return
				}
			}
		})
	}
}

// ask uses one key, which gives this gateway its turn, and then delays the next question of any gateway.
func (s *sweep) ask(ctx context.Context, q question) error {
	turn := q.Key + ":asked:" + strconv.FormatInt(q.Fence, 10)
	mine, err := s.store.Lock(ctx, turn, turnTime)
	if mine {
		request := q.to.Operations.Operation(q.id, compat.HTTP{})
		request.Reconcile = func(ctx context.Context, seen operation.Record) operation.Verdict {
			return q.to.verdict(ctx, q.id, seen)
		}
		_, _ = operation.Reconcile(ctx, request, q.to.began) // the next search shows what is left
		_ = s.store.Relock(context.WithoutCancel(ctx), turn, min(max(q.For/2, s.pause), longestBackoff))
	}
	return err
}
