package hapaxstore

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/clientkit/leader"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func opened(t *testing.T, scheme, address string) *Store {
	target, err := Parse(scheme, address, "")
	require.NoError(t, err)
	s := target.Open(store.Options{})
	t.Cleanup(func() { s.Close() })
	return s
}

func TestContract(t *testing.T) {
	storetest.RunStore(t, opened(t, "redis", testserver.StartPaced(t).Addr))
}

// throughFirewall is a go-redis hook for the client of a node.
type throughFirewall struct{ *testserver.Firewall }

func (f throughFirewall) DialHook(next redis.DialHook) redis.DialHook { return f.Around(next) }

func (throughFirewall) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (throughFirewall) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestRenewalsAvoidDeadConnections(t *testing.T) {
	var firewall testserver.Firewall
	s := opened(t, "redis", testserver.StartPaced(t).Addr)
	s.rdb.(*redis.ClusterClient).OnNewNode(func(node *redis.Client) { node.AddHook(throughFirewall{&firewall}) })
	q := &operation.Request{Store: s.Records(operation.Hold), Key: "k"}
	storetest.RunDeadConnections(t, q, &firewall, func() (giveBack func() error) {
		node, err := leader.Of(t.Context(), s.rdb, q.Key)
		require.NoError(t, err)
		conn := node.(*redis.Client).Conn()
		require.NoError(t, conn.Ping(t.Context()).Err())
		return conn.Close
	})
}
