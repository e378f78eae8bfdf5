package storetest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// RunStore checks all of store.Store but the inbox, on an empty store.
func RunStore(t *testing.T, s store.Store) {
	require.NoError(t, s.Probe(t.Context(), "shop:"))
	require.NoError(t, s.Ping(t.Context()))
	t.Run("values", func(t *testing.T) { swaps(t, s.Values()) })
	t.Run("locks and quotas", func(t *testing.T) { locksAndQuotas(t, s) })
	t.Run("an unknown outcome", func(t *testing.T) { unknownOutcome(t, s) })
}

func swaps(t *testing.T, values store.Values) {
	const key = store.ValuePrefix + "test"
	for _, step := range []struct {
		old         []byte
		value, want string
	}{{[]byte("x"), "a", ""}, {nil, "a", "a"}, {nil, "b", "a"}, {[]byte("x"), "b", "a"}, {[]byte("a"), "b", "b"}} {
		swapped, err := values.Swap(t.Context(), key, step.old, []byte(step.value))
		require.NoError(t, err)
		require.Equal(t, step.value == step.want, swapped)
		found, err := values.Get(t.Context(), key)
		require.NoError(t, err)
		require.Equal(t, step.want, string(found))
	}
}

func locksAndQuotas(t *testing.T, s store.Store) {
	for _, first := range []bool{true, false} {
		mine, err := s.Lock(t.Context(), "lock", time.Hour)
		require.NoError(t, err)
		require.Equal(t, first, mine)
		quota, err := s.Limit(t.Context(), "quota", 3, 100*time.Hour, 2)
		require.NoError(t, err)
		require.Equal(t, first, quota.Allowed)
	}
	require.NoError(t, s.Relock(t.Context(), "lock", -time.Second))
	mine, err := s.Lock(t.Context(), "lock", time.Hour)
	require.True(t, mine, err)
}

// unknownOutcome follows one operation through the eyes of a gateway, its metrics, its reconciler and an operator.
func unknownOutcome(t *testing.T, s store.Store) {
	ctx, key := t.Context(), "shop:{"+strings.Repeat("a", 64)+"}"
	begin := func(want operation.Outcome) *operation.Operation {
		op := new(operation.Runner).Begin(ctx, &operation.Request{
			Store: s.Records(compat.HTTP{}, operation.Hold), Key: key, Fingerprint: "f",
			Terms: operation.Terms{Mode: operation.Hold, Lease: time.Hour, Retention: 24 * time.Hour, Timeout: time.Minute},
		})
		require.Equal(t, want, op.Outcome, op.Err)
		return op
	}
	_, err := begin(operation.Run).End(operation.Aborted, nil)
	require.NoError(t, err)
	require.Eventually(t, func() bool { // a server counts in the background
		status, _ := s.Status(ctx)
		return status.Open.Unknown == store.Known(1) && status.Open.UnknownTTLMilli.Value > 0
	}, 2*time.Minute, 10*time.Millisecond)
	evidence := store.Evidence{Store: s}
	for prefix, want := range map[string]bool{"shop:": true, "sho": false} {
		require.Equal(t, want, evidence.MayHaveRecords(ctx, prefix), prefix)
		require.Equal(t, want, evidence.MayHaveUnknown(ctx, prefix, time.Now().Add(time.Hour)), prefix)
	}

	open, err := ops.List(ctx, s.Operations(), ops.Filter{}, nil)
	require.NoError(t, err)
	require.Len(t, open, 1)
	require.NoError(t, ops.Resolve(ctx, s.Operations(), key, open[0].Version, ops.Decision{Happened: true, Result: []byte("paid")}))
	require.ErrorIs(t, ops.Resolve(ctx, s.Operations(), key, open[0].Version, ops.Decision{}), ops.ErrChanged)
	require.Equal(t, "paid", string(begin(operation.Replay).Result))
	done, err := ops.Look(ctx, s.Operations(), key)
	require.NoError(t, err)
	require.Empty(t, ops.PlanErase(done).Apply(ctx, s.Operations(), nil))
	require.Nil(t, begin(operation.Replay).Result)
}
