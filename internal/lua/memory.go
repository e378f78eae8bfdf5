package lua

import (
	"runtime"
	"runtime/metrics"
)

// memory hands out all that a run creates, and counts it.
//
// Nothing that a run creates outlives it. So its first objects lie in chunks that the next run uses
// again, and a short script allocates nothing. When a run needs more than that, each further object is
// an allocation of Go. They can't lie in chunks too: one object in use would keep all others of its
// chunk, with all that they point to.
type memory struct {
	machine    *Machine
	limitBytes int
	usedBytes  int  // allocations since the last collection, and what was in use then
	isLarge    bool // the run needs more than the chunks
	otherBytes int  // of Go's heap, in use before the run became large

	// In a machine for libraries, objects outlive their run, so none lies in a chunk. See measure.go.
	lasting    bool
	keptBytes  int // what the last census has found
	grownBytes int // what runs have allocated since
	census     seenBy

	bytes     slab[byte]
	texts     slab[text]
	tables    slab[Table]
	values    slab[Value]
	entries   slab[entry]
	buckets   slab[int32]
	boxes     slab[box]
	captures  slab[*box]
	functions slab[Function]
}

const chunkBytes = 64 << 10

// slab cuts objects of one type from a chunk.
type slab[T any] struct {
	free  []T // the rest of the chunk
	chunk []T
}

// one returns a zero object.
func (s *slab[T]) one(m *memory) *T {
	if len(s.free) == 0 && !s.open(m, 1) {
		m.count(sizeOf[T]())
		return new(T)
	}
	v := &s.free[0]
	s.free = s.free[1:]
	return v
}

// take returns n zero values. Nobody else gets the memory behind them.
func (s *slab[T]) take(m *memory, n int) []T {
	if n > len(s.free) && !s.open(m, n) {
		m.count(n * sizeOf[T]())
		return make([]T, n)
	}
	v := s.free[:n:n]
	s.free = s.free[n:]
	return v
}

// giveBack returns the last n values of what take has handed out, if nothing was taken since.
func (s *slab[T]) giveBack(taken []T, n int) {
	if used := len(s.chunk) - len(s.free); n > 0 && used > 0 && &s.chunk[used-1] == &taken[len(taken)-1] {
		clear(taken[len(taken)-n:])
		s.free = s.chunk[used-n:]
	}
}

// open begins the chunk, if that gives room for n values. If not, the run has become large.
func (s *slab[T]) open(m *memory, n int) bool {
	if m.lasting && m.usedBytes+n*sizeOf[T]() < chunkBytes {
		return false
	}
	if s.chunk == nil && !m.isLarge && !m.lasting {
		s.chunk = make([]T, chunkBytes/sizeOf[T]())
		s.free = s.chunk
	}
	if n <= len(s.free) {
		return true
	}
	if !m.isLarge {
		m.becomeLarge()
	}
	return false
}

// close ends the use of the chunk for this run.
func (s *slab[T]) close() {
	used := len(s.chunk) - len(s.free)
	s.chunk, s.free = s.chunk[:used], nil
}

// reset makes the chunk empty. So a value that was kept by mistake shows at once.
func (s *slab[T]) reset() {
	clear(s.chunk[:len(s.chunk)-len(s.free)])
	s.chunk = s.chunk[:cap(s.chunk)]
	s.free = s.chunk
}

func (m *memory) becomeLarge() {
	m.isLarge = true
	m.otherBytes = liveBytes()
	// Only these point to others.
	m.texts.close()
	m.tables.close()
	m.values.close()
	m.entries.close()
	m.boxes.close()
	m.captures.close()
	m.functions.close()
}

// liveBytes returns how much of Go's heap was in use at its last collection.
func liveBytes() int {
	s := [1]metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s[:])
	return int(s[0].Value.Uint64())
}

// kilobytes is about what the script uses.
func (m *memory) kilobytes() float64 {
	return float64(m.usedBytes+chunkBytes+len(m.bytes.chunk)-len(m.bytes.free)) / 1024
}

// count makes sure that size more bytes may be allocated, or ends the run.
func (m *memory) count(size int) {
	if size > m.limitBytes {
		m.machine.endWithoutMemory()
	}
	m.usedBytes += size
	if m.usedBytes <= m.limitBytes {
		return
	}
	m.collect()
	m.usedBytes += size
	// With less room than this, collections would follow each other too closely.
	if m.usedBytes > m.limitBytes-m.limitBytes/8 {
		m.machine.endWithoutMemory()
	}
}

// collect runs Go's garbage collector to learn how much is still in use. What else the process has
// allocated since the run became large counts too. That is little, because keys and values are not in
// Go's heap. The collection takes long, so the host is asked soon whether the run may go on.
func (m *memory) collect() {
	m.machine.clearFreeStack()
	m.machine.steps = 0
	m.grownBytes += m.usedBytes
	runtime.GC()
	m.usedBytes = max(liveBytes()-m.otherBytes, 0)
}

// reset forgets all that a run created.
func (m *memory) reset() {
	m.bytes.reset()
	m.texts.reset()
	m.tables.reset()
	m.values.reset()
	m.entries.reset()
	m.buckets.reset()
	m.boxes.reset()
	m.captures.reset()
	m.functions.reset()
	m.grownBytes += m.usedBytes
	m.usedBytes, m.isLarge = 0, false
}
