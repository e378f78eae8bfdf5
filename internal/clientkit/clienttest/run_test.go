package clienttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/hapaxtest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

type work = func(context.Context, *hapax.Operation) (any, error)

func returns(value any, err error) work {
	return func(context.Context, *hapax.Operation) (any, error) { return value, err }
}

func runClient(t *testing.T) *hapax.Client {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{Addr: testserver.Start(t).Addr, ReadTimeout: time.Minute})
	t.Cleanup(func() { rdb.Close() })
	return hapax.New(rdb)
}

// patient are options with which the speed of the machine does not matter.
func patient(o hapax.RunOptions) hapax.RunOptions {
	o.Lease, o.Wait, o.StoreTimeout = time.Hour, time.Hour, time.Hour
	return o
}

var errDeclined = errors.New("declined")

func TestRunGivesEveryCallTheFirstValue(t *testing.T) {
	c := runClient(t)
	for _, mode := range []hapax.Mode{"", hapax.ModeLease, hapax.ModeStrict} {
		key, o := "k"+string(mode), patient(hapax.RunOptions{Mode: mode, Fingerprint: map[string]any{"a": 1, "b": "<", "at": time.Time{}}})
		for i, value := range []string{"<first>", "second"} {
			got, err := c.Run(t.Context(), key, returns([]string{value}, nil), o)
			require.NoError(t, err)
			require.Equal(t, hapax.Result{Value: json.RawMessage(`["<first>"]`), Replayed: i > 0}, got)
			o.Fingerprint = json.RawMessage(`{"b": "<", "a": 1.0, "at": "0001-01-01T00:00:00Z"}`)
		}
		o.Fingerprint = "another"
		_, err := c.Run(t.Context(), key, returns(1, nil), o)
		require.ErrorIs(t, err, hapax.ErrKeyReused)
	}
	info, err := c.DedupInfo(t.Context(), "hapax:k")
	require.NoError(t, err)
	require.Equal(t, 24*time.Hour, info.Retain)
	require.NoError(t, c.Drain(t.Context()))
}

func TestRunAfterAFailure(t *testing.T) {
	c := runClient(t)
	released := func(_ context.Context, op *hapax.Operation) (any, error) {
		op.Release()
		return nil, errDeclined
	}
	panics := func(context.Context, *hapax.Operation) (any, error) { panic(errDeclined) }
	for name, test := range map[string]struct {
		mode  hapax.Mode
		first work
		then  error
	}{
		"hold":                          {hapax.ModeHold, returns(nil, errDeclined), hapax.ErrOutcomeUnknown},
		"panic":                         {hapax.ModeHold, panics, hapax.ErrOutcomeUnknown},
		"lease":                         {hapax.ModeLease, returns(nil, errDeclined), nil},
		"strict":                        {hapax.ModeStrict, returns(nil, errDeclined), hapax.ErrNotReplayable},
		"released":                      {hapax.ModeHold, released, nil},
		"value with NaN":                {hapax.ModeLease, returns(math.NaN(), nil), hapax.ErrNotReplayable},
		"value without exported fields": {hapax.ModeLease, returns(struct{ amount int }{5}, nil), hapax.ErrNotReplayable},
		"strict released":               {hapax.ModeStrict, released, hapax.ErrNotReplayable},
	} {
		o := patient(hapax.RunOptions{Mode: test.mode})
		func() {
			defer func() { require.Equal(t, name == "panic", recover() != nil) }()
			_, err := c.Run(t.Context(), name, test.first, o)
			require.Error(t, err, name)
		}()
		_, err := c.Run(t.Context(), name, returns(2, nil), o)
		require.ErrorIs(t, err, test.then, name)
	}
	info, err := c.DedupInfo(t.Context(), "hapax:hold")
	require.NoError(t, err)
	require.Equal(t, 30*24*time.Hour, info.Retain)
}

func TestRunAsksTheReconciler(t *testing.T) {
	c := runClient(t)
	for key, test := range map[string]struct {
		verdict hapax.Verdict
		err     error
		value   string
		said    string
	}{
		"happened":     {hapax.Happened("found"), nil, `"found"`, `"said":"done"`},
		"did not":      {hapax.DidNotHappen(), nil, `"again"`, `"said":"nothing-done"`},
		"zero verdict": {hapax.Verdict{}, nil, "", `"said":"unsure"`},
		"error":        {hapax.DidNotHappen(), errDeclined, "", `"detail":"declined"`},
	} {
		var fence int64
		o := patient(hapax.RunOptions{ReconcileAfter: time.Nanosecond, Reconcile: func(_ context.Context, u hapax.Unresolved) (hapax.Verdict, error) {
			require.Equal(t, hapax.Unresolved{ID: key, Fence: fence, Started: u.Started, Label: key}, u)
			return test.verdict, test.err
		}})
		_, err := c.Run(t.Context(), key, func(_ context.Context, op *hapax.Operation) (any, error) {
			fence = op.Fence
			return nil, errDeclined
		}, o)
		require.ErrorIs(t, err, errDeclined)
		time.Sleep(2 * time.Millisecond) // ReconcileAfter, by the server's clock
		got, err := c.Run(t.Context(), key, returns("again", nil), o)
		require.Equal(t, test.value, string(got.Value), key)
		require.Equal(t, test.value == "", errors.Is(err, hapax.ErrOutcomeUnknown), key)
		require.Contains(t, c.Redis().Get(t.Context(), "hapax:"+key+"\xffreconciler").Val(), test.said)
	}
}

func TestRunChecksBeforeItClaims(t *testing.T) {
	c := runClient(t)
	reconcile := func(context.Context, hapax.Unresolved) (hapax.Verdict, error) { return hapax.Verdict{}, nil }
	for _, o := range []hapax.RunOptions{
		{Mode: "held"}, {Lease: -1}, {Fingerprint: func() {}}, {Fingerprint: json.Number("1e9999")}, {UnknownRetention: time.Hour},
		{Fingerprint: []any{&struct{ ID, amount string }{"a", "5"}}}, {Fingerprint: map[string]string{"a": "\xff"}},
		{Mode: hapax.ModeStrict, Retention: 8 * 24 * time.Hour}, {Mode: hapax.ModeLease, Reconcile: reconcile},
	} {
		_, err := c.Run(t.Context(), "k", returns(1, nil), o)
		require.ErrorIs(t, err, hapax.ErrArgument)
	}
	_, err := c.Run(t.Context(), "k", nil, hapax.RunOptions{})
	require.ErrorIs(t, err, hapax.ErrArgument)
	require.Zero(t, c.Redis().DBSize(t.Context()).Val())
}

func TestErasedOperationNeitherRunsNorReplays(t *testing.T) {
	c := runClient(t)
	require.ErrorIs(t, c.DedupErase(t.Context(), "hapax:k"), hapax.ErrNoRecord)
	_, err := c.Run(t.Context(), "k", func(ctx context.Context, _ *hapax.Operation) (any, error) {
		require.ErrorIs(t, c.DedupErase(ctx, "hapax:k"), hapax.ErrUnsettled)
		return "paid", nil
	}, patient(hapax.RunOptions{Fingerprint: Charge{5}}))
	require.NoError(t, err)
	require.NoError(t, c.DedupErase(t.Context(), "hapax:k"))
	_, err = c.Run(t.Context(), "k", returns("again", nil), patient(hapax.RunOptions{Fingerprint: Charge{5}}))
	require.ErrorIs(t, err, hapax.ErrNotReplayable)
}

func TestFiveYenNeverGetTheValueOfFiveEuros(t *testing.T) {
	c := runClient(t)
	for _, mode := range []hapax.Mode{hapax.ModeHold, hapax.ModeLease, hapax.ModeStrict} {
		call := func(key string, fingerprint any) (string, error) {
			o := patient(hapax.RunOptions{Mode: mode, Fingerprint: fingerprint, Label: strings.Repeat("é", 300)})
			got, err := c.Run(t.Context(), key+string(mode), returns(fmt.Sprint(time.Now().UnixNano()), nil), o)
			return string(got.Value), err
		}
		first, err := call("new", Money{five, "EUR"})
		require.NoError(t, err)
		again, _ := call("new", Money{five, "EUR"})
		require.Equal(t, first, again)
		_, err = call("new", Money{five, "JPY"})
		require.ErrorIs(t, err, hapax.ErrKeyReused)

		// A release has stored only the JSON, as these two calls do.
		for stored, retry := range map[string]any{`"5"`: Money{five, "EUR"}, `{"Cents":5}`: Charge{5}} {
			first, err = call(stored, json.RawMessage(stored))
			require.NoError(t, err)
			again, _ = call(stored, retry)
			require.Equal(t, first, again)
		}

		if mode != hapax.ModeStrict { // the marks are those of the attempt that has finished
			released := func(_ context.Context, op *hapax.Operation) (any, error) { op.Release(); return nil, errDeclined }
			first := map[hapax.Mode]work{hapax.ModeHold: released, hapax.ModeLease: returns(nil, errDeclined)}[mode]
			_, _ = c.Run(t.Context(), "second"+string(mode), first, patient(hapax.RunOptions{Mode: mode, Fingerprint: Money{five, "EUR"}}))
			_, err = call("second", Money{five, "JPY"})
			require.NoError(t, err)
			_, err = call("second", Money{five, "EUR"})
			require.ErrorIs(t, err, hapax.ErrKeyReused)
		}
	}
}

// logged collects the warnings. A test that uses it must not be parallel.
func logged(t *testing.T) *strings.Builder {
	var text strings.Builder
	log.SetOutput(&text) // the default of slog writes there
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return &text
}

func TestRunWarnsOnceOfAValueThatMayBeAnothers(t *testing.T) {
	c, text := hapaxtest.NewStore(t).Client(), logged(t)
	for _, fingerprint := range []any{json.RawMessage(`"5"`), Money{five, "EUR"}, Money{five, "EUR"}} {
		_, err := c.Run(t.Context(), "order-7:<nil>", returns(1, nil), hapax.RunOptions{Fingerprint: fingerprint})
		require.NoError(t, err)
	}
	require.Equal(t, 1, strings.Count(text.String(), "VerbatimKey"))
	require.Equal(t, 1, strings.Count(text.String(), "An earlier release"))
}

func TestAReconcilerIsNotAskedForAnotherCall(t *testing.T) {
	store := hapaxtest.NewStore(t)
	c, o := store.Client(), hapax.RunOptions{Fingerprint: Charge{5}, Reconcile: func(_ context.Context, u hapax.Unresolved) (hapax.Verdict, error) {
		return hapax.Happened(u.Label), nil
	}}
	_, _ = c.Run(t.Context(), "k", returns(nil, errDeclined), o)
	store.Advance(time.Minute)
	refund := o
	refund.Fingerprint, refund.Reconcile = Refund{5}, func(context.Context, hapax.Unresolved) (hapax.Verdict, error) { return hapax.DidNotHappen(), nil }
	_, err := c.Run(t.Context(), "k", returns("refunded", nil), refund)
	require.ErrorIs(t, err, hapax.ErrKeyReused)
	got, _ := c.Run(t.Context(), "k", returns("again", nil), o)
	require.Equal(t, `"k"`, string(got.Value), "the label has no marks")
}

func TestAValueLosesNothingWithoutAWord(t *testing.T) {
	c, text := hapaxtest.NewStore(t).Client(), logged(t)
	_, err := c.Run(t.Context(), "money", returns(Money{five, "EUR"}, nil), hapax.RunOptions{})
	require.ErrorIs(t, err, hapax.ErrNotReplayable)
	require.ErrorContains(t, err, "Currency")
	for i, value := range []any{Outer{Cents: 5}, Outer{Charge{1}, 5}, Outer{Charge{2}, 5}, "\xff"} {
		_, err = c.Run(t.Context(), fmt.Sprint(i), returns(value, nil), hapax.RunOptions{})
		require.NoError(t, err)
		require.Equal(t, []int{0, 1, 1, 2}[i], strings.Count(text.String(), "comes back without"))
	}
}

func TestAnotherFingerprintRunsAfterNothingWasDone(t *testing.T) {
	released := func(_ context.Context, op *hapax.Operation) (any, error) { op.Release(); return nil, errDeclined }
	for _, c := range []*hapax.Client{runClient(t), hapaxtest.NewStore(t).Client()} {
		for key, test := range map[string]struct {
			mode  hapax.Mode
			first work
			then  error
		}{
			"hold":         {hapax.ModeHold, released, nil},
			"lease":        {hapax.ModeLease, released, nil},
			"lease failed": {hapax.ModeLease, returns(nil, errDeclined), hapax.ErrKeyReused},
			"strict":       {hapax.ModeStrict, released, hapax.ErrKeyReused},
		} {
			o := patient(hapax.RunOptions{Mode: test.mode, Fingerprint: "first card"})
			_, err := c.Run(t.Context(), key, test.first, o)
			require.ErrorIs(t, err, errDeclined)
			o.Fingerprint = "second card"
			_, err = c.Run(t.Context(), key, returns(1, nil), o)
			require.ErrorIs(t, err, test.then, key)
		}

		// Run would claim at once after its reconciler's verdict, so this applies the verdict alone.
		_, _ = c.Run(t.Context(), "unknown", returns(nil, errDeclined), patient(hapax.RunOptions{Fingerprint: "first card"}))
		time.Sleep(2 * time.Millisecond) // the rest of the lease, by the server's clock
		q := &operation.Request{Store: operation.StoreOf(c), Key: "hapax:unknown", Forgets: true}
		require.NoError(t, q.Normal())
		seen, err := q.Store.Look(t.Context(), q, operation.Attempt{})
		require.NoError(t, err)
		require.NoError(t, q.Store.Resolve(t.Context(), q, seen, operation.Verdict{Kind: operation.NotDone}))
		_, err = c.Run(t.Context(), "unknown", returns(1, nil), patient(hapax.RunOptions{Fingerprint: "second card"}))
		require.NoError(t, err)
	}
}

func TestRunNamesAMistakeOfItsCaller(t *testing.T) {
	c := runClient(t)
	_, err := c.Run(t.Context(), "<nil>", returns(1, nil), hapax.RunOptions{})
	require.ErrorIs(t, err, hapax.ErrArgument)
	require.ErrorContains(t, err, "VerbatimKey")
	_, err = c.Run(t.Context(), "<nil>", returns(1, nil), patient(hapax.RunOptions{VerbatimKey: true}))
	require.NoError(t, err)
	_, err = c.Run(t.Context(), "<nil>", returns(1, nil), patient(hapax.RunOptions{VerbatimKey: true, Mode: hapax.ModeStrict}))
	require.ErrorIs(t, err, hapax.ErrStoreUnavailable)
	require.ErrorContains(t, err, "has a record of another mode")
	_, err = c.Run(t.Context(), "k", returns(1, nil), hapax.RunOptions{Fingerprint: struct{ state int }{1}})
	require.ErrorContains(t, err, "protojson.Marshal")
}

// The bubble fails if a goroutine is left. Its clock shows that Close waits for no pause.
func TestCloseEndsTheGoroutines(t *testing.T) {
	for _, storeReturns := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, store := hapax.New(nil), &failingStore{}
			operation.SetStore(c, store)
			_, err := c.Run(t.Context(), "k", returns(1, nil), hapax.RunOptions{})
			require.ErrorIs(t, err, hapax.ErrNotRecorded)
			synctest.Wait()
			store.works.Store(storeReturns)
			began := time.Now()
			require.Equal(t, !storeReturns, errors.Is(c.Close(), hapax.ErrNotRecorded))
			require.Zero(t, time.Since(began))
			require.NoError(t, c.Drain(t.Context()))
			_, err = c.Run(t.Context(), "k", returns(1, nil), hapax.RunOptions{})
			require.ErrorIs(t, err, hapax.ErrStoreUnavailable)
		})
	}
}

type failingStore struct {
	operation.Memory
	works atomic.Bool
}

func (s *failingStore) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	if !s.works.Load() {
		return operation.ErrRefused
	}
	return s.Memory.Complete(ctx, q, own, result)
}
