package results

import (
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// If the data directory is removed, only open files can still be read. So the places of Dir.open go to the newest files,
// whose records a backup is most likely to lack. A read takes only a free place, and never closes another file.

// ReplaceIf lets OpenNewest close the files for which replaceable returns true. Call it before the first read.
func (d *Dir) ReplaceIf(replaceable func(id uint32) bool) { d.replaceable = replaceable }

// HasFreePlace tells whether a further file may stay open.
func (d *Dir) HasFreePlace() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.full()
}

// OpenNewest opens those of these files that have the greatest numbers, as many as may stay open. It reports no error,
// because the first read of that file will.
func (d *Dir) OpenNewest(ids []uint32) {
	ids = slices.Sorted(slices.Values(ids))
	for _, id := range slices.Backward(ids) {
		if h := d.acquireOpen(id); h != nil {
			d.release(h)
			continue
		}
		var old uint32 // no file has the number 0
		if !d.HasFreePlace() {
			if old = d.placeFor(id, ids); old == 0 {
				return
			}
		}
		d.openInPlaceOf(old, id)
	}
}

// placeFor returns the open file that gives its place to file id, or 0. That is one that is not wanted, or else the oldest.
// wanted is sorted.
func (d *Dir) placeFor(id uint32, wanted []uint32) uint32 {
	d.mu.Lock()
	open := slices.Sorted(maps.Keys(d.open))
	d.mu.Unlock()
	var unwanted, older []uint32
	for _, other := range open {
		if _, isWanted := slices.BinarySearch(wanted, other); !isWanted {
			unwanted = append(unwanted, other)
		} else if other < id {
			older = append(older, other)
		}
	}
	for _, other := range append(unwanted, older...) {
		if d.replaceable != nil && d.replaceable(other) && d.isAtItsPath(other) {
			return other
		}
	}
	return 0
}

// isAtItsPath tells whether an open file could be opened again. rm -r can remove it before the log, which is when the
// directory counts as gone.
func (d *Dir) isAtItsPath(id uint32) bool {
	h := d.acquireOpen(id)
	if h == nil {
		return false
	}
	defer d.release(h)
	displaced, err := vfs.Displaced(h.File)
	return err == nil && !displaced
}

// openInPlaceOf opens file id, and only then closes file old. With 0, it takes a free place.
func (d *Dir) openInPlaceOf(old, id uint32) {
	h, err := d.newHandle(d.openOnce, id)
	if err != nil {
		return
	}
	defer d.release(h)
	if old != 0 && !d.mayReopen() {
		return
	}
	d.mu.Lock()
	closing := d.open[old]
	delete(d.open, old)
	d.keep(id, h)
	d.mu.Unlock()
	if closing != nil {
		d.release(closing)
	}
}
