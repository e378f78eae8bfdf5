package memory

import "sync/atomic"

// Peak is the largest size that was seen. It estimates the memory of a value that is not loaded yet.
type Peak struct{ bytes atomic.Int64 }

// Bytes returns 0 before the first Note.
func (p *Peak) Bytes() int { return int(p.bytes.Load()) }

// Note raises the peak to this size.
func (p *Peak) Note(bytes int) {
	for old := p.bytes.Load(); int64(bytes) > old && !p.bytes.CompareAndSwap(old, int64(bytes)); {
		old = p.bytes.Load()
	}
}
