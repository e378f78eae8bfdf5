package leader

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// By itself, a cluster client of go-redis reads the slots again only after MOVED, or each minute. A leader that hangs or
// is cut off sends no MOVED, so the client would stay with it until all leases have run out.

const (
	// lateAfter is a little more than the second for which our blocking commands wait in a healthy server.
	lateAfter     = 1200 * time.Millisecond
	refreshPeriod = 250 * time.Millisecond
	refreshLimit  = 5 * time.Second
)

// Watch calls send. While the reply is late, and after an error that a lost leader can cause, it makes the
// client look for the leader. That helps the next requests: go-redis cannot interrupt the one that waits.
func Watch(rdb redis.UniversalClient, send func() error) error {
	search := searchOf(rdb)
	if search == nil {
		return send()
	}
	done := make(chan struct{})
	defer close(done)
	late := time.AfterFunc(lateAfter, func() { repeatUntil(done, search) })
	defer late.Stop()
	err := send()
	if _, replied := Code(err); err != nil && (!replied || Changes(err)) {
		search()
	}
	return err
}

// searchOf returns a function that starts a search for the leader, or nil if the client has only one address.
func searchOf(rdb redis.UniversalClient) func() {
	switch client := rdb.(type) {
	case *redis.ClusterClient:
		if mayUseSentinel(client) {
			ask := func(ctx context.Context) error {
				reload(abandoned{ctx}, client) // go-redis 9.24 begins no reading with a context that has ended already
				return ctx.Err()
			}
			return func() { checkSentinel(client, ask) }
		}
		return func() { refresh(client) }
	case *redis.Client:
		if client.Options().Addr == sentinelClientAddr {
			ask := func(ctx context.Context) error { return dialLeader(ctx, client) }
			return func() { checkSentinel(client, ask) }
		}
	}
	return nil
}

func repeatUntil(done <-chan struct{}, search func()) {
	for {
		search()
		select {
		case <-done:
			return
		case <-time.After(refreshPeriod):
		}
	}
}

// searching has the clients that need no further search now, so that many requests share one.
var searching sync.Map

// sharesReadings says that go-redis reads the slots only once at a time, as it does since 9.24. A reading that asks the
// node that hangs then holds up all others.
var sharesReadings = !strings.HasPrefix(redis.Version(), "9.23.") // go.mod allows no earlier one

// readingLimit is the time for one reading. It is short if others wait for it.
func readingLimit() time.Duration {
	if sharesReadings {
		return time.Second
	}
	return refreshLimit
}

// refresh reads the slots in the background. ReloadState would not do: it runs one reading at a time, and that one
// asks a random node, which may be the one that hangs.
func refresh(cluster *redis.ClusterClient) {
	if _, found := searching.LoadOrStore(cluster, nil); found {
		return
	}
	time.AfterFunc(refreshPeriod/2, func() { searching.Delete(cluster) })
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), readingLimit())
		defer cancel()
		reload(ctx, cluster)
	}()
}
