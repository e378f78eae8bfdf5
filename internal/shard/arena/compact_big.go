package arena

import "unsafe"

const (
	maxMoveBytes    = 128 << 10 // larger blocks are not moved, because copying one would take too long
	maxChunksLeave  = 16        // chunks to empty at a time
	bigWorthBytes   = 1 << 20   // with fewer dirty bytes there is no compaction
	bigRestShare    = 32        // chunks are chosen until less than this part of the live bytes is dirty
	bigPoorShare    = 16        // a chunk is not chosen if less than this part of its live bytes is dirty
	maxRelistBlocks = 512       // a chunk with more blocks stays chosen, as listing its free blocks takes long
)

// Choose selects the chunks to empty: those with the most dirty bytes for what they hold.
// It tells whether there are any. Large free runs have already given back their pages, so
// the dirty bytes lie between small values.
func (a *Big) Choose(purge bool) bool {
	a.leftDirty = min(a.leftDirty, a.dirty)
	worth := a.dirty-a.leftDirty > a.live/bigSlackShare+bigWorthBytes && !a.pool.Refills.Load()
	if purge {
		worth = a.dirty > a.live/bigRestShare+bigWorthBytes || a.empty > 0
	}
	if worth {
		a.dropEmpties()
	}
	for rest := a.dirty; worth && a.nLeave < maxChunksLeave && rest > a.live/bigRestShare; {
		c := a.sparsest()
		if c == nil {
			break
		}
		rest -= c.dirty
		a.leave(c)
	}
	return a.nLeave > 0
}

// dropEmpties removes chunks without blocks. One such chunk normally stays for new
// values.
func (a *Big) dropEmpties() {
	for number := range a.chunks {
		if c := &a.chunks[number]; c.base != nil && !c.solo && c.blocks == 0 {
			h := Handle(number)<<handleShift | bigFirst
			a.dropEmpty(h, a.pages(h).size())
		}
	}
}

func (a *Big) leave(c *bigChunk) {
	c.leaving, c.unlisted = true, bigFirst
	a.nLeave++
}

// Unlist removes the free blocks of the chosen chunks from their lists, as far as the
// budget allows. done is true when all are removed. Blocks that are allocated there
// before that are moved with the others.
func (a *Big) Unlist(budget int) (cost int, done bool) {
	if a.nLeave == 0 {
		return 0, true
	}
	for number := range a.chunks {
		c := &a.chunks[number]
		if !c.leaving {
			continue
		}
		for ; c.unlisted < c.sizeBytes-bigFirst; cost += unlistCost {
			if cost >= budget {
				return cost, false
			}
			h := Handle(number)<<handleShift | Handle(c.unlisted)
			if w := a.word(h, 0); *w&bigFree != 0 {
				a.remove(h)
				*w |= bigUnlisted
			}
			c.unlisted += a.Size(h)
		}
	}
	return cost, true
}

// keepUnlisted keeps c.unlisted at the beginning of a block. A block there may have
// merged into the free block h before it.
func (c *bigChunk) keepUnlisted(h Handle, size int64) {
	offset := int64(h & (1<<handleShift - 1))
	if c.unlisted > offset && c.unlisted < offset+size {
		c.unlisted = offset
	}
}

// sparsest returns the chunk with the most dirty bytes for what it holds, or nil.
func (a *Big) sparsest() (best *bigChunk) {
	for i := range a.chunks {
		c := &a.chunks[i]
		if c.base == nil || c.solo || c.leaving || c.blocks == 0 || c.dirty < c.live/bigPoorShare {
			continue
		}
		if best == nil || float64(c.dirty)*float64(best.live) > float64(best.dirty)*float64(c.live) {
			best = c
		}
	}
	return best
}

// GiveUp puts chunks back into use that compaction could not empty. Chunks with many
// blocks, which were lent, stay chosen for the next pass.
func (a *Big) GiveUp() {
	if a.nLeave == 0 {
		return
	}
	for number := range a.chunks {
		if c := &a.chunks[number]; c.leaving && c.blocks <= maxRelistBlocks {
			c.leaving = false
			a.nLeave--
			a.relist(number)
		}
	}
	a.leftDirty = a.dirty
}

// relist adds the free blocks of a chunk to their lists again.
func (a *Big) relist(number int) {
	h := Handle(number)<<handleShift | bigFirst
	for end := h + Handle(a.chunks[number].sizeBytes-bigGrain); h < end; h += Handle(a.Size(h)) {
		if *a.word(h, 0)&bigUnlisted != 0 {
			a.list(h, a.Size(h))
		}
	}
}

// Emptying tells whether chunks are being emptied.
func (a *Big) Emptying() bool { return a.nLeave > 0 }

// Leaving tells whether the chunk of block h is being emptied.
func (a *Big) Leaving(h Handle) bool { return a.chunks[h>>handleShift].leaving }

// Move moves block h, which holds n bytes, and returns its new place. The new block has up
// to slack bytes of extra room if the old one had them. A block that is large or lent
// stays, and so does every block when there is no memory.
func (a *Big) Move(h Handle, n, slack int) (to Handle, cost int) {
	if n > maxMoveBytes || a.Pinned(h) {
		return h, 0
	}
	to, ok := a.Alloc(min(n+slack, a.Capacity(h)))
	if !ok {
		return h, 0
	}
	copy(unsafe.Slice((*byte)(a.Payload(to)), n), unsafe.Slice((*byte)(a.Payload(h)), n))
	held := a.held
	a.Release(h)
	return to, moveCost + n/bytesPerCost + int((held-a.held)/(8*SlabBytes))*releaseCost
}
