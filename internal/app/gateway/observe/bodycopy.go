package observe

import (
	"bytes"
	"io"
	"sync"

	"github.com/hapaxkv/hapax/internal/app/gateway/downstream"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
)

// bodyCopy copies the start of a body while that passes. It never delays a read, and never changes its result.
type bodyCopy struct {
	io.ReadCloser
	wantedBytes int
	reserve     func(bytes int) bool // must not wait

	mu         sync.Mutex // the transport reads in its own goroutine, also after the handler has returned
	parts      [][]byte
	totalBytes int
	done       func(body []byte, err error) // is called once, and is nil afterwards
}

// Read implements io.Reader.
func (c *bodyCopy) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == nil {
		return n, err
	}
	part := p[:min(n, c.wantedBytes-c.totalBytes)]
	if c.totalBytes += len(part); !c.reserve(c.totalBytes) {
		c.finish(nil, memory.ErrNoMemory)
		return n, err
	}
	c.keep(part)
	if err == io.EOF || c.totalBytes == c.wantedBytes {
		c.finish(bytes.Join(c.parts, nil), nil)
	}
	return n, err
}

// keep joins short parts, so that a client that sends single bytes needs no more memory than any other.
func (c *bodyCopy) keep(part []byte) {
	const shortBytes = 4 << 10
	if last := len(c.parts) - 1; last >= 0 && len(c.parts[last]) < shortBytes {
		c.parts[last] = append(c.parts[last], part...)
	} else {
		c.parts = append(c.parts, bytes.Clone(part))
	}
}

// giveUp ends a copy that is not complete.
func (c *bodyCopy) giveUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done != nil {
		c.finish(nil, downstream.ErrUnread)
	}
}

func (c *bodyCopy) finish(body []byte, err error) {
	c.done(body, err)
	c.done, c.parts = nil, nil
}
