package wal

import (
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// If somebody removes or replaces the log's directory, writes and syncs still succeed through the open segment, but no
// start would find them. The log is then displaced. Only CheckPlace notices that.

// openSegments is what the log knows about the files that it has open.
type openSegments struct {
	displaced atomic.Bool // changed under mu
	blind     bool        // the file system gives an open file and its name different identities

	mu sync.Mutex // never held during input or output
	// open ends with the live segment. Those before it have ended while the log was displaced. They stay open, because
	// they may have the only copy of their records, and the log is only back when they are.
	open []*segment
}

// Displaced returns the last answer of CheckPlace. It takes no lock.
func (l *Log) Displaced() bool { return l.place.displaced.Load() }

// CheckPlace tells whether the open log is missing at its path, or another file is there. If the disk gives an error, the
// last answer stays. It may wait for the disk, but delays no commit. Safe from any goroutine, also after Close.
func (l *Log) CheckPlace() (displaced bool) {
	p := &l.place
	for !p.blind {
		open, before := p.segments(), l.Displaced()
		displaced, err := anyDisplaced(open)
		if ended, current := p.note(open, before, displaced, err == nil); current {
			l.closeEnded(ended)
			break
		}
	}
	return l.Displaced()
}

func anyDisplaced(open []*segment) (bool, error) {
	for _, s := range open {
		if displaced, err := vfs.Displaced(s.file); displaced || err != nil {
			return displaced, err
		}
	}
	return false, nil
}

func (p *openSegments) segments() []*segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.open
}

// note stores the result of a check, unless it may be stale. That is so if another check has changed the answer from before,
// or if the log has rotated: a segment that has ended may be removed on purpose.
func (p *openSegments) note(checked []*segment, before, displaced, known bool) (ended []*segment, current bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(checked, p.open) || p.displaced.Load() != before {
		return nil, false
	}
	if known {
		p.displaced.Store(displaced)
	}
	return p.takeEnded(), true
}

// began takes a new live segment, and returns the segments to close.
func (p *openSegments) began(live *segment) (ended []*segment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = append(slices.Clone(p.open), live)
	return p.takeEnded()
}

// takeEnded is called with mu held.
func (p *openSegments) takeEnded() (ended []*segment) {
	if last := len(p.open) - 1; !p.displaced.Load() {
		ended, p.open = p.open[:last], p.open[last:]
	}
	return ended
}

func (l *Log) closeEnded(ended []*segment) {
	for _, s := range ended {
		if err := s.close(); err != nil {
			l.logf("closing %s: %v; it was synced before, so nothing is lost", s.name, err)
		}
	}
}

// ownFiles is the log's directory for a Follower. While the log is displaced, it has only the open segments. Each
// call checks that anew, because a copy at the path would lack the newest records.
type ownFiles struct {
	vfs.FS
	log *Log
}

func (o ownFiles) List(dir string) (names []string, err error) {
	if !o.log.CheckPlace() {
		return o.FS.List(dir)
	}
	for _, s := range o.log.place.segments() {
		names = append(names, s.name)
	}
	return names, nil
}

func (o ownFiles) OpenRead(name string) (vfs.File, error) {
	if !o.log.CheckPlace() {
		return o.FS.OpenRead(name)
	}
	for _, s := range o.log.place.segments() {
		if s.name == path.Base(name) {
			return borrowedFile{s.file}, nil
		}
	}
	return nil, vfs.ErrGone
}

// borrowedFile stays open for the log. When the log is back and has closed it, a read gives fs.ErrClosed.
type borrowedFile struct{ vfs.File }

func (borrowedFile) Close() error { return nil }
