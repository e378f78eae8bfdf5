package dedup_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

// outage lets calls fail from shortly after the start of the bubble until the given time. If
// silent, they hang instead.
func outage(until time.Duration, silent bool) fault {
	return func(ctx context.Context, _ int, do func() error) error {
		if since := time.Since(bubbleStart); since == 0 || since >= until {
			return do()
		}
		if silent {
			<-ctx.Done()
		}
		return errDown
	}
}

func works(runs *atomic.Int64, d time.Duration) dedup.Handler {
	return func(context.Context, dedup.Claim) error {
		runs.Add(1)
		time.Sleep(d)
		return nil
	}
}

// The store is away for much longer than the lease, and no process dies. The owner has renewed or
// accepted within a few seconds after the store is back, so that another worker does not run the
// message again.
func TestOwnerIsBackSoonAfterAnOutage(t *testing.T) {
	const away = 10*lease + time.Second
	for name, c := range map[string]struct {
		work  time.Duration
		calls []string // these fail
		other dedup.Outcome
	}{
		"the handler still runs": {20 * lease, []string{"renew", "accept"}, dedup.OutcomeInFlight},
		"the handler is done":    {time.Second, []string{"renew", "accept"}, dedup.OutcomeDuplicate},
		"the sink is away too":   {time.Second, []string{"renew", "accept", "abandon", "audit"}, dedup.OutcomeDuplicate},
	} {
		for _, silent := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", silent ", silent), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					store := newFaulty(map[string]fault{})
					for _, call := range c.calls {
						store.faults[call] = outage(away, silent)
					}
					var runs atomic.Int64
					var owner sync.WaitGroup
					defer owner.Wait()
					owner.Go(func() {
						_, _ = (&dedup.Consumer{Store: store, Audit: store}).Handle(t.Context(), key, audit.Record{}, works(&runs, c.work))
					})
					time.Sleep(away + 5*time.Second)
					outcome, _ := (&dedup.Consumer{Store: store}).Handle(t.Context(), key, audit.Record{}, works(&runs, 0))
					require.Equal(t, c.other, outcome)
					owner.Wait()
					require.EqualValues(t, 1, runs.Load())
					require.Len(t, store.evidence.Records(), 1)
				})
			})
		}
	}
}

// The lease has ended, and the store would grant a claim. But the consumer knows that it has the
// message itself.
func TestConsumerDoesNotTakeOverFromItself(t *testing.T) {
	for name, work := range map[string]time.Duration{"while it handles": 5 * lease, "while it accepts": time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				away := outage(4*lease, false)
				consumer := &dedup.Consumer{Store: newFaulty(map[string]fault{"renew": away, "accept": away})}
				var runs atomic.Int64
				go consumer.Handle(t.Context(), key, audit.Record{}, works(&runs, work))
				time.Sleep(3 * lease)
				outcome, err := consumer.Handle(t.Context(), key, audit.Record{}, works(&runs, 0))
				require.Equal(t, dedup.OutcomeInFlight, outcome)
				require.Equal(t, &dedup.InFlightError{Remaining: time.Second}, err)
				time.Sleep(3 * lease)
				outcome, _ = consumer.Handle(t.Context(), key, audit.Record{}, works(&runs, 0))
				require.Equal(t, dedup.OutcomeDuplicate, outcome)
				require.EqualValues(t, 1, runs.Load())
			})
		})
	}
}

// Copies of an accepted message that arrive together are all duplicates, and none is in flight.
func TestCopiesThatArriveTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFaulty(map[string]fault{"claim": func(_ context.Context, _ int, do func() error) error {
			time.Sleep(time.Millisecond)
			return do()
		}})
		acceptByOther(t.Context(), store.Memory)
		consumer := &dedup.Consumer{Store: store}
		var copies sync.WaitGroup
		for range 5 {
			copies.Go(func() { _, _ = consumer.Handle(t.Context(), key, audit.Record{}, works(new(atomic.Int64), 0)) })
		}
		copies.Wait()
		require.Equal(t, dedup.Stats{Duplicates: 5}, consumer.Stats())
	})
}

// If a message cannot be accepted in the end, the log says so, and its key is no longer busy.
func TestLateAcceptThatFailsIsLogged(t *testing.T) {
	panics := func(_ context.Context, n int, _ func() error) error {
		if n == 1 {
			return errDown
		}
		panic("sink")
	}
	away := outage(lease, false)
	for name, c := range map[string]struct {
		faults map[string]fault
		logged string
	}{
		"the store stays away": {map[string]fault{"accept": down(always)}, errDown.Error()},
		"the sink stays away":  {map[string]fault{"renew": away, "audit": down(always)}, "dedup: audit"},
		"the sink panics":      {map[string]fault{"renew": away, "audit": panics}, "panic: sink"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				store := newFaulty(c.faults)
				consumer := &dedup.Consumer{Store: store, Audit: store, Log: slog.New(slog.NewTextHandler(&log, nil))}
				outcome, _ := consumer.Handle(t.Context(), key, audit.Record{}, works(new(atomic.Int64), time.Second))
				require.Equal(t, dedup.OutcomeUncertain, outcome)
				time.Sleep(25 * time.Hour)
				synctest.Wait()
				require.Contains(t, log.String(), "may run again")
				require.Contains(t, log.String(), c.logged)
				outcome, _ = consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error { return errHandler })
				require.Equal(t, dedup.OutcomeAbandoned, outcome)
			})
		})
	}
}

func TestDrainWaitsForTheAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFaulty(map[string]fault{"accept": outage(10*lease, false)})
		ending := &dedup.Consumer{Store: store}
		require.NoError(t, ending.Drain(t.Context()), "it has handled nothing")
		var runs atomic.Int64
		outcome, _ := ending.Handle(t.Context(), key, audit.Record{}, works(&runs, time.Second))
		require.Equal(t, dedup.OutcomeUncertain, outcome)

		ctx, cancel := context.WithTimeout(t.Context(), lease)
		defer cancel()
		err := ending.Drain(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, key)

		require.NoError(t, ending.Drain(t.Context()))
		outcome, _ = (&dedup.Consumer{Store: store}).Handle(t.Context(), key, audit.Record{}, works(&runs, 0))
		require.Equal(t, dedup.OutcomeDuplicate, outcome)
	})
}
