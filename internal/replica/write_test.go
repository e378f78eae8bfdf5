package replica

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// liveNode is a node with real goroutines, which the simulation does not have. Its clock stands still.
type liveNode struct {
	Host // nil, for what these tests must not cause
	t    *testing.T
	g    *Group
	fs   *vfstest.Faulty
	news bell
	mail queue[*pb.Message]
	post bell
}

func (n *liveNode) Changed()       { n.news.ring() }
func (n *liveNode) Followed(int)   {}
func (n *liveNode) Fail(err error) { n.t.Error(err) }

func (n *liveNode) await(done func() bool) {
	for !done() {
		<-n.news
	}
}

// liveCluster returns three nodes, of which the first one leads.
func liveCluster(t *testing.T) (nodes [3]*liveNode) {
	send := func(messages []*pb.Message) {
		for _, m := range messages {
			to := nodes[m.GetTo()-1]
			to.mail.put(proto.CloneOf(m))
			to.post.ring()
		}
	}
	start := Meta{Index: 1, Term: 1, Conf: &pb.ConfState{Voters: []uint64{1, 2, 3}}}
	for i := range nodes {
		n := &liveNode{t: t, fs: vfstest.NewFaulty(vfstest.NewMem()), news: newBell(), post: newBell()}
		log, _, err := wal.Open(wal.Options{FS: n.fs, Dir: "wal", SegmentBytes: 1 << 20, Policy: journal.Always, Inline: true}, nil, nil)
		require.NoError(t, err)
		n.g = New(Options{
			ID: uint64(i + 1), FS: n.fs, Dir: "wal", Clock: clock.New(clock.NewManual(1), nil), Store: newGroup(t).o.Store,
			Host: n, Send: send, TickNano: 1e8, BacklogBytes: 1 << 20, TermsFile: "terms", Logf: t.Logf,
		}, start, start.Point)
		n.g.ticks = electionTicks // so that it votes
		n.g.o.Store.SetLog(n.g.Journal)
		n.g.Journal.OnDurable(n.news.ring)
		require.NoError(t, n.g.Start(log))
		n.g.done.Go(func() { n.post.serve(n.g.stop, func() { n.g.Receive(n.mail.take()) }) })
		t.Cleanup(n.g.Close)
		nodes[i] = n
	}
	first := nodes[0].g
	first.drive(func() { require.NoError(t, first.node.Campaign()) })
	nodes[0].await(first.Leads)
	first.done.Go(func() {
		for clock.Sleep(time.Millisecond, first.stop) {
			first.RenewLease() // the consensus repeats messages only after a heartbeat. Ticks could cause an election
		}
	})
	return nodes
}

func TestCommitsPassOneBlockedDisk(t *testing.T) {
	const clients, commits = 4, 25
	for blocked := range 2 {
		nodes := liveCluster(t)
		leader, release := nodes[0].g, make(chan struct{})
		nodes[blocked].fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Before: func() { <-release }})
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				tx := leader.o.Store.NewTx()
				for range commits {
					tx.Begin(1, 0)
					tx.Tick()
					tx.End()
					_ = leader.Journal.Commit(leader.Journal.Last()) // Fail gets the error
				}
			})
		}
		all.Wait()
		synced := nodes[blocked].g.Journal.Synced()
		close(release)
		require.Zero(t, synced)
		require.EqualValues(t, clients*commits, leader.Journal.Durable())
		for _, n := range nodes {
			n.await(func() bool { return n.g.Journal.Synced() == clients*commits })
		}
	}
}
