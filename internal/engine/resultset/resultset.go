// Package resultset keeps track of the result files of a running store: which exist, which are damaged, and which are
// worth copying. It writes new ones (Appender), and reads each one now and then to find damage (CheckSome).
//
// What it promises: it never gives a number twice, and logs the first error of each file. A Set is safe from any goroutine.
//
// What it never does: decide that a file may be removed. That depends on the checkpoints, which datadir.Dir knows.
//
// On Linux, an event loop reads a small record by itself if the record is in the page cache. Other goroutines do every read
// that may wait for the disk.
package resultset

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Options configures New. All fields are required.
type Options struct {
	FS          vfs.FS
	Dir         string      // the data directory
	OpenFiles   int         // how many descriptors reads may take
	OfNode      bool        // other nodes have the same records
	GivenUpFile string      // see givenup.go
	CheckedFile string      // see check.go
	DirGone     func() bool // see results.Dir.KeepOpenWhile
	Logf, Warnf func(format string, args ...any)
	// Budgeted returns a new file that takes only the disk space which it may.
	Budgeted func(f vfs.File) vfs.File
	// Collect has the data directory remove files, which may be missing. It locks the directory.
	Collect func(paths ...string) error
}

// Set is the result files of a store. It implements shard.Source.
type Set struct {
	*results.Dir
	o Options

	reads, readErrors, checked atomic.Int64
	gaveUp                     atomic.Bool // it has been logged
	diskFault                  atomic.Bool // see TakeDiskFault
	check                      check

	opening       sync.Mutex              // held during KeepNewestOpen
	liveBytes     func() map[uint32]int64 // nil before KeepOpenFromNow
	reopenedMilli int64

	mu                sync.Mutex // never held during input or output
	known             map[uint32]results.Info
	damaged           map[uint32]bool // false for a file whose error may pass
	unsealed          map[uint32]bool // an Appender still has them. known has only their verified part
	displaced         map[uint32]bool // see Displaced
	hurried, replaced map[uint32]bool // see hurried.go
	dead              map[uint32]bool // see NoteDead
	lastID            uint32
}

// New returns an empty set. It touches no file.
func New(o Options) *Set {
	dir := results.NewDir(o.FS, o.Dir)
	dir.LimitOpenFiles(o.OpenFiles)
	dir.KeepOpenWhile(o.DirGone)
	s := &Set{Dir: dir, o: o, known: map[uint32]results.Info{}, damaged: map[uint32]bool{},
		unsealed: map[uint32]bool{}, displaced: map[uint32]bool{}, hurried: map[uint32]bool{}, replaced: map[uint32]bool{}}
	dir.ReplaceIf(s.isReplaceable)
	return s
}

// IsDamage tells whether a file counts as damaged after e. An error of the disk may pass, so a standalone server,
// which has the only copy, must hope for that.
func (s *Set) IsDamage(e *results.Error) bool {
	return e.Damaged || s.o.OfNode && errors.Is(e, syscall.EIO)
}

// advice says what to do after e.
func (s *Set) advice(e *results.Error) string {
	switch {
	case vfs.IsBusy(e):
		return "The file is not damaged. Raise ulimit -n, or free memory"
	case !s.IsDamage(e):
		return "Make the file readable"
	case s.o.OfNode:
		return "This node fetches the data again as soon as a node leads that can read all its records. Check the disk"
	case slices.Contains(s.Unsealed(), e.ID):
		return "Restart the server before the next checkpoint, because a start does not need this file yet. Check the disk"
	}
	return "Put a good copy of the file in its place, or see which keys are affected with " + progname.Server() + " check"
}

// Read implements shard.Source.
func (s *Set) Read(ref results.Ref, key []byte) ([]byte, error) {
	return s.counted(s.Dir.Read(ref, key))
}

// ReadInto is results.Dir.ReadInto, and counts and reports as Read does.
func (s *Set) ReadInto(buf []byte, ref results.Ref, key []byte) ([]byte, error) {
	return s.counted(s.Dir.ReadInto(buf, ref, key))
}

func (s *Set) counted(value []byte, err error) ([]byte, error) {
	s.reads.Add(1)
	if err != nil && s.Report(err) {
		s.readErrors.Add(1)
	}
	return value, err
}

// ReadCached is results.Dir.ReadCached, and counts the read.
func (s *Set) ReadCached(buf []byte, ref results.Ref, key []byte) (value []byte, ok bool) {
	if value, ok = s.Dir.ReadCached(buf, ref, key); ok {
		s.reads.Add(1)
	}
	return value, ok
}

// Reads returns how many records were read for commands and for the log. It takes no lock.
func (s *Set) Reads() int64 { return s.reads.Load() }

// GivesUp is for shard.Store.SetSource. One damaged record must not keep all others from being served. But after an
// error that may pass, the next start may still get the record.
func (s *Set) GivesUp(key []byte, err error) bool {
	var e *results.Error
	if !errors.As(err, &e) || !s.IsDamage(e) {
		return false
	}
	if !s.o.OfNode && !s.gaveUp.Swap(true) {
		s.o.Warnf("The log changes the record of key %.64q, which cannot be read: %v. Such keys stay, and answer with an error. "+
			"A good copy of the file helps them only if you restart with it before the next checkpoint", key, err)
	}
	return true
}

// Report logs the first error of each file. It returns false if the file was removed on purpose: a read
// for a waiting command can come too late, and the command then finds the new place of its record.
func (s *Set) Report(err error) bool {
	var e *results.Error
	if !errors.As(err, &e) {
		return true
	}
	s.mu.Lock()
	file, known := s.known[e.ID]
	damaged, reported := s.damaged[e.ID]
	if known {
		s.damaged[e.ID] = damaged || s.IsDamage(e)
	}
	s.mu.Unlock()
	switch news := known && (!reported || s.IsDamage(e) && !damaged); {
	case !news:
	case s.wasGivenUp(file):
		s.o.Logf("This node has removed %s to make space for the leader's files, and fetches its records again", results.Name(e.ID))
	default:
		if s.IsDamage(e) {
			s.diskFault.Store(true)
		}
		s.o.Warnf("A result file cannot be read: %v. Commands that need a lost record get an error, and no operation runs twice. %s", err, s.advice(e))
	}
	return known
}

// ReportDamage is Report, but returns true only if the file is damaged.
func (s *Set) ReportDamage(err error) bool {
	var e *results.Error
	return s.Report(err) && errors.As(err, &e) && s.IsDamage(e)
}

// Note remembers files that exist, or should. Their numbers are not used again.
func (s *Set) Note(files []results.Info) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, file := range files {
		s.known[file.ID], s.lastID = file, max(s.lastID, file.ID)
	}
}

func (s *Set) noteVerified(file results.Info, hurried bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[file.ID] = file
	delete(s.dead, file.ID)
	if hurried {
		s.hurried[file.ID] = true
	} else {
		delete(s.hurried, file.ID)
	}
}

func (s *Set) setUnsealed(id uint32, unsealed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsealed[id] = true
	if !unsealed {
		delete(s.unsealed, id)
	}
}

func (s *Set) noteDisplaced(id uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.displaced[id] = true
}

// Displaced returns the files that were removed or replaced while they grew. Their records can be copied as long as a
// descriptor is open.
func (s *Set) Displaced() map[uint32]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.displaced)
}

// Unsealed returns the numbers of the files that may still get records. Only these can gain keys.
func (s *Set) Unsealed() []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.unsealed))
}

// sealed is All without these.
func (s *Set) sealed() map[uint32]results.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	files := maps.Clone(s.known)
	maps.DeleteFunc(files, func(id uint32, _ results.Info) bool { return s.unsealed[id] })
	return files
}

// All returns the known files by their numbers.
func (s *Set) All() map[uint32]results.Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.known)
}

// DamagedFiles returns the numbers of the files that were found damaged.
func (s *Set) DamagedFiles() (ids []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, damaged := range s.damaged {
		if damaged {
			ids = append(ids, id)
		}
	}
	return ids
}

// Totals returns the size of all files, and that of their records before compression.
func (s *Set) Totals() (sizeBytes, valueBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, file := range s.known {
		sizeBytes, valueBytes = sizeBytes+file.SizeBytes, valueBytes+file.ValueBytes
	}
	return sizeBytes, valueBytes
}

// Counts returns how many files are known, and what has happened since the start.
func (s *Set) Counts() (files, reads, readErrors, checkedFiles int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.known)), s.reads.Load(), s.readErrors.Load(), s.checked.Load()
}

// NextID returns a number that no file has, and that this process has never used.
func (s *Set) NextID() (uint32, error) {
	ids, err := s.List()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID = slices.Max(append(ids, s.lastID)) + 1
	if s.lastID == 0 {
		s.lastID--
		return 0, fmt.Errorf("%s: the numbers of result files are used up. Use SAVE and %s restore", s.Path(), progname.Server())
	}
	return s.lastID, err
}

// Forget is called before a file is removed on purpose.
func (s *Set) Forget(id uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, id)
	delete(s.damaged, id)
	delete(s.displaced, id)
	delete(s.hurried, id)
	delete(s.replaced, id)
	delete(s.dead, id)
	s.lastID = max(s.lastID, id)
}
