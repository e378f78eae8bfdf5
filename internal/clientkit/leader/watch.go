package leader

import (
	"context"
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

// Watch calls send. While the reply is late, and after an error that a lost leader can cause, it makes a cluster
// client look for the leader. That helps the next requests: go-redis cannot interrupt the one that waits.
func Watch(rdb redis.UniversalClient, send func() error) error {
	cluster, ok := rdb.(*redis.ClusterClient)
	if !ok {
		return send()
	}
	done := make(chan struct{})
	defer close(done)
	late := time.AfterFunc(lateAfter, func() { refreshUntil(done, cluster) })
	defer late.Stop()
	err := send()
	if _, replied := Code(err); err != nil && (!replied || Changes(err)) {
		refresh(cluster)
	}
	return err
}

func refreshUntil(done <-chan struct{}, cluster *redis.ClusterClient) {
	for {
		refresh(cluster)
		select {
		case <-done:
			return
		case <-time.After(refreshPeriod):
		}
	}
}

// justRefreshed has the clients that have begun to read the slots a moment ago, so that many requests share one reading.
var justRefreshed sync.Map

// refresh reads the slots in the background. ReloadState would not do: it runs one reading at a time, and that one
// asks a random node, which may be the one that hangs.
func refresh(cluster *redis.ClusterClient) {
	if _, found := justRefreshed.LoadOrStore(cluster, nil); found {
		return
	}
	time.AfterFunc(refreshPeriod/2, func() { justRefreshed.Delete(cluster) })
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), refreshLimit)
		defer cancel()
		reload(ctx, cluster)
	}()
}
