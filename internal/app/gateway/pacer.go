package gateway

import (
	"sync"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// sharedPacer is the pacer of a route. After a reload, the old deliverer still reports its last deliveries to it.
type sharedPacer struct {
	mu    sync.Mutex
	pacer *inbox.Pacer
}

func (s *sharedPacer) SetRules(r inbox.Rules) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pacer.SetRules(r)
}

func (s *sharedPacer) Down() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pacer.Down()
}

func (s *sharedPacer) Limits(now time.Time) (inbox.Limits, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pacer.Limits(now)
}

func (s *sharedPacer) Took(d inbox.Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pacer.Took(d)
}

func (s *sharedPacer) Report(now time.Time, d inbox.Delivery, r inbox.Result, jitter float64) inbox.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pacer.Report(now, d, r, jitter)
}
