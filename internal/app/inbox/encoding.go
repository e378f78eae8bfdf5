package inbox

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/subject"
)

// The encodings are frozen, and docs/internals/format/inbox.md describes them. The last byte of each start is its version.
const (
	eventStart    = subject.EventStart
	progressStart = "\x01"
)

// ErrMalformed is the error for stored bytes that this release cannot read.
var ErrMalformed = errors.New("the stored event is malformed, or a later release has written it")

func (e *Event) texts() []*string {
	return []*string{&e.ID, &e.Type, &e.SenderID, &e.Order, &e.Method, &e.Host, &e.URI, &e.Key, &e.OlderKey, &e.Target, &e.Secret}
}

// Encode returns the bytes to store.
func (e *Event) Encode() []byte { return append(e.EncodeHead(len(e.Body)), e.Body...) }

// EncodeHead returns the bytes to store before the body, with spare capacity for a part of that.
func (e *Event) EncodeHead(spareBytes int) []byte {
	const usualHeadBytes = 1500
	w := append(make(writer, 0, usualHeadBytes+spareBytes), eventStart...)
	for _, text := range e.texts() {
		w.text(*text)
	}
	w.number(int64(len(e.Header)))
	for _, name := range slices.Sorted(maps.Keys(e.Header)) {
		w.text(name)
		w.number(int64(len(e.Header[name])))
		for _, value := range e.Header[name] {
			w.text(value)
		}
	}
	w.number(int64(len(e.Body)))
	return w
}

// DecodeEvent is the reverse of Encode. The event's body is a part of data.
func DecodeEvent(data []byte) (*Event, error) {
	r, e := newReader(data, eventStart), &Event{Header: http.Header{}}
	for _, text := range e.texts() {
		*text = string(r.bytes())
	}
	for range r.count() {
		name := string(r.bytes())
		for range r.count() {
			e.Header[name] = append(e.Header[name], string(r.bytes()))
		}
	}
	if e.Body = r.bytes(); !r.ended() {
		return nil, ErrMalformed
	}
	return e, nil
}

// URLIn returns the URL of the event whose encoding begins with start. It returns false if start is too short.
func URLIn(start []byte) (url string, ok bool) {
	r, e := newReader(start, eventStart), &Event{}
	for _, text := range e.texts() {
		*text = string(r.bytes())
	}
	if r.failed {
		return "", false
	}
	return e.URL(), true
}

// Encode returns the bytes to store.
func (p Progress) Encode() []byte {
	w, retried := writer(progressStart), int64(0)
	if p.Retried {
		retried = 1
	}
	w.number(int64(p.Count), int64(p.Failures), p.Spent.Milliseconds(), retried, p.Replay)
	w.text(p.Problem)
	w.number(int64(len(p.Attempts)))
	for _, a := range p.Attempts {
		w.number(a.At.UnixMilli(), a.Took.Microseconds(), int64(a.Status))
		w.text(a.Answer)
	}
	return w
}

// DecodeProgress is the reverse of Encode. An event that nothing has happened to needs no bytes.
func DecodeProgress(data []byte) (Progress, error) {
	if len(data) == 0 {
		return Progress{}, nil
	}
	r := newReader(data, progressStart)
	p := Progress{
		Count: int(r.number()), Failures: int(r.number()), Spent: time.Duration(r.number()) * time.Millisecond,
		Retried: r.number() == 1, Replay: r.number(), Problem: string(r.bytes()),
	}
	for range r.count() {
		p.Attempts = append(p.Attempts, Attempt{
			At: time.UnixMilli(r.number()), Took: time.Duration(r.number()) * time.Microsecond, Status: int(r.number()), Answer: string(r.bytes()),
		})
	}
	if !r.ended() {
		return Progress{}, ErrMalformed
	}
	return p, nil
}

type writer []byte

func (w *writer) number(all ...int64) {
	for _, n := range all {
		*w = binary.AppendUvarint(*w, uint64(max(n, 0)))
	}
}

func (w *writer) text(s string) {
	w.number(int64(len(s)))
	*w = append(*w, s...)
}

// reader returns only zero values after an error.
type reader struct {
	rest   []byte
	failed bool
}

func newReader(data []byte, start string) *reader {
	rest, ok := bytes.CutPrefix(data, []byte(start))
	return &reader{rest, !ok}
}

func (r *reader) number() int64 {
	n, size := binary.Uvarint(r.rest)
	if r.failed = r.failed || size <= 0 || n > math.MaxInt64; r.failed {
		return 0
	}
	r.rest = r.rest[size:]
	return int64(n)
}

// count reads the number of items that follow. Each takes at least one byte.
func (r *reader) count() int {
	n := r.number()
	if r.failed = r.failed || n > int64(len(r.rest)); r.failed {
		return 0
	}
	return int(n)
}

func (r *reader) bytes() (field []byte) {
	n := r.count()
	field, r.rest = r.rest[:n:n], r.rest[n:]
	return field
}

func (r *reader) ended() bool { return !r.failed && len(r.rest) == 0 }
