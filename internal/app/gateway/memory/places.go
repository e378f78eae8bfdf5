package memory

import "sync/atomic"

// Places limits how many of something exist at a time.
type Places struct {
	taken atomic.Int64
	max   atomic.Int64
}

// SetMax takes no place away.
func (p *Places) SetMax(places int) { p.max.Store(int64(places)) }

// Take counts one more even if it returns false. Always call Free after it.
func (p *Places) Take() bool { return p.taken.Add(1) <= p.max.Load() }

// Free undoes Take.
func (p *Places) Free() { p.taken.Add(-1) }

// Taken includes those for which Take has returned false.
func (p *Places) Taken() int64 { return p.taken.Load() }

func (p *Places) over() bool { return p.taken.Load() > p.max.Load() }
