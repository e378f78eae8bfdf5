package results

import (
	"errors"
	"io"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// maxCachedBytes limits what ReadCached reads and unpacks, so that it takes some tens of microseconds at most.
const maxCachedBytes = 32 << 10

// ReadCached is Read for a caller that must not wait. It succeeds only for a small record whose file is open, and whose
// block is intact and in the page cache. Otherwise Read gets the record, or the reason why it cannot.
// The value takes the memory of buf, if it fits.
func (d *Dir) ReadCached(buf []byte, ref Ref, key []byte) (value []byte, ok bool) {
	if ref.ValueBytes > maxCachedBytes || ref.Offset == lostOffset {
		return nil, false
	}
	h := d.acquireOpen(ref.File)
	if h == nil {
		return nil, false
	}
	defer d.release(h)
	b := blocks.Get().(*block)
	defer blocks.Put(b)
	if d.readUsual(b, (*cachedFile)(h), ref.Offset) != nil || b.rawBytes() > maxCachedBytes || b.unpack(ref.File, ref.Offset) != nil {
		return nil, false
	}
	value, err := valueIn(b.records, ref, key)
	return append(buf[:0], value...), err == nil
}

// cachedFile ends where the page cache has no more of it.
type cachedFile handle

func (f *cachedFile) ReadAt(p []byte, off int64) (int, error) {
	if len(p) > maxCachedBytes {
		return 0, errors.ErrUnsupported
	}
	n, err := vfs.ReadCached(f.File, p, off)
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}
