package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// These tests check that Hapax does not have known bugs of other replicated stores. Each names the bug report.
// For more of them, search this package and e2e for "Known bug".

// powerCut loses what n has not synced, and starts it again.
func (n *node) powerCut() {
	n.stop()
	n.mem = n.mem.Crash(n.c.rnd.Uint64())
	n.start()
}

// push appends elements to a list. Its length shows both a lost record and one that was applied twice.
func (n *node) push(elements int) {
	for range elements {
		require.Regexp(n.c.t, `^:\d`, n.say("RPUSH list element"))
	}
}

// allHave repairs everything, and checks the length of the list on each node.
func (c *cluster) allHave(elements int) {
	c.settle(newPromises())
	c.calm = true
	for _, n := range c.nodes {
		n.clients[0].connect()
		require.Equal(c.t, fmt.Sprintf(":%d\r\n", elements), n.say("LLEN list"), "node %d", n.id)
	}
	c.calm = false
}

// atEveryCrashPoint calls run with 0, 1, 2 and so on, until it returns false.
func atEveryCrashPoint(t *testing.T, run func(t *testing.T, operations int) (halted bool)) {
	operations := 0
	for halted := true; halted && !t.Failed(); operations++ {
		halted = false
		t.Run(fmt.Sprint(operations), func(t *testing.T) { halted = run(t, operations) })
	}
	require.Greater(t, operations, 2)
}

// Known bug in RedisRaft #14: all data was gone after a failover.
func TestTakeOverKeepsAllData(t *testing.T) {
	for _, snapshots := range []bool{false, true} {
		c, _, _, _ := calmCluster(t)
		for i := range 4 {
			c.leader().push(5)
			for _, n := range c.nodes {
				if snapshots {
					n.snapshot()
				}
			}
			old := c.leader()
			old.stop()
			c.rounds(60, c.nodes...)
			old.powerCut()
			c.allHave(5 * (i + 1))
		}
	}
}

// A new machine takes the place of a lost one. One of the two others is cut off and loses its power, after
// each of its writes in turn. So this also happens while the old and the new members both count.
//
// Known bug in RedisRaft #17, #28, #44, NATS #7545: lost data or two leaders, when members changed during partitions and
// kills.
func TestMembersChangeAtEveryCrashPoint(t *testing.T) {
	for victim := range 2 {
		atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
			c, leader, second, third := calmCluster(t)
			leader.push(5)
			third.stop()
			third.loseDisk(third.id)
			third.start()
			n := []*node{leader, second}[victim]
			n.fs.HaltAfter(operations)
			c.rounds(40, c.nodes...)
			halted := n.fs.Halted()
			c.isolate(n)
			n.powerCut()
			c.rounds(30, c.nodes...)
			require.False(t, n.Role().Serving, "it is alone")
			c.allHave(5)
			return halted
		})
	}
}

// The founder is lost in the moment in which it reports that all nodes vote, and the others lose their power.
// They must know already that the two of them are a majority.
func TestFounderIsLostAsSoonAsAllVote(t *testing.T) {
	c := newCluster(t, 1, nodesAtFirst, false)
	founder := c.nodes[0]
	for steps := 0; !founder.allVote(); steps++ {
		require.Less(t, steps, 10_000, "not all nodes vote")
		if len(c.letters) > 0 {
			c.deliver(0)
			continue
		}
		c.pass(tickNano / 1e6)
		for _, n := range c.nodes {
			n.tick()
		}
	}
	founder.stop()
	c.letters = nil
	c.nodes[1].powerCut()
	c.nodes[2].powerCut()
	c.rounds(60, c.nodes...)
	require.NotNil(t, c.leader())
}

// All nodes restart. After each message, each of them gets a read. The first answer has all data.
//
// Known bug in RedisRaft #18: empty reads after a restart.
func TestReadsFromTheFirstMomentOfATerm(t *testing.T) {
	c, leader, _, _ := calmCluster(t)
	leader.push(5)
	for _, n := range c.nodes {
		n.powerCut()
	}
	for range 1000 {
		if len(c.letters) > 0 {
			c.deliver(0)
		} else {
			c.pass(tickNano / 1e6)
			c.nodes[c.rnd.IntN(len(c.nodes))].tick()
		}
		for _, n := range c.nodes {
			n.clients[0].connect()
			s := n.clients[0].session
			require.NoError(t, s.Feed([]byte("LLEN list\r\n")))
			if reply := string(s.Output()); reply != "" && !refused(reply) {
				require.Equal(t, ":5\r\n", reply)
				return
			}
		}
	}
	t.Fatal("no node answers")
}

// Known bug in RedisRaft #43: a gap between snapshot and log.
func TestSnapshotArrivesAtEveryCrashPoint(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c, leader, _, third := calmCluster(t)
		leader.push(5)
		c.isolate(third)
		for range 2 {
			leader.push(5)
			leader.snapshot()
		}
		leader.push(5)
		clear(c.cut)
		third.fs.HaltAfter(operations)
		c.rounds(5, c.nodes...)
		halted := third.fs.Halted()
		third.powerCut()
		c.allHave(20)
		require.Greater(t, int(third.eng.Group().Source().FirstLSN()), 15, "it has got a snapshot")
		return halted
	})
}

// A follower takes a snapshot while entries arrive. After a power cut it has each of them once.
//
// Known bug in etcd #13766: data and its index disagreed after a crash.
func TestNothingIsAppliedTwice(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c, leader, second, _ := calmCluster(t)
		leader.push(5)
		second.fs.HaltAfter(operations)
		_, err := second.eng.Snapshots.Start(cause.Rule)
		require.NoError(t, err)
		for range 5 {
			leader.push(1)
			c.rounds(5, c.nodes...)
		}
		halted := second.fs.Halted()
		second.powerCut()
		c.allHave(10)
		return halted
	})
}

// Two nodes have the last writes. One of them stays away, and the other one has lost its power. The third
// node must not become the leader with what it has.
//
// Known bug in NATS #7567: a power cut of one node split the cluster.
func TestPowerCutAndALaggingNode(t *testing.T) {
	c, leader, second, third := calmCluster(t)
	c.isolate(third)
	leader.push(5)
	leader.stop()
	second.powerCut()
	clear(c.cut)
	c.rounds(60, c.nodes...)
	require.Equal(t, ":5\r\n", c.leader().say("LLEN list"))
}

// A node with a flipped bit must not vote with less than it has promised. It does not start while the others
// have no leader. Then it joins as a new node.
//
// Known bug in NATS #7549: flipped bits in a minority lost acknowledged data.
func TestFlippedBitInAMinority(t *testing.T) {
	for _, dir := range []string{datadir.WALDir, datadir.SnapshotDir} {
		c, leader, second, third := calmCluster(t)
		for range 2 {
			leader.push(5)
			c.rounds(1, leader)
			second.snapshot()
		}
		leader.push(5)
		second.spoil(dir)
		c.isolate(third)
		c.rounds(25, c.nodes...)
		require.ErrorContains(t, second.open(), "damaged")
		second.stop()
		clear(c.cut)
		c.rounds(60, c.nodes...)
		c.leader().push(5)
		second.start()
		require.NotZero(t, second.replaced)
		c.allHave(20)
	}
}

// flipBits flips one bit in each file of dir that has this text.
func flipBits(t *testing.T, mem *vfstest.Mem, dir, text string) {
	names, err := mem.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		f, err := mem.Open(path.Join(dir, name))
		require.NoError(t, err)
		b := make([]byte, 64<<10)
		_, _ = f.ReadAt(b, 0) // the file is shorter
		if at := strings.Index(string(b), text); at >= 0 {
			_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
			require.NoError(t, err)
		}
		require.NoError(t, f.Close())
	}
}

// The others confirm a leader, but their answers arrive after they have chosen the next one. They must not
// count for a later question.
//
// Known bug in etcd #20418, #21387, TiKV #7971: old reads after pauses and retries.
func TestLateAnswersGiveNoLease(t *testing.T) {
	c, old, second, third := calmCluster(t)
	old.tick()
	for c.letters[0].from == old.id {
		c.deliver(0)
	}
	late := slices.Clone(c.letters)
	c.isolate(old)
	c.rounds(40, second, third)
	c.leader().push(1)
	old.tick()
	clear(c.cut)
	c.letters = late
	for range late {
		c.deliver(0)
	}
	require.True(t, old.eng.Group().Leads(), "it should not know")
	require.False(t, old.Role().Serving)
}

// A hypervisor stops the leader together with its clock. So it believes in its lease, and only a quorum
// keeps it from answering with old data.
func TestLeaderWhoseClockStoodStill(t *testing.T) {
	for _, request := range []string{"EXISTS new", "DBSIZE", "SET new 2 XX", `EVAL "return redis.call('GET', 'new')" 0`} {
		for _, quorum := range []bool{false, true} {
			c, old, second, third := calmCluster(t)
			if quorum {
				c.readByQuorum()
			}
			old.noClock = true
			c.isolate(old)
			c.rounds(40, second, third)
			require.Equal(t, "+OK\r\n", c.leader().say("SET new 1"))
			require.Equal(t, ":1\r\n", c.leader().say("EXISTS new"))
			clear(c.cut)
			s := old.clients[0].session
			require.NoError(t, s.Feed([]byte(request+"\r\n")))
			require.NoError(t, s.Commit())
			c.flush()
			require.Equal(t, quorum, len(s.Output()) == 0, request)
		}
	}
}

// A node that is a majority by itself still waits for its own sync.
//
// Known bug in etcd #14370: a single node acknowledged before its sync.
func TestClusterOfOneUnderPowerCuts(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c := newCluster(t, uint64(operations), 1, false)
		c.settle(newPromises())
		n, acknowledged := c.nodes[0], 0
		n.fs.HaltAfter(operations)
		for range 5 {
			s := n.clients[0].session
			if s.Feed([]byte("RPUSH list element\r\n")) == nil && s.Commit() == nil && len(s.Output()) > 0 {
				acknowledged++
			}
		}
		halted := n.fs.Halted()
		n.powerCut()
		c.settle(newPromises())
		require.GreaterOrEqual(t, n.say("LLEN list"), fmt.Sprintf(":%d\r\n", acknowledged))
		return halted
	})
}

// While a follower writes an entry, it gets that entry again, and an append without entries after it.
// Neither needs a write, but no answer may leave before the sync.
//
// Known bug in YugabyteDB #32875: an empty append acknowledged entries that were not synced.
func TestNoAnswerOvertakesASlowSync(t *testing.T) {
	c, leader, second, _ := calmCluster(t)
	s := leader.clients[0].session
	require.NoError(t, s.Feed([]byte("SET k 1\r\n")))
	require.NoError(t, s.Commit())
	first := c.letters[slices.IndexFunc(c.letters, func(l letter) bool { return l.to == second.id })]
	again, empty := &pb.Message{}, &pb.Message{}
	require.NoError(t, proto.Unmarshal(first.text, again))
	require.NoError(t, proto.Unmarshal(first.text, empty))
	empty.Index, empty.LogTerm, empty.Entries = again.Entries[0].Index, again.Term, nil
	empty.RejectHint = nil // the fingerprint of the entry before, see replica.withHistory
	early := -1
	second.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: datadir.WALDir, Before: func() {
		second.eng.Group().Receive([]*pb.Message{again, empty})
		early = len(c.letters)
	}})
	c.letters = []letter{first}
	require.Equal(t, "+OK\r\n", leader.hear())
	require.Zero(t, early)
}

// A former leader has an entry that was never committed, and loses its power while a snapshot replaces it.
func TestUnfinishedSnapshotCommitsNothing(t *testing.T) {
	atEveryCrashPoint(t, func(t *testing.T, operations int) bool {
		c, old, second, third := calmCluster(t)
		c.isolate(old)
		require.Empty(t, old.say("SET lost 1"))
		c.rounds(40, c.nodes...)
		for range 2 {
			c.leader().push(2)
			c.leader().snapshot()
		}
		clear(c.cut)
		old.fs.HaltAfter(operations)
		c.rounds(5, second, third)
		halted := old.fs.Halted()
		old.powerCut()
		c.calm = true
		require.Equal(t, ":0\r\n", old.say("EXISTS lost"))
		return halted
	})
}
