package operation

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
)

// flaky is a store that counts its renewals, and can refuse them.
type flaky struct {
	Memory
	down     atomic.Bool
	renewals atomic.Int64
}

func (s *flaky) Renew(ctx context.Context, q *Request, own Record, lease time.Duration) error {
	if s.renewals.Add(1); s.down.Load() {
		return ErrRefused
	}
	return s.Memory.Renew(ctx, q, own, lease)
}

func kept(t *testing.T, terms Terms) (*Operation, *flaky) {
	store := &flaky{}
	q := &Request{Store: store, Key: "k", Terms: terms}
	require.NoError(t, q.Normal())
	op := new(Runner).Begin(t.Context(), q)
	op.Keep(func(error) {})
	t.Cleanup(op.stopRenewing)
	return op, store
}

func TestALiveLeaseCostsNoCall(t *testing.T) {
	op, store := kept(t, Terms{Lease: MaxLease})
	require.False(t, op.Lapsed())
	require.NoError(t, op.AwaitLease(t.Context()))
	require.Zero(t, store.renewals.Load())
}

func TestALeaseEndsWhileTheMachineSleeps(t *testing.T) {
	op, store := kept(t, Terms{Lease: time.Hour})
	// Package time cannot move only the wall clock. Its first word has those seconds above 30 bits of nanoseconds.
	*(*uint64)(unsafe.Pointer(&op.machine.leaseAt)) -= 7200 << 30
	require.Less(t, time.Since(op.machine.leaseAt), time.Hour)
	require.True(t, op.Lapsed())
	require.NoError(t, op.AwaitLease(t.Context()))
	require.EqualValues(t, 1, store.renewals.Load())
}

func TestOnlyARenewalEndsTheWaitForALease(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*Operation, *flaky)
		want error
	}{
		"the store is back":  {func(_ *Operation, s *flaky) { s.down.Store(false) }, nil},
		"the time is over":   {func(*Operation, *flaky) {}, context.DeadlineExceeded},
		"the work has ended": {func(op *Operation, _ *flaky) { op.stopRenewing() }, ErrOwnershipLost},
		"the key is released": {func(op *Operation, s *flaky) {
			_ = s.Release(context.Background(), op.request, op.record)
			s.down.Store(false)
		}, ErrOwnershipLost},
	} {
		synctest.Test(t, func(t *testing.T) {
			op, store := kept(t, Terms{})
			store.down.Store(true)
			time.Sleep(DefaultLease)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			awaited := make(chan error, 1)
			go func() { awaited <- op.AwaitLease(ctx) }()
			time.Sleep(time.Minute)
			require.Empty(t, awaited, name)
			require.Less(t, store.renewals.Load(), int64(90), "the renewals keep their pauses")
			c.then(op, store)
			require.ErrorIs(t, <-awaited, c.want, name)
			require.Equal(t, name != "the work has ended", op.Lapsed(), name)
		})
	}
}

func TestStrictModeHasNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		op, _ := kept(t, Terms{Mode: Strict})
		time.Sleep(time.Hour)
		require.False(t, op.Lapsed())
		require.NoError(t, op.AwaitLease(t.Context()))
	})
}
