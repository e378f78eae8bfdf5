package process

import (
	"io"
	"log/slog"
	"sync"
	"time"
)

// Log writes lines in batches, so that a request neither makes a system call for its line nor waits for a
// slow reader. It drops lines while too many wait, and says how many.
type Log struct {
	*slog.Logger
	out     io.Writer
	writing sync.Mutex // keeps batches in order
	spare   []byte

	mu      sync.Mutex
	waiting []byte
	dropped int
}

const (
	logDelay        = 10 * time.Millisecond
	maxWaitingBytes = 4 << 20
)

// NewLog returns a log in the format text or json.
func NewLog(out io.Writer, format string) *Log {
	l := &Log{out: out}
	if l.Logger = slog.New(slog.NewTextHandler(l, nil)); format == "json" {
		l.Logger = slog.New(slog.NewJSONHandler(l, nil))
	}
	return l
}

// Write takes one line.
func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) >= maxWaitingBytes {
		l.dropped++
		return len(line), nil
	}
	if len(l.waiting) == 0 {
		time.AfterFunc(logDelay, l.Flush)
	}
	l.waiting = append(l.waiting, line...)
	return len(line), nil
}

// Flush writes the lines that wait.
func (l *Log) Flush() {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	batch, dropped := l.waiting, l.dropped
	l.waiting, l.dropped = l.spare[:0], 0
	l.mu.Unlock()
	if len(batch) > 0 {
		_, _ = l.out.Write(batch) // there is no other place to report a failure
	}
	l.spare = batch
	if dropped > 0 {
		l.Warn("Dropped lines, because the log is read too slowly", "lines", dropped)
	}
}
