package resultset

import (
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Most records are never read again, so damage would stay unnoticed until a client needs one, and good copies may be
// gone by then. Each file has its own moment in the period, which follows from its number. So the work is spread evenly,
// and a restart forgets nothing.

// CheckSome reads stepBytes for each stepMilli since its last call, so a week is enough for 3 TB. An idle server calls it
// less often, and a call then makes up to mostSteps.
const (
	stepBytes = 512 << 10
	stepMilli = 100
	mostSteps = 5
)

// check is the state of the background check.
type check struct {
	upToMilli   int64 // the files whose moments came before this T are checked, or wait in queue
	calledMilli int64
	queue       []results.Info
	scanner     *results.Scanner // of the first one
}

// CheckSome reads a part of the files whose turn has come. Each file has one turn in periodMilli, or none with 0. One
// goroutine at a time may call it.
func (s *Set) CheckSome(nowMilli, periodMilli int64) {
	c := &s.check
	switch {
	case periodMilli == 0 || c.upToMilli == 0:
		*c = check{upToMilli: nowMilli}
	case len(c.queue) == 0 && nowMilli >= c.upToMilli+1000:
		s.enqueue(nowMilli, periodMilli)
	}
	steps := min(max((nowMilli-c.calledMilli)/stepMilli, 1), mostSteps)
	c.calledMilli = nowMilli
	for leftBytes := steps * stepBytes; leftBytes > 0 && len(c.queue) > 0; {
		readBytes, err := s.checkBlock(c.queue[0])
		if vfs.IsBusy(err) { // the file keeps its turn
			c.scanner = nil
			return
		}
		if leftBytes -= readBytes; err != nil || c.scanner.Done() {
			s.noteChecked(c.queue[0].ID, err)
			c.queue, c.scanner = c.queue[1:], nil
		}
	}
}

func (s *Set) enqueue(nowMilli, periodMilli int64) {
	c, files := &s.check, s.sealed()
	for _, id := range slices.Sorted(maps.Keys(files)) {
		const golden = 0x9E3779B9 // its multiples spread consecutive numbers evenly
		shiftMilli := int64(float64(id*golden) / (1 << 32) * float64(periodMilli))
		if (nowMilli+shiftMilli)/periodMilli != (c.upToMilli+shiftMilli)/periodMilli {
			c.queue = append(c.queue, files[id])
		}
	}
	if nowMilli/periodMilli != c.upToMilli/periodMilli && len(files) > 0 {
		s.o.Logf("Background check: %d result files read since the start, %d of %d are damaged", s.checked.Load(), len(s.DamagedFiles()), len(files))
	}
	c.upToMilli = nowMilli
}

func (s *Set) checkBlock(file results.Info) (readBytes int64, err error) {
	c := &s.check
	if c.scanner == nil {
		c.scanner = s.Scan(file)
		return stepBytes / 16, s.Check(file) // reads use an open file, and would not notice that its name is gone
	}
	before := c.scanner.ReadBytes()
	err = c.scanner.Next(func(*results.Record, results.Ref) {})
	return c.scanner.ReadBytes() - before, err
}

func (s *Set) noteChecked(id uint32, err error) {
	if err == nil || s.ReportDamage(err) {
		s.checked.Add(1)
	}
	if err == nil && !s.o.OfNode { // somebody has put a good copy in its place. A node gets new files instead
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.damaged, id)
	}
}

// FindDamage reads files at once, and reports those that cannot be read. It returns true if one is damaged.
func (s *Set) FindDamage(files []results.Info, stopped func() bool) (found bool) {
	for _, f := range files {
		err := s.Check(f)
		for scanner := s.Scan(f); err == nil && !scanner.Done() && !stopped(); {
			err = scanner.Next(func(*results.Record, results.Ref) {})
		}
		found = err != nil && s.ReportDamage(err) || found
	}
	return found
}
