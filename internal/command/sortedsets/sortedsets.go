// Package sortedsets has the commands for sorted sets. Every handler checks its arguments and
// the types of its keys before its first write.
//
// Grouped are the commands that applications use most. This is safe: none blocks or
// changes its session. Each writes once, at its end, so no write is ever rolled back. Each
// sends one reply in the order of the requests. The other commands are rarer, and most do so
// much work that waiting for earlier replies matters little.
package sortedsets

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	access      = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	deletes     = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete"}}
	pops        = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"}}
	popsOfMany  = []command.KeySpec{{Begin: 1, Last: -2, Step: 1, Flags: "RW access delete"}}
	sources     = []command.KeySpec{{Begin: 1, Step: 1, Counted: true, Flags: "RO access"}}
	destination = command.KeySpec{Begin: 1, Last: 1, Step: 1, Flags: "OW update"}
	combined    = []command.KeySpec{destination, {Begin: 2, Step: 1, Counted: true, Flags: "RO access"}}
)

// Family lists the commands about sorted sets.
var Family = []command.Command{
	{
		Name: "zadd", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "sortedset",
		Keys: []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update"}}, Group: command.Grouped, Run: add,
		Summary: "Adds members to a sorted set, or changes their scores.", Since: "1.2.0",
		Complexity: "O(M*log(N)) for M members in the request, N in the set",
		DocGroup:   "sorted-set", Syntax: "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]",
	},
	{
		Name: "zincrby", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "sortedset",
		Keys: []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update"}}, Group: command.Grouped, Run: incrBy,
		Summary: "Adds to the score of a member.", Since: "1.2.0",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key increment member",
	},
	{
		Name: "zrem", Arity: -3, Flags: command.Write | command.Fast, Cats: "sortedset",
		Keys: deletes, Group: command.Grouped, Run: remove,
		Summary: "Removes members from a sorted set.", Since: "1.2.0",
		Complexity: "O(M*log(N)) for M members in the request, N in the set",
		DocGroup:   "sorted-set", Syntax: "key member [member ...]",
	},
	{
		Name: "zcard", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}}, Group: command.Grouped, Run: size,
		Summary: "Counts the members of a sorted set.", Since: "1.2.0",
		Complexity: "O(1)",
		DocGroup:   "sorted-set", Syntax: "key",
	},
	{
		Name: "zscore", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Run: score,
		Summary: "Reads the score of a member.", Since: "1.2.0",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key member",
	},
	{
		Name: "zmscore", Arity: -3, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Run: scores,
		Summary: "Reads the scores of several members.", Since: "6.2.0",
		Complexity: "O(M*log(N)) for M members in the request, N in the set",
		DocGroup:   "sorted-set", Syntax: "key member [member ...]",
	},
	{
		Name: "zrank", Arity: -3, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Run: rank,
		Summary: "Tells how many members come before this one.", Since: "2.0.0",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key member [WITHSCORE]",
	},
	{
		Name: "zrevrank", Arity: -3, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Run: revRank,
		Summary: "Tells how many members come after this one.", Since: "2.0.0",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key member [WITHSCORE]",
	},
	{
		Name: "zcount", Arity: 4, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Run: countScores,
		Summary: "Counts the members with scores in a range.", Since: "2.0.0",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key min max",
	},
	{
		Name: "zlexcount", Arity: 4, Flags: command.ReadOnly | command.Fast, Cats: "sortedset",
		Keys: access, Run: countNames,
		Summary: "Counts the members in a range of names.", Since: "2.8.9",
		Complexity: "O(log(N)) for N members",
		DocGroup:   "sorted-set", Syntax: "key min max",
	},
	{
		Name: "zrange", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: zrange,
		Summary: "Lists members in a range of ranks, scores or names.", Since: "1.2.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
	},
	{
		Name: "zrangestore", Arity: -5, Flags: command.Write | command.DenyOOM, Cats: "sortedset",
		Keys: []command.KeySpec{destination, {Begin: 2, Last: 2, Step: 1, Flags: "RO access"}}, Run: store,
		Summary: "Stores members in a range of ranks, scores or names.", Since: "6.2.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]",
	},
	{
		Name: "zrevrange", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: revRange,
		DeprecatedSince: "6.2.0", ReplacedBy: "`ZRANGE` with the `REV` argument",
		Summary: "Lists members in a range of ranks, from the greatest score down.", Since: "1.2.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key start stop [WITHSCORES]",
	},
	{
		Name: "zrangebyscore", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: scoreRange,
		DeprecatedSince: "6.2.0", ReplacedBy: "`ZRANGE` with the `BYSCORE` argument",
		Summary: "Lists members with scores in a range.", Since: "1.0.5",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key min max [WITHSCORES] [LIMIT offset count]",
	},
	{
		Name: "zrevrangebyscore", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Group: command.Grouped, Unbounded: true, Run: revScoreRange,
		DeprecatedSince: "6.2.0", ReplacedBy: "`ZRANGE` with the `REV` and `BYSCORE` arguments",
		Summary: "Lists members with scores in a range, from the greatest down.", Since: "2.2.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key max min [WITHSCORES] [LIMIT offset count]",
	},
	{
		Name: "zrangebylex", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Run: nameRange,
		DeprecatedSince: "6.2.0", ReplacedBy: "`ZRANGE` with the `BYLEX` argument",
		Summary: "Lists members in a range of names.", Since: "2.8.9",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key min max [LIMIT offset count]",
	},
	{
		Name: "zrevrangebylex", Arity: -4, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Run: revNameRange,
		DeprecatedSince: "6.2.0", ReplacedBy: "`ZRANGE` with the `REV` and `BYLEX` arguments",
		Summary: "Lists members in a range of names, from the last one back.", Since: "2.8.9",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key max min [LIMIT offset count]",
	},
	{
		Name: "zremrangebyrank", Arity: 4, Flags: command.Write, Cats: "sortedset",
		Keys: deletes, Group: command.Grouped, Unbounded: true, Run: cutRanks,
		Summary: "Removes the members in a range of ranks.", Since: "2.0.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key start stop",
	},
	{
		Name: "zremrangebyscore", Arity: 4, Flags: command.Write, Cats: "sortedset",
		Keys: deletes, Group: command.Grouped, Unbounded: true, Run: cutScores,
		Summary: "Removes the members with scores in a range.", Since: "1.2.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key min max",
	},
	{
		Name: "zremrangebylex", Arity: 4, Flags: command.Write, Cats: "sortedset",
		Keys: deletes, Run: cutNames,
		Summary: "Removes the members in a range of names.", Since: "2.8.9",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key min max",
	},
	{
		Name: "zpopmin", Arity: -2, Flags: command.Write | command.Fast, Cats: "sortedset",
		Keys: pops, Group: command.Grouped, Unbounded: true, Run: popMin,
		Summary: "Removes the members with the least scores and returns them.", Since: "5.0.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key [count]",
	},
	{
		Name: "zpopmax", Arity: -2, Flags: command.Write | command.Fast, Cats: "sortedset",
		Keys: pops, Group: command.Grouped, Unbounded: true, Run: popMax,
		Summary: "Removes the members with the greatest scores and returns them.", Since: "5.0.0",
		Complexity: rangeComplexity,
		DocGroup:   "sorted-set", Syntax: "key [count]",
	},
	{
		Name: "zmpop", Arity: -4, Flags: command.Write | command.MovableKeys, Cats: "sortedset",
		Keys: []command.KeySpec{{Begin: 1, Step: 1, Counted: true, Flags: "RW access delete"}}, Run: popAny,
		Summary: "Removes members from the first of several sorted sets that is not empty.", Since: "7.0.0",
		Complexity: "O(K+log(N)+M) for K keys, N members in the set and M popped ones",
		DocGroup:   "sorted-set", Syntax: "numkeys key [key ...] <MIN | MAX> [COUNT count]",
	},
	{
		Name: "bzpopmin", Arity: -3, Flags: command.Write | command.Blocking | command.Fast, Cats: "sortedset",
		Keys: popsOfMany, Run: blockingPopMin,
		Summary: "Does what ZPOPMIN does for the first set that has a member, and waits until there is one.", Since: "5.0.0",
		Complexity: "O(K+log(N)) for K keys and N members in the set", DocGroup: "sorted-set", Syntax: "key [key ...] timeout",
	},
	{
		Name: "bzpopmax", Arity: -3, Flags: command.Write | command.Blocking | command.Fast, Cats: "sortedset",
		Keys: popsOfMany, Run: blockingPopMax,
		Summary: "Does what ZPOPMAX does for the first set that has a member, and waits until there is one.", Since: "5.0.0",
		Complexity: "O(K+log(N)) for K keys and N members in the set", DocGroup: "sorted-set", Syntax: "key [key ...] timeout",
	},
	{
		Name: "bzmpop", Arity: -5, Flags: command.Write | command.Blocking | command.MovableKeys, Cats: "sortedset",
		Keys: []command.KeySpec{{Begin: 2, Step: 1, Counted: true, Flags: "RW access delete"}}, Run: blockingPopAny,
		Summary: "Does what ZMPOP does, and waits until there is a member.", Since: "7.0.0",
		Complexity: "O(K+log(N)+M) for K keys, N members in the set and M popped ones",
		DocGroup:   "sorted-set", Syntax: "timeout numkeys key [key ...] <MIN | MAX> [COUNT count]",
	},
	{
		Name: "zrandmember", Arity: -2, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Run: randomMember,
		Tips:    "nondeterministic_output",
		Summary: "Returns random members of a sorted set.", Since: "6.2.0",
		Complexity: "O(M*log(N)) for M returned members, N in the set",
		DocGroup:   "sorted-set", Syntax: "key [count [WITHSCORES]]",
	},
	{
		Name: "zscan", Arity: -3, Flags: command.ReadOnly, Cats: "sortedset",
		Keys: access, Run: scan,
		Tips:    "nondeterministic_output",
		Summary: "Lists the members of a sorted set a step at a time.", Since: "2.8.0",
		Complexity: "O(COUNT*log(N)) a call for a set of N members, more if many have the same score",
		DocGroup:   "sorted-set", Syntax: "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
	},
	{
		Name: "zunion", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Cats: "sortedset",
		Keys: sources, Run: union,
		Summary: "Lists the members that at least one set has.", Since: "6.2.0",
		Complexity: unionComplexity,
		DocGroup:   "sorted-set", Syntax: "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
	},
	{
		Name: "zinter", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Cats: "sortedset",
		Keys: sources, Run: inter,
		Summary: "Lists the members that all sets have.", Since: "6.2.0",
		Complexity: interComplexity,
		DocGroup:   "sorted-set", Syntax: "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES]",
	},
	{
		Name: "zdiff", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Cats: "sortedset",
		Keys: sources, Run: diff,
		Summary: "Lists the members that only the first set has.", Since: "6.2.0",
		Complexity: diffComplexity,
		DocGroup:   "sorted-set", Syntax: "numkeys key [key ...] [WITHSCORES]",
	},
	{
		Name: "zintercard", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Cats: "sortedset",
		Keys: sources, Run: interCard,
		Summary: "Counts the members that all sets have, up to a limit.", Since: "7.0.0",
		Complexity: interComplexity,
		DocGroup:   "sorted-set", Syntax: "numkeys key [key ...] [LIMIT limit]",
	},
	{
		Name: "zunionstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, Cats: "sortedset",
		Keys: combined, Run: unionStore,
		Summary: "Stores the members that at least one set has.", Since: "2.0.0",
		Complexity: unionComplexity,
		DocGroup:   "sorted-set", Syntax: "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
	},
	{
		Name: "zinterstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, Cats: "sortedset",
		Keys: combined, Run: interStore,
		Summary: "Stores the members that all sets have.", Since: "2.0.0",
		Complexity: interComplexity,
		DocGroup:   "sorted-set", Syntax: "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | COUNT>]",
	},
	{
		Name: "zdiffstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, Cats: "sortedset",
		Keys: combined, Run: diffStore,
		Summary: "Stores the members that only the first set has.", Since: "6.2.0",
		Complexity: diffComplexity,
		DocGroup:   "sorted-set", Syntax: "destination numkeys key [key ...]",
	},
}

const (
	rangeComplexity = "O(log(N)+M) for a set of N members, M of them in the range"
	interComplexity = "O(N*K*log(N)) for K sets, the smallest with N members"
	unionComplexity = "O(N*log(N)) for N members of all sets together"
	diffComplexity  = "O(N*K*log(N)) for K sets, the first with N members"
)
