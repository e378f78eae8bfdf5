package shard

import (
	"sync"

	"github.com/hapaxkv/hapax/internal/shard/arena"
)

// ReleasePages gives unused pages back to the system, for about a millisecond. more is
// true if there may be more of them. These are the pages of free slabs, and memory of
// flushed databases and deleted large values. Each arena keeps the pages of a few free
// slabs, unless all is set. It also frees the blocks of large collections that were deleted,
// and completes those that were copied.
//
// It holds no lock during the system calls. Call it from its own goroutine, so that no
// transaction has to wait for it. Only one call runs at a time.
func (s *Store) ReleasePages(all bool) (more bool) {
	c := &s.releaser
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	if s.pool.Step() || s.pool.FillClones() {
		return true
	}
	s.pool.Releasable.Store(false)
	for range len(s.shards) * s.databases {
		if c.db++; c.db >= s.databases {
			c.db, c.shard = 0, (c.shard+1)%len(s.shards)
		}
		ks := s.shards[c.shard].dbs[c.db].ks.Load()
		if ks == nil {
			continue
		}
		for _, m := range ks.memories() {
			if m.sweep() || m.arena.ReleasePages(m, &c.batch, all) || m.big.ReleasePages(m) {
				s.pool.Releasable.Store(true) // there may be more
				return true
			}
		}
	}
	return false
}

// KeepPages says whether free slabs and free big blocks keep their pages, because they will soon be used again.
func (s *Store) KeepPages(keep bool) {
	if s.pool.Refills.Swap(keep) && !keep {
		s.pool.Releasable.Store(true)
	}
}

// LimitSlack bounds the free memory that a database keeps for the next large values. 0 means the usual amount.
func (s *Store) LimitSlack(mostBytes int64) {
	s.pool.MostSlackBytes.Store(mostBytes / int64(len(s.shards)))
}

// CanReleasePages tells whether ReleasePages has something to do.
func (s *Store) CanReleasePages() bool {
	return s.pool.Releasable.Load() || s.pool.MappedBytes() > 0 || s.pool.Cloning()
}

// releaser is the place where the last ReleasePages stopped.
type releaser struct {
	mu        sync.Mutex
	closed    bool
	shard, db int
	batch     arena.Batch
}

// close makes later calls of ReleasePages do nothing.
func (c *releaser) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
}
