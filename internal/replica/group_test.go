package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// loneLeader is node 1 of three, without goroutines. The test answers for the others.
type loneLeader struct {
	*Group
	sent []*pb.Message
}

type leaderHost struct {
	Host // nil, for what these tests must not cause
}

func (leaderHost) Changed() {}

func newLoneLeader(t *testing.T) *loneLeader {
	l, fs := &loneLeader{}, vfstest.NewMem()
	log, _, err := wal.Open(wal.Options{FS: fs, Dir: "wal", SegmentBytes: 1 << 20, Policy: journal.Always, Inline: true}, nil, nil)
	require.NoError(t, err)
	start := Meta{Index: 1, Term: 1, Conf: &pb.ConfState{Voters: []uint64{1, 2, 3}}}
	l.Group = New(Options{
		ID: 1, FS: fs, Dir: "wal", Clock: clock.New(clock.NewManual(1), nil), Store: newGroup(t).o.Store, Host: leaderHost{}, Inline: true,
		Send: func(messages []*pb.Message) { l.sent = append(l.sent, messages...) }, TickNano: 1e8, BacklogBytes: 1 << 20, TermsFile: "terms", Logf: t.Logf,
	}, start, start.Point)
	l.o.Store.SetLog(l.Journal)
	require.NoError(t, l.Start(log))
	l.ticks = electionTicks
	l.drive(func() { require.NoError(t, l.node.Campaign()) })
	l.Receive(answerOf(2, pb.MsgPreVoteResp, 0))
	l.Receive(answerOf(2, pb.MsgVoteResp, 0))
	l.Receive(answerOf(2, pb.MsgAppResp, 2))
	l.Receive(answerOf(3, pb.MsgAppResp, 2))
	require.True(t, l.Leads())
	l.sent = nil
	return l
}

func answerOf(from uint64, kind pb.MessageType, index uint64) []*pb.Message {
	return []*pb.Message{{Type: &kind, From: &from, To: new(uint64(1)), Term: new(uint64(2)), Index: &index}}
}

// write appends records, and begins their commit.
func (l *loneLeader) write(records int) {
	tx := l.o.Store.NewTx()
	for range records {
		tx.Begin(1, 0)
		tx.Tick()
		tx.End()
	}
	l.Journal.Kick()
}

// appendsTo returns the number of entries in each MsgApp that was sent to a node since the last call.
func (l *loneLeader) appendsTo(id uint64) (entries []int) {
	for _, m := range l.sent {
		if m.GetType() == pb.MsgApp && m.GetTo() == id {
			entries = append(entries, len(m.GetEntries()))
		}
	}
	l.sent = nil
	return entries
}

func TestSlowerFollowerIsAskedOnlyAfterAHeartbeat(t *testing.T) {
	l := newLoneLeader(t)
	l.write(1)
	l.Receive(answerOf(2, pb.MsgAppResp, 3))
	require.EqualValues(t, 1, l.Journal.Durable())
	require.Equal(t, []int{1}, l.appendsTo(3), "the commit sends nothing")
	l.Receive(answerOf(3, pb.MsgHeartbeatResp, 0))
	require.Equal(t, []int{0}, l.appendsTo(3), "the entry may be lost")
}

func TestSecondEntryWaitsUntilItIsAsLarge(t *testing.T) {
	l := newLoneLeader(t)
	l.write(3)
	l.write(2)
	require.Len(t, l.appendsTo(2), 1)
	l.write(1)
	require.Len(t, l.appendsTo(2), 1)
	l.write(1)
	l.Receive(answerOf(2, pb.MsgAppResp, 4))
	require.Len(t, l.appendsTo(2), 1, "a small entry goes when nothing else is on its way")
}

// An event loop handles what OnlyAcknowledge accepts, so that must never make the leader read or write its disk.
func TestOnlyAFollowerThatKeepsUpIsRoutine(t *testing.T) {
	l := newLoneLeader(t)
	l.write(1)
	require.True(t, l.OnlyAcknowledge(answerOf(3, pb.MsgAppResp, 3)))
	require.False(t, l.OnlyAcknowledge(answerOf(3, pb.MsgApp, 3)))
	require.False(t, l.OnlyAcknowledge(answerOf(4, pb.MsgAppResp, 3)), "no member")
	rejection := answerOf(3, pb.MsgAppResp, 3)
	rejection[0].Reject = new(true)
	require.False(t, l.OnlyAcknowledge(rejection))
	for index := uint64(3); index < 300; index++ { // more than may be on their way to node 3
		l.Receive(answerOf(2, pb.MsgAppResp, index))
		l.write(1)
	}
	require.True(t, l.OnlyAcknowledge(answerOf(2, pb.MsgAppResp, 300)))
	require.False(t, l.OnlyAcknowledge(answerOf(3, pb.MsgAppResp, 3)))
}
