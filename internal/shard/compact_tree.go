package shard

import (
	"bytes"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/tree"
)

// moveElements moves the far elements of a small collection. A tree can be too large for one
// step, so moveElements only adds it to c.trees, for moveTree.
func (c *compaction) moveElements(e unsafe.Pointer) (cost int) {
	ks := c.ks
	x := ks.parse(e)
	if coll.SpaceOf(x.value) != 0 {
		return 0 // its own memory comes later
	}
	if x.value[0] == 0 {
		key := bytes.Clone(ks.keyOf(e))
		c.trees = append(c.trees, MakeKey(key))
		return touchedCost
	}
	if ks.big.Emptying() && !ks.trees.Viewed() {
		for stub := range tree.FarIn(x.value) {
			cost += c.moveFar(stub)
		}
	}
	return cost
}

// moveFar moves a far element if its chunk is being emptied.
func (c *compaction) moveFar(stub []byte) (cost int) {
	moved, cost := c.in.trees.MoveFar(stub)
	if moved {
		c.tally.moved++
	}
	return cost
}

// moveTree moves the next blocks of the first of c.trees, and removes it from c.trees after the
// last block, or if the collection was deleted or moved to other memory meanwhile.
func (c *compaction) moveTree(budget int) (cost int) {
	ks, k := c.ks, &c.trees[0]
	rec := ks.rec(k.Slot)
	var at cell
	done := true
	if rec.word != 0 && ks.find(ks.leaf(rec.word, position(k.Hash)), k, &at) != nil && isCollection(flagsOf(at.e)) {
		if value := ks.parse(at.e).value; value[0] == 0 && coll.SpaceOf(value) == c.own {
			if c.index {
				value = value[tree.RootBytes:]
			}
			c.rank, cost = c.in.trees.Compact(value, c.rank, budget, c.moveFar, func() { c.tally.moved++ })
			done = c.rank == 0
			if t := Type(flagsOf(at.e) & flagType); done && !c.index && (t == SortedSet || t == Stream) {
				c.index, done = true, false
			}
		}
	}
	if done {
		c.trees, c.rank, c.index = c.trees[1:], 0, false
	}
	return cost + touchedCost
}
