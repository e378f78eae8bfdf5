package cluster

import (
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/resp"
)

// What clients ask a Sentinel: who is the master of this name, and where else can I ask? Each node of a
// replica set answers for itself. To clients of a cluster with slots and to those of a standalone server
// there is no such command, as in Redis.

var sentinelSubcommands = []command.Command{
	{
		Name: "ckquorum", Arity: 3, Flags: anytime, Run: ofMaster(checkQuorum),
		Summary: "Tells whether enough nodes answer to choose a master.", Since: "2.8.4",
		Complexity: "O(N) for N nodes", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "failover", Arity: 3, Flags: anytime | command.Admin, Run: ofMaster(func(c *command.Ctx, _ *sentinel) error { return handOver(c, 0) }),
		Summary: "Hands leadership over to another node.", Since: "2.8.4",
		Complexity: "O(1)", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "get-master-addr-by-name", Arity: 3, Flags: anytime, Run: masterAddress,
		Summary: "Tells the address of the master.", Since: "2.8.4",
		Complexity: "O(1)", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "help", Arity: 2, Flags: anytime, Run: sentinelHelp,
		Summary: "Lists SENTINEL's subcommands.", Since: "6.2.0",
		Complexity: "O(1)", DocGroup: "sentinel",
	},
	{
		Name: "master", Arity: 3, Flags: anytime, Run: ofMaster(describeMaster),
		Summary: "Describes the master.", Since: "2.8.4",
		Complexity: "O(1)", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "masters", Arity: 2, Flags: anytime, Run: masters,
		Summary: "Describes every master, of which there is one.", Since: "2.8.4",
		Complexity: "O(1)", DocGroup: "sentinel",
	},
	{
		Name: "myid", Arity: 2, Flags: anytime, Run: inReplicaSet(func(c *command.Ctx, _ *sentinel) error { return ownID(c) }),
		Summary: "Tells the id of this node.", Since: "6.2.0",
		Complexity: "O(1)", DocGroup: "sentinel",
	},
	{
		Name: "replicas", Arity: 3, Flags: anytime, Run: ofMaster(describeReplicas),
		Summary: "Describes the replicas.", Since: "5.0.0",
		Complexity: "O(N) for N nodes", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "sentinels", Arity: 3, Flags: anytime, Run: ofMaster(describeOthers),
		Summary: "Describes the other nodes that answer SENTINEL.", Since: "2.8.4",
		Complexity: "O(N) for N nodes", DocGroup: "sentinel", Syntax: "master-name",
	},
	{
		Name: "slaves", Arity: 3, Flags: anytime, Run: ofMaster(describeReplicas),
		Summary: "The same as SENTINEL REPLICAS.", Since: "2.8.0",
		Complexity: "O(N) for N nodes", DocGroup: "sentinel", Syntax: "master-name",
		DeprecatedSince: "5.0.0", ReplacedBy: "SENTINEL REPLICAS",
	},
}

// sentinel is the replica set. Its master is nil while this node knows no leader or has no map. A stand-in would not
// do here, because it cannot redirect these clients. Without an answer they ask the next Sentinel.
type sentinel struct {
	command.ClusterView
	master *command.ClusterNode
}

func inReplicaSet(run func(*command.Ctx, *sentinel) error) func(*command.Ctx) error {
	return func(c *command.Ctx) error {
		if c.Cluster == nil || c.HasSlots() {
			return command.Unknown(c.Args)
		}
		s := &sentinel{ClusterView: c.ClusterView()}
		if s.Master() != nil {
			s.master = s.Node(s.Leader)
		}
		return run(c, s)
	}
}

// ofMaster returns a handler for requests that name the master.
func ofMaster(run func(*command.Ctx, *sentinel) error) func(*command.Ctx) error {
	return inReplicaSet(func(c *command.Ctx, s *sentinel) error {
		if s.master == nil || string(c.Args[2]) != s.MasterName {
			return command.Error("ERR No such master with that name")
		}
		return run(c, s)
	})
}

// lateMilli is how much later than the other nodes the leader answers a client that takes the fastest Sentinel.
// It is no round number, so that it does not race with a client's timeout.
const lateMilli = 220

var masterAddress = inReplicaSet(func(c *command.Ctx, s *sentinel) error {
	switch asker := c.Clients.Asker(); {
	case string(c.Args[2]) != s.MasterName:
		c.Out.NullArray()
	case asker == nil || !s.Leads():
		writeAddress(c.Out, s.master)
	default:
		steer(c, s, asker)
	}
	return nil
})

// steer answers on the leader, so that the client prefers another Sentinel.
func steer(c *command.Ctx, s *sentinel, asker command.Asker) {
	cluster, tls := c.Cluster, c.Sess.TLS
	// A client that is sent away asks all nodes, and waits until its timeout for one that is silent.
	sendAway := func() bool {
		v := cluster.View()
		return v.Serving && len(v.Nodes) > 1 && len(v.Others()) == len(v.Nodes)-1 && asker.SendAway()
	}
	switch {
	case sendAway():
		c.Out.NullArray() // as during an election
	case asker.Delay():
		c.Block = &command.Block{DeadlineMilli: c.NowMilli + lateMilli, Ready: sendAway, Done: func(out *resp.Writer, why command.Wake) error {
			asker.Answered()
			if v := cluster.View().For(tls); why == command.WakeReady {
				out.NullArray()
			} else {
				writeAddress(out, v.Node(v.Leader))
			}
			return nil
		}}
	default:
		writeAddress(c.Out, s.master)
	}
}

// writeAddress writes nil if there is no master.
func writeAddress(out *resp.Writer, master *command.ClusterNode) {
	if master == nil {
		out.NullArray()
		return
	}
	out.Array(2)
	out.BulkString(master.Host)
	out.BulkString(strconv.Itoa(master.Port))
}

var masters = inReplicaSet(func(c *command.Ctx, s *sentinel) error {
	c.Clients.NoteMasters()
	if s.master == nil {
		c.Out.Array(0)
		return nil
	}
	c.Out.Array(1)
	return describeMaster(c, s)
})

func describeMaster(c *command.Ctx, s *sentinel) error {
	s.describe(c, s.master, s.MasterName, "master",
		"info-refresh", "0",
		"role-reported", "master",
		"role-reported-time", "0",
		"config-epoch", strconv.FormatUint(s.Term, 10),
		"num-slaves", strconv.Itoa(len(s.Nodes)-1),
		"num-other-sentinels", strconv.Itoa(len(s.Nodes)-1),
		"quorum", strconv.Itoa(s.majority()),
		"failover-timeout", s.timeout(),
		"parallel-syncs", "1")
	return nil
}

func describeReplicas(c *command.Ctx, s *sentinel) error {
	c.Out.Array(len(s.Nodes) - 1)
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.ID == s.Leader {
			continue
		}
		link := "ok"
		if !n.Up {
			link = "err"
		}
		s.describe(c, n, n.Host+":"+strconv.Itoa(n.Port), "slave",
			"info-refresh", "0",
			"role-reported", "slave",
			"role-reported-time", "0",
			"master-link-down-time", "0",
			"master-link-status", link,
			"master-host", s.master.Host,
			"master-port", strconv.Itoa(s.master.Port),
			"slave-priority", "100",
			"slave-repl-offset", strconv.FormatInt(int64(n.Synced), 10),
			"replica-announced", "1")
	}
	return nil
}

func describeOthers(c *command.Ctx, s *sentinel) error {
	c.Out.Array(len(s.Nodes) - 1)
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.ID != s.Self {
			s.describe(c, n, command.NodeName(n.ID), "sentinel",
				"last-hello-message", "0",
				"voted-leader", "?",
				"voted-leader-epoch", "0")
		}
	}
	return nil
}

// describe writes what Sentinel tells of every node, and more fields. All values are strings.
func (s *sentinel) describe(c *command.Ctx, n *command.ClusterNode, name, flags string, more ...string) {
	if !n.Up {
		flags = "s_down," + flags
	}
	fields := append([]string{
		"name", name,
		"ip", n.Host,
		"port", strconv.Itoa(n.Port),
		"runid", command.NodeName(n.ID),
		"flags", flags,
		"link-pending-commands", "0",
		"link-refcount", "1",
		"last-ping-sent", "0",
		"last-ok-ping-reply", "0",
		"last-ping-reply", "0",
		"down-after-milliseconds", s.timeout(),
	}, more...)
	c.Out.Map(len(fields) / 2)
	c.Bulks(fields...)
}

func (s *sentinel) timeout() string { return strconv.Itoa(s.TimeoutMilli) }

// majority returns how many voters choose a leader.
func (s *sentinel) majority() int {
	voters := 0
	for i := range s.Nodes {
		if s.Nodes[i].Voter {
			voters++
		}
	}
	return voters/2 + 1
}

func checkQuorum(c *command.Ctx, s *sentinel) error {
	usable := 0
	for i := range s.Nodes {
		if s.Nodes[i].Voter && s.Nodes[i].Up {
			usable++
		}
	}
	if usable < s.majority() {
		return command.Error("NOQUORUM " + strconv.Itoa(usable) + " usable Sentinels. Not enough available Sentinels to reach the majority and authorize a failover")
	}
	return c.Say("OK " + strconv.Itoa(usable) + " usable Sentinels. Quorum and failover authorization can be reached")
}

func sentinelHelp(c *command.Ctx) error {
	return command.Help(c,
		"CKQUORUM <master-name>",
		"    Check whether enough nodes answer to choose a master.",
		"FAILOVER <master-name>",
		"    Hand leadership over to another node.",
		"GET-MASTER-ADDR-BY-NAME <master-name>",
		"    Return the host and port of the master.",
		"MASTER <master-name>",
		"    Describe the master.",
		"MASTERS",
		"    Describe every master, of which there is one.",
		"MYID",
		"    Return the id of this node.",
		"REPLICAS <master-name>",
		"    Describe the replicas.",
		"SENTINELS <master-name>",
		"    Describe the other nodes that answer SENTINEL.",
		"SLAVES <master-name>",
		"    The same as REPLICAS.")
}
