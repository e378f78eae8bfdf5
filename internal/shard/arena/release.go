package arena

import (
	"sync"
	"unsafe"
)

// releaseBatch is how many slabs give their pages back together. The system makes every
// processor forget the addresses: page by page up to 33 pages, and all together for more.
// One slab of 64 KiB takes 0.1 to 0.5 ms, and many slabs together hardly more.
const releaseBatch = 64

// Range is a range of memory, in the layout of the system's iovec.
type Range struct {
	base      unsafe.Pointer
	sizeBytes uintptr
}

// Batch is the working memory of ReleasePages. It is large, so keep it.
type Batch struct {
	ids    [releaseBatch]uint32
	ranges [releaseBatch]Range
}

// ReleasePages gives back the pages of some free slabs, and tells whether there were any.
// The arena keeps the pages of a few free slabs, unless all is set. mu is the lock that
// protects the arena. It is not held during the system call.
func (a *Small) ReleasePages(mu sync.Locker, b *Batch, all bool) bool {
	mu.Lock()
	n := 0
	for limit := a.warmLimit(all); n < releaseBatch && a.nWarm > limit && !a.gone; n++ {
		b.ids[n] = a.takeWarm()
		b.ranges[n] = Range{a.At(Ref(b.ids[n] << slabShift)), SlabBytes}
	}
	a.releasing += n
	mu.Unlock()
	if n == 0 {
		return false
	}
	a.pool.GiveBack(b.ranges[:n])
	mu.Lock()
	defer mu.Unlock()
	if a.releasing -= n; a.gone {
		a.giveChunks() // a flush during the system call left this to us
		return true
	}
	a.hold(-int64(n) * SlabBytes)
	for _, id := range b.ids[:n] {
		a.addCold(id)
	}
	return true
}

// ReleasePages gives back some of the memory that the arena has kept during Pool.Refills, and tells whether there was any.
// mu is the lock that protects the arena. As in Release, it is held during the system call.
func (a *Big) ReleasePages(mu sync.Locker) bool {
	mu.Lock()
	defer mu.Unlock()
	if !a.kept || a.gone || a.pool.Refills.Load() {
		return false
	}
	if a.empty > 1 {
		a.dropEmpties()
		return true
	}
	first, _ := bigClass(bigReleaseBytes)
	for level := bigLevels - 1; level >= first; level-- {
		for _, h := range &a.heads[level] {
			for ; h != 0; h = Handle(*a.word(h, 1)) {
				if a.mayGoBack(h>>handleShift, a.pages(h).size(), 0) {
					a.giveBack(h)
					return true
				}
			}
		}
	}
	a.kept = false
	return false
}
