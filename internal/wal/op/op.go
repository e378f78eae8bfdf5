// Package op holds the types of log records and their encoding.
//
// Each record has exactly one encoding: if Decode accepts some bytes, Append returns the
// same bytes. Decode trusts nothing. It checks the length, the opcode and every bound,
// and never allocates by a length that the record declares. It assumes that the caller
// knows where a record begins and ends, which the log's frames define. It does not
// interpret keys and strings.
//
// The layout is documented in docs/internals/format/records.md.
package op

// Code is an opcode, the type of a record. Codes are never renumbered or reused (I7).
type Code uint8

const (
	Put            Code = 1  // a whole value with its deadline
	Delete         Code = 2  // a key was removed (DEL, eviction, source of a RENAME ...)
	SetDeadline    Code = 3  // a key got another deadline; 0 removes it
	Splice         Code = 4  // bytes were written into a value at an offset (APPEND, SETRANGE). The deadline stays
	FlushDB        Code = 5  // one database was emptied
	FlushAll       Code = 6  // all databases were emptied
	SwapDB         Code = 7  // two databases were exchanged
	Tick           Code = 8  // changes nothing. Its frame's T proves that an observed expiry was due
	Add            Code = 9  // elements were added to a collection, or replaced those with the same names
	Remove         Code = 10 // the elements with these names were removed from a collection
	Cut            Code = 11 // a range of ranks was removed from a list or sorted set
	Place          Code = 12 // an element was inserted at a rank of a list, or replaced the one there
	FieldDeadline  Code = 13 // fields of a hash got another deadline; 0 removes it
	Take           Code = 14 // a key got the collection of another one, moved or copied
	Library        Code = 15 // a library of functions was stored. Without a text it was removed, and without a name all were
	Slots          Code = 16 // the group's map of slots was replaced. Only a cluster with several groups has it
	IdempotencyPut Code = 53 // a whole IDEM record with its deadline
	DedupPut       Code = 54 // a whole DEDUP record with its deadline and its fence
	Note           Code = 55 // changes nothing. It tells who wrote the next record, and what it means
	Mark           Code = 66 // changes nothing. No later record was decided before its T (I10)
)

// OfKey tells whether records with this code are about one key.
func (c Code) OfKey() bool {
	switch c {
	case Put, Delete, SetDeadline, Splice, Add, Remove, Cut, Place, FieldDeadline, IdempotencyPut, DedupPut:
		return true
	}
	return false
}

// Silent tells whether records with this code change nothing.
func (c Code) Silent() bool { return c == Tick || c == Note || c == Mark }

// Op is one decoded record. Key and Value borrow from the decoded bytes.
type Op struct {
	Code          Code
	Action        Action // Note only. Key is then the user, Value the address of the client
	Type          uint8  // Put, and records about collections, 0..7
	Raw           bool   // Put: the value was built by APPEND or SETRANGE. Add: at the head of a list. Place: replaces. Take: copied
	DB            int
	DB2           int    // SwapDB. Take: the database of the second key
	Key           []byte // Library: its name. Slots: what has happened, for the audit file, or nothing
	Value         []byte // of a collection: its Elements. Take: the second key. Library: its text. Slots: a slotmap.State
	Offset        int64  // Splice: in bytes. Cut and Place: the rank
	Count         int64  // Cut: at least 1. Library: how many functions it has
	DeadlineMilli int64  // absolute Unix milliseconds, 0 for none
	Fence         int64  // DedupPut: at least 1. Later fences of the shard are greater. Slots: the same for all shards, or 0
	Command       string // Note with OtherCommand only

	// TMilli is not encoded. Whoever reads a log or a snapshot sets it to when the record was
	// written, so that the store knows when a pending IDEM operation began. 0 means unknown.
	TMilli int64
}

// Bounds that Decode enforces and Append relies on.
const (
	maxDB     = 1<<31 - 1
	maxOffset = 1<<62 - 1

	// MaxFieldDeadline is the latest deadline that a field of a hash can have, in Unix
	// milliseconds. The earliest is 0, which means none.
	MaxFieldDeadline = 1<<48 - 1
	// LatestFieldMilli is the latest one that clients can set, as in Redis. It is in the year 4199.
	LatestFieldMilli = 1<<46 - 1

	// MaxNoteBytes limits the user and the address of a Note, each.
	MaxNoteBytes = 255
)
