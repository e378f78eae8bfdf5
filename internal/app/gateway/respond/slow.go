package respond

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

var errTooSlow = errors.New("the client reads slowly, and neither memory nor a temporary file is free for its response")

// departing is the part of a response that the client has not got yet. Memory does not wait for a slow client (E6), so
// after memory.SlowAfter this part moves to a temporary file.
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
func (d *departing) moveToFile(b *memory.Budgets) (left bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rest == nil {
		return false
	}
	rest, err := d.file.Append(d.rest)
	if b.NoteFileError(err); err != nil && b.Buffers.Overdrawn() {
		d.rest = memory.Ended{Err: errTooSlow}
		return true
	}
	d.rest = d.file.Then(rest)
	return err == nil
}

// send writes a response body from memory, and then shrinks the buffer to keptBytes. Nothing else may refer to body.
func (w *Responder) send(body []byte, keptBytes int) (gone error) {
	w.Shares.Buffer.ShrinkTo(memory.CostOf(keptBytes + len(body)))
	defer w.Shares.Buffer.ShrinkTo(memory.CostOf(keptBytes))
	if len(body) <= memory.SmallBytes {
		w.catchUp()
		_, gone = w.Write(body)
		return gone
	}
	d := &departing{rest: bytes.NewReader(body), file: w.Shares.NewFile()}
	defer d.end()
	defer time.AfterFunc(memory.SlowAfter, func() {
		if d.moveToFile(w.Host.Budgets) {
			w.Shares.Buffer.ShrinkTo(memory.CostOf(keptBytes))
		}
	}).Stop()
	w.catchUp() // body can leave memory meanwhile
	defer w.paceReader()()
	part := memory.Parts.Get() // a write that waits must not refer to body
	defer memory.Parts.Put(part)
	for {
		n, err := d.Read(part)
		if _, gone = w.Write(part[:n]); gone != nil || err == io.EOF {
			return gone
		} else if err != nil {
			w.BreakOff(err)
		}
	}
}
