package dedup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
)

func TestHandleWritesEvidence(t *testing.T) {
	store := newFaulty(nil)
	consumer := &dedup.Consumer{Store: store, Audit: store}
	var fence int64
	_, err := consumer.Handle(t.Context(), key, audit.Record{MessageID: "m1"}, func(ctx context.Context, c dedup.Claim) error {
		fence = c.Fence
		r := dedup.RecordFrom(ctx)
		r.Signals = append(r.Signals, audit.Signal{Kind: "receipt", Bytes: []byte{0, 255}})
		return nil
	})
	require.NoError(t, err)
	records := store.evidence.Records()
	require.Len(t, records, 1)
	r := records[0]
	require.Equal(t, audit.RecordID(key, "received"), r.ID)
	require.Equal(t, key, r.Key)
	require.Equal(t, fence, r.Fence)
	require.Positive(t, fence)
	require.Equal(t, "m1", r.MessageID)
	require.Equal(t, audit.Inbound, r.Direction)
	require.Equal(t, audit.Accepted, r.Outcome)
	require.WithinDuration(t, time.Now(), r.Time, time.Minute)
	require.Equal(t, []byte{0, 255}, r.Signals[0].Bytes)
}

func TestHandleKeepsWhatTheRecordSays(t *testing.T) {
	store := newFaulty(nil)
	consumer := &dedup.Consumer{Store: store, Audit: store}
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	_, err := consumer.Handle(t.Context(), key, audit.Record{
		ID: "mine", Time: at, Direction: audit.Outbound, Outcome: "sent", Key: "another", Fence: 7,
	}, func(context.Context, dedup.Claim) error { return nil })
	require.NoError(t, err)
	r := store.evidence.Records()[0]
	require.Equal(t, "mine", r.ID)
	require.Equal(t, at, r.Time)
	require.Equal(t, audit.Outbound, r.Direction)
	require.Equal(t, audit.Outcome("sent"), r.Outcome)
	require.Equal(t, key, r.Key)
	require.Greater(t, r.Fence, int64(7))
}

// If a best-effort sink fails, Handle returns no error, but the loss is logged.
func TestLostEvidenceIsLogged(t *testing.T) {
	var log bytes.Buffer
	store := newFaulty(map[string]fault{"audit": down(1)})
	store.sinkIs = audit.BestEffort
	consumer := &dedup.Consumer{Store: store, Audit: store, Log: slog.New(slog.NewTextHandler(&log, nil))}
	_, err := consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error { return nil })
	require.NoError(t, err)
	require.Contains(t, log.String(), "level=ERROR")
	require.Contains(t, log.String(), "record_id="+audit.RecordID(key, "received"))
	require.Contains(t, log.String(), errDown.Error())
}

func TestRecordFrom(t *testing.T) {
	require.Nil(t, dedup.RecordFrom(t.Context()))
	consumer := &dedup.Consumer{Store: newFaulty(nil)} // RecordFrom also works without an Audit
	_, err := consumer.Handle(t.Context(), key, audit.Record{MessageID: "m1"}, func(ctx context.Context, _ dedup.Claim) error {
		require.Equal(t, "m1", dedup.RecordFrom(ctx).MessageID)
		return nil
	})
	require.NoError(t, err)
}

// A call that would fail at every delivery is refused before the handler runs. Otherwise each
// delivery would repeat the effect.
func TestHandleRefusesBeforeItClaims(t *testing.T) {
	store := newFaulty(nil)
	ok := func(context.Context, dedup.Claim) error { return nil }
	for name, c := range map[string]struct {
		consumer *dedup.Consumer
		key      string
		record   audit.Record
		fn       dedup.Handler
		is       error
	}{
		"no store":              {&dedup.Consumer{}, key, audit.Record{}, ok, nil},
		"no handler":            {&dedup.Consumer{Store: store}, key, audit.Record{}, nil, nil},
		"no key":                {&dedup.Consumer{Store: store}, "", audit.Record{}, ok, dedup.ErrKey},
		"a record not storable": {&dedup.Consumer{Store: store, Audit: store}, key, audit.Record{Detail: "\xff"}, ok, audit.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			outcome, err := c.consumer.Handle(t.Context(), c.key, c.record, c.fn)
			require.Error(t, err)
			if c.is != nil {
				require.ErrorIs(t, err, c.is)
			}
			require.Equal(t, dedup.OutcomeUnclaimed, outcome)
		})
	}
	require.Empty(t, store.made())
}

// answers is a store whose Claim always returns the same answer.
type answers struct {
	dedup.Store
	claim dedup.Claim
}

func (a answers) Claim(context.Context, string) (dedup.Claim, error) { return a.claim, nil }

func TestHandleRunsOnlyForAClaim(t *testing.T) {
	for name, claim := range map[string]dedup.Claim{
		"no answer":      {},
		"unknown answer": {State: 9, Token: "t"},
		"no token":       {State: dedup.Claimed},
	} {
		t.Run(name, func(t *testing.T) {
			consumer := &dedup.Consumer{Store: answers{claim: claim}}
			outcome, err := consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error {
				t.Error("it ran")
				return nil
			})
			require.Error(t, err)
			require.Equal(t, dedup.OutcomeUnclaimed, outcome)
			require.EqualValues(t, 1, consumer.Stats().ClaimErrors)
		})
	}
}

func TestInFlightErrorSaysForHowLong(t *testing.T) {
	consumer := &dedup.Consumer{Store: answers{claim: dedup.Claim{State: dedup.InFlight, Remaining: 3 * time.Second}}}
	_, err := consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error { return nil })
	var inFlight *dedup.InFlightError
	require.ErrorAs(t, err, &inFlight)
	require.Equal(t, 3*time.Second, inFlight.Remaining)
	require.ErrorIs(t, err, dedup.ErrInFlight)
	require.EqualError(t, err, "dedup: another holder is handling the message, its lease ends in 3s")
	require.EqualError(t, &dedup.InFlightError{}, "dedup: another holder is handling the message")
}

func TestOutcomeDone(t *testing.T) {
	done := map[string]bool{
		"unclaimed": false, "accepted": true, "duplicate": true, "inflight": false,
		"abandoned": false, "lost": false, "uncertain": false,
	}
	for o := range dedup.Outcome(len(done)) {
		want, named := done[o.String()]
		require.True(t, named, o)
		require.Equal(t, want, o.Done(), o)
	}
	require.Equal(t, "Outcome(7)", dedup.Outcome(7).String())
	require.Equal(t, "Outcome(-1)", dedup.Outcome(-1).String())
	require.Equal(t, "State(0)", dedup.State(0).String())
}

// Several consumers get every message again and again, in random order, until it is done.
// Handlers fail, and answers of the store get lost. In the end each message has succeeded, and
// none is reported as done before that.
func TestConsumersTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, consumers = 20, 6
		flaky := func(_ context.Context, n int, do func() error) error {
			switch n % 7 {
			case 0:
				return errDown
			case 3:
				return lost(n)(nil, n, do)
			}
			return do()
		}
		store := newFaulty(map[string]fault{
			"claim": flaky, "accept": flaky, "abandon": flaky, "renew": flaky, "audit": flaky,
		})
		consumer := &dedup.Consumer{Store: store, Audit: store}
		var running, succeeded [messages]atomic.Int64
		var group sync.WaitGroup
		for i := range consumers {
			group.Go(func() {
				random := rand.New(rand.NewPCG(1, uint64(i)))
				for left := random.Perm(messages); len(left) > 0; {
					m := left[0]
					left = left[1:]
					outcome, err := consumer.Handle(t.Context(), fmt.Sprint("message ", m), audit.Record{}, func(ctx context.Context, _ dedup.Claim) error {
						if running[m].Add(1) != 1 {
							t.Errorf("message %d runs twice at a time", m)
						}
						defer running[m].Add(-1)
						time.Sleep(time.Duration(random.Int64N(int64(2 * lease))))
						if random.IntN(3) == 0 {
							return errHandler
						}
						succeeded[m].Add(1)
						return ctx.Err()
					})
					if !outcome.Done() {
						left = append(left, m)
						time.Sleep(time.Second)
						continue
					}
					if err != nil || succeeded[m].Load() == 0 {
						t.Errorf("message %d is done, with %v", m, err)
					}
				}
			})
		}
		group.Wait()
		stats := consumer.Stats()
		checkStats(t, stats)
		require.EqualValues(t, messages, stats.Accepted+stats.AcceptedLater)
		require.Zero(t, stats.Lost)
		require.Positive(t, stats.Renewed)
		require.Len(t, store.evidence.Records(), messages)
		for m := range succeeded {
			// A success is repeated only if its record could not be written.
			require.LessOrEqual(t, succeeded[m].Load(), 1+stats.AuditErrors)
		}
	})
}

func TestPanicKeepsItsValueAndStack(t *testing.T) {
	consumer := &dedup.Consumer{Store: newFaulty(nil)}
	failure := errors.New("value")
	require.PanicsWithValue(t, failure, func() {
		_, _ = consumer.Handle(t.Context(), key, audit.Record{}, func(context.Context, dedup.Claim) error { panic(failure) })
	})
	require.EqualValues(t, 1, consumer.Stats().Panics)
	require.EqualValues(t, 1, consumer.Stats().Abandoned)
}

// A program may pass the same record for all messages, and its handlers may add to it. What one
// handler adds must not appear in the evidence of another message.
func TestHandlersDoNotShareTheirRecords(t *testing.T) {
	evidence := audit.NewMemory()
	consumer := &dedup.Consumer{Store: dedup.NewMemory(dedup.Options{}), Audit: evidence}
	common := audit.Record{
		Protocol:   "orders",
		Signals:    make([]audit.Signal, 0, 1),
		Attributes: map[string]string{"site": "north"},
	}
	both := make(chan struct{})
	var handlers sync.WaitGroup
	for _, key := range []string{"a", "b"} {
		handlers.Go(func() {
			_, err := consumer.Handle(t.Context(), key, common, func(ctx context.Context, _ dedup.Claim) error {
				r := dedup.RecordFrom(ctx)
				r.Signals = append(r.Signals, audit.Signal{Bytes: []byte("receipt of " + key)})
				select { // both handlers have added a signal before either record is written
				case both <- struct{}{}:
				case <-both:
				}
				return nil
			})
			require.NoError(t, err)
		})
	}
	handlers.Wait()
	for _, r := range evidence.Records() {
		require.Equal(t, "receipt of "+r.Key, string(r.Signals[0].Bytes))
	}

	_, err := consumer.Handle(t.Context(), "c", common, func(ctx context.Context, _ dedup.Claim) error {
		dedup.RecordFrom(ctx).Attributes["c"] = "only"
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"site": "north"}, common.Attributes)
}

// Even if a handler replaces the whole record, Handle sets the id, the key and the fence.
func TestHandlerReplacesTheRecord(t *testing.T) {
	store := newFaulty(nil)
	consumer := &dedup.Consumer{Store: store, Audit: store}
	var fence int64
	outcome, err := consumer.Handle(t.Context(), key, audit.Record{}, func(ctx context.Context, c dedup.Claim) error {
		fence = c.Fence
		*dedup.RecordFrom(ctx) = audit.Record{Key: "another", Detail: "new"}
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, dedup.OutcomeAccepted, outcome)
	r := store.evidence.Records()[0]
	require.Equal(t, audit.RecordID(key, "received"), r.ID)
	require.Equal(t, key, r.Key)
	require.Equal(t, fence, r.Fence)
	require.Equal(t, "new", r.Detail)
}

// A record that the sink can never accept is refused before the handler runs. Otherwise each
// delivery would repeat the effect.
func TestHandleRefusesARecordThatNoSinkTakes(t *testing.T) {
	evidence, err := audit.OpenFile(filepath.Join(t.TempDir(), "evidence.jsonl"))
	require.NoError(t, err)
	defer evidence.Close()
	consumer := &dedup.Consumer{Store: dedup.NewMemory(dedup.Options{}), Audit: evidence}
	record := audit.Record{Signals: []audit.Signal{{Kind: "message", Bytes: make([]byte, 7<<20)}}}
	outcome, err := consumer.Handle(t.Context(), key, record, func(context.Context, dedup.Claim) error {
		t.Error("the handler ran")
		return nil
	})
	require.ErrorIs(t, err, audit.ErrInvalid)
	require.Equal(t, dedup.OutcomeUnclaimed, outcome)
}
