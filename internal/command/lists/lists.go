// Package lists has the commands for lists, and SORT. Every handler checks its arguments and
// the types of its keys before its first write.
//
// Grouped are the commands that applications use most. This is safe: none blocks or
// changes its session. Each sends one reply in the order of the requests, and no write is ever
// rolled back. The other commands are rarer, and most search the whole list.
package lists

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several commands share, with the flags of COMMAND INFO.
var (
	listInsert = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW insert"}}
	listDelete = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW delete"}}
	listPop    = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"}}
	listAccess = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	popLists   = []command.KeySpec{{Begin: 1, Last: -2, Step: 1, Flags: "RW access delete"}}
	moveLists  = []command.KeySpec{
		{Begin: 1, Last: 1, Step: 1, Flags: "RW access delete"},
		{Begin: 2, Last: 2, Step: 1, Flags: "RW insert"},
	}
)

const (
	ofPush = command.Write | command.DenyOOM | command.Fast
	ofWait = command.Write | command.Blocking
	ofSort = "set sortedset list dangerous"
)

// Family lists the commands about lists.
var Family = []command.Command{
	{
		Name: "lpush", Arity: -3, Flags: ofPush, Cats: "list", Keys: listInsert, Group: command.Grouped, Run: leftPush,
		Summary: "Adds elements at the head of a list.", Since: "1.0.0", Complexity: "O(N) for N elements in the request",
		DocGroup: "list", Syntax: "key element [element ...]",
	},
	{
		Name: "rpush", Arity: -3, Flags: ofPush, Cats: "list", Keys: listInsert, Group: command.Grouped, Run: rightPush,
		Summary: "Adds elements at the end of a list.", Since: "1.0.0", Complexity: "O(N) for N elements in the request",
		DocGroup: "list", Syntax: "key element [element ...]",
	},
	{
		Name: "lpushx", Arity: -3, Flags: ofPush, Cats: "list", Keys: listInsert, Group: command.Grouped, Run: leftPushX,
		Summary: "Adds elements at the head of a list if it exists.", Since: "2.2.0",
		Complexity: "O(N) for N elements in the request", DocGroup: "list", Syntax: "key element [element ...]",
	},
	{
		Name: "rpushx", Arity: -3, Flags: ofPush, Cats: "list", Keys: listInsert, Group: command.Grouped, Run: rightPushX,
		Summary: "Adds elements at the end of a list if it exists.", Since: "2.2.0",
		Complexity: "O(N) for N elements in the request", DocGroup: "list", Syntax: "key element [element ...]",
	},
	{
		Name: "lpop", Arity: -2, Flags: command.Write | command.Fast, Cats: "list", Keys: listPop,
		Group: command.Grouped, Run: leftPop,
		Summary: "Removes elements from the head of a list and returns them.", Since: "1.0.0",
		Complexity: "O(N) for a count of N", DocGroup: "list", Syntax: "key [count]",
	},
	{
		Name: "rpop", Arity: -2, Flags: command.Write | command.Fast, Cats: "list", Keys: listPop,
		Group: command.Grouped, Run: rightPop,
		Summary: "Removes elements from the end of a list and returns them.", Since: "1.0.0",
		Complexity: "O(N) for a count of N", DocGroup: "list", Syntax: "key [count]",
	},
	{
		Name: "lmpop", Arity: -4, Flags: command.Write | command.MovableKeys, Cats: "list",
		Keys:    []command.KeySpec{{Begin: 1, Step: 1, Counted: true, Flags: "RW access delete"}},
		Run:     popMany,
		Summary: "Removes elements from the first of several lists that is not empty, and returns them.", Since: "7.0.0",
		Complexity: "O(N+M) for N keys and M returned elements", DocGroup: "list",
		Syntax: "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
	},
	{
		Name: "lmove", Arity: 5, Flags: command.Write | command.DenyOOM, Cats: "list", Keys: moveLists, Run: moveSides,
		Summary: "Moves an element from an end of a list to an end of another one.", Since: "6.2.0", Complexity: "O(1)",
		DocGroup: "list", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT>",
	},
	{
		Name: "rpoplpush", Arity: 3, Flags: command.Write | command.DenyOOM, Cats: "list", Keys: moveLists, Run: popPush,
		DeprecatedSince: "6.2.0", ReplacedBy: "`LMOVE` with the `RIGHT` and `LEFT` arguments",
		Summary: "Moves an element from the end of a list to the head of another one.", Since: "1.2.0", Complexity: "O(1)",
		DocGroup: "list", Syntax: "source destination",
	},
	{
		Name: "blpop", Arity: -3, Flags: ofWait, Cats: "list", Keys: popLists, Run: blockingLeftPop,
		Summary:    "Removes an element from the head of the first list that has one, and waits until there is one.",
		Since:      "2.0.0",
		Complexity: "O(N) for N keys", DocGroup: "list", Syntax: "key [key ...] timeout",
	},
	{
		Name: "brpop", Arity: -3, Flags: ofWait, Cats: "list", Keys: popLists, Run: blockingRightPop,
		Summary:    "Removes an element from the end of the first list that has one, and waits until there is one.",
		Since:      "2.0.0",
		Complexity: "O(N) for N keys", DocGroup: "list", Syntax: "key [key ...] timeout",
	},
	{
		Name: "blmpop", Arity: -5, Flags: ofWait | command.MovableKeys, Cats: "list",
		Keys:    []command.KeySpec{{Begin: 2, Step: 1, Counted: true, Flags: "RW access delete"}},
		Run:     blockingPopMany,
		Summary: "Does what LMPOP does, and waits until there is an element.", Since: "7.0.0",
		Complexity: "O(N+M) for N keys and M returned elements", DocGroup: "list",
		Syntax: "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]",
	},
	{
		Name: "blmove", Arity: 6, Flags: ofWait | command.DenyOOM, Cats: "list", Keys: moveLists, Run: blockingMoveSides,
		Summary: "Does what LMOVE does, and waits until there is an element.", Since: "6.2.0", Complexity: "O(1)",
		DocGroup: "list", Syntax: "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout",
	},
	{
		Name: "brpoplpush", Arity: 4, Flags: ofWait | command.DenyOOM, Cats: "list", Keys: moveLists, Run: blockingPopPush,
		DeprecatedSince: "6.2.0", ReplacedBy: "`BLMOVE` with the `RIGHT` and `LEFT` arguments",
		Summary: "Does what RPOPLPUSH does, and waits until there is an element.", Since: "2.2.0", Complexity: "O(1)",
		DocGroup: "list", Syntax: "source destination timeout",
	},
	{
		Name: "llen", Arity: 2, Flags: command.ReadOnly | command.Fast, Cats: "list",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO"}},
		Group: command.Grouped, Run: length,
		Summary: "Counts the elements of a list.", Since: "1.0.0", Complexity: "O(1)",
		DocGroup: "list", Syntax: "key",
	},
	{
		Name: "lrange", Arity: 4, Flags: command.ReadOnly, Cats: "list", Keys: listAccess,
		Group: command.Grouped, Unbounded: true, Run: elements,
		Summary: "Returns a range of a list.", Since: "1.0.0", Complexity: "O(log(N)+M) for N elements of which M are returned",
		DocGroup: "list", Syntax: "key start stop",
	},
	{
		Name: "lindex", Arity: 3, Flags: command.ReadOnly, Cats: "list", Keys: listAccess,
		Group: command.Grouped, Run: element,
		Summary: "Returns the element at an index of a list.", Since: "1.0.0", Complexity: "O(log(N)) for N elements",
		DocGroup: "list", Syntax: "key index",
	},
	{
		Name: "lpos", Arity: -3, Flags: command.ReadOnly, Cats: "list", Keys: listAccess, Run: positions,
		Summary: "Finds the indexes of an element in a list.", Since: "6.0.6",
		Complexity: "O(N) for N elements up to the last match, or MAXLEN", DocGroup: "list",
		Syntax: "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
	},
	{
		Name: "lset", Arity: 4, Flags: command.Write | command.DenyOOM, Cats: "list",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW update"}},
		Group: command.Grouped, Run: set,
		Summary: "Replaces the element at an index of a list.", Since: "1.0.0", Complexity: "O(log(N)) for N elements",
		DocGroup: "list", Syntax: "key index element",
	},
	{
		Name: "linsert", Arity: 5, Flags: command.Write | command.DenyOOM, Cats: "list", Keys: listInsert, Run: insert,
		Summary: "Inserts an element before or after another one.", Since: "2.2.0",
		Complexity: "O(N) for N elements up to the pivot", DocGroup: "list", Syntax: "key <BEFORE | AFTER> pivot element",
	},
	{
		Name: "lrem", Arity: 4, Flags: command.Write, Cats: "list", Keys: listDelete, Run: remove,
		Summary: "Removes elements with a certain value from a list.", Since: "1.0.0",
		Complexity: "O(N+M*log(N)) for N elements of which M are removed", DocGroup: "list", Syntax: "key count element",
	},
	{
		Name: "ltrim", Arity: 4, Flags: command.Write, Cats: "list", Keys: listDelete, Group: command.Grouped, Unbounded: true, Run: trim,
		Summary: "Removes all elements of a list outside of a range.", Since: "1.0.0",
		Complexity: "O(N) for N removed elements", DocGroup: "list", Syntax: "key start stop",
	},
	{
		Name: "sort", Arity: -2, Flags: command.Write | command.DenyOOM | command.MovableKeys, Cats: ofSort,
		Keys: []command.KeySpec{listAccess[0], {Flags: "RO access"}, {Find: storeArg, Flags: "OW update"}},
		Lock: command.LockEvery, Run: sort,
		Summary: "Sorts the elements of a list, set or sorted set, and returns or stores them.", Since: "1.0.0",
		Complexity: sortComplexity, DocGroup: "generic",
		Syntax: "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA] [STORE destination]",
	},
	{
		Name: "sort_ro", Arity: -2, Flags: command.ReadOnly | command.MovableKeys, Cats: ofSort,
		Keys: []command.KeySpec{listAccess[0], {Flags: "RO access"}},
		Lock: command.LockEvery, Run: sort,
		Summary: "Sorts the elements of a list, set or sorted set, and returns them.", Since: "7.0.0",
		Complexity: sortComplexity, DocGroup: "generic",
		Syntax: "key [BY pattern] [LIMIT offset count] [GET pattern [GET pattern ...]] [ASC | DESC] [ALPHA]",
	},
}

const sortComplexity = "O(N*log(N)) for N elements, O(N) if they are not sorted"
