package memory

import "sync"

type partPool struct{ pool sync.Pool }

type part = [32 << 10]byte

// Parts is an httputil.BufferPool. It saves an allocation of 32 KiB for each response that is copied.
var Parts = &partPool{sync.Pool{New: func() any { return new(part) }}}

func (p *partPool) Get() []byte { return p.pool.Get().(*part)[:] }

func (p *partPool) Put(b []byte) { p.pool.Put((*part)(b)) }
