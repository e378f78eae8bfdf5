package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

// Memory does not wait for a slow client (E6). A long body or response that is still on its way after slowAfter moves to a
// temporary file.
const slowAfter = 250 * time.Millisecond

// paceBytes is what a client must send or read in each client-timeout. So it holds a file for a limited time.
const paceBytes = 4 << 10

// arriving is a body that is read in parts, so that a client gets memory only for about what it has sent.
type arriving struct {
	from                  io.Reader
	parts                 net.Buffers
	totalBytes, mostBytes int
	err                   error
}

func (a *arriving) open() bool { return a.err == nil && a.totalBytes < a.mostBytes }

func (a *arriving) nextBytes() int {
	const firstBytes, partBytes = 4 << 10, 256 << 10
	return min(max(a.totalBytes, firstBytes), partBytes, a.mostBytes-a.totalBytes)
}

// readPart is not io.ReadFull, which returns the same error for a short body as net/http does for one that broke off.
// It ends early when slow is set, which may be nil.
func (a *arriving) readPart(size int, slow *atomic.Bool) {
	part := make([]byte, 0, size)
	for len(part) < size && a.err == nil && (slow == nil || !slow.Load()) {
		var n int
		n, a.err = a.from.Read(part[len(part):size])
		part = part[:len(part)+n]
	}
	a.parts, a.totalBytes = append(a.parts, part), a.totalBytes+len(part)
}

// bufferBody reads a body of this length, which is -1 if unknown. It reads at most one byte more than maxBytes.
func (s *shares) bufferBody(ctx context.Context, body io.Reader, length, maxBytes int) ([]byte, error) {
	const guessBytes = 1 << 20
	a, expected := arriving{from: body, mostBytes: maxBytes + 1}, min(guessBytes, maxBytes)
	if length >= 0 {
		expected, a.mostBytes = length, length+1
	}
	for a.open() && a.totalBytes <= memory.SmallBytes {
		a.readPart(min(a.nextBytes(), memory.SmallBytes+1-a.totalBytes), nil)
	}
	if a.open() {
		var fits bool
		if a, fits = s.bufferLong(ctx, a, expected); !fits {
			return nil, errNoMemory
		}
	}
	if s.buffer.ShrinkTo(memory.CostOf(a.totalBytes)); a.err != nil && a.err != io.EOF {
		return nil, a.err
	}
	if len(a.parts) == 1 {
		return a.parts[0], nil
	}
	return bytes.Join(a.parts, nil), nil
}

// bufferLong reads the rest of a body that is not small.
//
// If all bodies grew step by step, a crowd would fill the budget with parts, and none could finish. If each kept
// its announced length, clients that send nothing could take it all. So a body reserves its length only until it is slow.
func (s *shares) bufferLong(ctx context.Context, a arriving, expectedBytes int) (_ arriving, fits bool) {
	var allocated memory.Peak
	var slow atomic.Bool
	readOn := func(until *atomic.Bool) bool {
		for a.open() && (until == nil || !until.Load()) {
			size := a.nextBytes()
			if allocated.Note(a.totalBytes + size); !s.hold(ctx, a.totalBytes+size, bufferPatience) {
				return false
			}
			a.readPart(size, until)
		}
		return true
	}
	if !s.hold(ctx, expectedBytes, bufferPatience) {
		return a, false
	}
	defer time.AfterFunc(slowAfter, func() {
		s.buffer.ShrinkTo(memory.CostOf(allocated.Bytes()))
		slow.Store(true)
	}).Stop()
	if fits = readOn(&slow); !fits || !a.open() {
		return a, fits
	}

	file, unread := s.g.newFile(&s.owner), io.LimitReader(a.from, int64(a.mostBytes-a.totalBytes))
	defer file.Close()
	parts := a.parts
	a.parts, a.totalBytes = nil, 0
	rest, err := file.Append(&parts)
	if err == nil {
		s.buffer.ShrinkTo(0)
		rest, err = file.Append(unread)
	} else {
		rest = io.MultiReader(rest, unread)
	}
	s.g.noteFileError(err) // the rest of the body then arrives in memory
	a.from = file.Then(rest)
	fits = s.hold(ctx, file.SizeBytes(), bufferPatience) && readOn(nil)
	return a, fits
}

func (g *Gateway) newFile(owner *memory.Owner) *memory.File {
	return &memory.File{Disk: &memory.Share{Budget: &g.files, Owner: owner}}
}

func (g *Gateway) noteFileError(err error) {
	if err != nil && !errors.Is(err, memory.ErrFull) && g.fileWarning.Raise() {
		g.log.Warn("Cannot write a temporary file, so slow clients hold memory that others need, and streams are buffered. Set TMPDIR to a directory with free space", "reason", err)
	}
}

var errTooSlow = errors.New("the client reads slowly, and neither memory nor a temporary file is free for its response")

// departing is the part of a response that the client has not got yet.
type departing struct {
	mu   sync.Mutex
	rest io.Reader // nil after the end
	file *memory.File
}

func (d *departing) Read(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rest.Read(p)
}

func (d *departing) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rest = nil
	d.file.Close()
}

// moveToFile reports whether the response has left memory. Without a file it stays, unless the budget is overdrawn. Responses
// may overdraw it only because they leave soon. So the client loses this one, and its retry gets the stored response.
func (d *departing) moveToFile(g *Gateway) (left bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rest == nil {
		return false
	}
	rest, err := d.file.Append(d.rest)
	if g.noteFileError(err); err != nil && g.buffers.Overdrawn() {
		d.rest = memory.Ended{Err: errTooSlow}
		return true
	}
	d.rest = d.file.Then(rest)
	return err == nil
}

// send writes a response body from memory, and then shrinks the buffer to keptBytes. Nothing else may refer to body.
func (w *responder) send(body []byte, keptBytes int) (gone error) {
	w.buffer.ShrinkTo(memory.CostOf(keptBytes + len(body)))
	defer w.buffer.ShrinkTo(memory.CostOf(keptBytes))
	if len(body) <= memory.SmallBytes {
		w.catchUp()
		_, gone = w.Write(body)
		return gone
	}
	d := &departing{rest: bytes.NewReader(body), file: w.g.newFile(w.buffer.Owner)}
	defer d.end()
	defer time.AfterFunc(slowAfter, func() {
		if d.moveToFile(w.g.Gateway) {
			w.buffer.ShrinkTo(memory.CostOf(keptBytes))
		}
	}).Stop()
	w.catchUp() // body can leave memory meanwhile
	defer w.paceReader()()
	part := buffers.Get() // a write that waits must not refer to body
	defer buffers.Put(part)
	for {
		n, err := d.Read(part)
		if _, gone = w.Write(part[:n]); gone != nil || err == io.EOF {
			return gone
		} else if err != nil {
			w.breakOff(err)
		}
	}
}
