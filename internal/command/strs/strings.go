// Package strs has the commands for strings. Every handler checks its arguments and the
// present value before its first write. Value and deadline are stored in one record (I3).
//
// Grouped are the commands that applications use most. This is safe: none blocks or
// changes its session. The write comes last, so nobody sees a write that is rolled back. Each sends
// one reply in the order of the requests. The reply waits in the connection's buffer until
// the log is durable, even if the command only read (I5). The other commands are rare, or
// do much work for a short request (a range, a gap of zeros, LCS), so grouping them would
// gain nothing.
package strs

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	stringRead    = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	stringReplace = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "OW update"}}
	stringUpdate  = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update"}}
)

// Family lists the commands about strings.
var Family = []command.Command{
	{
		Name: "get", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "string", Keys: stringRead,
		Group: command.Grouped, Run: get,
		Summary: "Reads a string.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "set", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update variable_flags"}},
		Group: command.Grouped, Run: set,
		Summary: "Stores a string, whatever type the key held, on a condition if one is given.",
		Since:   "1.0.0", Complexity: "O(1)", DocGroup: "string",
		Syntax: "key value [NX | XX | IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | " +
			"IFDNE ifdne-digest] [GET] [EX seconds | PX milliseconds | " +
			"EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
	},
	{
		Name: "setnx", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "OW insert"}},
		Group: command.Grouped, Run: setNX,
		DeprecatedSince: "2.6.12", ReplacedBy: "`SET` with the `NX` argument",
		Summary: "Stores a string unless the key exists.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key value",
	},
	{
		Name: "setex", Arity: 4, Flags: command.Write | command.DenyOOM, Cats: "string", Keys: stringReplace,
		Group: command.Grouped, Run: setEX,
		DeprecatedSince: "2.6.12", ReplacedBy: "`SET` with the `EX` argument",
		Summary: "Stores a string that expires, in seconds.", Since: "2.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key seconds value",
	},
	{
		Name: "psetex", Arity: 4, Flags: command.Write | command.DenyOOM, Cats: "string", Keys: stringReplace,
		Group: command.Grouped, Run: pSetEX,
		DeprecatedSince: "2.6.12", ReplacedBy: "`SET` with the `PX` argument",
		Summary: "Stores a string that expires, in milliseconds.", Since: "2.6.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key milliseconds value",
	},
	{
		Name: "getset", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: getSet,
		DeprecatedSince: "6.2.0", ReplacedBy: "`SET` with the `GET` argument",
		Summary: "Stores a string and answers the one it replaced.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key value",
	},
	{
		Name: "getdel", Arity: 2, Flags: command.Write | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"}},
		Group: command.Grouped, Run: getDel,
		Summary: "Reads a string and deletes its key.", Since: "6.2.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "getex", Arity: -2, Flags: command.Write | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: getEX,
		Summary: "Reads a string and changes when it expires.", Since: "6.2.0", Complexity: "O(1)",
		DocGroup: "string",
		Syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | " +
			"PXAT unix-time-milliseconds | PERSIST]",
	},
	{
		Name: "mget", Arity: -2, Flags: command.ReadOnly | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: -1, Step: 1, Flags: "RO access"}},
		Group: command.Grouped, Run: mGet,
		Tips:    "request_policy:multi_shard",
		Summary: "Reads the strings of several keys at one instant.", Since: "1.0.0",
		Complexity: "O(N) for N keys", DocGroup: "string", Syntax: "key [key ...]",
	},
	{
		Name: "mset", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: -1, Step: 2, Flags: "OW update"}},
		Group: command.Grouped, Run: mSet,
		Tips:    "request_policy:multi_shard response_policy:all_succeeded",
		Summary: "Stores the strings of several keys at once.", Since: "1.0.1",
		Complexity: "O(N) for N keys", DocGroup: "string", Syntax: "key value [key value ...]",
	},
	{
		Name: "msetnx", Arity: -3, Flags: command.Write | command.DenyOOM, Cats: "string",
		Keys: []command.KeySpec{{Begin: 1, Last: -1, Step: 2, Flags: "OW insert"}}, Run: mSetNX,
		Tips:    "request_policy:multi_shard response_policy:agg_min",
		Summary: "Stores the strings of several keys unless one of the keys exists.", Since: "1.0.1",
		Complexity: "O(N) for N keys", DocGroup: "string", Syntax: "key value [key value ...]",
	},
	{
		Name: "msetex", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, Cats: "string",
		Keys: []command.KeySpec{{Begin: 1, Step: 2, Counted: true, Flags: "OW update"}}, Run: mSetEX,
		Tips:    "request_policy:multi_shard response_policy:all_succeeded",
		Summary: "Stores the strings of several keys with one deadline, on a condition if one is given.",
		Since:   "8.4.0", Complexity: "O(N) for N keys", DocGroup: "string",
		Syntax: "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | " +
			"EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
	},
	{
		Name: "delex", Arity: -2, Flags: command.Write | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete variable_flags"}},
		Group: command.Grouped, Run: delEX,
		Summary: "Deletes a key, on a condition if one is given.", Since: "8.4.0",
		Complexity: "O(1), with IFDEQ and IFDNE O(N) for a string of N bytes", DocGroup: "string",
		Syntax: "key [IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest]",
	},
	{ // of Valkey
		Name: "delifeq", Arity: 3, Flags: command.Write, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RM access delete"}},
		Group: command.Grouped, Run: delIfEQ,
		Summary: "Deletes a key if it holds this string.", Since: "9.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key value",
	},
	{
		Name: "digest", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "string", Keys: stringRead, Run: digest,
		Summary: "Tells a string's XXH3 hash.", Since: "8.4.0", Complexity: "O(N) for a string of N bytes",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "append", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW insert"}},
		Group: command.Grouped, Run: appendTo,
		Summary: "Puts bytes at the end of a string.", Since: "2.0.0",
		Complexity: "O(N) for a resulting string of N bytes", DocGroup: "string", Syntax: "key value",
	},
	{
		Name: "strlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "string",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}},
		Group: command.Grouped, Run: strLen,
		Summary: "Tells a string's length in bytes.", Since: "2.2.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "getrange", Arity: 4, Flags: command.ReadOnly, Cats: "string", Keys: stringRead, Run: getRange,
		Summary: "Reads part of a string.", Since: "2.4.0", Complexity: "O(N) for a part of N bytes",
		DocGroup: "string", Syntax: "key start end",
	},
	{
		Name: "substr", Arity: 4, Flags: command.ReadOnly, Cats: "string", Keys: stringRead, Run: getRange,
		DeprecatedSince: "2.0.0", ReplacedBy: "`GETRANGE`",
		Summary: "Reads part of a string; GETRANGE's old name.", Since: "1.0.0",
		Complexity: "O(N) for a part of N bytes", DocGroup: "string", Syntax: "key start end",
	},
	{
		Name: "setrange", Arity: 4, Flags: command.Write | command.DenyOOM, Cats: "string",
		Keys: []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update"}}, Run: setRange,
		Summary: "Overwrites part of a string, and fills a gap before it with zero bytes.",
		Since:   "2.2.0", Complexity: "O(N) for a resulting string of N bytes",
		DocGroup: "string", Syntax: "key offset value",
	},
	{
		Name: "incr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: incr,
		Summary: "Adds one to an integer.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "decr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: decr,
		Summary: "Takes one from an integer.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key",
	},
	{
		Name: "incrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: incrBy,
		Summary: "Adds to an integer.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key increment",
	},
	{
		Name: "decrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: decrBy,
		Summary: "Takes from an integer.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key decrement",
	},
	{
		Name: "incrbyfloat", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Run:     incrByFloat,
		Summary: "Adds to a decimal number.", Since: "2.6.0", Complexity: "O(1)",
		DocGroup: "string", Syntax: "key increment",
	},
	{
		Name: "increx", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, Cats: "string", Keys: stringUpdate,
		Group: command.Grouped, Run: incrEX,
		Summary: "Adds to a number within bounds, and changes when it expires.", Since: "8.8.0", Complexity: "O(1)",
		DocGroup: "string",
		Syntax: "key [BYFLOAT float | BYINT integer] [SATURATE] [LBOUND lowerbound] [UBOUND upperbound] " +
			"[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]",
	},
	{
		Name: "lcs", Arity: -3, Flags: command.ReadOnly, Cats: "string",
		Keys: []command.KeySpec{{Begin: 1, Last: 2, Step: 1, Flags: "RO access"}}, Run: lcs,
		Summary: "Finds the longest common subsequence of two strings.", Since: "7.0.0",
		Complexity: "O(N*M/64) for strings of N and M bytes", DocGroup: "string",
		Syntax: "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]",
	},
}
