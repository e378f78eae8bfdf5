package operation

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// scripted is a store in memory whose calls a test can replace.
type scripted struct {
	Memory
	claim    func(context.Context) (Record, error)
	complete func() error
	setNote  func(context.Context)
}

func (s *scripted) Claim(ctx context.Context, q *Request, a Attempt) (Record, error) {
	if claim := s.claim; claim != nil {
		s.claim = nil
		return claim(ctx)
	}
	return s.Memory.Claim(ctx, q, a)
}

func (s *scripted) Complete(ctx context.Context, q *Request, own Record, result []byte) error {
	if s.complete != nil {
		return s.complete()
	}
	return s.Memory.Complete(ctx, q, own, result)
}

func (s *scripted) SetNote(ctx context.Context, _ string, _ []byte, _ time.Duration) {
	if s.setNote != nil {
		s.setNote(ctx)
	}
}

// withRunner gives a test a runner, and a request with the default terms.
func withRunner(t *testing.T, test func(*testing.T, *Runner, *Request, *scripted)) {
	synctest.Test(t, func(t *testing.T) {
		r, store := new(Runner), new(scripted)
		defer r.Close()
		q := &Request{Store: store, Key: "k"}
		require.NoError(t, q.Normal())
		test(t, r, q, store)
	})
}

// leaveUnknown leaves an outcome that is old enough for the reconciler.
func leaveUnknown(t *testing.T, r *Runner, q *Request) {
	_, err := r.Begin(t.Context(), q).End(Aborted, nil)
	require.NoError(t, err)
	time.Sleep(q.ReconcileAfter)
}

func TestOnlyAClearAnswerOfTheReconcilerFreesAKey(t *testing.T) {
	for name, reconcile := range map[string]func(context.Context, Record) Verdict{
		"no answer":    func(context.Context, Record) Verdict { return Verdict{} },
		"another word": func(context.Context, Record) Verdict { return Verdict{Kind: Absent} },
		"a panic":      func(context.Context, Record) Verdict { panic("a bug") },
	} {
		t.Run(name, func(t *testing.T) {
			withRunner(t, func(t *testing.T, r *Runner, q *Request, _ *scripted) {
				leaveUnknown(t, r, q)
				q.Reconcile = reconcile
				for range 2 {
					require.Equal(t, OutcomeUnknown, r.Begin(t.Context(), q).Outcome)
				}
			})
		})
	}
}

func TestTheBackgroundAsksOnlyAboutItsOwnAttempts(t *testing.T) {
	for ours, want := range map[bool]Outcome{true: Run, false: OutcomeUnknown} {
		withRunner(t, func(t *testing.T, r *Runner, q *Request, _ *scripted) {
			leaveUnknown(t, r, q)
			asking := *q
			asking.Reconcile = func(context.Context, Record) Verdict { return Verdict{Kind: NotDone} }
			r.Reconcile(t.Context(), &asking, func(string) bool { return ours })
			require.Equal(t, want, r.Begin(t.Context(), q).Outcome)
		})
	}
}

func TestAStopLosesNoResultOfATakeover(t *testing.T) {
	withRunner(t, func(t *testing.T, r *Runner, q *Request, store *scripted) {
		var stop context.CancelFunc
		q.Stopping, stop = context.WithCancel(t.Context())
		store.claim = func(context.Context) (Record, error) { return Record{Kind: Lapsed}, nil }
		op := r.Begin(t.Context(), q)
		require.Equal(t, Run, op.Outcome)
		stop()
		outcome, _ := op.End(Finished, []byte("paid"))
		require.Equal(t, Recorded, outcome)
		require.Equal(t, "paid", string(r.Begin(t.Context(), q).Result))
	})
}

func TestASilentStoreKeepsNoCallerBeyondItsDeadline(t *testing.T) {
	withRunner(t, func(t *testing.T, r *Runner, q *Request, store *scripted) {
		store.claim = func(ctx context.Context) (Record, error) {
			<-ctx.Done()
			return Record{}, ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		require.Equal(t, Unavailable, r.Begin(ctx, q).Outcome)
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestAResultThatIsNotStoredNamesTheOutage(t *testing.T) {
	withRunner(t, func(t *testing.T, r *Runner, q *Request, store *scripted) {
		store.complete = func() error {
			store.complete = func() error { return ErrUnreached }
			return ErrNoReply
		}
		outcome, err := r.Begin(t.Context(), q).End(Finished, []byte("paid"))
		require.Equal(t, NotRecorded, outcome)
		require.ErrorIs(t, err, ErrUnreached)
	})
}

func TestANoteThatIsNotSentFailsNoDrain(t *testing.T) {
	withRunner(t, func(t *testing.T, r *Runner, q *Request, store *scripted) {
		store.setNote = func(ctx context.Context) { <-ctx.Done() }
		_, _ = r.Begin(t.Context(), q).End(Aborted, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, r.Drain(ctx))
	})
}

// After Close, nothing would repeat a result that the store does not take at once.
func TestAClosedRunnerBeginsNoWork(t *testing.T) {
	withRunner(t, func(t *testing.T, r *Runner, q *Request, _ *scripted) {
		require.NoError(t, r.Close())
		require.ErrorIs(t, r.Begin(t.Context(), q).Err, ErrClosed)
	})
}

func TestOnlyAReconcilerNeedsUnknownOutcomesToLastUntilItIsAsked(t *testing.T) {
	short := Terms{Retention: time.Second, UnknownRetention: time.Second}
	require.NoError(t, short.Normal())
	short.Reconciles = true
	require.ErrorContains(t, short.Normal(), "ReconcileAfter")
}
