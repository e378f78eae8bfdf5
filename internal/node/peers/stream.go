package peers

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/hapaxkv/hapax/internal/base/rawio"
)

const (
	// maxUnsentBytes is how much may wait for a slow node before further messages are dropped. One
	// message may be larger.
	maxUnsentBytes = 16 << 20
	// keepBytes is the greatest buffer that is kept for the next messages.
	keepBytes = 1 << 20
)

// stream sends messages over one connection.
type stream struct {
	conn net.Conn
	raw  syscall.RawConn       // nil with TLS
	take func(fd uintptr) bool // flush's system call, kept here so that it needs no memory
	all  *sync.WaitGroup

	mu      sync.Mutex
	unsent  batch
	spare   []byte // for unsent while finish writes
	taken   int    // bytes that the last call of take wrote
	writing bool   // finish runs
	closed  bool
}

func newStream(conn net.Conn, all *sync.WaitGroup) *stream {
	s := &stream{conn: conn, all: all}
	if plain, ok := conn.(*socket); ok {
		s.raw = plain.raw
	}
	s.take = func(fd uintptr) bool {
		s.taken, _ = rawio.Write(int(fd), s.unsent.bytes)
		return true // don't wait until the socket has room
	}
	return s
}

// add appends m to what flush sends.
func (s *stream) add(m *raftpb.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed && (!s.writing || s.unsent.size() < maxUnsentBytes) {
		s.unsent.add(m)
	}
}

// flush writes what was added, as far as the socket takes it at once. finish writes the rest.
func (s *stream) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.writing || s.unsent.size() == 0 {
		return
	}
	s.taken = 0
	if s.raw != nil && len(s.unsent.lent) == 0 {
		_ = s.raw.Write(s.take) // finish meets the same error
	}
	if s.taken == len(s.unsent.bytes) {
		s.unsent.bytes = emptied(s.unsent.bytes)
		return
	}
	s.writing = true
	s.all.Go(s.finish)
}

// finish writes until nothing is left.
func (s *stream) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for from := max(s.taken, 0); s.unsent.size() > 0 && !s.closed; from = 0 {
		b := s.unsent
		s.unsent = batch{bytes: s.spare}
		s.mu.Unlock()
		err := b.writeTo(s.conn, from)
		s.mu.Lock()
		s.spare = emptied(b.bytes)
		if err != nil {
			s.closed = true
			s.conn.Close() // ends wait
		}
	}
	s.writing = false
}

// emptied returns b for new content, or nil if it is large.
func emptied(b []byte) []byte {
	if cap(b) > keepBytes {
		return nil
	}
	return b[:0]
}

// wait returns when the connection has ended. The other side never sends on it.
func (s *stream) wait() error {
	var b [1]byte
	if _, err := s.conn.Read(b[:]); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return errors.New("it closed the connection")
}

func (s *stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.conn.Close()
}
