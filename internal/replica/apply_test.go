package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/shard"
)

func newGroup(t *testing.T) *Group {
	store := shard.NewStore(shard.Options{})
	t.Cleanup(store.Close)
	g := New(Options{Store: store, TickNano: 1000}, Meta{}, Point{})
	store.SetLog(g.Journal)
	return g
}

// Later records of the same entry promise nothing: another loop of the leader may still decide at an
// earlier T, and change a key that has expired at theirs.
func TestFollowerTakesTheTimeOfTheMarkItself(t *testing.T) {
	leader, follower := newGroup(t), newGroup(t)
	leader.Journal.lead()
	tx := leader.o.Store.NewTx()
	tx.Begin(1000, 0)
	tx.Mark()
	tx.End()
	tx.Begin(2000, 0)
	tx.LockAll()
	tx.FlushLibraries()
	tx.End()
	data, _ := leader.Journal.take()
	require.NoError(t, follower.applier.follow(&pb.Entry{Data: data}))
	require.EqualValues(t, 1000, follower.o.Store.MarkedMilli())
}
