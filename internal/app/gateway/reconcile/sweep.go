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

	"github.com/hapaxkv/hapax/internal/app/gateway/warning"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// BackgroundCalls is how many questions a sweep asks each reconciler at a time.
const BackgroundCalls = 4

const (
	maxRound = 10_000 // questions that wait in memory, for each reconciler
	// maxWorkers is how many operations of a reconciler are handled at a time. It is more than BackgroundCalls, because
	// after a crash each one first waits for its owner.
	maxWorkers     = 64
	longestBackoff = 10 * time.Minute
	// turnTime is how long a gateway may have an operation to itself. It is longer than a grace period and a call of the reconciler.
	turnTime = 45 * time.Second
)

// Sweeper searches the store for unknown outcomes that no retry comes for. One search serves all reconcilers. Each
// then works through its own round of questions, so one that hangs delays no other (E6).
//
// A reload only replaces the reconcilers. If it also ended the pause, the search or the rounds, frequent reloads
// would keep all questions from being asked.
type Sweeper struct {
	store       store.Store
	log         *slog.Logger
	reconcilers atomic.Pointer[[]*Reconciler]
	replaced    chan struct{}
	running     sync.WaitGroup
	failing     warning.Once
}

// NewSweeper returns a sweeper without reconcilers.
func NewSweeper(in store.Store, log *slog.Logger) *Sweeper {
	s := &Sweeper{store: in, log: log, replaced: make(chan struct{}, 1)}
	s.Use(nil)
	return s
}

// Use gives all further questions to these reconcilers.
func (s *Sweeper) Use(reconcilers []*Reconciler) {
	s.reconcilers.Store(&reconcilers)
	select {
	case s.replaced <- struct{}{}:
	default:
	}
}

// round has the questions for one reconciler.
type round struct {
	questions []store.Unknown
	found     int
}

// add keeps a fair sample if there are too many. The same first ones could stay unknown for ever.
func (r *round) add(q store.Unknown) {
	if r.found++; r.found <= maxRound {
		r.questions = append(r.questions, q)
	} else if i := rand.IntN(r.found); i < maxRound {
		r.questions[i] = q
	}
}

// crew works on the rounds of one reconciler.
type crew struct {
	workers atomic.Int64
	calls   chan struct{} // a semaphore
}

// Run sweeps until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	defer s.running.Wait()
	crews := map[string]*crew{} // by the address of their reconciler
	for s.awaitSearch(ctx) {
		rounds, err := s.search(ctx)
		if err != nil || len(rounds) == 0 { // otherwise the calls for the turns show whether the store works
			s.note(ctx, err)
		}
		for address, r := range rounds {
			if crews[address] == nil {
				crews[address] = &crew{calls: make(chan struct{}, BackgroundCalls)}
			}
			s.begin(ctx, r, crews[address])
		}
	}
}

// awaitSearch waits until there is a reconciler, and the pause has passed. It returns false if ctx ends first.
func (s *Sweeper) awaitSearch(ctx context.Context) bool {
	began := time.Now()
	for {
		var due <-chan time.Time
		if len(*s.reconcilers.Load()) > 0 {
			due = time.After(s.pause() - time.Since(began))
		}
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-s.replaced:
		}
	}
}

// pause returns the time between two searches.
func (s *Sweeper) pause() time.Duration {
	pause := 30 * time.Second
	for _, rc := range *s.reconcilers.Load() {
		pause = min(pause, max(rc.ReconcileAfter/2, 100*time.Millisecond))
	}
	return pause
}

// reconcilerOf returns who must be asked about u now, or nil, and the id of the operation.
func (s *Sweeper) reconcilerOf(u store.Unknown) (_ *Reconciler, id string) {
	for _, rc := range *s.reconcilers.Load() {
		if rest, ok := strings.CutPrefix(u.Key, rc.Prefix+"{"); ok && rc.began(u.AttemptID) && u.For >= rc.ReconcileAfter {
			return rc, strings.TrimSuffix(rest, "}")
		}
	}
	return nil, ""
}

// note warns once for each series of errors of the store.
func (s *Sweeper) note(ctx context.Context, err error) {
	if err == nil {
		s.failing.Clear()
	} else if s.failing.Raise() && ctx.Err() == nil {
		s.log.Warn("Cannot reconcile in the background. Retries still ask the reconciler", "reason", err)
	}
}

// search returns the rounds by the addresses of their reconcilers. After an error, it returns what it has found.
func (s *Sweeper) search(ctx context.Context) (map[string]*round, error) {
	rounds := map[string]*round{}
	var prefixes []string
	for _, rc := range *s.reconcilers.Load() {
		prefixes = append(prefixes, rc.Prefix)
	}
	for u, err := range s.store.Unknown(ctx, prefixes...) {
		if err != nil || ctx.Err() != nil {
			return rounds, err
		}
		if rc, _ := s.reconcilerOf(u); rc != nil {
			address := addressOf(rc.Route)
			if rounds[address] == nil {
				rounds[address] = &round{}
			}
			rounds[address].add(u)
		}
	}
	return rounds, nil
}

// begin gives a round to as many workers as the reconciler has left. Those of an earlier round may still wait for it.
func (s *Sweeper) begin(ctx context.Context, r *round, c *crew) {
	var taken atomic.Int64
	for range min(maxWorkers-int(c.workers.Load()), len(r.questions)) {
		c.workers.Add(1)
		s.running.Go(func() {
			defer c.workers.Add(-1)
			for i := int(taken.Add(1)); i <= len(r.questions) && ctx.Err() == nil; i = int(taken.Add(1)) {
				err := s.ask(ctx, r.questions[i-1], c)
				if s.note(ctx, err); err != nil {
					return
				}
			}
		})
	}
}

// ask uses one key, which gives this gateway its turn, and then delays the next question of any gateway.
func (s *Sweeper) ask(ctx context.Context, q store.Unknown, c *crew) error {
	rc, id := s.reconcilerOf(q)
	if rc == nil { // a reload has removed it since the search
		return nil
	}
	turn := q.Key + ":asked:" + strconv.FormatInt(q.Fence, 10)
	mine, err := s.store.Lock(ctx, turn, turnTime)
	if mine {
		request := rc.Operations.Operation(id)
		request.Reconcile = func(ctx context.Context, seen operation.Record) operation.Verdict {
			return rc.verdict(ctx, id, seen)
		}
		if runner := rc.Operations.Runner; runner.OwnerIsGone(ctx, request, rc.began) { // this waits without a place in c.calls
			c.calls <- struct{}{}
			runner.Reconcile(ctx, request, rc.began)
			<-c.calls
		}
		_ = s.store.Relock(context.WithoutCancel(ctx), turn, min(max(q.For/2, s.pause()), longestBackoff))
	}
	return err
}
