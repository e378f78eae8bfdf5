package arena

import (
	"sync/atomic"
	"unsafe"
)

// Ref is the address of a block in an arena, in units of 8 bytes. 0 means no block.
type Ref uint32

const (
	UnitBytes  = 8        // Alloc counts in units
	SlabBytes  = 64 << 10 // Reserve counts in slabs
	slabUnits  = SlabBytes / UnitBytes
	slabShift  = 13 // Ref to slab number
	chunkShift = 21 // Ref to chunk number
	chunkSlabs = chunkBytes / SlabBytes
	chunkUnits = chunkBytes / UnitBytes
	maxChunks  = 1 << (32 - chunkShift)

	MaxBlockBytes = 4096 // of Small. Big has the larger blocks
	maxBlockUnits = MaxBlockBytes / UnitBytes
	warmSlabs     = 8  // most free slabs whose pages an arena keeps (see warmLimit)
	eagerSlabs    = 16 // new slabs that get their pages together during recovery
	manySlabs     = 8  // once a block size has more slabs than this, a new slab gets all its pages at once

	// firstEagerSlab is reached at 33 MiB. In a smaller arena, the pages ahead would be a large part of its memory.
	firstEagerSlab = 3 * chunkSlabs

	leaving = ^uint32(0) // value of prev while compaction empties the slab. It is in no list then
)

// slab is 64 KiB of blocks of one size. Free blocks form a list through their first two
// bytes. Blocks that were never used begin at bump. The system gives memory for a page when it is
// first written, so the unused end of a slab takes none.
//
// Once a size has many slabs, a new slab gets all its pages in one system call. Page
// faults one by one took a sixth of an insert's processor time. (On the measured machine
// one page fault costs more than ten times its share of a call for 64 KiB.)
type slab struct {
	next, prev uint32 // slab number+1 in a list: of slabs of this size with room, or of free slabs
	units      uint16 // size of a block, 0 for a free slab
	live       uint16
	free       uint16 // unit offset of the first free block, +1
	bump       uint16 // unit offset of the first block never used
}

func (s *slab) full() bool { return s.free == 0 && int(s.bump)+int(s.units) > slabUnits }

// Small allocates blocks of 8 bytes to 4 KiB outside the Go heap. Blocks whose size is a
// multiple of 64 bytes are aligned to 64 bytes.
type Small struct {
	bases     []unsafe.Pointer // by chunk
	clonings  atomic.Int32     // in how many it takes part (see clone.go)
	slabs     []*[chunkSlabs]slab
	partial   [maxBlockUnits + 1]uint32 // by block size: first slab with room, +1
	count     [maxBlockUnits + 1]uint32 // by block size: slabs
	warm      uint32                    // first free slab that has its pages, +1
	cold      uint32                    // first free slab without pages, +1
	nWarm     int
	nCold     int
	nLeave    int    // slabs that compaction empties
	releasing int    // free slabs whose pages ReleasePages gives back right now. They are in no list
	gone      bool   // the arena was abandoned
	fresh     uint32 // first slab that was never used
	end       uint32 // end of the last chunk's slabs
	pool      *Pool
	c         *Counters
	held      int64 // this arena's part of c.MappedBytes

	shared atomic.Pointer[Chunks] // copy of bases that is read without the lock
}

// Init prepares an empty arena.
func (a *Small) Init(p *Pool, c *Counters) { a.pool, a.c = p, c }

// HeldBytes returns this arena's part of c.MappedBytes.
func (a *Small) HeldBytes() int64 { return a.held }

// CountIn makes c count this arena, and the present counters forget it.
func (a *Small) CountIn(c *Counters) {
	a.c.MappedBytes.Add(-a.held)
	a.c = c
	c.MappedBytes.Add(a.held)
}

// At returns the address of r.
func (a *Small) At(r Ref) unsafe.Pointer {
	return unsafe.Add(a.bases[r>>chunkShift], uintptr(r&(chunkUnits-1))*UnitBytes)
}

func (a *Small) slab(id uint32) *slab {
	return &a.slabs[id/chunkSlabs][id%chunkSlabs]
}

// Reserve makes sure that this many slabs are free. Each call of Alloc takes at most one, so
// as many calls succeed, whatever their sizes. Reserve returns false when there is no memory.
// The promise ends when the arena's lock is released.
func (a *Small) Reserve(slabs int) bool { return slabs <= a.freeSlabs() || a.growTo(slabs) }

// freeSlabs returns how many slabs Alloc can take without new memory from the system.
func (a *Small) freeSlabs() int { return a.nWarm + a.nCold + int(a.end-a.fresh) }

// growTo adds chunks until this many slabs are free.
func (a *Small) growTo(slabs int) bool {
	for a.freeSlabs() < slabs {
		if !a.grow() {
			return false
		}
	}
	return true
}

// Alloc returns a block with arbitrary content, or false when there is no memory.
func (a *Small) Alloc(units int) (Ref, bool) {
	id := a.partial[units]
	if id == 0 {
		if id = a.newSlab(units); id == 0 {
			return 0, false
		}
	}
	id--
	s := a.slab(id)
	var offset uint32
	if s.free != 0 {
		offset = uint32(s.free) - 1
		s.free = *(*uint16)(a.Block(Ref(id<<slabShift | offset)))
	} else {
		offset = uint32(s.bump)
		s.bump += s.units
	}
	s.live++
	if s.full() {
		a.unlink(&a.partial[units], id)
	}
	return Ref(id<<slabShift | offset), true
}

// Units returns the size of the block at r.
func (a *Small) Units(r Ref) int { return int(a.slab(uint32(r) >> slabShift).units) }

// Release frees a block. Its slab is the next one to allocate from. So a value that
// replaces another of its size is written to memory that is still cached.
func (a *Small) Release(r Ref) {
	id := uint32(r) >> slabShift
	s := a.slab(id)
	wasFull := s.full()
	*(*uint16)(a.Block(r)) = s.free
	s.free = uint16(uint32(r)&(slabUnits-1)) + 1
	s.live--
	if s.prev == leaving {
		if s.live == 0 {
			a.nLeave--
			a.freeSlab(id)
		}
		return
	}
	if wasFull {
		a.link(&a.partial[s.units], id)
	}
	if s.live == 0 {
		a.unlink(&a.partial[s.units], id)
		a.freeSlab(id)
	}
}

func (a *Small) link(head *uint32, id uint32) {
	s := a.slab(id)
	s.prev, s.next = 0, *head
	if *head != 0 {
		a.slab(*head - 1).prev = id + 1
	}
	*head = id + 1
}

func (a *Small) unlink(head *uint32, id uint32) {
	s := a.slab(id)
	if s.next != 0 {
		a.slab(s.next - 1).prev = s.prev
	}
	if s.prev != 0 {
		a.slab(s.prev - 1).next = s.next
	} else {
		*head = s.next
	}
	s.next, s.prev = 0, 0
}

// newSlab makes a slab for blocks of this size. It returns the slab's number+1, or 0 when
// there is no memory.
func (a *Small) newSlab(units int) uint32 {
	var id uint32
	pages := false // whether the slab has its pages
	switch {
	case a.warm != 0:
		id = a.takeWarm()
		pages = true
	case a.cold != 0:
		id = a.cold - 1
		a.unlink(&a.cold, id)
		a.nCold--
		a.hold(SlabBytes)
	default:
		if a.fresh == a.end && !a.grow() {
			return 0
		}
		id = a.fresh
		a.fresh++
		a.hold(SlabBytes)
		if id >= firstEagerSlab && a.pool.Eager.Load() {
			if id%eagerSlabs == 0 {
				populateMemory(a.At(Ref(id<<slabShift)), eagerSlabs*SlabBytes)
			}
			pages = true
		}
	}
	if a.count[units]++; !pages && a.count[units] > manySlabs {
		populateMemory(a.At(Ref(id<<slabShift)), SlabBytes)
	}
	s := a.slab(id)
	*s = slab{units: uint16(units)}
	if id == 0 {
		s.bump = s.units // Ref 0 means none
	}
	a.link(&a.partial[units], id)
	return id + 1
}

// freeSlab keeps an empty slab with its pages. If the arena has more of these than it may
// keep, ReleasePages gives some pages back.
func (a *Small) freeSlab(id uint32) {
	a.count[a.slab(id).units]--
	a.slab(id).units = 0
	a.nWarm++
	a.link(&a.warm, id)
	if a.nWarm > a.warmLimit(false) && !a.pool.Releasable.Load() {
		a.pool.Releasable.Store(true)
	}
}

// warmLimit returns how many free slabs may keep their pages. Even a short queue empties and
// fills several slabs, one for each size of its blocks. If only one slab kept its pages, a
// task of Celery took a tenth more CPU, to give pages back and to get them again.
func (a *Small) warmLimit(none bool) int {
	switch {
	case none:
		return 0
	case a.pool.Refills.Load():
		return maxChunks * chunkSlabs
	}
	return warmSlabs
}

// takeWarm removes a slab from the list of free slabs with pages.
func (a *Small) takeWarm() uint32 {
	id := a.warm - 1
	a.unlink(&a.warm, id)
	a.nWarm--
	return id
}

// addCold adds a free slab without pages to its list.
func (a *Small) addCold(id uint32) {
	a.link(&a.cold, id)
	a.nCold++
}

// grow adds a chunk. Existing blocks do not move. If the last chunk still has slabs that
// were never used, they go to the list of slabs without pages.
func (a *Small) grow() bool {
	n := len(a.bases)
	if n == maxChunks {
		return false
	}
	base := a.pool.take(n)
	if base == nil {
		return false
	}
	for ; a.end > a.fresh; a.end-- {
		a.addCold(a.end - 1)
	}
	a.bases = append(a.bases, base)
	a.slabs = append(a.slabs, new([chunkSlabs]slab))
	a.fresh = uint32(n * chunkSlabs)
	a.end = a.fresh + uint32(sizeOfChunk(n)/SlabBytes)
	published := Chunks(a.bases)
	a.shared.Store(&published)
	return true
}

func (a *Small) hold(bytes int64) {
	a.held += bytes
	a.c.MappedBytes.Add(bytes)
}

// Abandon gives all chunks to the pool. If ReleasePages is using some of them right now,
// it gives them to the pool when it is done.
func (a *Small) Abandon() {
	a.gone = true
	a.c.MappedBytes.Add(-a.held)
	if a.releasing == 0 {
		a.giveChunks()
	}
}

// Chunks finds blocks for readers without the lock. The memory of chunks stays mapped
// until Pool.Close, but what it holds may change at any moment.
type Chunks []unsafe.Pointer

// Chunks returns the present chunks, or nil if there are none. It needs no lock.
func (a *Small) Chunks() *Chunks { return a.shared.Load() }

// At returns the address of r, or nil if r is in no chunk.
func (c *Chunks) At(r Ref) unsafe.Pointer {
	number := int(r >> chunkShift)
	offset := int64(r&(chunkUnits-1)) * UnitBytes
	if number >= len(*c) || number == 0 && offset >= firstChunkBytes {
		return nil
	}
	return unsafe.Add((*c)[number], offset)
}

// Reader returns an arena that can only read, with Block, the blocks that exist now. It needs
// no lock. The caller makes sure that these blocks do not change.
func (a *Small) Reader() *Small {
	r := &Small{bases: a.bases, pool: a.pool}
	r.clonings.Store(a.clonings.Load())
	return r
}
