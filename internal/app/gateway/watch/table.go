package watch

import (
	"encoding/hex"
	"slices"
	"sync"
)

// table remembers recent requests in 4 MiB. A tag chooses one set, whose oldest entry makes way for a new one. Each set
// has its own lock. Of the last 30,000 requests, the table has about 98%.
type table [8192]set

type set struct {
	mu      sync.Mutex
	entries [7]entry // the newest one first
}

// entry is a request that may have taken effect. It has no pointer, so the garbage collector skips the table.
type entry struct {
	tag         uint64 // a hash of all that a retry has in common with the request, or 0 in a free entry
	caller      uint64 // a hash
	id          operationID
	arrivedNano int64
	// The store must have the response between these times. Both are 0 if none was stored.
	storedNano, keptUntilNano int64
}

// operationID is zero for a request that has passed.
type operationID [32]byte

func parseID(text string) (id operationID) {
	_, _ = hex.Decode(id[:], []byte(text[:min(len(text), 2*len(id))])) // an id is a SHA-256 in hex
	return id
}

func (id operationID) String() string { return hex.EncodeToString(id[:]) }

// earlier has the entries with a request's tag. A missing one has the tag 0.
type earlier struct {
	same  entry // has the request's id
	other entry // the newest one of another caller
}

// update lets change alter the entry with this tag, which is zero if there is none. The entry then counts as the newest.
func (t *table) update(tag uint64, change func(*entry)) {
	s := t.setOf(tag)
	s.mu.Lock()
	defer s.mu.Unlock()
	var e entry
	gap := len(s.entries) - 1
	if i := slices.IndexFunc(s.entries[:], func(old entry) bool { return old.tag == tag }); i >= 0 {
		e, gap = s.entries[i], i
	}
	if change(&e); e.tag != 0 {
		copy(s.entries[1:], s.entries[:gap])
		s.entries[0] = e
	}
}

func (t *table) setOf(tag uint64) *set { return &t[tag>>1%uint64(len(t))] }

// swap removes the entry with the tag and the id of e, and enters e if keep is true. It returns what was there before.
// One lock covers both steps, so of two requests that end together, exactly one finds the other.
func (t *table) swap(e entry, keep bool) (found earlier) {
	s := t.setOf(e.tag)
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.entries) - 1
	gap := last
	for i := range s.entries {
		switch old := &s.entries[i]; {
		case old.tag != e.tag:
		case old.id == e.id:
			found.same, gap = *old, i
		case old.caller != e.caller && found.other.tag == 0:
			found.other = *old
		}
	}
	if keep {
		copy(s.entries[1:], s.entries[:gap])
		s.entries[0] = e
	} else if found.same.tag != 0 {
		copy(s.entries[gap:], s.entries[gap+1:])
		s.entries[last] = entry{}
	}
	return found
}
