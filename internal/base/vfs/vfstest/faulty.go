package vfstest

import (
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// Op is a set of operations of an vfs.FS and its files.
type Op uint16

const (
	OpOpen Op = 1 << iota
	OpCreate
	OpRename
	OpRemove
	OpList
	OpMkdir
	OpSyncDir
	OpLock
	OpRead
	OpWrite
	OpTruncate
	OpSync
	OpSize
	OpClose

	// OpChange is all operations that change what may be left after a crash.
	OpChange = OpCreate | OpRename | OpRemove | OpMkdir | OpSyncDir | OpWrite | OpTruncate | OpSync
	OpAny    = OpClose<<1 - 1
)

// ErrHalted is the error of every operation after the limit of HaltAfter is reached.
var ErrHalted = errors.New("halted")

// Fault makes calls fail or wait. A field with its zero value does not restrict the
// calls.
type Fault struct {
	Op     Op     // which operations; 0 is OpAny
	Path   string // only names that contain this
	Nth    int    // number of the first call that is affected, from 1; 0 means 1
	Sticky bool   // affect every later call too
	Before func() // called first, without locks: may block or count
	// Err is the error of the call. With Before and without Err, the call succeeds. A
	// failed write still writes its first ShortBytes, rounded down to the end of a
	// sector, because kernels stop at the end of a page. A failed sync loses what it
	// should have synced, like in real kernels.
	Err        error
	ShortBytes int
}

type activeFault struct {
	Fault
	calls int
}

// Faulty wraps an vfs.FS and makes chosen calls fail. Safe for concurrent use.
type Faulty struct {
	inner vfs.FS

	mu      sync.Mutex
	faults  []*activeFault
	changes int // OpChange calls so far
	limit   int // greatest value of changes; -1 for no limit
	full    bool

	displaced atomic.Bool
}

// NewFaulty returns a Faulty without faults.
func NewFaulty(inner vfs.FS) *Faulty { return &Faulty{inner: inner, limit: -1} }

// Inject adds a fault. Its calls are counted from now on.
func (f *Faulty) Inject(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults = append(f.faults, &activeFault{Fault: fault})
}

// Clear removes all faults and the halt.
func (f *Faulty) Clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults, f.limit = nil, -1
}

// Full makes the disk full, or frees space. While it is full, a write that makes a file
// larger fails with ENOSPC, after it has written the part before the old end. Clear does
// not change this.
func (f *Faulty) Full(full bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.full = full
}

// Displace makes vfs.Displaced true for every open file, as if the directory had been moved away, or ends that.
func (f *Faulty) Displace(displaced bool) { f.displaced.Store(displaced) }

func (f *Faulty) isFull() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.full
}

// HaltAfter allows n more changing calls (OpChange). Then every call fails with
// ErrHalted, as if the machine had stopped.
func (f *Faulty) HaltAfter(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit = f.changes + n
}

// Halted tells whether the limit of HaltAfter is reached.
func (f *Faulty) Halted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.limit >= 0 && f.changes >= f.limit
}

// Changes returns how many changing calls were allowed.
func (f *Faulty) Changes() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changes
}

// check counts the call and returns whether and how it must fail.
func (f *Faulty) check(op Op, name string) (short int, err error) {
	f.mu.Lock()
	var hit *activeFault
	for _, a := range f.faults {
		if a.hits(op, name) && hit == nil {
			hit = a
		}
	}
	f.mu.Unlock()
	if hit != nil && hit.Before != nil {
		hit.Before()
	}
	if hit != nil && hit.Err != nil {
		return hit.ShortBytes, hit.Err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.limit >= 0 && f.changes >= f.limit {
		return 0, ErrHalted
	}
	if op&OpChange != 0 {
		f.changes++
	}
	return 0, nil
}

func (a *activeFault) hits(op Op, name string) bool {
	if a.Op != 0 && a.Op&op == 0 || !strings.Contains(name, a.Path) {
		return false
	}
	a.calls++
	nth := max(a.Nth, 1)
	return a.calls == nth || a.Sticky && a.calls > nth
}

// Open implements vfs.FS.
func (f *Faulty) Open(name string) (vfs.File, error) {
	return f.file(OpOpen, name, f.inner.Open)
}

// OpenRead implements vfs.FS. It counts as OpOpen.
func (f *Faulty) OpenRead(name string) (vfs.File, error) {
	return f.file(OpOpen, name, f.inner.OpenRead)
}

// Create implements vfs.FS.
func (f *Faulty) Create(name string) (vfs.File, error) {
	return f.file(OpCreate, name, f.inner.Create)
}

func (f *Faulty) file(op Op, name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	if _, err := f.check(op, name); err != nil {
		return nil, pathError("open", name, err)
	}
	inner, err := open(name)
	if err != nil {
		return nil, err
	}
	return &faultyFile{f: f, name: name, inner: inner}, nil
}

// Rename implements vfs.FS. A fault's path is looked for in the new name.
func (f *Faulty) Rename(from, to string) error {
	if _, err := f.check(OpRename, to); err != nil {
		return pathError("rename", to, err)
	}
	return f.inner.Rename(from, to)
}

// Remove implements vfs.FS.
func (f *Faulty) Remove(name string) error {
	if _, err := f.check(OpRemove, name); err != nil {
		return pathError("remove", name, err)
	}
	return f.inner.Remove(name)
}

// List implements vfs.FS.
func (f *Faulty) List(dir string) ([]string, error) {
	if _, err := f.check(OpList, dir); err != nil {
		return nil, pathError("list", dir, err)
	}
	return f.inner.List(dir)
}

// MkdirAll implements vfs.FS.
func (f *Faulty) MkdirAll(dir string) error {
	if _, err := f.check(OpMkdir, dir); err != nil {
		return pathError("mkdir", dir, err)
	}
	return f.inner.MkdirAll(dir)
}

// FreeBytes implements vfs.FS. Full does not change its result, just like a quota.
func (f *Faulty) FreeBytes(dir string) (int64, error) { return f.inner.FreeBytes(dir) }

// SyncDir implements vfs.FS.
func (f *Faulty) SyncDir(dir string) error {
	if _, err := f.check(OpSyncDir, dir); err != nil {
		return pathError("syncdir", dir, err)
	}
	return f.inner.SyncDir(dir)
}

// Lock implements vfs.FS.
func (f *Faulty) Lock(name string) (io.Closer, error) {
	if _, err := f.check(OpLock, name); err != nil {
		return nil, pathError("lock", name, err)
	}
	return f.inner.Lock(name)
}

type faultyFile struct {
	f     *Faulty
	name  string
	inner vfs.File
}

func (x *faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if _, err := x.f.check(OpRead, x.name); err != nil {
		return 0, pathError("read", x.name, err)
	}
	return x.inner.ReadAt(p, off)
}

func (x *faultyFile) WriteAt(p []byte, off int64) (int, error) {
	short, err := x.f.check(OpWrite, x.name)
	if err == nil && x.f.isFull() {
		size, sizeErr := x.inner.Size()
		if sizeErr != nil {
			return 0, sizeErr
		}
		if room := size - off; room < int64(len(p)) {
			short, err = int(max(room, 0)), syscall.ENOSPC
		}
	}
	if err == nil {
		return x.inner.WriteAt(p, off)
	}
	n := 0
	if short = wholeSectors(short, len(p), off); short > 0 {
		n, _ = x.inner.WriteAt(p[:short], off)
	}
	return n, pathError("write", x.name, err)
}

// wholeSectors returns how many bytes a failed write has written. The write was of size
// bytes at off, and failed after short bytes.
func wholeSectors(short, size int, off int64) int {
	if short = min(short, size); short < size {
		short -= int((off + int64(short)) % sectorBytes)
	}
	return short
}

func (x *faultyFile) Truncate(sizeBytes int64) error {
	if _, err := x.f.check(OpTruncate, x.name); err != nil {
		return pathError("truncate", x.name, err)
	}
	return x.inner.Truncate(sizeBytes)
}

func (x *faultyFile) Sync() error {
	_, err := x.f.check(OpSync, x.name)
	if err == nil {
		return x.inner.Sync()
	}
	if m, ok := x.inner.(*memFile); ok && !errors.Is(err, ErrHalted) {
		m.failSync()
	}
	return pathError("sync", x.name, err)
}

func (x *faultyFile) Size() (int64, error) {
	if _, err := x.f.check(OpSize, x.name); err != nil {
		return 0, pathError("size", x.name, err)
	}
	return x.inner.Size()
}

// Displaced is for vfs.Displaced.
func (x *faultyFile) Displaced() (bool, error) {
	if x.f.displaced.Load() {
		return true, nil
	}
	return vfs.Displaced(x.inner)
}

func (x *faultyFile) Close() error {
	_, err := x.f.check(OpClose, x.name)
	closed := x.inner.Close()
	if err != nil {
		return pathError("close", x.name, err)
	}
	return closed
}
