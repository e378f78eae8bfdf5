package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
	"github.com/hapaxkv/hapax/internal/app/gateway/warning"
)

const (
	// operationBytes is about what an operation takes without a share: two connections, their goroutines, and small bodies.
	// Long responses get so much less.
	operationBytes = 192 << 10

	// The store's client makes copies, so these limit what is on its way from and to the store.
	// Replies get half as much as max-buffer-memory, within these bounds. The least lets four records of 1 MB be read at a time.
	leastReplyBytes, mostReplyBytes = 8 << 20, 48 << 20
	writeBytes                      = 4 << 20
	// filesPerBuffer is the disk space for slow clients and streams, as a multiple of max-buffer-memory.
	filesPerBuffer = 4

	// bufferPatience is how long a request waits for memory, before it gets 503.
	bufferPatience = 2 * time.Second
)

var (
	errNoMemory = errors.New("max-buffer-memory is reached, or the share of this caller or route")
	errNoPlace  = errors.New("max-operations is reached, or the share of this caller or route")
)

// budgets has what protected requests compete for.
type budgets struct {
	buffers, files  memory.Budget
	replies, writes memory.Budget

	// The first half of max-operations goes to whoever comes, without a lock. The second half is shared fairly.
	operations, firstHalf places
	secondHalf            memory.Budget

	streams memory.Budget // counts streams, for their file descriptors

	fileWarning warning.Once
}

func (b *budgets) open() {
	// Long responses also leave space for their encoded copies, which are on their way to the store.
	b.buffers.Outside = func() int { return int(b.operations.taken.Load())*operationBytes + memory.CostOf(writeBytes) }
	b.writes.SetMax(writeBytes)
}

func (b *budgets) resize(c *settings.Gateway) {
	b.buffers.SetMax(c.MaxBufferBytes)
	b.replies.SetMax(min(max(c.MaxBufferBytes/2, leastReplyBytes), mostReplyBytes))
	b.files.SetMax(c.MaxBufferBytes * filesPerBuffer)
	b.streams.SetMax(mostStreams(descriptorLimit()))
	b.operations.max.Store(int64(c.MaxOperations))
	b.firstHalf.max.Store(int64(c.MaxOperations - c.MaxOperations/2))
	b.secondHalf.SetMax(c.MaxOperations / 2)
}

// shares is what one request has of the budgets.
type shares struct {
	g                        *Gateway
	owner                    memory.Owner
	buffer, writeTurn, place memory.Share
	counted, inFirstHalf     bool // in operations, and in firstHalf
}

func (s *shares) open(g *Gateway) {
	share := func(of *memory.Budget) memory.Share { return memory.Share{Budget: of, Owner: &s.owner} }
	s.g, s.buffer, s.writeTurn, s.place = g, share(&g.buffers), share(&g.writes), share(&g.secondHalf)
}

// ownerName returns the name under which the route shares the budgets with other routes, if there are any.
func (g *generation) ownerName(rt *route) string {
	if slices.ContainsFunc(g.config.Routes, func(r *settings.Route) bool { return r.Mode != "" && r != rt.Route }) {
		return rt.name
	}
	return ""
}

// setOwner also gives the owner a body of this size, which was read before its caller was known.
func (s *shares) setOwner(o memory.Owner, bodyBytes int) {
	s.buffer.ShrinkTo(0)
	if s.owner = o; memory.CostOf(bodyBytes) > 0 {
		s.buffer.Force(memory.CostOf(bodyBytes))
	}
}

// takePlace is called when the body has arrived, so that a slow upload holds no place.
func (s *shares) takePlace() bool {
	g := s.g
	if s.counted = true; !g.operations.take() {
		return false
	}
	if s.inFirstHalf = g.firstHalf.take(); s.inFirstHalf {
		return true
	}
	if g.firstHalf.free(); !s.place.GrowTo(g.stopping, memory.New, 1, 0) {
		s.freePlace()
	}
	return s.counted
}

func (s *shares) freePlace() {
	if s.place.ShrinkTo(0); s.inFirstHalf {
		s.g.firstHalf.free()
	}
	if s.counted {
		s.g.operations.free()
	}
	s.counted, s.inFirstHalf = false, false
}

// hold lets the buffer of a request that has not begun grow. It reports whether there was enough memory.
func (s *shares) hold(ctx context.Context, bytes int, patience time.Duration) bool {
	return s.buffer.GrowTo(ctx, memory.New, memory.CostOf(bytes), patience)
}

// parsers limits how many long bodies are compared at a time. JSON takes up to 20 times its size meanwhile.
var parsers = make(chan struct{}, 2)

// takeParser waits until this body may be parsed.
func takeParser(body []byte) (done func()) {
	const longBodyBytes = 256 << 10
	if len(body) < longBodyBytes {
		return func() {}
	}
	parsers <- struct{}{}
	return func() { <-parsers }
}
