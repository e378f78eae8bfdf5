// Package sets has the commands for sets. Every handler checks its arguments and the types
// of its keys before its first write.
//
// Grouped are the commands that applications use most. This is safe: none blocks or
// changes its session. Each writes once, at its end, so no write is ever rolled back. Each
// sends one reply in the order of the requests. The other commands are rarer, and most do so
// much work that waiting for earlier replies matters little.
package sets

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	setRead   = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}}
	setAccess = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	manySets  = []command.KeySpec{{Begin: 1, Last: -1, Step: 1, Flags: "RO access"}}
	storeSets = []command.KeySpec{
		{Begin: 1, Last: 1, Step: 1, Flags: "OW update"},
		{Begin: 2, Last: -1, Step: 1, Flags: "RO access"},
	}
)

// Family lists the commands about sets.
var Family = []command.Command{
	{
		Name: "sadd", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "set",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW insert"}},
		Group: command.Grouped, Run: add,
		Summary: "Adds members to a set.", Since: "1.0.0", Complexity: "O(N) for N members in the request",
		DocGroup: "set", Syntax: "key member [member ...]",
	},
	{
		Name: "srem", Arity: -3, Flags: command.Write | command.Fast, Cats: "set",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete"}},
		Group: command.Grouped, Run: remove,
		Summary: "Removes members from a set.", Since: "1.0.0", Complexity: "O(N) for N members in the request",
		DocGroup: "set", Syntax: "key member [member ...]",
	},
	{
		Name: "smembers", Arity: 2, Flags: command.ReadOnly, Cats: "set", Keys: setAccess,
		Group: command.Grouped, Unbounded: true, Run: members,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists all members of a set.", Since: "1.0.0", Complexity: "O(N) for a set of N members",
		DocGroup: "set", Syntax: "key",
	},
	{
		Name: "sismember", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "set", Keys: setRead,
		Group: command.Grouped, Run: isMember,
		Summary: "Tells whether a set has a member.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "set", Syntax: "key member",
	},
	{
		Name: "smismember", Arity: -3, Flags: command.ReadOnly | command.Fast, Cats: "set", Keys: setAccess,
		Group: command.Grouped, Run: areMembers,
		Summary: "Tells for each of several members whether a set has it.", Since: "6.2.0",
		Complexity: "O(N) for N members in the request", DocGroup: "set", Syntax: "key member [member ...]",
	},
	{
		Name: "scard", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "set", Keys: setRead,
		Group: command.Grouped, Run: size,
		Summary: "Counts the members of a set.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "set", Syntax: "key",
	},
	{
		Name: "spop", Arity: -2, Flags: command.Write | command.Fast, Cats: "set",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"}},
		Group: command.Grouped, Unbounded: true, Run: pop,
		Tips:    "nondeterministic_output",
		Summary: "Removes random members from a set and returns them.", Since: "1.0.0",
		Complexity: "O(N) for a count of N", DocGroup: "set", Syntax: "key [count]",
	},
	{
		Name: "srandmember", Arity: -2, Flags: command.ReadOnly, Cats: "set", Keys: setAccess, Run: randomMember,
		Tips:    "nondeterministic_output",
		Summary: "Returns random members of a set.", Since: "1.0.0",
		Complexity: "O(N) for a count of N or -N", DocGroup: "set", Syntax: "key [count]",
	},
	{
		Name: "smove", Arity: 4, Flags: command.Write | command.Fast, Cats: "set",
		Keys: []command.KeySpec{
			{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"},
			{Begin: 2, Last: 2, Step: 1, Flags: "RW insert"},
		},
		Run:     move,
		Summary: "Moves a member to another set.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "set", Syntax: "source destination member",
	},
	{
		Name: "sinter", Arity: -2, Flags: command.ReadOnly, Cats: "set", Keys: manySets, Run: inter,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists the members that all sets have.", Since: "1.0.0", Complexity: interComplexity,
		DocGroup: "set", Syntax: "key [key ...]",
	},
	{
		Name: "sintercard", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Cats: "set",
		Keys:    []command.KeySpec{{Begin: 1, Step: 1, Counted: true, Flags: "RO access"}},
		Run:     interCard,
		Summary: "Counts the members that all sets have, up to a limit.", Since: "7.0.0", Complexity: interComplexity,
		DocGroup: "set", Syntax: "numkeys key [key ...] [LIMIT limit]",
	},
	{
		Name: "sinterstore", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "set",
		Keys: []command.KeySpec{
			{Begin: 1, Last: 1, Step: 1, Flags: "RW update"},
			{Begin: 2, Last: -1, Step: 1, Flags: "RO access"},
		},
		Run:     interStore,
		Summary: "Stores the members that all sets have.", Since: "1.0.0", Complexity: interComplexity,
		DocGroup: "set", Syntax: "destination key [key ...]",
	},
	{
		Name: "sunion", Arity: -2, Flags: command.ReadOnly, Cats: "set", Keys: manySets, Run: union,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists the members that at least one set has.", Since: "1.0.0", Complexity: totalComplexity,
		DocGroup: "set", Syntax: "key [key ...]",
	},
	{
		Name: "sunionstore", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "set", Keys: storeSets, Run: unionStore,
		Summary: "Stores the members that at least one set has.", Since: "1.0.0", Complexity: totalComplexity,
		DocGroup: "set", Syntax: "destination key [key ...]",
	},
	{
		Name: "sdiff", Arity: -2, Flags: command.ReadOnly, Cats: "set", Keys: manySets, Run: diff,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists the members that only the first set has.", Since: "1.0.0", Complexity: totalComplexity,
		DocGroup: "set", Syntax: "key [key ...]",
	},
	{
		Name: "sdiffstore", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "set", Keys: storeSets, Run: diffStore,
		Summary: "Stores the members that only the first set has.", Since: "1.0.0", Complexity: totalComplexity,
		DocGroup: "set", Syntax: "destination key [key ...]",
	},
	{
		Name: "sscan", Arity: -3, Flags: command.ReadOnly, Cats: "set", Keys: setAccess, Run: scan,
		Tips:    "nondeterministic_output",
		Summary: "Lists the members of a set a step at a time.", Since: "2.8.0",
		Complexity: "O(COUNT) a call, O(N) for a whole scan of N members", DocGroup: "set",
		Syntax: "key cursor [MATCH pattern] [COUNT count]",
	},
}

const (
	interComplexity = "O(N*M) for M sets, the smallest with N members"
	totalComplexity = "O(N) for N members of all sets together"
)
