package httpidem

import (
	"context"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// unreachable is a store that takes no response while it is down.
type unreachable struct {
	operation.Store
	down atomic.Bool
}

func (u *unreachable) Complete(ctx context.Context, q *operation.Request, own operation.Record, result []byte) error {
	if u.down.Load() {
		return operation.ErrNoReply
	}
	return u.Store.Complete(ctx, q, own, result)
}

func TestDrainWaitsForAnUnstoredResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &unreachable{Store: new(operation.Memory)}
		b := &backend{mode: operation.Lease, records: store, store: store}
		require.ErrorContains(t, Drain(t.Context(), b), "no middleware uses this backend")
		runs, id := 0, ""
		pay := func() http.Handler {
			once, err := New(b, Config{SharedScope: true, Observe: func(_ *http.Request, e Event) { id = e.ID }})
			require.NoError(t, err)
			return once(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { runs++ }))
		}

		store.down.Store(true)
		wantProblem(t, httpop.NotRecorded, send(pay(), post("k", "a")))
		runtime.GC() // the program has dropped that middleware
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := Drain(ctx, b)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotEmpty(t, id)
		require.ErrorContains(t, err, id)

		time.AfterFunc(time.Minute, func() { store.down.Store(false) })
		require.NoError(t, Drain(t.Context(), b))
		wantReply(t, send(pay(), post("k", "a")), 200, "", true)
		require.Equal(t, 1, runs)
	})
}
