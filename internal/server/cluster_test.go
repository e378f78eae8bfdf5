package server

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/clustertest"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/transport"
)

// inCluster makes the server a node of a cluster.
func inCluster(f *clustertest.Cluster) func(s *setup) {
	return func(s *setup) { s.options.Cluster = f }
}

// newNode is newLab for a node of a cluster.
func newNode(t *testing.T, slots bool) (*lab, *clustertest.Cluster) {
	f := clustertest.New(slots)
	l := newLab(t, inCluster(f))
	f.OnChange(l.srv.ClusterChanged)
	return l, f
}

// The replies that clients look for.
const (
	crossSlot   = "-CROSSSLOT Keys in request don't hash to the same slot"
	clusterDown = "-CLUSTERDOWN The cluster is down"
	masterDown  = "-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	replicaOnly = "-READONLY You can't write against a read only replica."
	noLeader    = "-READONLY No node leads: too few nodes of the cluster are up and reach each other"
	movedA      = "-MOVED 15495 127.0.0.1:7002" // for the key a
	aborted     = "-EXECABORT Transaction discarded because of previous errors."
)

// TestRouting sends requests to a node in each of its roles. "runs" stands for any reply of a command
// that ran. The replies are those of a redis-server in the same role.
func TestRouting(t *testing.T) {
	const runs = "runs"
	roles := []struct {
		slots  bool
		leader uint64
	}{{true, clustertest.NodeB}, {true, 0}, {false, clustertest.NodeB}, {false, 0}, {true, clustertest.NodeA}, {false, clustertest.NodeA}}
	table := [][]string{ // a pipeline, and its last reply in each role except the last, in which everything runs
		{"GET a", movedA, clusterDown, runs, masterDown, runs},
		{"SET a 1", movedA, clusterDown, replicaOnly, noLeader, runs},
		{"OBJECT ENCODING a", movedA, clusterDown, runs, masterDown, runs},
		{"WATCH a", movedA, clusterDown, runs, masterDown, runs},
		{"BLPOP a 0.01", movedA, clusterDown, replicaOnly, noLeader, runs},
		{"MGET a b", crossSlot, crossSlot, runs, masterDown, crossSlot},
		{"MGET {a}b a", movedA, clusterDown, runs, masterDown, runs},
		{"READONLY,GET a", runs, clusterDown, runs, masterDown, runs},
		{"READONLY,READWRITE,GET a", movedA, clusterDown, runs, masterDown, runs},
		{"READONLY,RESET,GET a", movedA, clusterDown, runs, masterDown, runs},
		{"READONLY,SET a 1", movedA, clusterDown, replicaOnly, noLeader, runs},
		{"READONLY,MGET a b", crossSlot, crossSlot, runs, masterDown, crossSlot},

		{"IDEM a INFO", movedA, clusterDown, runs, masterDown, runs},
		{"READONLY,IDEM a INFO", runs, clusterDown, runs, masterDown, runs},
		{"READONLY,DEDUP a INFO", runs, clusterDown, runs, masterDown, runs},
		{"IDEM SCAN 0", runs, clusterDown, runs, masterDown, runs},
		{"READONLY,IDEM a BEGIN f o 1000", movedA, clusterDown, replicaOnly, noLeader, runs},
		{"READONLY,IDEM a AWAIT f 1000", movedA, clusterDown, replicaOnly, noLeader, runs},
		{"READONLY,DEDUP a CLAIM 1000", movedA, clusterDown, replicaOnly, noLeader, runs},

		{"DBSIZE", runs, clusterDown, runs, masterDown, runs},
		{"SCAN 0", runs, clusterDown, runs, masterDown, runs},
		{"KEYS *", runs, clusterDown, runs, masterDown, runs},
		{"RANDOMKEY", runs, clusterDown, runs, masterDown, runs},
		{"FLUSHALL", replicaOnly, noLeader, replicaOnly, noLeader, runs},
		{"PING", runs, runs, runs, runs, runs},
		{"INFO", runs, runs, runs, runs, runs},
		{"PUBLISH a b", runs, runs, runs, runs, runs},
		{"SPUBLISH a b", runs, runs, runs, runs, runs},
		{"SSUBSCRIBE a b", crossSlot, crossSlot, runs, runs, crossSlot},
		{"SUBSCRIBE a b", runs, runs, runs, runs, runs},

		{"MULTI,GET a", movedA, clusterDown, runs, masterDown, runs},
		{"MULTI,GET a,EXEC", aborted, aborted, runs, aborted, runs},
		{"MULTI,SET a 1,EXEC", aborted, aborted, aborted, aborted, runs},
		{"MULTI,EXEC", runs, runs, runs, runs, runs},
		{"MULTI,DBSIZE,EXEC", runs, aborted, runs, aborted, runs},
		{"READONLY,MULTI,GET a,GET b,EXEC", crossSlot, aborted, runs, aborted, crossSlot},
		{"READONLY,MULTI,GET a,IDEM a INFO,EXEC", runs, aborted, runs, aborted, runs},
		{"MULTI,MGET a b,EXEC", aborted, aborted, runs, aborted, aborted},
	}
	for i, role := range roles {
		l, cluster := newNode(t, role.slots)
		cluster.OnChange(func() {}) // it leads between the rows, and must not act as a former leader because of that
		for _, row := range table {
			cluster.Lead(role.leader)
			replies := l.session().ask(strings.ReplaceAll(row[0], ",", "\r\n") + "\r\n")
			lines := strings.Split(strings.TrimSuffix(replies, "\r\n"), "\r\n")
			got, want := lines[len(lines)-1], append(row, runs)[1+i]
			if want == runs {
				require.NotRegexp(t, "^-", got, "%s: %+v", row[0], role)
			} else {
				require.Equal(t, want, got, "%s: %+v", row[0], role)
			}
			cluster.Lead(clustertest.NodeA)
			l.session().ask("FLUSHALL\r\n")
		}
	}
}

// A transaction that was queued on the leader doesn't run if another node leads now. The client can see
// where to send it.
func TestTransactionMeetsAnotherLeader(t *testing.T) {
	for slots, want := range map[bool]string{
		true:  movedA,
		false: "-EXECABORT Transaction discarded because of: " + replicaOnly[1:],
	} {
		l, cluster := newNode(t, slots)
		m := l.session()
		m.ask("MULTI\r\nSET a 1\r\n")
		cluster.Lead(clustertest.NodeB)
		require.Equal(t, want+"\r\n", m.ask("EXEC\r\n"))
		cluster.Lead(clustertest.NodeA)
		if slots {
			require.Equal(t, "-ERR EXEC without MULTI\r\n", m.ask("EXEC\r\n"))
		}
		require.Equal(t, "$-1\r\n", l.session().ask("GET a\r\n"))
	}
}

// A client that has used the leader believes that it goes on to use it, so its connection closes when the
// node has become a replica. Other clients may read there. One that writes was sent by a load balancer that
// is late, so its connection closes too.
func TestFormerLeaderSendsItsClientsAway(t *testing.T) {
	for _, request := range []string{"GET a", "DBSIZE", "PING"} {
		l, cluster := newNode(t, false)
		used, replicaReader := l.session(), l.session()
		used.ask("HELLO\r\n" + request + "\r\n")
		cluster.Lead(clustertest.NodeB)
		require.Equal(t, "$-1\r\n", replicaReader.ask("GET a\r\n"))
		require.Equal(t, "+PONG\r\n"+replicaOnly+"\r\n", used.ask("PING\r\nGET a\r\nGET a\r\n"))
		require.True(t, used.Closed())
		cluster.Lead(clustertest.NodeA)
		writer := l.session()
		writer.ask(request + "\r\n")
		cluster.Lead(clustertest.NodeB)
		require.Equal(t, replicaOnly+"\r\n", writer.ask("SET a 1\r\nSET a 1\r\n"))
		require.True(t, writer.Closed())
		require.Equal(t, "$-1\r\n"+replicaOnly+"\r\n", replicaReader.ask("GET a\r\nSET a 1\r\nPING\r\n"))
		require.True(t, replicaReader.Closed())
	}
	l, cluster := newNode(t, true) // after READONLY, the client expects old data
	m := l.session()
	m.ask("READONLY\r\nGET a\r\n")
	cluster.Lead(clustertest.NodeB)
	require.Equal(t, "$-1\r\n:0\r\n", m.ask("GET a\r\nDBSIZE\r\n"))
}

// While the node doesn't know yet whether it serves, requests wait. Those that need no data don't.
func TestRequestsAwaitTheRole(t *testing.T) {
	for _, slots := range []bool{true, false} {
		l, cluster := newNode(t, slots)
		waits := func() {
			cluster.Update(func(v *command.ClusterView) { v.Serving, v.Waits, v.Fresh = false, true, false })
		}
		m := l.session()
		waits()
		require.Equal(t, "+PONG\r\n", m.ask("PING\r\nSET a 1\r\nPING\r\n"))
		require.True(t, m.Blocked())
		cluster.Lead(clustertest.NodeA)
		require.Equal(t, "+OK\r\n+PONG\r\n", m.ask(""))
		waits()
		require.Empty(t, m.ask("GET a\r\nSET a 2\r\n"))
		cluster.Lead(clustertest.NodeB)
		if slots {
			require.Equal(t, movedA+"\r\n"+movedA+"\r\n", m.ask(""))
		} else {
			require.Equal(t, replicaOnly+"\r\n", m.ask(""))
			require.True(t, m.Closed())
		}
	}
}

// The leader may be unsure for a moment, and then still be the leader. No change of the leader tells
// those who wait.
func TestRoleComesBackSilently(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		f := clustertest.New(true)
		l := serve(t, v, inCluster(f))
		p := l.dial()
		for range 3 {
			f.Update(func(v *command.ClusterView) { v.Serving, v.Waits = false, true })
			p.send(wire("GET", "a"))
			l.waitUntilBlocked(t, 1)
			f.Update(func(v *command.ClusterView) { v.Serving, v.Waits = true, false })
			p.expect("$-1\r\n")
		}
	})
}

// The next leader gives the LSNs of records that are not durable to other records. So whoever waits for
// one of them gets no reply any more, even when that LSN becomes durable (I14).
func TestNoReplyAfterSteppingDown(t *testing.T) {
	if !transport.Available {
		t.Skip("only event loops serve other clients while the disk is slow")
	}
	l := serve(t, variant{"epoll", 1}, tuned(func(t *session.Tunables) { t.SyncPlace = "syncer" }))
	writer, reader, subscriber, other := l.dial(), l.dial(), l.dial(), l.dial()
	subscriber.subscribe("news")
	require.Equal(t, "+OK", other.do("SET", "old", "1"))
	entered, release := l.slowSync()
	writer.send(wire("SET", "new", "1") + wire("PUBLISH", "news", "x"))
	<-entered
	reader.send(wire("GET", "new"))
	eventually(t, "all three are parked", func() bool { return (*l.srv.transport.Load()).Parked() == 3 })
	l.srv.StepDown()
	release()
	for _, p := range []*peer{writer, reader, subscriber} {
		require.NoError(t, p.SetReadDeadline(time.Now().Add(time.Minute))) // ends a connection that stays open by mistake
		p.expectEnd()
	}
	require.Equal(t, "1", other.do("GET", "old"), "it waits for nothing")
}

// A command that waits for a key learns that another node serves it now.
func TestWaitingCommandsFollowTheLeader(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		for slots, want := range map[bool]string{true: movedA, false: replicaOnly} {
			f := clustertest.New(slots)
			l := serve(t, v, inCluster(f))
			f.OnChange(l.srv.ClusterChanged)
			var waiting []*peer
			for range 5 {
				p := l.dial()
				p.send(wire("BLPOP", "a", "0") + wire("PING"))
				waiting = append(waiting, p)
			}
			l.waitUntilBlocked(t, 5)
			f.Lead(clustertest.NodeA) // a new term of the same leader changes nothing
			f.Lead(clustertest.NodeB)
			if slots {
				want += "\r\n+PONG"
			}
			for _, p := range waiting {
				p.expect(want + "\r\n")
			}
			l.noQueueIsLeft(t)
		}
	})
}

// INFO and the health check say how this node sees its cluster.
func TestNodeReports(t *testing.T) {
	l, f := newNode(t, false)
	m := l.session()
	m.ask("MSET a 1 b 2 c 3\r\n")
	f.Update(func(v *command.ClusterView) {
		v.Nodes[0].Synced, v.Nodes[1].Synced, v.Nodes[2].Synced, v.Nodes[2].Up = 3, 2, 1, false
		v.CommitMicro, v.SnapshotsSent = 450, 7
	})
	require.Contains(t, m.ask("INFO hapax\r\n"), "cluster_leads:1\r\ncluster_term:1\r\ncluster_nodes:3\r\ncluster_snapshots_sent:7\r\n"+
		"cluster_nodes_up:2\r\ncluster_behind_records:2\r\ncluster_commit_usec:450\r\n")
	require.NoError(t, l.srv.Unready())
	require.Contains(t, m.ask("INFO replication\r\n"), "connected_slaves:1\r\nmin_slaves_good_slaves:1\r\n")
	f.Update(func(v *command.ClusterView) { v.Nodes[1].Informed = false })
	require.Contains(t, m.ask("INFO replication\r\n"), "connected_slaves:1\r\nmin_slaves_good_slaves:0\r\n",
		"a node that does not know the members yet cannot help to replace the leader")

	f.Lead(clustertest.NodeB)
	f.Update(func(v *command.ClusterView) { v.HeardMilli = 2500 })
	require.Contains(t, m.ask("INFO hapax\r\n"), "cluster_leads:0\r\ncluster_term:2\r\ncluster_nodes:3\r\ncluster_snapshots_sent:7\r\n"+
		"cluster_leader_silent_msec:2500\r\nclock_t_msec")
	require.Contains(t, m.ask("INFO replication\r\n"), "master_last_io_seconds_ago:2\r\n")
	require.NoError(t, l.srv.Unready(), "it answers reads")
	f.Lead(0)
	require.ErrorContains(t, l.srv.Unready(), "no node of the cluster leads")
	f.Update(func(v *command.ClusterView) { v.Waits = true })
	require.Error(t, l.srv.Unready(), "it has just started, so an update must not stop the next node yet")
}

// Clients of Sentinel learn the new leader by a message.
func TestSwitchMaster(t *testing.T) {
	l, cluster := newNode(t, false)
	m := l.session()
	m.ask("SUBSCRIBE +switch-master\r\n")
	f := func(leader uint64, want string) {
		t.Helper()
		cluster.Lead(leader)
		if want != "" {
			want = "*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n" + commandtest.Bulk("mymaster "+want) + "\r\n"
		}
		require.Equal(t, want, m.ask(""))
	}
	f(clustertest.NodeB, "127.0.0.1 7002 127.0.0.1 7002")
	f(clustertest.NodeB, "")
	f(0, "")
	f(clustertest.NodeB, "")
	f(clustertest.NodeC, "127.0.0.1 7002 127.0.0.1 7003")
	cluster.Update(func(v *command.ClusterView) { v.Nodes[2].Port = 8003 })
	require.Contains(t, m.ask(""), "mymaster 127.0.0.1 7003 127.0.0.1 8003")
}

// Other nodes answer at the time of the last mark. So it must be recent even if no key has a deadline: the TTL of the
// next key counts from it, and so does the idle time of a consumer.
func TestMarksWithoutDeadlines(t *testing.T) {
	l, _ := newNode(t, false)
	for range 3 {
		l.clock.AdvanceMilli(shard.MarkMilli)
		l.srv.wholeTick(l.srv.instance.NewExecutor(session.ByCaller))
		require.Equal(t, l.eng.Clock.NowMilli(), l.eng.Store.MarkedMilli())
	}
}

func TestNoMarkOnAFullDisk(t *testing.T) {
	l := newLab(t, inCluster(clustertest.New(false)), smallSegments)
	l.fs.Full(true)
	l.session().until(refusedForSpace+"the log cannot grow", "SET", "k", strings.Repeat("v", 5000))
	l.session().until(refusedForSpace+"the log cannot grow", "SET", "k", "v")
	last := l.eng.Last()
	l.clock.AdvanceMilli(shard.MarkMilli)
	l.srv.wholeTick(l.srv.instance.NewExecutor(session.ByCaller))
	require.Equal(t, last, l.eng.Last())
}

// Before the first mark, a node that does not lead has no time from which TTLs could count.
func TestAverageTTLBeforeTheFirstMark(t *testing.T) {
	l, f := newNode(t, false)
	m := l.session()
	m.do("SET", "k", "v", "PX", "5000")
	for _, leader := range []uint64{0, clustertest.NodeA} {
		f.Lead(leader)
		l.srv.wholeTick(l.srv.instance.NewExecutor(session.ByCaller))
	}
	require.Contains(t, m.do("INFO", "keyspace"), "avg_ttl=5000,")
}

// A node that does not lead reads at the time of the last mark. A timeout must count from the true time.
func TestTimeoutOfAReadOnAFollower(t *testing.T) {
	l, f := newNode(t, false)
	l.srv.wholeTick(l.srv.instance.NewExecutor(session.ByCaller))
	f.Lead(clustertest.NodeB)
	l.clock.AdvanceMilli(900)
	m := l.session()
	require.Empty(t, m.ask("XREAD BLOCK 300 STREAMS s $\r\n"))
	l.clock.AdvanceMilli(299)
	require.Empty(t, m.ask(""))
	l.clock.AdvanceMilli(1)
	require.Equal(t, "*-1\r\n", m.ask(""))
}

// A node that started with a wrong clock sets its T back to that of the others.
func TestBackgroundWorkAfterTimeWasSetBack(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, func(s *setup) { s.realTime, s.options.Tunables.TimeoutSec = false, 1 })
		for range 2 {
			require.Equal(t, "+PONG", l.dial().do("PING"))
			l.passTimeUntil("the idle client is closed", func() bool { return l.stats().Clients.Connected == 0 })
			l.srv.paused(func() { l.eng.Clock.Adopt(l.eng.Clock.NowMilli() - 24*3600*1000) })
		}
	})
}

func TestFormerLeaderLetsLettuceResend(t *testing.T) {
	for _, c := range []struct{ before, request, reply string }{
		{"PING", "INCR a", ""},
		{"MULTI", "INCR a", replicaOnly},
		{"WATCH a", "INCR a", replicaOnly},
		{"PING", "IDEM a BEGIN digest owner 1000", replicaOnly},
	} {
		l, cluster := newNode(t, false)
		m := l.session()
		m.ask("CLIENT SETINFO lib-name Lettuce\r\n" + c.before + "\r\n")
		cluster.Lead(clustertest.NodeB)
		require.Equal(t, c.reply, strings.TrimSpace(m.ask(c.request+"\r\n")), c)
		require.True(t, m.Closed())
		again := l.session().ask("CLIENT SETINFO lib-name Lettuce\r\nINCR a\r\n")
		require.Contains(t, again, replicaOnly, "a client that knows only this node would resend for ever")
	}
}
