package arena

import (
	"cmp"
	"math/bits"
	"unsafe"
)

// Handle is the address of a big block: chunk number and offset. 0 means no block.
type Handle uint64

const (
	handleShift = 40 // the offset is in the bits below, the chunk number above

	bigGrain      = 64
	bigHeader     = 8
	bigFirst      = bigGrain - bigHeader // offset of a chunk's first header, so that the data behind headers is aligned
	bigMin        = 512
	bigMinLog     = 9
	bigChunkFirst = 1 << 20
	bigChunkMax   = 64 << 20
	bigSoloBytes  = 32 << 20 // a larger block has its own mapping (a solo)
	bigSoloMax    = 1 << 15  // most solos of an arena: a process may have 65,530 mappings

	bigLevels   = 27 - bigMinLog // powers of two among the block sizes
	bigSteps    = 32             // size classes of each level
	bigStepsLog = 5

	bigFree     = 1 // flags in the low bits of a header
	bigPrevFree = 2
	bigUnlisted = 4 // free, but in no list, because compaction empties its chunk
	bigOrphan   = 8 // it was released, but is still lent

	bigSizeMask = 1<<handleShift - bigGrain // of a header
	bigPinShift = 48                        // the bits above count how often the block is lent
	bigPinMax   = 1<<16 - 1

	bigSlackBytes = 4 << 20 // free memory may keep this many bytes of pages,
	bigSlackShare = 8       // or an eighth of the memory in use if that is more

	fitLooks        = 4        // blocks to try in a list where some are too small
	bigRecycleBytes = 16 << 20 // most memory that is kept for values like the one just freed, or during Pool.Refills

	// A new block that lacks pages for at least this many bytes gets them with one system call.
	bigPopulateBytes = 32 << 10

	// Only free runs of at least this size give their pages back at once. For more than
	// 33 pages the system makes the processors forget all addresses together, which is
	// faster than one by one.
	bigReleaseBytes = 160 << 10
)

// Big allocates blocks that are too large for Small. Sizes are rounded up to 64 bytes. It
// is a two-level segregated fit: free blocks are in lists by size, with 32 sizes for each
// power of two. An allocation cuts off what it needs, and a freed block merges with free
// neighbours. Both take constant time.
//
// A block begins with a header of 8 bytes: its size, flags, and how often it is lent. In
// a free block there follow the handles of its neighbours in the list, and the span of
// bytes that may have pages. Its last 8 bytes repeat its size.
type Big struct {
	chunks []bigChunk
	unused []uint32 // chunk numbers that can be used again
	solos  int
	levels uint32 // one bit for each level that has a free block
	steps  [bigLevels]uint32
	heads  [bigLevels][bigSteps]Handle
	live   int64 // bytes of blocks in use, without solos
	dirty  int64 // bytes of free blocks that may have pages
	empty  int   // chunks that consist of one free block
	nLeave int   // chunks that compaction empties
	next   int64 // size of the next chunk
	pool   *Pool
	c      *Counters
	held   int64 // this arena's part of c.MappedBytes: live, dirty and solos

	leftDirty int64 // dirty bytes that the last compaction could not free
	kept      bool  // it may have more free pages than usual, because of Pool.Refills

	orphans     int   // lent blocks that were released
	orphanBytes int64 // their size
	gone        bool  // the arena was abandoned. Only chunks with lent blocks are left
}

// Init prepares an empty arena.
func (a *Big) Init(p *Pool, c *Counters) { a.pool, a.c = p, c }

// HeldBytes returns this arena's part of c.MappedBytes.
func (a *Big) HeldBytes() int64 { return a.held }

// CountIn makes c count this arena, and the present counters forget it. No block may be lent.
func (a *Big) CountIn(c *Counters) {
	a.c.MappedBytes.Add(-a.held)
	a.c = c
	c.MappedBytes.Add(a.held)
}

type bigChunk struct {
	base      unsafe.Pointer
	sizeBytes int64
	solo      bool
	leaving   bool  // compaction empties this chunk, so nothing is allocated in it
	unlisted  int64 // free blocks before this offset were removed from their lists
	blocks    int   // in use
	live      int64 // bytes
	dirty     int64
	pins      int // how often its blocks are lent, together
}

func (a *Big) at(h Handle) unsafe.Pointer {
	return unsafe.Add(a.chunks[h>>handleShift].base, uintptr(h&(1<<handleShift-1)))
}

func (a *Big) word(h Handle, index int) *uint64 {
	return (*uint64)(unsafe.Add(a.at(h), index*8))
}

func (a *Big) Size(h Handle) int64 { return int64(*a.word(h, 0) & bigSizeMask) }

// Payload returns the address of block h behind its header.
func (a *Big) Payload(h Handle) unsafe.Pointer { return unsafe.Add(a.at(h), bigHeader) }

// Capacity returns how many bytes fit into block h.
func (a *Big) Capacity(h Handle) int { return int(a.Size(h)) - bigHeader }

// BlockBytes returns the size of a block that holds n bytes.
func (a *Big) BlockBytes(n int) int64 {
	return max((int64(n)+bigHeader+bigGrain-1)&^(bigGrain-1), bigMin)
}

// Alloc returns a block for at least n bytes, or false when there is no memory.
func (a *Big) Alloc(n int) (Handle, bool) {
	size := a.BlockBytes(n)
	if size > bigSoloBytes {
		return a.AllocSolo(size)
	}
	h := a.fit(size)
	if h == 0 {
		if !a.grow(size) {
			return 0, false
		}
		h = a.fit(size)
	}
	a.take(h, size)
	return h, true
}

// fit finds a free block of at least this size. It first tries blocks that were freed
// recently and have about this size. Only this way can a value that replaces another of
// its size reuse that one's memory. Otherwise it takes the first block of a list in which
// all blocks are large enough.
func (a *Big) fit(size int64) Handle {
	level, step := bigClass(size)
	for h, looks := a.heads[level][step], 0; h != 0 && looks < fitLooks; looks++ {
		if a.Size(h) >= size {
			return h
		}
		h = Handle(*a.word(h, 1))
	}
	size += 1<<(bits.Len64(uint64(size))-1-bigStepsLog) - 1
	level, step = bigClass(size)
	if level < bigLevels {
		if m := a.steps[level] & (^uint32(0) << step); m != 0 {
			return a.heads[level][bits.TrailingZeros32(m)]
		}
		if m := a.levels & (^uint32(0) << (level + 1)); m != 0 {
			level = bits.TrailingZeros32(m)
			return a.heads[level][bits.TrailingZeros32(a.steps[level])]
		}
	}
	return 0
}

// bigClass returns the list for free blocks of this size.
func bigClass(size int64) (level, step int) {
	log := bits.Len64(uint64(size)) - 1
	return log - bigMinLog, int(size>>(log-bigStepsLog)) & (bigSteps - 1)
}

// take allocates the free block h and cuts it to size.
func (a *Big) take(h Handle, size int64) {
	whole := a.Size(h)
	pages := a.pages(h)
	dirty := pages.size()
	a.remove(h)
	if a.isWholeChunk(h, whole) {
		a.empty--
	}
	restDirty := int64(0)
	if rest := whole - size; rest >= bigMin {
		pages = pages.behind(size)
		restDirty = pages.size()
		*a.word(h, 0) = uint64(size)
		a.insert(h+Handle(size), rest, pages)
	} else {
		size = whole
		*a.word(h, 0) = uint64(size)
		*a.word(h+Handle(size), 0) &^= bigPrevFree
	}
	a.count(h, 1, size, restDirty-dirty)
	if size-(dirty-restDirty) >= bigPopulateBytes {
		lead := int64(uintptr(a.at(h)) & (pageBytes - 1))
		populateMemory(unsafe.Add(a.at(h), -lead), lead+size)
	}
}

// count adds to the numbers of blocks, live bytes and dirty bytes of h's chunk and of the
// arena.
func (a *Big) count(h Handle, blocks int, live, dirty int64) {
	c := &a.chunks[h>>handleShift]
	c.blocks += blocks
	c.live += live
	c.dirty += dirty
	a.live += live
	a.dirty += dirty
	if live+dirty != 0 {
		a.hold(live + dirty)
	}
}

// Release frees block h, and gives pages back to the system when many are free. A lent
// block stays unchanged until it is returned.
func (a *Big) Release(h Handle) {
	if a.Pinned(h) {
		a.orphan(h)
		return
	}
	number := h >> handleShift
	if a.chunks[number].solo {
		a.releaseSolo(uint32(number))
		return
	}
	size := a.Size(h)
	a.count(h, -1, -size, size)
	pages, dirty, freed := span{0, size}, size, size
	if next := h + Handle(size); *a.word(next, 0)&bigFree != 0 {
		p := a.pages(next)
		dirty += p.size()
		pages = pages.with(p, size)
		size += a.Size(next)
		a.remove(next)
	}
	if *a.word(h, 0)&bigPrevFree != 0 {
		prevSize := int64(*(*uint64)(unsafe.Add(a.at(h), -8)))
		h -= Handle(prevSize)
		p := a.pages(h)
		dirty += p.size()
		pages = p.with(pages, prevSize)
		size += prevSize
		a.remove(h)
	}
	a.count(h, 0, 0, pages.size()-dirty) // merged spans also cover the bytes between them
	dirty = pages.size()
	a.insert(h, size, pages)
	refills := a.pool.Refills.Load()
	if a.kept = a.kept || refills; a.mayGoBack(number, dirty, freed) {
		a.giveBack(h)
	}
	if c := &a.chunks[number]; c.leaving {
		c.keepUnlisted(h, size)
	}
	if a.isWholeChunk(h, size) {
		if a.empty++; a.empty > 1 && !refills || a.chunks[number].leaving {
			a.dropEmpty(h, a.pages(h).size())
		}
	}
}

// giveBack gives back the pages of the free block h, except for those of its header and its end.
func (a *Big) giveBack(h Handle) {
	a.count(h, 0, 0, -a.pages(h).size())
	*a.word(h, 3), *a.word(h, 4) = 0, 0
	releaseMemory(unsafe.Add(a.at(h), 5*8), a.Size(h)-6*8)
}

// mayGoBack tells whether a free block with dirty bytes in this chunk gives its pages
// back.
//
// In a chunk that compaction empties, it does so for larger pieces, however much is free
// elsewhere: each call makes the system look through the whole block. In other chunks,
// enough pages stay for the next two values like the one just freed. Where values are
// overwritten, these are needed at once, and getting pages again costs as much as copying
// the value. More pages stay during Pool.Refills. Giving them back and getting them again took
// a ninth of the processor time of a new result of 1 MB.
func (a *Big) mayGoBack(number Handle, dirty, freed int64) bool {
	if a.chunks[number].leaving {
		return dirty >= 8*SlabBytes
	}
	slackBytes := max(bigSlackBytes, a.live/bigSlackShare, min(2*freed, bigRecycleBytes))
	if a.pool.Refills.Load() {
		slackBytes = max(slackBytes, bigRecycleBytes)
	}
	return dirty >= bigReleaseBytes && a.dirty > min(slackBytes, cmp.Or(a.pool.MostSlackBytes.Load(), slackBytes))
}

// span is the part of a free block that may have pages, as offsets from its beginning. It
// matters which part that is. Allocations are cut from the beginning of a block, which is
// the part with pages where values are overwritten. When only the number of pages was
// kept, too many seemed to be left. Then each SET of 256 KB gave pages back and got them
// again, which took a fifth of its processor time.
type span struct{ from, to int64 }

func (s span) size() int64 { return s.to - s.from }

// behind returns the span of the rest when the first n bytes are cut off.
func (s span) behind(n int64) span { return span{max(s.from-n, 0), max(s.to-n, 0)} }

// with returns the span of two neighbouring blocks that merge. t is the span of the
// second block, which begins at n.
func (s span) with(t span, n int64) span {
	switch {
	case t.size() == 0:
		return s
	case s.size() == 0:
		return span{t.from + n, t.to + n}
	}
	return span{s.from, t.to + n}
}

func (a *Big) pages(h Handle) span {
	return span{int64(*a.word(h, 3)), int64(*a.word(h, 4))}
}

// insert writes the header and the end of a free block and adds it to its list.
func (a *Big) insert(h Handle, size int64, pages span) {
	*a.word(h, 0) = uint64(size) | bigFree | bigUnlisted
	*a.word(h, 3), *a.word(h, 4) = uint64(pages.from), uint64(pages.to)
	end := h + Handle(size)
	*(*uint64)(unsafe.Add(a.at(end), -8)) = uint64(size)
	*a.word(end, 0) |= bigPrevFree
	if !a.chunks[h>>handleShift].leaving {
		a.list(h, size)
	}
}

// list adds a free block to its list.
func (a *Big) list(h Handle, size int64) {
	level, step := bigClass(size)
	head := &a.heads[level][step]
	*a.word(h, 0) &^= bigUnlisted
	*a.word(h, 1) = uint64(*head)
	*a.word(h, 2) = 0
	if *head != 0 {
		*a.word(*head, 2) = uint64(h)
	}
	*head = h
	a.levels |= 1 << level
	a.steps[level] |= 1 << step
}

// remove removes a free block from its list, if it is in one.
func (a *Big) remove(h Handle) {
	if *a.word(h, 0)&bigUnlisted != 0 {
		return
	}
	next, prev := Handle(*a.word(h, 1)), Handle(*a.word(h, 2))
	if next != 0 {
		*a.word(next, 2) = uint64(prev)
	}
	if prev != 0 {
		*a.word(prev, 1) = uint64(next)
		return
	}
	level, step := bigClass(a.Size(h))
	a.heads[level][step] = next
	if next == 0 {
		a.steps[level] &^= 1 << step
		if a.steps[level] == 0 {
			a.levels &^= 1 << level
		}
	}
}

func (a *Big) isWholeChunk(h Handle, size int64) bool {
	return size == a.chunks[h>>handleShift].sizeBytes-bigGrain
}

// grow adds a chunk with room for a block of blockBytes. The chunk consists of an unused
// head, one free block, and a header at the end that counts as in use. Chunk sizes double
// up to 64 MiB, so that small databases map little memory. Twice the block size is enough
// for fit, which asks for up to 1/32 more than the block.
func (a *Big) grow(blockBytes int64) bool {
	size := max(a.next, bigChunkFirst)
	for size < 2*blockBytes {
		size *= 2
	}
	a.pool.drain(size)
	base := a.pool.Map(size)
	if base == nil {
		return false
	}
	a.next = min(size*2, bigChunkMax)
	h := a.addChunk(bigChunk{base: base, sizeBytes: size})
	whole := size - bigGrain
	*a.word(h+Handle(whole), 0) = 0
	a.insert(h, whole, span{})
	a.empty++
	return true
}

func (a *Big) addChunk(c bigChunk) Handle {
	number := uint32(len(a.chunks))
	if n := len(a.unused); n > 0 {
		number = a.unused[n-1]
		a.unused = a.unused[:n-1]
		a.chunks[number] = c
	} else {
		a.chunks = append(a.chunks, c)
	}
	return Handle(number)<<handleShift | bigFirst
}

func (a *Big) dropChunk(number uint32) bigChunk {
	c := a.chunks[number]
	a.chunks[number] = bigChunk{}
	a.unused = append(a.unused, number)
	return c
}

// dropEmpty removes the chunk that consists of the free block h. The pool unmaps it in
// steps, because unmapping 64 MiB at once takes milliseconds.
func (a *Big) dropEmpty(h Handle, dirty int64) {
	a.remove(h)
	a.count(h, 0, 0, -dirty)
	a.empty--
	c := a.dropChunk(uint32(h >> handleShift))
	if c.leaving {
		a.nLeave--
	}
	a.pool.unmapLater(c.base, c.sizeBytes)
}

// IsSolo tells whether block h has its own mapping. Bytes of such a block that were never
// written are zero.
func (a *Big) IsSolo(h Handle) bool { return a.chunks[h>>handleShift].solo }

// AllocSolo maps memory for one block.
func (a *Big) AllocSolo(size int64) (Handle, bool) {
	if a.solos == bigSoloMax {
		return 0, false
	}
	size = (size + bigGrain + SlabBytes - 1) &^ (SlabBytes - 1)
	a.pool.drain(size)
	base := a.pool.Map(size)
	if base == nil {
		return 0, false
	}
	a.solos++
	a.hold(size)
	h := a.addChunk(bigChunk{base: base, sizeBytes: size, solo: true})
	*a.word(h, 0) = uint64(size - bigGrain)
	return h, true
}

// releaseSolo lets the pool unmap a solo, because half a gigabyte takes 30 ms.
func (a *Big) releaseSolo(number uint32) {
	a.solos--
	c := a.dropChunk(number)
	a.hold(-c.sizeBytes)
	a.pool.unmapLater(c.base, c.sizeBytes)
}

func (a *Big) hold(bytes int64) {
	a.held += bytes
	a.c.MappedBytes.Add(bytes)
}
