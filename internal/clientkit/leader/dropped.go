package leader

import (
	"errors"

	"github.com/redis/go-redis/v9"
)

// errDropped takes the place of redis.ErrClosed, after which callers give up for good, even on a result that they must store.
var errDropped = errors.New("the command was not sent, because the client has just dropped that node of the cluster")

// wasDropped reports whether only one node of a cluster client is closed. go-redis closes the nodes that its slots have
// lacked for a minute, even one to which MOVED is leading a command, and returns the same error as after Close.
func wasDropped(rdb redis.UniversalClient, key string, err error) bool {
	cluster, ok := rdb.(*redis.ClusterClient)
	if !ok || !errors.Is(err, redis.ErrClosed) {
		return false
	}
	node, err := cluster.MasterForKey(ended, key) // only Close closes a node that has slots
	return err == nil && !errors.Is(newProbe(node).ping(ended), redis.ErrClosed)
}
