package gateway

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// limitStore answers each LIMIT after a second, from one counter that never recovers.
type limitStore struct {
	store.Store
	leftKeys int64
	costs    []int64
	failAt   int // the call with this number fails, counted from 1
}

var errLimitLost = errors.New("the reply to LIMIT is lost")

func (s *limitStore) Limit(ctx context.Context, _ string, _ int64, _ time.Duration, cost int64) (hapax.Limit, error) {
	s.costs = append(s.costs, cost)
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
		return hapax.Limit{}, ctx.Err()
	}
	switch {
	case len(s.costs) == s.failAt:
		return hapax.Limit{}, errLimitLost
	case cost > s.leftKeys:
		return hapax.Limit{Remaining: s.leftKeys, RetryAfter: time.Minute}, nil
	}
	s.leftKeys -= cost
	return hapax.Limit{Allowed: true, Remaining: s.leftKeys}, nil
}

// exactQuota takes a hundredth of keys at a time from s.
func exactQuota(keys int, s *limitStore) *quota {
	q := quotaOf(keys, time.Hour)
	q.store, q.rt.NewKeys.About, q.rt.service.Timeout = s, false, 5*time.Second
	return q
}

// chargeNewKey does what a request and its claim do for a key that the store does not know.
func (q *quota) chargeNewKey(ctx context.Context) (paid prepayment, err error) {
	c := httpop.Claim{Request: new(http.Request).WithContext(ctx)}
	if q.charge(&c, "ann", &paid); c.Admit != nil {
		err = c.Admit()
	}
	return paid, err
}

func TestWhatARefillOfAQuotaAsksTheStore(t *testing.T) {
	t.Parallel()
	tooMany := failure.Quota
	tooMany.RetryAfter = time.Minute
	for name, c := range map[string]struct {
		keys      int
		store     limitStore
		want      error
		costs     []int64
		allowance int64
	}{
		"a hundredth":            {1000, limitStore{leftKeys: 1000}, nil, []int64{10}, 9},
		"the rest":               {1000, limitStore{leftKeys: 3}, nil, []int64{10, 3}, 2},
		"nothing is left":        {1000, limitStore{}, failure.Refusal(tooMany, nil), []int64{10, 1}, 0},
		"nor of a small quota":   {99, limitStore{}, failure.Refusal(tooMany, nil), []int64{1}, 0},
		"the store fails":        {1000, limitStore{leftKeys: 1000, failAt: 1}, errLimitLost, []int64{10}, 0},
		"it fails for that rest": {1000, limitStore{leftKeys: 3, failAt: 2}, errLimitLost, []int64{10, 3}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := exactQuota(c.keys, &c.store)
			paid, err := q.chargeNewKey(t.Context())
			require.Equal(t, c.want, err, name)
			require.Equal(t, c.costs, c.store.costs, name)
			require.Equal(t, c.allowance, q.of("ann").left.Load(), name)
			if paid.refund(); err != nil {
				require.Zero(t, q.of("ann").left.Load(), "%s: a refused request has earned a key", name)
			}
		})
	}
}

func TestARequestThatDidNotRunGivesItsKeyBackToTheQuota(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := exactQuota(1, &limitStore{leftKeys: 1})
		for range 3 { // the first has its key from the store, the others from the allowance
			paid, err := q.chargeNewKey(t.Context())
			require.NoError(t, err)
			_, err = q.chargeNewKey(t.Context())
			require.Error(t, err)
			paid.refund()
		}
	})
}

func TestABurstSharesEachRefillOfAQuota(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &limitStore{leftKeys: 20}
		q := exactQuota(1000, s)
		var burst sync.WaitGroup
		for range 20 {
			burst.Go(func() {
				_, err := q.chargeNewKey(t.Context())
				assert.NoError(t, err)
			})
		}
		burst.Wait()
		require.Equal(t, []int64{10, 10}, s.costs)
		require.Zero(t, q.of("ann").left.Load())
	})
}

func TestTheWaitForARefillOfAQuotaEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q := exactQuota(1000, &limitStore{leftKeys: 1000})
		q.of("ann").refilling <- struct{}{} // another request waits for the store
		began := time.Now()
		_, err := q.chargeNewKey(t.Context())
		require.Equal(t, context.DeadlineExceeded, err)
		require.Equal(t, q.rt.service.Timeout, time.Since(began))

		ctx, leave := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, leave)
		_, err = q.chargeNewKey(ctx)
		require.Equal(t, context.Canceled, err, "the client has left")
	})
}
