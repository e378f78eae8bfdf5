package pace

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Source is a member's side of the clock. It implements clock.Source.
type Source struct {
	shared    *shared
	startNano int64
	lastNano  atomic.Int64
}

// Follow returns the clock that the environment names, and reports to it until the process ends.
func Follow() (*Source, error) {
	number, file, _ := strings.Cut(os.Getenv(variable), ":")
	place, err := strconv.Atoi(number)
	if err != nil {
		return nil, fmt.Errorf("%s names no clock: %w", variable, err)
	}
	s, _, err := mapFile(file)
	if err != nil {
		return nil, err
	}
	go func() {
		for own := (threads{}); ; time.Sleep(reportPeriod) {
			for own.waitsForDisk() {
				time.Sleep(reportPeriod / 5)
			}
			s.seenNano[place].Store(s.nowNano())
		}
	}()
	return newSource(s), nil
}

// Source returns the clock for a server that runs in the process of the test.
func (c *Clock) Source() *Source { return newSource(c.shared) }

func newSource(s *shared) *Source {
	return &Source{shared: s, startNano: s.nowNano() - 1} // for the server, a monotonic time of 0 means never
}

// Read implements clock.Source.
func (s *Source) Read() (wallNano, monoNano int64) {
	for {
		// Two readings can be out of order by the time that grant takes.
		last := s.lastNano.Load()
		if now := max(last, s.shared.nowNano()); s.lastNano.CompareAndSwap(last, now) {
			return now, now - s.startNano
		}
	}
}

// threads has the file stat of each thread of this process. They stay open, because opening them for each report took
// most of the processor time of an idle server.
type threads map[string]*os.File

// waitsForDisk reports whether a thread of this process is in uninterruptible sleep. Only Linux tells that.
func (open threads) waitsForDisk() bool {
	var stat [64]byte // the state follows the number and the name
	all, _ := os.ReadDir("/proc/self/task")
	for _, thread := range all {
		name := thread.Name()
		if open[name] == nil {
			open[name], _ = os.Open(filepath.Join("/proc/self/task", name, "stat"))
		}
		if n, _ := open[name].ReadAt(stat[:], 0); bytes.Contains(stat[:n], []byte(") D ")) { // nothing, if the thread has ended
			return true
		}
	}
	return false
}
