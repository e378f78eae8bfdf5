// Package hashes has the commands for hashes. Every handler checks its arguments and the
// present value before its first write.
//
// Grouped are the commands that applications use most. This is safe: none blocks or
// changes its session. Each writes once, so no write is ever rolled back. Each sends one
// reply in the order of the requests. The other commands are rare, so grouping them would
// gain nothing.
package hashes

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	hashAsk    = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}}
	hashRead   = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	hashSet    = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update"}}
	hashUpdate = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update"}}
)

// Family lists the commands about hashes.
var Family = []command.Command{
	{
		Name: "hset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: set,
		Summary: "Sets fields of a hash.", Since: "2.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key field value [field value ...]",
	},
	{
		Name: "hsetnx", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW insert"}},
		Group: command.Grouped, Run: setNX,
		Summary: "Sets a field of a hash unless the field exists.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field value",
	},
	{
		Name: "hmset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: mSet,
		DeprecatedSince: "4.0.0", ReplacedBy: "`HSET` with multiple field-value pairs",
		Summary: "Sets fields of a hash.", Since: "2.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key field value [field value ...]",
	},
	{
		Name: "hget", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: get,
		Summary: "Reads a field of a hash.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field",
	},
	{
		Name: "hmget", Arity: -3, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: mGet,
		Summary: "Reads fields of a hash.", Since: "2.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key field [field ...]",
	},
	{
		Name: "hgetall", Arity: 2, Flags: command.ReadOnly, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Unbounded: true, Run: getAll,
		Tips:    "nondeterministic_output_order",
		Summary: "Reads all fields of a hash with their values.", Since: "2.0.0",
		Complexity: "O(N) for a hash of N fields", DocGroup: "hash", Syntax: "key",
	},
	{
		Name: "hdel", Arity: -3, Flags: command.Write | command.Fast, Cats: "hash",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete"}},
		Group: command.Grouped, Run: del,
		Summary: "Deletes fields of a hash, and the key with the last field.", Since: "2.0.0",
		Complexity: "O(N) for N fields", DocGroup: "hash", Syntax: "key field [field ...]",
	},
	{
		Name: "hlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashAsk,
		Group: command.Grouped, Run: length,
		Summary: "Counts the fields of a hash.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key",
	},
	{
		Name: "hexists", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashAsk,
		Group: command.Grouped, Run: exists,
		Summary: "Tells whether a hash has a field.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field",
	},
	{
		Name: "hkeys", Arity: 2, Flags: command.ReadOnly, Cats: "hash", Keys: hashRead, Run: fields,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists the fields of a hash.", Since: "2.0.0",
		Complexity: "O(N) for a hash of N fields", DocGroup: "hash", Syntax: "key",
	},
	{
		Name: "hvals", Arity: 2, Flags: command.ReadOnly, Cats: "hash", Keys: hashRead, Run: values,
		Tips:    "nondeterministic_output_order",
		Summary: "Lists the values of a hash.", Since: "2.0.0",
		Complexity: "O(N) for a hash of N fields", DocGroup: "hash", Syntax: "key",
	},
	{
		Name: "hstrlen", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashAsk,
		Group: command.Grouped, Run: strLen,
		Summary: "Tells the length of a field's value.", Since: "3.2.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field",
	},
	{
		Name: "hincrby", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash", Keys: hashUpdate,
		Group: command.Grouped, Run: incrBy,
		Summary: "Adds to the integer in a field.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field increment",
	},
	{
		Name: "hincrbyfloat", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash", Keys: hashUpdate,
		Run:     incrByFloat,
		Summary: "Adds to the number in a field.", Since: "2.6.0", Complexity: "O(1)",
		DocGroup: "hash", Syntax: "key field increment",
	},
	{
		Name: "hrandfield", Arity: -2, Flags: command.ReadOnly, Cats: "hash", Keys: hashRead, Run: randomField,
		Tips:    "nondeterministic_output",
		Summary: "Picks fields of a hash at random.", Since: "6.2.0",
		Complexity: "O(N) for N returned fields", DocGroup: "hash", Syntax: "key [count [WITHVALUES]]",
	},
	{
		Name: "hscan", Arity: -3, Flags: command.ReadOnly, Cats: "hash", Keys: hashRead, Run: scan,
		Tips:    "nondeterministic_output",
		Summary: "Lists the fields of a hash a step at a time.", Since: "2.8.0",
		Complexity: "O(COUNT) a call, O(N) for a whole scan of N fields", DocGroup: "hash",
		Syntax: "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
	},
	{
		Name: "hexpire", Arity: -6, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: expire,
		Summary: "Sets after how many seconds fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
	},
	{
		Name: "hpexpire", Arity: -6, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: pExpire,
		Summary: "Sets after how many milliseconds fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
	},
	{
		Name: "hexpireat", Arity: -6, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: expireAt,
		Summary: "Sets the Unix time in seconds at which fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key unix-time-seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
	},
	{
		Name: "hpexpireat", Arity: -6, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: pExpireAt,
		Summary: "Sets the Unix time in milliseconds at which fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key unix-time-milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]",
	},
	{
		Name: "httl", Arity: -5, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: ttl,
		Tips:    "nondeterministic_output",
		Summary: "Tells after how many seconds fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
	{
		Name: "hpttl", Arity: -5, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: pTTL,
		Tips:    "nondeterministic_output",
		Summary: "Tells after how many milliseconds fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
	{
		Name: "hexpiretime", Arity: -5, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: expireTime,
		Summary: "Tells the Unix time in seconds at which fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
	{
		Name: "hpexpiretime", Arity: -5, Flags: command.ReadOnly | command.Fast, Cats: "hash", Keys: hashRead,
		Group: command.Grouped, Run: pExpireTime,
		Summary: "Tells the Unix time in milliseconds at which fields of a hash expire.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
	{
		Name: "hpersist", Arity: -5, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: persist,
		Summary: "Removes the deadlines of fields of a hash.", Since: "7.4.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
	{
		Name: "hgetex", Arity: -5, Flags: command.Write | command.Fast, Cats: "hash", Keys: hashUpdate,
		Group: command.Grouped, Run: getEx,
		Summary: "Reads fields of a hash, and sets or removes their deadlines.", Since: "8.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash",
		Syntax:   "key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST] FIELDS numfields field [field ...]",
	},
	{
		Name: "hsetex", Arity: -6, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "hash", Keys: hashSet,
		Group: command.Grouped, Run: setEx,
		Summary: "Sets fields of a hash with a deadline.", Since: "8.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash",
		Syntax:   "key [NX|XX] [FNX|FXX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL] FIELDS numfields field value [field value ...]",
	},
	{
		Name: "hgetdel", Arity: -5, Flags: command.Write | command.Fast, Cats: "hash",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"}},
		Group: command.Grouped, Run: getDel,
		Summary: "Reads fields of a hash and deletes them.", Since: "8.0.0", Complexity: "O(N) for N fields",
		DocGroup: "hash", Syntax: "key FIELDS numfields field [field ...]",
	},
}
