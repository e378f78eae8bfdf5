package results

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// DirName is the directory of the result files, below the data directory.
const DirName = "results"

// Name returns the name of result file id in its directory.
func Name(id uint32) string { return fmt.Sprintf("res-%08x.hres", id) }

// ParseName returns the number in the name of a result file.
func ParseName(name string) (id uint32, ok bool) {
	_, err := fmt.Sscanf(name, "res-%08x.hres", &id)
	return id, err == nil && Name(id) == name
}

// Error says why a record cannot be read.
type Error struct {
	ID      uint32
	File    string // below the data directory
	Offset  int64  // of the block; -1 for the whole file
	Reason  string
	Err     error // the cause
	Damaged bool  // the file is missing or not what was written. Otherwise another attempt may succeed
}

// Error implements error.
func (e *Error) Error() string {
	if e.Offset < 0 {
		return fmt.Sprintf("%s: %s", e.File, e.Reason)
	}
	return fmt.Sprintf("%s, offset %d: %s", e.File, e.Offset, e.Reason)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

func errorAt(id uint32, offset int64, err error) error {
	e := &Error{ID: id, File: path.Join(DirName, Name(id)), Offset: offset, Reason: err.Error(), Err: err}
	var file *fs.PathError
	switch {
	case errors.As(err, new(damage)):
		e.Damaged = true
	case errors.Is(err, fs.ErrNotExist):
		e.Offset, e.Reason, e.Damaged = -1, "the file is missing", true
	case errors.As(err, &file):
		e.Reason = file.Err.Error() // clients see the text, and need not know where the data directory is
	}
	return e
}

const (
	// MaxOpenFiles is how many descriptors a Dir takes at most. Two thirds of them stay open between reads.
	MaxOpenFiles = 96
	minOpenFiles = 3
)

// Dir reads the result files of one data directory. It is safe from any goroutine. A read waits for another one only
// if it needs a descriptor, and all are in use.
type Dir struct {
	fs          vfs.FS
	path        string
	descriptors chan struct{} // has an element for each handle
	gone        func() bool   // see KeepOpenWhile. It may be nil
	usualBytes  atomic.Int32  // see readUsual

	replaceable func(id uint32) bool // see ReplaceIf. It may be nil

	mu     sync.Mutex
	open   map[uint32]*handle
	closed bool
}

// handle is an open file. It is closed when it has no users. Dir.open counts as one.
type handle struct {
	vfs.File
	users int
}

// NewDir returns the result files below a data directory. It touches no file.
func NewDir(fsys vfs.FS, dataDir string) *Dir {
	return &Dir{fs: fsys, path: path.Join(dataDir, DirName), open: map[uint32]*handle{}, descriptors: make(chan struct{}, MaxOpenFiles)}
}

// LimitOpenFiles lowers MaxOpenFiles for d. Call it before the first read.
func (d *Dir) LimitOpenFiles(n int) {
	d.descriptors = make(chan struct{}, min(max(n, minOpenFiles), MaxOpenFiles))
}

// KeepOpenWhile makes d close no file after an error while gone returns true, because it could not open the file again.
// Call it before the first read.
func (d *Dir) KeepOpenWhile(gone func() bool) { d.gone = gone }

// mayReopen tells whether a file that is closed now can be opened again.
func (d *Dir) mayReopen() bool { return d.gone == nil || !d.gone() }

// full tells whether no further file may stay open. mu is held.
func (d *Dir) full() bool { return len(d.open) >= cap(d.descriptors)*2/3 }

// Path returns the directory, and PathOf the path of file id.
func (d *Dir) Path() string            { return d.path }
func (d *Dir) PathOf(id uint32) string { return path.Join(d.path, Name(id)) }

// List returns the numbers of the files that exist, ascending.
func (d *Dir) List() (ids []uint32, err error) {
	names, err := d.fs.List(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		if id, ok := ParseName(name); ok {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// acquireOpen returns nil if the file is not open.
func (d *Dir) acquireOpen(id uint32) *handle {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.open[id]
	if h != nil {
		h.users++
	}
	return h
}

func (d *Dir) acquire(id uint32) (*handle, error) {
	h := d.acquireOpen(id)
	if h != nil {
		return h, nil
	}
	h, err := d.newHandle(d.openFile, id)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.keep(id, h)
	return h, nil
}

// newHandle waits for a descriptor, and opens a file. The caller is its only user.
func (d *Dir) newHandle(open func(id uint32) (vfs.File, error), id uint32) (*handle, error) {
	d.descriptors <- struct{}{}
	f, err := open(id)
	if err != nil {
		<-d.descriptors
		return nil, err
	}
	vfs.PrepareCached(f)
	return &handle{f, 1}, nil
}

// keep lets h stay open, if a place is free. mu is held.
func (d *Dir) keep(id uint32, h *handle) {
	if d.open[id] == nil && !d.full() && !d.closed {
		d.open[id] = h
		h.users++
	}
}

// openFile is openOnce, but closes the other files if the process has no descriptor left.
func (d *Dir) openFile(id uint32) (vfs.File, error) {
	f, err := d.openOnce(id)
	if vfs.IsBusy(err) && d.mayReopen() {
		d.forgetAll()
		return d.openOnce(id)
	}
	return f, err
}

// openOnce opens a file and checks its header.
func (d *Dir) openOnce(id uint32) (vfs.File, error) {
	f, err := d.fs.OpenRead(d.PathOf(id))
	if err != nil {
		return nil, err
	}
	var header [fileHeaderBytes]byte
	switch n, failed := f.ReadAt(header[:], 0); {
	case n < len(header) && errors.Is(failed, io.EOF):
		err = errCut
	case n < len(header):
		err = failed
	case !bytes.Equal(header[:], fileHeader(id)):
		err = damage("the header is not that of this result file")
	default:
		return f, nil
	}
	_ = f.Close() // only read from
	return nil, err
}

func (d *Dir) release(h *handle) {
	d.mu.Lock()
	h.users--
	last := h.users == 0
	d.mu.Unlock()
	if last {
		_ = h.Close() // only read from
		<-d.descriptors
	}
}

// forget closes file id as soon as nobody reads it.
func (d *Dir) forget(id uint32) {
	d.mu.Lock()
	h := d.open[id]
	delete(d.open, id)
	d.mu.Unlock()
	if h != nil {
		d.release(h)
	}
}

// forgetFailed closes file id after an error, so that the next read sees a good copy that was put in its place.
func (d *Dir) forgetFailed(id uint32) {
	if d.mayReopen() {
		d.forget(id)
	}
}

// forgetAll closes each file as soon as nobody reads it.
func (d *Dir) forgetAll() {
	d.mu.Lock()
	open := d.open
	d.open = map[uint32]*handle{}
	d.mu.Unlock()
	for _, h := range open {
		d.release(h)
	}
}

// CloseFile closes file id as soon as nobody reads it. A removed file takes disk space until then.
func (d *Dir) CloseFile(id uint32) { d.forget(id) }

// Close closes all files.
func (d *Dir) Close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.forgetAll()
}

// Check tells whether a file exists with the right header and size. It reads no block.
func (d *Dir) Check(file Info) error {
	f, err := d.openFile(file.ID)
	if err != nil {
		return errorAt(file.ID, -1, err)
	}
	defer f.Close() // only read from
	size, err := f.Size()
	if err == nil && size != file.SizeBytes {
		err = damage(fmt.Sprintf("the file has %d bytes instead of %d", size, file.SizeBytes))
	}
	if err != nil {
		return errorAt(file.ID, -1, err)
	}
	return nil
}

// readBlock reads one block into b. ahead may be nil. goesOn says that the caller will also read the blocks after this one.
func (d *Dir) readBlock(b *block, id, offset uint32, ahead *readAhead, goesOn bool) error {
	if offset == lostOffset {
		return errorAt(id, -1, damage("the record is lost, because the log changed it while this file was damaged"))
	}
	h, err := d.acquire(id)
	if err != nil {
		return errorAt(id, -1, err)
	}
	defer d.release(h)
	from := io.ReaderAt(h)
	if ahead != nil {
		ahead.file, from = h, ahead
	}
	if goesOn {
		err = b.read(from, id, offset)
	} else if err = d.readUsual(b, from, offset); err == nil {
		err = b.unpack(id, offset)
	}
	if err != nil {
		d.forgetFailed(id)
		return errorAt(id, int64(offset), err)
	}
	if goesOn {
		h.prefetchAfter(int64(offset), int64(len(b.stored)))
	}
	return nil
}

// prefetchAfter asks for the next part of the file when a block reaches into a new part. The kernel's own read-ahead does not
// fit a reader of hundreds of batches: it fetches megabytes for all of them at about the same moment, and the log's syncs wait.
func (h *handle) prefetchAfter(offset, blockBytes int64) {
	if part := (offset + blockBytes) / aheadBytes; part != offset/aheadBytes {
		vfs.Prefetch(h.File, (part+1)*aheadBytes, aheadBytes)
	}
}

var blocks = sync.Pool{New: func() any { return new(block) }}

// Read returns a copy of the record of key that ref refers to. Its error is an *Error.
func (d *Dir) Read(ref Ref, key []byte) ([]byte, error) {
	b := blocks.Get().(*block)
	defer blocks.Put(b)
	if err := d.readBlock(b, ref.File, ref.Offset, nil, false); err != nil {
		return nil, err
	}
	value, err := d.valueIn(b.records, ref, key)
	return bytes.Clone(value), err
}

// RoomBytes returns the capacity with which the buffer of ReadInto holds any block that ends with this record.
func (r Ref) RoomBytes() int { return int(r.ValueBytes) + besideValueBytes + slackBytes }

// ReadInto is Read without the copy. It unpacks the record's block in buf, or in new memory if buf is too small. So the
// value keeps the whole block in memory.
func (d *Dir) ReadInto(buf []byte, ref Ref, key []byte) ([]byte, error) {
	b := blocks.Get().(*block)
	own := b.records
	defer func() {
		b.records = own // the next user of b must not write to buf
		blocks.Put(b)
	}()
	b.records = buf
	if err := d.readBlock(b, ref.File, ref.Offset, nil, false); err != nil {
		return nil, err
	}
	return d.valueIn(b.records, ref, key)
}

func (d *Dir) valueIn(records []byte, ref Ref, key []byte) ([]byte, error) {
	value, err := valueIn(records, ref, key)
	if err != nil {
		d.forgetFailed(ref.File)
		return nil, errorAt(ref.File, int64(ref.Offset), err)
	}
	return value, nil
}
