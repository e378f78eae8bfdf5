package command

import (
	"iter"
	"math/bits"
	"slices"
	"strconv"

	"github.com/hapaxkv/hapax/internal/shard"
)

// Hapax does not store values as Redis does. This file has what clients notice of the encodings of Redis.

// Encodings are the settings of Redis that decide on an encoding.
type Encodings struct {
	IntsetEntries     int64 // set-max-intset-entries
	StreamNodeEntries int64 // stream-node-max-entries; 0 is no limit
	StreamNodeBytes   int64 // stream-node-max-bytes; 0 is no limit
}

// DefaultEncodings are those of Redis.
var DefaultEncodings = Encodings{IntsetEntries: 512, StreamNodeEntries: 100, StreamNodeBytes: 4096}

// Encodings returns the present settings.
func (c *Ctx) Encodings() *Encodings {
	if c.GivenEncodings == nil {
		return &DefaultEncodings
	}
	return c.GivenEncodings
}

// IsIntset tells whether Redis would store a set as a sorted array of integers.
func (c *Ctx) IsIntset(set *shard.Collection) bool {
	if int64(set.Len()) > c.Encodings().IntsetEntries {
		return false
	}
	for member := range set.All() {
		if _, ok := ParseInt(member); !ok {
			return false
		}
	}
	return true
}

// Members yields the members of a set, those of an intset in ascending order.
func (c *Ctx) Members(set *shard.Collection) iter.Seq[[]byte] {
	return c.Ascending(func(yield func([]byte) bool) {
		for member := range set.All() {
			if !yield(member) {
				return
			}
		}
	})
}

// Ascending yields members in ascending order if they make an intset, and otherwise in their own order.
func (c *Ctx) Ascending(members iter.Seq[[]byte]) iter.Seq[[]byte] {
	most := c.Encodings().IntsetEntries
	return func(yield func([]byte) bool) {
		var held []int64
		holds := true
		for member := range members {
			if holds {
				if n, ok := ParseInt(member); ok && int64(len(held)) < most {
					held = append(held, n)
					continue
				}
				if holds = false; !yieldIntegers(held, yield) {
					return
				}
			}
			if !yield(member) {
				return
			}
		}
		if holds {
			slices.Sort(held)
			yieldIntegers(held, yield)
		}
	}
}

func yieldIntegers(all []int64, yield func([]byte) bool) bool {
	var digits []byte
	for _, n := range all {
		if digits = strconv.AppendInt(digits[:0], n, 10); !yield(digits) {
			return false
		}
	}
	return true
}

// EmptyListpackBytes is the size of a listpack of Redis without elements.
const EmptyListpackBytes = 7

// ListpackBytes returns the size of an element in a listpack. From 16 KiB on, it is up to 3 bytes too low.
func ListpackBytes(value []byte) int {
	if n, ok := ParseInt(value); ok {
		return ListpackIntBytes(n)
	}
	switch n := len(value); {
	case n < 1<<6:
		return n + 2
	case n+2 < 1<<7:
		return n + 3
	case n < 1<<12:
		return n + 4
	}
	return len(value) + 7
}

// ListpackIntBytes is ListpackBytes for an integer.
func ListpackIntBytes(n int64) int {
	switch signedBits := bits.Len64(uint64(n^n>>63)) + 1; {
	case n >= 0 && n < 1<<7:
		return 2
	case signedBits <= 13:
		return 3
	case signedBits <= 32:
		return (signedBits+7)/8 + 2
	}
	return 10
}
