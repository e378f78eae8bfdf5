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

// watchedHost calls a function when the snapshot is loaded.
type watchedHost struct {
	Host
	loaded func()
}

func (h watchedHost) Reload() (Meta, error) { h.loaded(); return Meta{}, nil }
func (h watchedHost) Changed()              {}

// The snapshot that a former leader loads may be hours old.
func TestNoReadsBetweenSnapshotAndEntries(t *testing.T) {
	g := newGroup(t)
	g.pursuit.reached.Store(1)
	g.o.Host = watchedHost{loaded: func() { require.False(t, g.CaughtUp(2)) }}
	require.NoError(t, g.applier.reload())
	require.True(t, g.CaughtUp(2))
}
