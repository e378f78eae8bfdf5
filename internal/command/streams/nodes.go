package streams

import (
	"bytes"
	"cmp"
	"math"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// Redis stores a stream in nodes, and "~" trims whole nodes. Programs rely on how many entries that leaves.
// Hapax has no nodes. It computes those that Redis would make of the present entries.

const (
	maxNodeBytes = 1 << 30

	// Without LIMIT, "~" removes the entries of at most limitNodes full nodes, and at most maxLimit.
	limitNodes = 100
	maxLimit   = 1_000_000
)

// nodeEntries returns the number of small entries in a full node, or its default if there is no limit.
func nodeEntries(c *command.Ctx) int64 {
	return min(cmp.Or(c.Encodings().StreamNodeEntries, command.DefaultEncodings.StreamNodeEntries), maxLimit)
}

// inFirstNode tells whether the entry with this rank is in the first node. Each XADD with "~" asks this, and
// to compute the node each time made it more than twice as slow. So the stream notes the length of the node, which
// new entries can only raise, and the settings for which it holds.
func inFirstNode(c *command.Ctx, s *shard.Collection, rank int) bool {
	limits := c.Encodings()
	settings := uint64(limits.StreamNodeEntries<<16^limits.StreamNodeBytes) << 32
	if note := s.Note() ^ settings; note <= math.MaxUint32 && uint64(rank) < note {
		return true
	}
	n := nodeLen(c, s, 0)
	s.SetNote(settings | uint64(n)) // a node has less than maxNodeBytes entries
	return rank < n
}

// nodeLen returns the number of entries in the node that begins at this rank.
func nodeLen(c *command.Ctx, s *shard.Collection, rank int) (n int) {
	limits := c.Encodings()
	maxBytes := int(min(cmp.Or(limits.StreamNodeBytes, maxNodeBytes), maxNodeBytes))
	var first shard.StreamEntry
	nodeBytes := 0
	s.Entries(rank, false, func(x *shard.StreamEntry) bool {
		if n == 0 {
			first, nodeBytes = *x, headBytes(*x)
		}
		textBytes, packedBytes := entryBytes(x, first)
		if n > 0 && nodeBytes+command.ListpackIntBytes(int64(n))+textBytes >= maxBytes {
			return false
		}
		n, nodeBytes = n+1, nodeBytes+packedBytes
		return int64(n) != limits.StreamNodeEntries
	})
	return n
}

// smallIntBytes is the size of flags and other small numbers in a node.
const smallIntBytes = 2

// headBytes returns the size of a node without its entries and their number. It has the field names of its
// first entry.
func headBytes(first shard.StreamEntry) int {
	n := command.EmptyListpackBytes + 2*smallIntBytes + command.ListpackIntBytes(int64(first.Fields))
	for first.Fields > 0 {
		name, _ := first.Next()
		n += command.ListpackBytes(name)
	}
	return n
}

// entryBytes returns the length of all names and values of x, and the size of x in a node that begins with first.
func entryBytes(x *shard.StreamEntry, first shard.StreamEntry) (text, packed int) {
	fields, sameNames, nameBytes := int64(x.Fields), x.Fields == first.Fields, 0
	packed = smallIntBytes + command.ListpackIntBytes(int64(x.ID.Milli-first.ID.Milli)) + command.ListpackIntBytes(int64(x.ID.Seq-first.ID.Seq))
	for x.Fields > 0 {
		name, value := x.Next()
		if sameNames {
			other, _ := first.Next()
			sameNames = bytes.Equal(name, other)
		}
		text += len(name) + len(value)
		packed += command.ListpackBytes(value)
		nameBytes += command.ListpackBytes(name)
	}
	elements := 3 + fields // their number ends the entry
	if !sameNames {
		elements += 1 + fields
		packed += command.ListpackIntBytes(fields) + nameBytes
	}
	return text, packed + command.ListpackIntBytes(elements)
}
