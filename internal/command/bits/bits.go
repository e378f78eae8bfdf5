// Package bits implements the commands that use a string as a row of bits. Bit 0 is the
// highest bit of the first byte. Every handler checks its arguments and the old value
// before its first write.
//
// The commands for single bits and fields are grouped, because applications send them in
// long pipelines. This is safe: none blocks or changes its session. Each
// gives one reply, in the order of the requests. None undoes a write, with one exception: a
// new string is deleted again if there is no memory for its gap of zeros. The other commands
// read whole strings for a short request, so a group would gain nothing.
package bits

import "github.com/hapaxkv/hapax/internal/command"

// Key specifications that several rows share, with the flags that COMMAND INFO shows.
var (
	bitsRead   = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RO access"}}
	bitsUpdate = []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update"}}
)

// Family is the part of the command table for bits.
var Family = []command.Command{
	{
		Name: "setbit", Arity: 4, Flags: command.Write | command.DenyOOM, Cats: "bitmap", Keys: bitsUpdate,
		Group: command.Grouped, Run: setBit,
		Summary: "Sets or clears a bit of a string, and returns the old bit.", Since: "2.2.0", Complexity: "O(1)",
		DocGroup: "bitmap", Syntax: "key offset value",
	},
	{
		Name: "getbit", Arity: 3, Flags: command.ReadOnly | command.Fast, Cats: "bitmap", Keys: bitsRead,
		Group: command.Grouped, Run: getBit,
		Summary: "Reads a bit of a string.", Since: "2.2.0", Complexity: "O(1)",
		DocGroup: "bitmap", Syntax: "key offset",
	},
	{
		Name: "bitcount", Arity: -2, Flags: command.ReadOnly, Cats: "bitmap", Keys: bitsRead, Run: bitCount,
		Summary: "Counts the set bits of a string.", Since: "2.6.0", Complexity: "O(N) for a range of N bytes",
		DocGroup: "bitmap", Syntax: "key [start [end [BYTE | BIT]]]",
	},
	{
		Name: "bitpos", Arity: -3, Flags: command.ReadOnly, Cats: "bitmap", Keys: bitsRead, Run: bitPos,
		Summary: "Finds the first set or clear bit of a string.", Since: "2.8.7",
		Complexity: "O(N) for a range of N bytes",
		DocGroup:   "bitmap", Syntax: "key bit [start [end [BYTE | BIT]]]",
	},
	{
		Name: "bitop", Arity: -4, Flags: command.Write | command.DenyOOM, Cats: "bitmap",
		Keys: []command.KeySpec{
			{Begin: 2, Last: 2, Step: 1, Flags: "OW update"},
			{Begin: 3, Last: -1, Step: 1, Flags: "RO access"},
		},
		Run:     bitOp,
		Summary: "Combines the bits of strings, and stores the result.", Since: "2.6.0",
		Complexity: "O(N) for strings of N bytes together", DocGroup: "bitmap",
		Syntax: "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]",
	},
	{
		Name: "bitfield", Arity: -2, Flags: command.Write | command.DenyOOM, Cats: "bitmap",
		Keys:  []command.KeySpec{{Begin: 1, Last: 1, Step: 1, Flags: "RW access update variable_flags"}},
		Group: command.Grouped, Run: bitField,
		Summary: "Reads, stores and increments integers of any width within a string.", Since: "3.2.0",
		Complexity: "O(1) for each operation", DocGroup: "bitmap",
		Syntax: "key [<GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] " +
			"<SET encoding offset value | INCRBY encoding offset increment>> ...]",
	},
	{
		Name: "bitfield_ro", Arity: -2, Flags: command.ReadOnly | command.Fast, Cats: "bitmap", Keys: bitsRead,
		Group: command.Grouped, Run: bitFieldRO,
		Summary: "Reads integers of any width within a string.", Since: "6.0.0",
		Complexity: "O(1) for each operation", DocGroup: "bitmap",
		Syntax: "key [<GET encoding offset> ...]",
	},
}
