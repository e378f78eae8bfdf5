package hapaxstore

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// idCheck compares the id of the store behind each connection of one client with the setting store-id.
type idCheck struct {
	*Target
	required string
	cluster  atomic.Uint64 // the id of a cluster with several groups in which the store's id was found, or 0
}

// checkConnection keeps a new connection from being used if the store was replaced, as by a restart on an empty disk.
func (t *idCheck) checkConnection(ctx context.Context, c *redis.Conn) error {
	if t.kind == sentinel && t.db != 0 { // go-redis selects no database where it asks for the leader
		if err := c.Select(ctx, t.db).Err(); err != nil {
			return err
		}
	}
	found, err := valueOf(c.Get(ctx, store.IDKey))
	if leader.HasCode(err, "MOVED", "CLUSTERDOWN") {
		if report, failed := askGroups(ctx, c); failed == nil && len(report.State.Others()) > 0 {
			return t.checkCluster(ctx, report.State.Cluster, err)
		} else if failed != nil && !leader.Answered(failed) {
			return failed
		}
	}
	if leader.HasCode(err, "MOVED") { // a follower, whose connection takes no writes
		return nil
	}
	return store.CheckID(t.required, found, err)
}

// checkCluster is for a node that has refused to read the id, and that may still serve other slots. It follows the
// redirections only once for a cluster, so that the other groups do not depend on the one with the id (E6).
func (t *idCheck) checkCluster(ctx context.Context, cluster slotmap.ID, err error) error {
	if t.cluster.Load() == uint64(cluster) {
		return nil
	}
	const redirections = 3
	var found []byte
	for range redirections {
		if address, moved := redis.IsMovedError(err); moved {
			node := redis.NewClient(&redis.Options{
				Addr: address, Username: t.user, Password: t.password, TLSConfig: t.tls, ContextTimeoutEnabled: true, MaxRetries: -1, DialerRetries: 1,
			})
			found, err = valueOf(node.Get(ctx, store.IDKey))
			_ = node.Close() // it has only read
		}
	}
	err = store.CheckID(t.required, found, err)
	if err == nil {
		t.cluster.Store(uint64(cluster))
	}
	return err
}
