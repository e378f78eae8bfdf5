// Package live has the parts of a stream that have a state of their own: the file that its clients read while it grows,
// the lobby in which a retry finds that file, and the checks for silence and for the last line.
//
// No client can delay the service or another client. The package never decides whether a stream is stored, or whether two
// requests are the same: the caller says both.
package live

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

// partBytes is small, because each open stream keeps two buffers of this size, and most events are shorter.
const partBytes = 4 << 10

// ErrNotStored ends a follower that must not take its bytes for the stored response.
var ErrNotStored = errors.New("the stream that this retry has joined is not stored, or its temporary file lacks a part")

// Feed is a response that clients get while it arrives. The attempt appends it to a file, and each client has a goroutine
// that sends this file. So the body needs no memory until it is stored.
type Feed struct {
	file *memory.File

	mu         sync.Mutex
	readers    []*Reader // the last one closes the file
	readyBytes int64
	filled     bool        // the file grows no more
	ended      bool        // followers know their end
	stored     http.Header // of the stored response, with its trailers. nil unless the file has exactly its body

	// A feed that is published has these.
	status     int
	header     http.Header
	lapsed     func() bool
	hasExpired bool // lapsed was true when the file was filled. It says false again while the attempt settles
}

// Reader is one client's place in a feed. Call Close at the end.
type Reader struct {
	feed    *Feed
	changed chan struct{}
}

// Writer is a client.
type Writer interface {
	io.Writer
	FlushError() error
}

// NewFeed takes over an empty file. first is for the client that has begun the operation. Close it only after Fill.
func NewFeed(file *memory.File) (_ *Feed, first *Reader) {
	f := &Feed{file: file}
	return f, f.addReader()
}

func (f *Feed) addReader() *Reader {
	r := &Reader{f, make(chan struct{}, 1)}
	f.readers = append(f.readers, r)
	return r
}

// update changes the feed, and wakes its readers. It waits for none of them.
func (f *Feed) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	for _, r := range f.readers {
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

// Fill moves body to the file, and returns the results of an upstream.Recorder. If the file fails, again still has all
// bytes, but the followers break at once, because the file can never be whole.
func (f *Feed) Fill(body io.Reader) (again io.Reader, sizeBytes int, fileErr error) {
	defer func() {
		expired := f.lapsed != nil && f.lapsed()
		f.update(func() { f.filled, f.ended, f.hasExpired = true, fileErr != nil, expired })
	}()
	rest, fileErr := f.file.AppendInParts(body, partBytes, func() {
		f.update(func() { f.readyBytes = int64(f.file.SizeBytes()) })
	})
	if fileErr != nil {
		return f.file.Then(rest), -1, fileErr
	}
	if _, end := rest.Read(nil); end != io.EOF { // a broken stream is not worth loading
		return rest, 0, nil
	}
	return f.file.Then(rest), f.file.SizeBytes(), nil
}

// SizeBytes returns how much of the body the file has. Call it after Fill.
func (f *Feed) SizeBytes() int { return f.file.SizeBytes() }

// End tells the followers how the attempt has ended. stored is the header of the response, or nil unless the store has the
// whole body. Do not call it during Fill. Only the first call counts.
func (f *Feed) End(stored http.Header) {
	f.update(func() {
		if !f.ended {
			f.filled, f.ended, f.stored = true, true, stored
		}
	})
}

// join returns nil if the attempt has ended, or if its key may have another owner.
func (f *Feed) join() *Reader {
	if f.lapsed() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended || f.hasExpired || len(f.readers) == 0 {
		return nil
	}
	return f.addReader()
}

// Head returns what was published with the feed. Do not change the header.
func (r *Reader) Head() (status int, header http.Header) { return r.feed.status, r.feed.header }

// Send flushes the head, and sends the file while it grows. It returns when the client has all of the file, or is gone.
func (r *Reader) Send(ctx context.Context, to Writer) (gone error) {
	f := r.feed
	for sentBytes, part := int64(0), make([]byte, partBytes); ; {
		f.mu.Lock()
		readyBytes, filled := f.readyBytes, f.filled
		f.mu.Unlock()
		if _, gone = io.CopyBuffer(to, io.NewSectionReader(f.file, sentBytes, readyBytes-sentBytes), part); gone != nil {
			return gone
		}
		if sentBytes, gone = readyBytes, to.FlushError(); gone != nil || filled {
			return gone
		}
		if gone = r.await(ctx); gone != nil {
			return gone
		}
	}
}

// Follow is Send, and then waits for End. It returns the stored header only if the client has each byte of the stored body (I5).
func (r *Reader) Follow(ctx context.Context, to Writer) (stored http.Header, err error) {
	f := r.feed
	for err = r.Send(ctx, to); err == nil; err = r.await(ctx) {
		f.mu.Lock()
		ended, stored := f.ended, f.stored
		f.mu.Unlock()
		if stored != nil {
			return stored, nil
		} else if ended {
			return nil, ErrNotStored
		}
	}
	return nil, err
}

// await also watches ctx, because no write would notice during a silence that the client has left.
func (r *Reader) await(ctx context.Context) error {
	select {
	case <-r.changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close frees the file, unless another client still reads it.
func (r *Reader) Close() {
	f := r.feed
	f.mu.Lock()
	f.readers = slices.DeleteFunc(f.readers, func(other *Reader) bool { return other == r })
	last := len(f.readers) == 0
	f.mu.Unlock()
	if last {
		f.file.Close()
	}
}
