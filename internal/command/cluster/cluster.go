// Package cluster has the commands about the nodes of a cluster: who leads, where the copies are, and
// how to hand leadership over. A standalone server answers them as a standalone redis-server does, or
// with cluster-enabled as a cluster of one node (command.OnlyNode).
//
// Clients see one of two things. With slots (cluster-enabled), it is a Redis Cluster with a shard for each group.
// Without, it is a master with replicas, and each node also answers what clients ask a Sentinel.
//
// None is grouped. Some change the session or wait for other nodes. A client sends the others when it
// connects, or after an error.
package cluster

import "github.com/hapaxkv/hapax/internal/command"

const (
	anytime  = command.Loading | command.Stale
	forAdmin = command.Admin | command.NoScript | command.Stale
)

// replicaOfSyntax is that of REPLICAOF and SLAVEOF.
const replicaOfSyntax = "<host port | NO ONE>"

// Family lists the commands about clusters.
var Family = []command.Command{
	{
		Name: "cluster", Arity: -2, Sub: subcommands,
		Summary: "A container for commands about the nodes and slots of a cluster.", Since: "3.0.0",
		Complexity: "Depends on subcommand.", DocGroup: "cluster",
	},
	{
		Name: "readonly", Arity: 1, Flags: anytime | command.Fast, Cats: "connection", Run: readFromReplica(true),
		Summary: "Lets this connection read from a replica.", Since: "3.0.0",
		Complexity: "O(1)", DocGroup: "cluster",
	},
	{
		Name: "readwrite", Arity: 1, Flags: anytime | command.Fast, Cats: "connection", Run: readFromReplica(false),
		Summary: "Ends the effect of READONLY.", Since: "3.0.0",
		Complexity: "O(1)", DocGroup: "cluster",
	},
	{
		Name: "asking", Arity: 1, Flags: command.Fast, Cats: "connection", Run: unneeded,
		Summary: "Never needed: no slot moves key by key.", Since: "3.0.0",
		Complexity: "O(1)", DocGroup: "cluster",
	},
	{
		Name: "role", Arity: 1, Flags: anytime | command.NoScript | command.Fast, Cats: "admin dangerous", Run: role,
		Summary: "Tells whether this node is the master, and which others have copies.", Since: "2.8.12",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "replicaof", Arity: 3, Flags: forAdmin | command.NoAsyncLoading, Run: replicaOf,
		Summary: "Never needed: the nodes decide who leads. NO ONE is accepted on the master.", Since: "5.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: replicaOfSyntax,
	},
	{
		Name: "slaveof", Arity: 3, Flags: forAdmin | command.NoAsyncLoading, Run: replicaOf,
		Summary: "The same as REPLICAOF.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: replicaOfSyntax,
		DeprecatedSince: "5.0.0", ReplacedBy: "REPLICAOF",
	},
	{
		Name: "failover", Arity: -1, Flags: forAdmin, Run: failover,
		Summary: "Hands leadership over to another node.", Since: "6.2.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]",
	},
	{
		Name: "sync", Arity: 1, Flags: command.Admin | command.NoScript | command.NoAsyncLoading | command.NoMulti, Run: copyOtherwise,
		Summary: "Refused: replicas of Redis cannot copy from Hapax.", Since: "1.0.0",
		Complexity: "O(1)", DocGroup: "server",
	},
	{
		Name: "psync", Arity: -3, Flags: command.Admin | command.NoScript | command.NoAsyncLoading | command.NoMulti, Run: copyOtherwise,
		Summary: "Refused: replicas of Redis cannot copy from Hapax.", Since: "2.8.0",
		Complexity: "O(1)", DocGroup: "server", Syntax: "replicationid offset",
	},
	{
		Name: "wait", Arity: 3, Cats: "connection", Run: wait,
		Tips:    "request_policy:all_shards response_policy:agg_min",
		Summary: "Waits until other nodes have the connection's writes on disk.", Since: "3.0.0",
		Complexity: "O(1)", DocGroup: "generic", Syntax: "numreplicas timeout",
	},
	{
		Name: "waitaof", Arity: 4, Cats: "connection", Run: waitAOF,
		Tips:    "request_policy:all_shards response_policy:agg_min",
		Summary: "Waits until the connection's writes are synced here and on other nodes.", Since: "7.2.0",
		Complexity: "O(1)", DocGroup: "generic", Syntax: "numlocal numreplicas timeout",
	},
	{
		Name: "sentinel", Arity: -2, Sub: sentinelSubcommands,
		Summary: "A container for what clients ask a Sentinel.", Since: "2.8.4",
		Complexity: "Depends on subcommand.", DocGroup: "sentinel",
	},
}

const errNoCluster = command.Error("ERR This instance has cluster support disabled")

// readFromReplica returns the handler of READONLY or READWRITE.
func readFromReplica(on bool) func(*command.Ctx) error {
	return withSlots(func(c *command.Ctx) error {
		c.Sess.ReadOnly = on
		return c.Say("OK")
	})
}

// withSlots returns a handler that fails unless clients see slots.
func withSlots(run func(*command.Ctx) error) func(*command.Ctx) error {
	return func(c *command.Ctx) error {
		if !c.ShowsSlots() {
			return errNoCluster
		}
		return run(c)
	}
}
