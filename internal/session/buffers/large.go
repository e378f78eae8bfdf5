package buffers

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
)

// Large keeps the buffers of large requests, and of large records from the disk, for the next ones. Memory that is
// in use already needs no new pages from the system, no zeroing by the allocator and no
// work of the garbage collector. A request may get an idle buffer before its bytes have
// arrived, because that allocates nothing (I12).
//
// It keeps at most maxIdleBytes. A buffer that stays idle for idleSweeps sweeps is
// dropped. It is safe from any goroutine.
type Large struct {
	mu        sync.Mutex
	classes   [requestClasses][]idleBuffer // by size. The last one used is at the end
	idleBytes int64
	mostBytes int64 // see Limit
	sweep     uint32
}

type idleBuffer struct {
	b     []byte
	since uint32 // number of the sweep when it became idle
}

const (
	requestClasses   = 10       // each class has buffers of twice the size, beginning with SmallBytes
	maxIdleBytes     = 64 << 20 // total size
	idleSweeps       = 10       // one sweep a second
	spaciousRequests = 4        // a request gets no buffer this many times larger than it needs
)

// classOf returns the class for buffers of this size. Its largest buffer is less than
// twice as large as its smallest.
func classOf(size int) int { return bits.Len(uint(size/SmallBytes)) - 1 }

// Limit lowers the total size of the idle buffers. 0 means maxIdleBytes.
func (r *Large) Limit(mostBytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mostBytes = min(mostBytes, maxIdleBytes)
}

// Take returns an empty buffer with room for size bytes, or nil if no idle one fits.
func (r *Large) Take(size int) []byte {
	if size <= SmallBytes {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idleBytes == 0 {
		return nil
	}
	first := classOf(size)
	for class := first; class < min(first+2, requestClasses); class++ {
		list := r.classes[class]
		for i, idle := range slices.Backward(list) {
			if n := cap(idle.b); n >= size && n < spaciousRequests*size {
				return r.remove(class, i)
			}
		}
	}
	return nil
}

func (r *Large) remove(class, i int) []byte {
	list := r.classes[class]
	b := list[i].b
	copy(list[i:], list[i+1:])
	list[len(list)-1] = idleBuffer{}
	r.classes[class] = list[:len(list)-1]
	r.idleBytes -= int64(cap(b))
	return b
}

// Give keeps a buffer larger than SmallBytes. It returns false if there is no room for
// it.
func (r *Large) Give(b []byte) bool {
	class := classOf(cap(b))
	r.mu.Lock()
	defer r.mu.Unlock()
	if class >= requestClasses || r.idleBytes+int64(cap(b)) > cmp.Or(r.mostBytes, maxIdleBytes) {
		return false
	}
	r.classes[class] = append(r.classes[class], idleBuffer{b[:0], r.sweep})
	r.idleBytes += int64(cap(b))
	return true
}

// Sweep drops the buffers that were idle for long, and returns their total size.
func (r *Large) Sweep() (droppedBytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep++
	before := r.idleBytes
	for class := range r.classes {
		for len(r.classes[class]) > 0 && r.sweep-r.classes[class][0].since > idleSweeps {
			r.remove(class, 0)
		}
	}
	return before - r.idleBytes
}

// Clear drops all idle buffers, and returns their total size.
func (r *Large) Clear() (droppedBytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.classes[:])
	droppedBytes, r.idleBytes = r.idleBytes, 0
	return droppedBytes
}

// IdleBytes returns the total size of the idle buffers.
func (r *Large) IdleBytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.idleBytes
}
