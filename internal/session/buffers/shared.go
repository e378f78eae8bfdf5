package buffers

import "sync/atomic"

// Shared is a large buffer with several users, such as a request and the replies that send parts of the buffer. When the
// last user has returned it, the buffer serves another client. If a user never returns it, the garbage collector frees it.
// It is safe from any goroutine.
type Shared struct {
	Bytes []byte // empty, with the capacity that was asked for

	users atomic.Int32
	pool  *Large
	trim  *Trim
}

// Share returns a buffer with room for sizeBytes. The caller is its first user. trim counts the buffer if r cannot keep it.
func (r *Large) Share(sizeBytes int, trim *Trim) *Shared {
	sizeBytes = max(sizeBytes, SmallBytes+1)
	s := &Shared{Bytes: r.Take(sizeBytes), pool: r, trim: trim}
	if s.Bytes == nil {
		s.Bytes = make([]byte, 0, sizeBytes)
	}
	s.users.Store(1)
	return s
}

// Pin adds a user. The caller must be one.
func (s *Shared) Pin() { s.users.Add(1) }

// Return removes a user. It implements resp.Lender, and needs no token.
func (s *Shared) Return(uint64) {
	if s.users.Add(-1) == 0 && !s.pool.Give(s.Bytes) {
		s.trim.Dropped(int64(cap(s.Bytes)))
	}
}
