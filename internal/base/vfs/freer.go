//go:build unix

package vfs

import (
	"cmp"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
)

const (
	// freeStepBytes is how much of a file one step frees. Each cut is at a multiple of it. A cut inside a folio of the page
	// cache zeroes the rest of that folio, which a splice may still have in flight after its reader has closed the file.
	freeStepBytes = 4 << 20
	freeStepRest  = 15 * time.Millisecond
	// leaseWaitSteps is how long a file waits after its removal, and after a refused lease: at least a second. A process
	// may have looked up the name just before the removal, and a lease does not see it until its open has ended.
	leaseWaitSteps = int(time.Second/freeStepRest) + 2
	// mostQueuedBytes takes at least a quarter of an hour to free. A longer queue means that the steps do not keep up.
	mostQueuedBytes = 256 << 30
)

// Freer is the machine's file system with a Remove that frees large files in steps. If a gigabyte is freed at once, every
// sync on that disk may have to wait for it. The name still goes at once.
//
// It never shortens a file that has another name, or that anybody else has open or mapped. The tools of all releases
// rely on that, because a backup goes on reading files that the server has removed.
type Freer struct {
	FS
	mostFiles     int
	reservedBytes func() int64

	comingBytes atomic.Int64 // of the queued files that no reader is known to hold
	worker      sync.WaitGroup

	mu      sync.Mutex // held while a file is queued, cut or closed
	queue   []*removedFile
	working bool // the worker runs
	closed  bool
}

// removedFile is an open file without a name. Closing it frees all that is left, unless a reader holds it.
type removedFile struct {
	file      *os.File
	dir       string
	sizeBytes int64
	waitSteps int
	hasReader bool // at the last attempt to cut it
	draining  bool // it does not wait for its readers
}

// NewFreer keeps at most mostFiles open. reservedBytes returns how much of the free space the store needs. The Freer
// closes its files unless there is plenty of space beyond that.
func NewFreer(machine FS, mostFiles int, reservedBytes func() int64) *Freer {
	return &Freer{FS: machine, mostFiles: mostFiles, reservedBytes: reservedBytes}
}

// Remove implements FS.
func (f *Freer) Remove(name string) error {
	file, sizeBytes := openToCut(name)
	if file == nil {
		return f.FS.Remove(name)
	}
	r := &removedFile{file: file, dir: path.Dir(name), sizeBytes: sizeBytes, waitSteps: leaseWaitSteps}
	f.mu.Lock()
	defer f.unlock()
	// Only the worker asks for reservedBytes, because the caller may hold a lock that the answer needs.
	if err := f.FS.Remove(name); err != nil || f.closed || hasName(file) || !f.plentiful(r.dir, 0) {
		r.close()
		return err
	}
	// Without this sync, a power cut could bring a shortened file back under its name.
	if err := f.SyncDir(r.dir); err != nil {
		r.close()
		return err
	}
	f.enqueue(r)
	return nil
}

// FreeBytes implements FS. It counts the queue as free, so that the queue causes no warning and no refused save.
func (f *Freer) FreeBytes(dir string) (int64, error) {
	freeBytes, err := f.FS.FreeBytes(dir)
	return freeBytes + f.comingBytes.Load(), err
}

// Drain returns a function that tells whether all files that are queued now have been closed. These files are still freed
// in steps, but no longer wait for their readers.
func (f *Freer) Drain() (drained func() bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.queue {
		r.draining = true
	}
	return func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return !slices.ContainsFunc(f.queue, func(r *removedFile) bool { return r.draining })
	}
}

// Close closes all queued files. From now on, Remove frees each file at once.
func (f *Freer) Close() {
	f.mu.Lock()
	f.closed = true
	f.dropAll(func(*removedFile) bool { return true })
	f.unlock()
	f.worker.Wait()
}

// enqueue makes space in a full queue by closing the smallest files, which stall the disk least.
func (f *Freer) enqueue(r *removedFile) {
	f.queue = append(f.queue, r)
	for len(f.queue) > 1 && f.overfull(r.dir) {
		f.drop(slices.MinFunc(f.queue, func(a, b *removedFile) int { return cmp.Compare(a.sizeBytes, b.sizeBytes) }))
	}
	if f.working {
		return
	}
	f.working = true
	f.worker.Go(func() {
		for f.step(f.reservedBytes()) {
			time.Sleep(freeStepRest)
		}
	})
}

// overfull is also true if the queue is larger than the free space. A load can remove files faster than the steps free them.
// The queue would then grow until the disk is nearly full, and all of it would be closed in one long stall.
func (f *Freer) overfull(dir string) bool {
	queuedBytes := int64(0)
	for _, r := range f.queue {
		queuedBytes += r.sizeBytes
	}
	freeBytes, err := f.FS.FreeBytes(dir)
	return len(f.queue) > f.mostFiles || queuedBytes > mostQueuedBytes || err != nil || queuedBytes > freeBytes
}

// step frees a piece of the oldest file that may be cut. It returns false when the queue is empty.
func (f *Freer) step(reservedBytes int64) bool {
	f.mu.Lock()
	defer f.unlock()
	f.dropOnFullDisks(reservedBytes)
	var due []*removedFile
	for _, r := range f.queue {
		r.waitSteps--
		if r.waitSteps <= 0 {
			due = append(due, r)
		}
	}
	for _, r := range due {
		if !r.cut() {
			f.drop(r)
		}
		if !r.hasReader {
			break
		}
	}
	f.working = len(f.queue) > 0
	return f.working
}

// dropOnFullDisks measures each directory once. They may be on different disks.
func (f *Freer) dropOnFullDisks(reservedBytes int64) {
	full := map[string]bool{}
	f.dropAll(func(r *removedFile) bool {
		if _, known := full[r.dir]; !known {
			full[r.dir] = !f.plentiful(r.dir, reservedBytes)
		}
		return full[r.dir]
	})
}

func (f *Freer) plentiful(dir string, reservedBytes int64) bool {
	freeBytes, err := f.FS.FreeBytes(dir)
	return err == nil && freeBytes-reservedBytes >= budget.PlentyBytes
}

func (f *Freer) drop(r *removedFile) {
	f.dropAll(func(other *removedFile) bool { return other == r })
}

func (f *Freer) dropAll(matches func(*removedFile) bool) {
	f.queue = slices.DeleteFunc(f.queue, func(r *removedFile) bool {
		if !matches(r) {
			return false
		}
		f.comingBytes.Store(0) // until unlock, or FreeBytes would count the file twice
		r.close()
		return true
	})
}

// unlock releases mu after the queue has changed.
func (f *Freer) unlock() {
	comingBytes := int64(0)
	for _, r := range f.queue {
		if !r.hasReader {
			comingBytes += r.sizeBytes
		}
	}
	f.comingBytes.Store(comingBytes)
	f.mu.Unlock()
}

// cut frees the last piece of the file, and tells whether it must stay in the queue. A file with a reader stays, because
// otherwise the reader's close would free it at once. After an error, closing the file is all that is left to do.
func (r *removedFile) cut() (stays bool) {
	toBytes := (r.sizeBytes - 1) / freeStepBytes * freeStepBytes
	err := cutIfUnshared(r.file, toBytes)
	r.hasReader = IsBusy(err)
	if r.hasReader {
		r.waitSteps = leaseWaitSteps
		return !r.draining
	}
	r.sizeBytes = toBytes
	return err == nil && toBytes > 0
}

func (r *removedFile) close() { _ = r.file.Close() } // nothing was written
