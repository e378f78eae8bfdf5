package gateway

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
)

// What a byte counts against max-buffer-memory. Go's collector lets the heap grow to twice what is in use.
const (
	bodyCost   = 2
	storedCost = 4 // the store's client has a second copy
)

const (
	// smallBytes is the size up to which a body may use the last part of the budget.
	smallBytes = 16 << 10
	// bufferPatience is how long a request waits for memory, before it gets 503.
	bufferPatience = 2 * time.Second
	// responsePatience is how long a response waits in its connection. Then it moves to a temporary file.
	// It is shorter than the time after which puma gives up a write, 10 s.
	responsePatience = 8 * time.Second
	// headStart is how long memory is reserved for the part of a body that has not arrived.
	headStart = 250 * time.Millisecond
)

var errNoMemory = errors.New("max-buffer-memory is reached")

// peak is the largest of some sizes.
type peak struct{ bytes atomic.Int64 }

func (p *peak) get() int { return int(p.bytes.Load()) }

func (p *peak) note(bytes int) {
	for old := p.bytes.Load(); int64(bytes) > old && !p.bytes.CompareAndSwap(old, int64(bytes)); {
		old = p.bytes.Load()
	}
}

// hold lets a share of a request that has not begun grow. It reports whether there was enough memory.
func (x *exchange) hold(s *memory.Share, bytes, cost int, patience time.Duration) bool {
	class := memory.Large
	if bytes <= smallBytes {
		class = memory.Small
	}
	return s.GrowTo(x.request.Context(), class, bytes*cost, patience)
}

// buffer reads the body of x, but at most one byte more than max-body.
//
// If all bodies grew step by step, a crowd would fill the budget with parts, and none could finish. If each
// reserved its announced length, clients that send nothing could take it all. So a body reserves its length
// after its first bytes, but keeps only what has arrived after headStart.
func (rt *route) buffer(x *exchange) (body []byte, err error) {
	const firstBytes, partBytes, guessBytes = 4 << 10, 256 << 10, 1 << 20
	expected, most, cost := min(guessBytes, rt.MaxBodyBytes), rt.MaxBodyBytes+1, bodyCost
	if length := int(x.request.ContentLength); length >= 0 {
		expected, most = length, length+1
	}
	if rt.Webhook != nil {
		cost = storedCost
	}
	var parts [][]byte
	var allocated peak
	from, total := x.beginUpload(), 0
	for err == nil && total < most {
		size := min(max(total, firstBytes), partBytes, most-total)
		allocated.note(total + size)
		if len(parts) == 1 {
			if !x.hold(&x.bodyShare, expected, cost, bufferPatience) {
				return nil, errNoMemory
			}
			defer time.AfterFunc(headStart, func() { x.bodyShare.ShrinkTo(allocated.get() * cost) }).Stop()
		}
		if !x.hold(&x.bodyShare, total+size, cost, bufferPatience) {
			return nil, errNoMemory
		}
		var part []byte
		part, err = readPart(from, size)
		parts, total = append(parts, part), total+len(part)
	}
	if x.bodyShare.ShrinkTo(total * cost); err != nil && err != io.EOF {
		return nil, err
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return bytes.Join(parts, nil), nil
}

// readPart is not io.ReadFull, which returns the same error for a short body as net/http does for one that broke off.
func readPart(from io.Reader, size int) (part []byte, err error) {
	part = make([]byte, 0, size)
	for len(part) < size && err == nil {
		var n int
		n, err = from.Read(part[len(part):size])
		part = part[:len(part)+n]
	}
	return part, err
}

// responseBuffer lets a long response wait for memory. The wait does not count against max-wait, because the service
// has answered. After it, the response overdraws the budget, because the operation must end. But it stays in its file
// until the store can take it, so only a few do so at a time. A stop ends both waits.
func (rt *route) responseBuffer(x *exchange, giveUpAt time.Time) upstream.Buffer {
	return upstream.Buffer{
		WholeBytes: rt.MaxResponseBytes,
		Reserve: func(bytes int) bool {
			if left := time.Until(giveUpAt); x.giveUp.Stop() {
				defer x.giveUp.Reset(left)
			}
			return x.responseShare.GrowTo(rt.g.stopping, memory.Begun, bytes*storedCost, responsePatience)
		},
		Insist: func(bytes int, inFile bool) {
			if inFile {
				x.takeWriteTurn(bytes, rt.MaxWait)
			}
			x.responseShare.Force(bytes * storedCost)
		},
	}
}

// writeBytes is the budget for the responses and events that are on their way to the store.
const writeBytes = 4 << 20

// takeWriteTurn lets long responses and events queue before the store's timeout begins. Sent all at once, they timed out
// on a slow disk, and their retries filled the store's buffers.
func (x *exchange) takeWriteTurn(bytes int, patience time.Duration) (done func()) {
	if bytes > smallBytes {
		x.writeTurn.GrowTo(x.g.stopping, memory.Small, bytes, patience) // after that, it is stored anyway
	}
	return func() { x.writeTurn.ShrinkTo(0) }
}

// parsers limits how many long bodies are compared at a time. JSON takes up to 20 times its size meanwhile.
var parsers = make(chan struct{}, 2)

const longBodyBytes = 256 << 10

// affordableEvents returns how many more events a deliverer may load from the store.
func (rt *route) affordableEvents() int {
	const guessBytes = 1 << 20
	bytes := rt.largestEvent.get()
	if bytes == 0 {
		bytes = min(guessBytes, rt.MaxBodyBytes)
	}
	if bytes <= smallBytes {
		return rt.Inbox.Concurrency
	}
	return rt.g.buffers.FreeBytes() / (bytes * storedCost)
}
