// Package pace is a clock that real server processes share with their test. It runs at the speed of the machine's
// clock, but stands still while one of these processes, or the test, gets no processor or waits for the disk.
//
// So a stall of the machine ends no lease, starts no grace period and causes no election. A process that the test
// kills or freezes does not hold the clock up, and the others notice its failure after the usual time.
//
// Deadlines of sockets stay on the machine's clock. The package imports nothing of the server.
package pace

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

const (
	// leadNano is how far the clock runs ahead of its slowest member. It is the longest stall that a server can
	// notice, so it must be well below each cluster-node-timeout.
	leadNano     = int64(200 * time.Millisecond)
	grantPeriod  = 20 * time.Millisecond
	reportPeriod = 50 * time.Millisecond

	variable = "PACE_CLOCK" // tells a process its place and the file
)

// shared is the content of a file that all processes map.
type shared struct {
	lostNano  atomic.Int64       // for how long the clock has stood still
	limitNano atomic.Int64       // where it stops
	seenNano  [8190]atomic.Int64 // by place: when that member last reported that it runs
}

func (s *shared) nowNano() int64 {
	limit := s.limitNano.Load() // first, because a new limit needs the lostNano that was stored before it
	return min(time.Now().UnixNano()-s.lostNano.Load(), limit)
}

func mapFile(name string) (s *shared, unmap func() error, err error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	const sizeBytes = unsafe.Sizeof(*s)
	if err := f.Truncate(int64(sizeBytes)); err != nil {
		return nil, nil, err
	}
	b, err := syscall.Mmap(int(f.Fd()), 0, int(sizeBytes), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, nil, fmt.Errorf("mapping %s: %w", name, err)
	}
	return (*shared)(unsafe.Pointer(&b[0])), func() error { return syscall.Munmap(b) }, nil
}

// Clock is the test's side. It is safe for concurrent use.
type Clock struct {
	file   string
	shared *shared

	mu      sync.Mutex
	places  int
	awaited map[int]bool
}

// New returns a clock that runs until t ends.
func New(t testing.TB) *Clock {
	t.Helper()
	return NewSetBack(t, 0)
}

// NewSetBack is like New, but the clock begins this much in the past.
func NewSetBack(t testing.TB, by time.Duration) *Clock {
	t.Helper()
	file := filepath.Join(t.TempDir(), "clock")
	s, unmap, err := mapFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s.lostNano.Store(int64(by))
	s.limitNano.Store(time.Now().Add(-by).UnixNano() + leadNano)
	c := &Clock{file: file, shared: s, awaited: map[int]bool{}}
	var ended atomic.Bool
	var granting sync.WaitGroup
	granting.Go(func() {
		for ; !ended.Load(); time.Sleep(grantPeriod) {
			c.grant()
		}
	})
	t.Cleanup(func() {
		ended.Store(true)
		granting.Wait()
		if err := unmap(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// grant lets the clock run on, as far as its slowest member allows.
func (c *Clock) grant() {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.shared
	slowest, limit := s.nowNano(), s.limitNano.Load()
	for place := range c.awaited {
		slowest = min(slowest, s.seenNano[place].Load())
	}
	if slowest+leadNano > limit {
		s.lostNano.Store(max(s.lostNano.Load(), time.Now().UnixNano()-limit))
		s.limitNano.Store(slowest + leadNano)
	}
}

// Now returns the time that the members see.
func (c *Clock) Now() time.Time { return time.Unix(0, c.shared.nowNano()) }

// Sleep returns when d has passed on this clock.
func (c *Clock) Sleep(d time.Duration) {
	for end := c.Now().Add(d); d > 0; d = end.Sub(c.Now()) {
		time.Sleep(max(d, time.Millisecond))
	}
}

// Member is the place of one process.
type Member struct {
	clock *Clock
	place int
}

// Join returns a place for a process that is about to start. The clock waits for it from now on.
func (c *Clock) Join() Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := Member{c, c.places}
	c.places++
	c.shared.seenNano[m.place].Store(c.shared.nowNano())
	c.awaited[m.place] = true
	return m
}

// Env is the entry for the environment of the process, which must call [Follow].
func (m Member) Env() string { return fmt.Sprintf("%s=%d:%s", variable, m.place, m.clock.file) }

// Await says whether the clock waits for this process. It must not if the process has ended or the test freezes it.
// For the zero Member it does nothing.
func (m Member) Await(awaited bool) {
	if m.clock == nil {
		return
	}
	m.clock.mu.Lock()
	defer m.clock.mu.Unlock()
	if awaited {
		m.clock.awaited[m.place] = true
	} else {
		delete(m.clock.awaited, m.place)
	}
}
