package keywatch

import (
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/shard"
)

// Watcher holds the keys that one client watches.
type Watcher struct {
	keys      map[dbKey]int // their counts at WATCH, see peek. The owner changes the map under Watches.mu
	dirty     atomic.Bool   // a watched key has changed
	sizeBytes int64
}

// watchedBytes is the memory that a watched key takes besides its name. It was measured
// with a million keys.
const watchedBytes = 500

// Watches knows which clients watch which keys. While there are any, the store reports
// each change to it, under the locks of the changed shards. So an EXEC that locks a key
// afterwards sees the change.
type Watches struct {
	Heard *shard.Slots // counts each watch, so that the store reports its slot. Set it before the first use

	mu       sync.Mutex
	by       map[dbKey]map[*Watcher]struct{}
	watchers int64 // that watch a key
}

// Count returns the number of watched keys.
func (w *Watches) Count() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return int64(len(w.by))
}

// Watchers returns the number of clients that watch a key.
func (w *Watches) Watchers() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.watchers
}

// Add makes who watch a key, whose shard tx has locked. If the keys of who would take more than limitBytes, it
// returns false, and who counts as changed: the client may continue after the error, and its EXEC must fail.
func (w *Watches) Add(who *Watcher, tx *shard.Tx, db int, key []byte, limitBytes int64) bool {
	k := dbKey{db, string(key)}
	if _, twice := who.keys[k]; twice {
		return true
	}
	size := int64(len(key) + watchedBytes)
	if who.sizeBytes+size > limitBytes {
		who.dirty.Store(true)
		return false
	}
	who.sizeBytes += size
	w.mu.Lock()
	defer w.mu.Unlock()
	if who.keys == nil {
		who.keys = make(map[dbKey]int)
		w.watchers++
	}
	_, who.keys[k] = k.peek(tx)
	if w.by == nil {
		w.by = make(map[dbKey]map[*Watcher]struct{})
	}
	if w.by[k] == nil {
		w.by[k] = make(map[*Watcher]struct{})
	}
	w.by[k][who] = struct{}{}
	w.Heard[k.slot()].Add(1)
	return true
}

// Remove ends all watches of who.
func (w *Watches) Remove(who *Watcher) {
	if len(who.keys) == 0 {
		who.dirty.Store(false) // it may be set by an error of the first WATCH
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for k := range who.keys {
		w.Heard[k.slot()].Add(-1)
		delete(w.by[k], who)
		if len(w.by[k]) == 0 {
			delete(w.by, k)
		}
	}
	w.watchers--
	who.keys, who.sizeBytes = nil, 0
	who.dirty.Store(false)
}

// MarkChanged marks the clients that watch a changed key. A change of a whole database
// affects the keys that existed at WATCH or exist now. It must mark them at once:
// another SWAPDB may restore the old state before EXEC, although the client read the
// value in between.
func (w *Watches) MarkChanged(tx *shard.Tx, changes []shard.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.by) == 0 {
		return
	}
	whole := map[int]bool{}
	for _, c := range changes {
		if c.Key == nil {
			whole[c.DB] = true
			continue
		}
		if c.Event.Expiry() || c.Event.Unwatched() {
			continue // Watcher.Changed notices that the key has expired, and it may have expired before WATCH
		}
		for who := range w.by[dbKey{c.DB, string(c.Key)}] {
			who.dirty.Store(true)
		}
	}
	if len(whole) == 0 {
		return
	}
	for k, all := range w.by {
		if !whole[k.db] {
			continue
		}
		_, count := k.peek(tx)
		for who := range all {
			if count > 0 || who.keys[k] > 0 {
				who.dirty.Store(true)
			}
		}
	}
}

// MarkAll marks all clients that watch a key.
func (w *Watches) MarkAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, all := range w.by {
		for who := range all {
			who.dirty.Store(true)
		}
	}
}

// Any returns true if the client watches a key.
func (w *Watcher) Any() bool { return len(w.keys) > 0 }

// Dirty returns true if a change was reported. Unlike Changed, it needs no lock and does not notice expiry.
func (w *Watcher) Dirty() bool { return w.dirty.Load() }

// AppendKeys appends the watched keys, so that EXEC locks them too.
func (w *Watcher) AppendKeys(keys []shard.Key) []shard.Key {
	for k := range w.keys {
		keys = append(keys, shard.MakeKey([]byte(k.name)))
	}
	return keys
}

// Changed returns true if a watched key has changed since WATCH. This is where an
// expired key or field is noticed. It looks at all keys, so that the reply waits for everything
// that it depends on (I5).
func (w *Watcher) Changed(tx *shard.Tx) bool {
	changed := w.dirty.Load()
	for k, before := range w.keys {
		_, count := k.peek(tx)
		changed = count != before || changed
	}
	return changed
}
