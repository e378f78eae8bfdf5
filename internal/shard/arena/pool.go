package arena

import (
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Sizes of the chunks that arenas divide into slabs. The first chunk of an arena is
// small, because there are many arenas: one for each shard of each used database.
const (
	chunkBytes      = 16 << 20
	firstChunkBytes = 1 << 20
	releaseBytes    = 16 << 20 // most that one Step gives back, which takes about a millisecond
)

// Pool holds memory that arenas no longer need. Abandon gives it whole arenas at once, and
// Step gives their pages back to the system in pieces, without the lock of an arena. Chunks
// stay mapped for the next arena, so a prefetch without the lock never reads an unmapped
// address. Any goroutine may call its methods.
type Pool struct {
	Eager      atomic.Bool // recovery is running, so arenas get the pages of many slabs at once
	Releasable atomic.Bool // an arena has more free slabs with pages than it may keep
	Refills    atomic.Bool // free memory will soon be used again, so arenas may keep more of its pages

	// MostSlackBytes lowers how much free memory of each Big arena keeps its pages. 0 changes nothing.
	MostSlackBytes atomic.Int64

	// Tests can replace the functions that take memory from the system and give pages back.
	Map      func(sizeBytes int64) unsafe.Pointer // nil when there is no memory
	GiveBack func(ranges []Range)

	clonings clonings

	mu      sync.Mutex
	chunks  [2]struct{ dirty, clean []unsafe.Pointer } // first chunks of arenas, other chunks
	toUnmap []extent                                   // mappings of big blocks that Step will unmap
	mapped  atomic.Int64                               // bytes of dirty chunks and of toUnmap
}

// NewPool returns an empty pool.
func NewPool() *Pool { return &Pool{Map: mapMemory, GiveBack: releaseRanges} }

// MappedBytes returns how much memory Step can still give back.
func (p *Pool) MappedBytes() int64 { return p.mapped.Load() }

type extent struct {
	base      unsafe.Pointer
	sizeBytes int64
}

// sizeOfChunk returns the size of an arena's chunk with this number.
func sizeOfChunk(number int) int64 {
	if number == 0 {
		return firstChunkBytes
	}
	return chunkBytes
}

// take returns memory with arbitrary content for an arena's chunk with this number. It
// prefers a chunk that still has its pages, then one without pages, then a new mapping.
func (p *Pool) take(number int) unsafe.Pointer {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, sizeBytes := &p.chunks[min(number, 1)], sizeOfChunk(number)
	if n := len(c.dirty); n > 0 {
		b := c.dirty[n-1]
		c.dirty = c.dirty[:n-1]
		p.mapped.Add(-sizeBytes)
		return b
	}
	if n := len(c.clean); n > 0 {
		b := c.clean[n-1]
		c.clean = c.clean[:n-1]
		return b
	}
	return p.Map(sizeBytes)
}

// give adds an arena's chunk with this number. It still has its pages.
func (p *Pool) give(base unsafe.Pointer, number int) {
	p.mu.Lock()
	c := &p.chunks[min(number, 1)]
	c.dirty = append(c.dirty, base)
	p.mapped.Add(sizeOfChunk(number))
	p.mu.Unlock()
}

// unmapLater adds a mapping for Step to unmap. Nothing may use it any more.
func (p *Pool) unmapLater(base unsafe.Pointer, sizeBytes int64) {
	p.mu.Lock()
	p.toUnmap = append(p.toUnmap, extent{base, sizeBytes})
	p.mapped.Add(sizeBytes)
	p.mu.Unlock()
}

// Step gives one piece of unused memory back to the system, and tells whether there was
// any.
func (p *Pool) Step() bool {
	p.mu.Lock()
	if n := len(p.toUnmap); n > 0 {
		x := &p.toUnmap[n-1]
		size := min(x.sizeBytes, releaseBytes)
		x.sizeBytes -= size
		base := unsafe.Add(x.base, x.sizeBytes)
		if x.sizeBytes == 0 {
			p.toUnmap = p.toUnmap[:n-1]
		}
		p.mapped.Add(-size)
		p.mu.Unlock()
		unmapMemory(base, size)
		return true
	}
	for kind := range p.chunks {
		c := &p.chunks[kind]
		n := len(c.dirty)
		if n == 0 {
			continue
		}
		base := c.dirty[n-1]
		c.dirty = c.dirty[:n-1]
		p.mapped.Add(-sizeOfChunk(kind))
		p.mu.Unlock()
		releaseMemory(base, sizeOfChunk(kind))
		p.mu.Lock()
		c.clean = append(c.clean, base)
		p.mu.Unlock()
		return true
	}
	p.mu.Unlock()
	return false
}

// drain unmaps about sizeBytes of the mappings in toUnmap. Code that maps new memory
// calls it first, so that memory use does not depend on how often Step runs.
func (p *Pool) drain(sizeBytes int64) {
	for done := int64(0); done < sizeBytes; done += releaseBytes {
		p.mu.Lock()
		n := len(p.toUnmap)
		p.mu.Unlock()
		if n == 0 || !p.Step() {
			return
		}
	}
}

// Close unmaps everything.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.toUnmap {
		unmapMemory(x.base, x.sizeBytes)
	}
	for kind, c := range p.chunks {
		for _, base := range slices.Concat(c.dirty, c.clean) {
			unmapMemory(base, sizeOfChunk(kind))
		}
	}
	clear(p.chunks[:])
	p.toUnmap = nil
	p.mapped.Store(0)
}
