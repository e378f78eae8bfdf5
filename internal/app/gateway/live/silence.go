package live

import (
	"errors"
	"io"
	"sync"
	"time"
)

// silenceTicks divides the limit. One timer would fire at once after a pause of the whole process, although bytes are waiting
// in the socket. With ticks, such a pause counts only as one of them.
const silenceTicks = 8

// ErrSilent is the error of a body that LimitSilence has given up.
var ErrSilent = errors.New("the service has sent nothing for stream-idle")

// LimitSilence returns a body that calls cancel if a Read gets nothing for this long. cancel must end that Read. The time
// between two reads does not count, because then the gateway waits for memory, for the store or for its client.
func LimitSilence(body io.ReadCloser, limit time.Duration, cancel func(error)) io.ReadCloser {
	s := &silenceLimit{ReadCloser: body, limit: limit, cancel: cancel}
	s.timer = time.AfterFunc(limit, s.tick)
	s.timer.Stop()
	return s
}

type silenceLimit struct {
	io.ReadCloser
	limit  time.Duration
	cancel func(error)
	timer  *time.Timer

	mu      sync.Mutex
	since   time.Time // zero between two reads
	ticks   int
	expired bool
}

func (s *silenceLimit) Read(p []byte) (int, error) {
	s.mu.Lock()
	s.since, s.ticks = time.Now(), 0
	s.timer.Reset(s.limit / silenceTicks)
	s.mu.Unlock()

	n, err := s.ReadCloser.Read(p)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.since = time.Time{}
	if s.timer.Stop(); s.expired && err != nil && err != io.EOF {
		err = ErrSilent
	}
	return n, err
}

func (s *silenceLimit) tick() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.ticks++; {
	case s.since.IsZero():
	case s.ticks < silenceTicks || time.Since(s.since) < s.limit: // a tick of an earlier read can come late
		s.timer.Reset(s.limit / silenceTicks)
	default:
		s.expired = true
		s.cancel(ErrSilent)
	}
}
