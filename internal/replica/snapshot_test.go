package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/wal"
)

func joining(t *testing.T, index, id uint64) *pb.Entry {
	data, err := proto.Marshal(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: pb.ConfChangeAddNode.Enum(), NodeId: &id}}})
	require.NoError(t, err)
	return &pb.Entry{Index: &index, Type: pb.EntryConfChangeV2.Enum(), Data: data}
}

// The records of entry 2 are durable, but the change of the members before them is not applied yet.
func TestNoSnapshotBeforeItsMembersAreKnown(t *testing.T) {
	g := newGroup(t)
	g.storage.keepBytes = 1 << 20
	var b wal.Batch
	b.Reset(nil)
	b.Done(append(b.Next(1), "record"...))
	require.NoError(t, g.storage.add([]*pb.Entry{joining(t, 1, 4), {Index: new(uint64(2)), Data: b.Entry(1)}}, 1))
	_, err := g.PointAfter(1)
	require.ErrorIs(t, err, ErrOvertaken)

	g.applier.index.Store(1)
	m, err := g.PointAfter(1)
	require.NoError(t, err)
	require.EqualValues(t, 2, m.Index)
}

// The consensus takes the members of a snapshot before it is installed. An older change may still wait.
func TestOldChangeOfMembersAfterASnapshot(t *testing.T) {
	g := newGroup(t)
	var err error
	g.node, err = raft.NewRawNode(&raft.Config{
		ID: 1, Storage: raft.NewMemoryStorage(), ElectionTick: 2, HeartbeatTick: 1, MaxInflightMsgs: 1,
		AsyncStorageWrites: true, Logger: logger{t.Logf},
	})
	require.NoError(t, err)
	offer := &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(9)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2, 3}},
	}}
	require.NoError(t, g.node.Step(&pb.Message{Type: pb.MsgSnap.Enum(), From: new(uint64(2)), Term: new(uint64(1)), Snapshot: offer}))
	g.consult(nil)

	require.NoError(t, g.applier.apply(joining(t, 5, 4)))
	require.Len(t, g.node.Status().Config.Voters.IDs(), 3)
	_, err = g.PointAfter(0)
	require.ErrorIs(t, err, ErrOvertaken)
}

// A new leader serves only after a majority has its first entry. A node of this majority may need a
// snapshot first.
func TestElectedLeaderMakesASnapshotBeforeItServes(t *testing.T) {
	g := newGroup(t)
	g.o.ID = 1
	g.Offer(Meta{Conf: &pb.ConfState{Voters: []uint64{1, 2}}})
	g.members.begin(Meta{Conf: &pb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}}})
	require.False(t, g.NeedsSnapshot())
	g.ready(raft.Ready{SoftState: &raft.SoftState{Lead: 1, RaftState: raft.StateLeader}}, nil)
	require.True(t, g.NeedsSnapshot())
}
