package console

import (
	"crypto/rand"
	"slices"
	"sync"
)

// recent keeps values from one request to a later one, and forgets the one that was used longest ago. Its ids are
// random, so that a page from before a restart cannot name another person's value. It is safe from any goroutine.
type recent[T any] struct {
	limit int

	mu    sync.Mutex
	items []recentItem[T] // the last one was used last
}

type recentItem[T any] struct {
	id    string
	value *T
}

func (r *recent[T]) keep(value *T) (id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	id = rand.Text()
	r.items = append(r.items, recentItem[T]{id, value})
	if len(r.items) > r.limit {
		r.items = slices.Delete(r.items, 0, 1)
	}
	return id
}

// get returns the value with this id, or nil.
func (r *recent[T]) get(id string) *T {
	r.mu.Lock()
	defer r.mu.Unlock()
	value := r.remove(id)
	if value != nil {
		r.items = append(r.items, recentItem[T]{id, value})
	}
	return value
}

// take is get, but forgets the value. So a plan is applied only once.
func (r *recent[T]) take(id string) *T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.remove(id)
}

// remove is take while r.mu is held.
func (r *recent[T]) remove(id string) *T {
	i := slices.IndexFunc(r.items, func(it recentItem[T]) bool { return it.id == id })
	if i < 0 {
		return nil
	}
	value := r.items[i].value
	r.items = slices.Delete(r.items, i, i+1)
	return value
}

// find returns the id of a value that fits, or "".
func (r *recent[T]) find(fits func(*T) bool) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, it := range r.items {
		if fits(it.value) {
			return it.id
		}
	}
	return ""
}
