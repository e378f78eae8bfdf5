package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/shard"
)

func newGroup(t *testing.T) *Group {
	store := shard.NewStore(shard.Options{})
	t.Cleanup(store.Close)
	g := New(Options{Store: store, Clock: clock.New(clock.NewManual(1), nil), Host: loadingHost{}, TickNano: 1000}, Meta{}, Point{})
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

// loadingHost loads what a function returns.
type loadingHost struct {
	Host
	load func() Point
}

func (h loadingHost) Reload() (Meta, error) { return Meta{Point: h.load()}, nil }
func (h loadingHost) Changed()              {}
func (h loadingHost) Followed(int)          {}
func (h loadingHost) Replayed(int)          {}

// While a former leader loads its own snapshot, that of the next leader replaces the entries after it.
func TestSnapshotArrivesDuringAReload(t *testing.T) {
	g := newGroup(t)
	g.applier.index.Store(5)
	g.o.Host = loadingHost{load: func() Point {
		defer g.storage.begin(Point{Index: 9, Term: 2, LSN: 20}, nil)
		return g.storage.base
	}}
	require.NoError(t, g.applier.reload())
	require.EqualValues(t, 20, g.Journal.Last())

	g.applier.index.Store(10)
	require.ErrorContains(t, g.applier.reload(), "entry 10 is not stored")
}
