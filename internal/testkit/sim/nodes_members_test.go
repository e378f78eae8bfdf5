package sim

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// Each step of a busyCluster checks that writes succeed while a majority of the voters is healthy.

func TestSpareInTheListDoesNotCountForTheMajority(t *testing.T) {
	c := newBusyCluster(t, 1)
	spare := c.addSpare(0)
	_, second, third := c.roles()
	c.kill(spare)
	c.kill(third)
	c.kill(second)
	c.work(3 * timeoutNano) // the leader steps down
	c.restart(second, 0)
	c.work(2 * patienceNano)
}

// The snapshot for the new node cannot end without a majority, so the voter must get the one before.
func TestVoterGetsASnapshotThatIsOlderThanANewNode(t *testing.T) {
	c := newBusyCluster(t, 1)
	leader, second, third := c.roles()
	c.kill(third)
	for range 2 { // the leader keeps the log after the older one
		c.work(timeoutNano)
		leader.snapshot()
	}
	added := c.add(0)
	c.until("the new node is a member", func() bool { return c.reportOf(added).ID != 0 })
	c.kill(second)
	c.restart(third, 0)
	c.work(2 * patienceNano)
	c.until("the new node has caught up", func() bool { return c.isCurrent(added) })
}

func TestNodeSaysThatItWaitsForVoters(t *testing.T) {
	c := newBusyCluster(t, 1)
	for _, n := range c.nodes {
		c.kill(n)
	}
	c.restart(c.nodes[1], 0)
	c.work(4 * timeoutNano)
	require.Contains(t, fmt.Sprint(c.events), "Waiting for a majority of the voters")
}

// While the founder loads, its roster is that of its first snapshot, in which it is the only voter.
func TestOutdatedRosterDoesNotLetANodeSetTheTimeAlone(t *testing.T) {
	c := newCluster(t, 1, 1, false)
	founder := c.nodes[0]
	founder.stop()
	founder.list = []string{founder.bus(), "machine2:16379", "machine3:16379"}
	founder.source.StepWallMilli(dayMilli)
	founder.start()
	c.rounds(50, founder)
	require.Equal(t, []uint64{founder.id}, founder.eng.Group().Members().Conf.GetVoters())
	require.False(t, founder.process.hears.Self().Agreed)
}

func TestFullLeaderHandsOverToANodeThatItsListLacks(t *testing.T) {
	c := newBusyCluster(t, 1)
	leader, second, third := c.roles()
	c.replace(second, c.addSpare(0))
	c.replace(third, c.addSpare(0))
	require.Same(t, leader, c.leader())
	c.fill(leader, true)
	c.until("another node leads", func() bool { return c.leader() != nil && c.leader() != leader })
	c.work(2 * patienceNano)
}

// The node that loads has all entries in its log, as the other follower does.
func TestLeaderHandsOverToANodeThatHasLoaded(t *testing.T) {
	for slow := range 2 {
		c := newBusyCluster(t, 1)
		leader, second, third := c.roles()
		loading := []*node{second, third}[slow]
		c.loadSlowly(loading)
		c.terminate(leader)
		c.work(2 * patienceNano)
		require.Less(t, c.longestNano, 3*tickNano)
	}
}

func TestFailoverToANodeThatLoadsIsGivenUp(t *testing.T) {
	c := newBusyCluster(t, 1)
	leader, second, _ := c.roles()
	c.loadSlowly(second)
	term := leader.eng.Group().Term()
	require.NoError(t, leader.process.HandOver(second.id))
	c.work(2 * patienceNano)
	require.Equal(t, term, leader.eng.Group().Term())
	require.Contains(t, fmt.Sprint(c.events), "This node goes on leading")
}

// The node may begin to load after the leader has chosen it.
func TestNodeThatLoadsDoesNotTakeOver(t *testing.T) {
	c := newBusyCluster(t, 1)
	leader, second, _ := c.roles()
	c.loadSlowly(second)
	leader.eng.Group().HandOver(second.id)
	c.work(2 * patienceNano)
}

func TestNodeThatLoadsIsNotElected(t *testing.T) {
	for seed := range uint64(8) {
		c := newBusyCluster(t, seed)
		leader, second, _ := c.roles()
		c.loadSlowly(second)
		c.kill(leader)
		c.restart(leader, 0)
		c.work(patienceNano + timeoutNano)
	}
}

func TestDistantNodeGetsAVoteUnderLoad(t *testing.T) {
	c := newBusyCluster(t, 1)
	_, second, _ := c.roles()
	c.kill(second)
	second.loseDisk(second.id)
	second.farNano = farNano
	c.restart(second, 0)
	c.until("the distant node votes", func() bool { return c.votes(second) })
}

func TestNodeGetsNoVoteWhileItLoads(t *testing.T) {
	c := newBusyCluster(t, 1)
	spare := c.addSpare(0)
	_, second, _ := c.roles()
	c.kill(spare)
	c.restart(spare, 10*timeoutNano)
	c.kill(second)
	c.work(2 * timeoutNano)
	require.True(t, c.forget(second, 0))
	c.work(5 * timeoutNano)
	require.False(t, c.votes(spare))
	require.Equal(t, 1, c.leader().process.View().MissingVotes)
	c.until("the spare votes", func() bool { return c.votes(spare) })
	require.Zero(t, c.leader().process.View().MissingVotes)
}

func TestNamedSuccessorGetsTheVote(t *testing.T) {
	for named := range 2 {
		c := newBusyCluster(t, 1)
		spares := []*node{c.addSpare(0), c.addSpare(0)}
		_, second, _ := c.roles()
		c.replace(second, spares[named])
		require.False(t, c.votes(spares[1-named]))
	}
}

func TestSuccessorMustBeASpareThatHasCaughtUp(t *testing.T) {
	c := newBusyCluster(t, 1)
	loading, spare := c.addSpare(0), c.addSpare(0)
	leader, second, third := c.roles()
	c.loadSlowly(loading)
	c.kill(second)
	for _, successor := range []uint64{loading.id, third.id, second.id, 77} {
		require.ErrorContains(t, leader.process.Forget(second.id, successor), "The successor must be")
	}
	require.ErrorContains(t, leader.process.Forget(loading.id, spare.id), "no vote to pass on")
}

// TestRandomMembers has spares, replacements, slow loads, distant nodes, full disks and one clock that is a day ahead.
func TestRandomMembers(t *testing.T) {
	for _, seed := range seedsOr(t, ordinaryNodeSeeds/4) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			c := newBusyCluster(t, seed)
			c.nodes[c.rnd.IntN(len(c.nodes))].source.StepWallMilli(dayMilli)
			for range 30 {
				if n := c.nodes[c.rnd.IntN(len(c.nodes))]; n.eng != nil {
					_, _ = n.eng.Snapshots.Start(cause.Rule) // one may be running
				}
				c.change(c.nodes[c.rnd.IntN(len(c.nodes))])
				c.work(c.rnd.Int64N(3 * timeoutNano))
				// If writes have stopped, the next failure must not hide that.
				c.until("a write succeeds, or none is due", func() bool { return c.rnd.IntN(400) == 0 || c.dueSinceNano == c.realNano })
			}
			c.repairAll()
			c.awaitRetryOfSnapshot()
			c.until("three nodes vote, and all have caught up", func() bool {
				return !slices.ContainsFunc(c.nodes, func(n *node) bool { return !c.isCurrent(n) }) && c.leader().allVote()
			})
			c.work(timeoutNano)
			total.seeds.Add(1)
		})
	}
}

// awaitRetryOfSnapshot runs the cluster until the leader has repeated a failed snapshot that a new node needs. The leader
// first pauses for up to five minutes. On a real disk, free space ends that pause. A simulated disk always reports some.
func (c *busyCluster) awaitRetryOfSnapshot() {
	isPausing := func(n *node) bool {
		return n.eng != nil && n.eng.Group().NeedsSnapshot() && n.eng.Snapshots.Status().LastErr != nil
	}
	for endNano := c.realNano + int64(5*time.Minute); c.realNano < endNano && slices.ContainsFunc(c.nodes, isPausing); {
		c.step()
	}
}

// change does one random thing to a node.
func (c *busyCluster) change(n *node) {
	if n.eng == nil {
		c.revive(n)
		return
	}
	switch what := c.rnd.IntN(12); {
	case what < 2:
		c.kill(n)
	case what < 4:
		c.kill(n)
		c.revive(n)
	case what < 6 && c.leader() != nil:
		c.terminate(c.leader())
	case what < 7:
		c.fill(n, !c.full[n])
	case what < 8 && len(c.cut) == 0:
		c.cutOff(n)
	case what < 10 && len(c.nodes) < nodesAtFirst+2 && len(c.cut) == 0:
		c.add(c.rnd.Int64N(2) * farNano)
	default:
		c.failure(n, "the network is whole")
		clear(c.cut)
	}
}

// revive starts a stopped node again, or replaces it. Only one voter is replaced at a time.
func (c *busyCluster) revive(n *node) {
	leader := c.leader()
	mayReplace := c.whole() && leader != nil && len(c.cut) == 0 && c.votes(n) && leader.allVote()
	spare := slices.IndexFunc(c.nodes, func(other *node) bool { return c.isCurrent(other) && !c.votes(other) })
	switch what := c.rnd.IntN(4); {
	case what < 2 && mayReplace && spare >= 0 && c.forget(n, c.nodes[spare].id):
		c.nodes[spare].joins = true
		c.discard(n)
		c.failure(n, "is replaced")
	case what == 2 && mayReplace:
		n.loseDisk(n.id)
		c.restart(n, 0)
	default:
		n.mem = n.mem.Crash(c.rnd.Uint64())
		c.restart(n, c.rnd.Int64N(2)*slowLoadNano)
		if !n.hasBacklog { // its snapshot has all that it knows as committed, so it loads nothing and may lead
			n.loadNano = 0
		}
	}
}

func (c *busyCluster) repairAll() {
	clear(c.cut)
	c.work(3 * timeoutNano) // a node that has got SIGTERM stops
	for _, n := range c.nodes {
		if n.eng == nil {
			c.restart(n, 0)
		}
		c.fill(n, false)
		n.loadNano = 0
	}
}
