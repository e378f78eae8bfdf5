package resultset

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Appender writes records to result files, batch by batch. It is for one goroutine at a time. A batch has these steps:
//
//  0. Begin: look whether the files are still there.
//  1. Add, many times: write a copy of a record.
//  2. Sync: sync the files, and the directory if one is new.
//  3. Adopt, many times: read a block back. Each key that still has the same bytes gets its reference (I15).
//  4. End, also after an error.
//
// Step 3 compares bytes, so it is right whatever clients have done meanwhile. A file gets many batches, because reads can
// keep only some dozens of files open. It never changes after Seal, and no checkpoint may name it before.
type Appender struct {
	set      *Set
	unsealed []*openFile
	current  [lifeClasses]*openFile // those that get more records
	created  bool                   // the directory has a name that is not synced
	block    []shard.Adoption
	packer   results.Packer
}

// openFile is a file that is not sealed.
type openFile struct {
	file     vfs.File
	writer   *results.Writer
	verified results.Info // the part that was read back. Keys refer to no other
	torn     bool         // more may follow that part
	records  int64
	hurried  int64 // of these, see hurried.go

	// Of the present batch.
	refs    []results.Ref
	origins []results.Ref // where these records are now. Empty if they are in memory
	adopted int
	scanner *results.Scanner
}

// NewAppender returns an appender that has no files yet.
func (s *Set) NewAppender() *Appender { return &Appender{set: s} }

// Records that expire at about the same time share a file, so that most files are removed without copying. Each of the
// first classes lives four times as long as the one before: up to 4 minutes, 17 minutes, and so on to 19 hours. After that
// each day has a class, because a purge copies every file that is partly expired.
const (
	shortClasses = 5
	shortMilli   = 1 << (18 + 2*(shortClasses-1))
	dayMilli     = 24 * 3600 * 1000
	lifeClasses  = shortClasses + 31
)

func lifeClass(remainingMilli int64) int {
	if remainingMilli < shortMilli {
		return (bits.Len64(uint64(max(remainingMilli, 0))>>18) + 1) / 2
	}
	return int(min(shortClasses+(remainingMilli-shortMilli)/dayMilli, lifeClasses-1))
}

// Begin does step 0. If somebody has removed a file, writes and reads would go on through its descriptors, and nothing would
// fail before the next start. Such a file gets no more records, and is Displaced.
func (a *Appender) Begin() {
	for class, f := range a.current {
		if e := (*results.Error)(nil); f != nil && errors.As(a.set.Check(f.verified), &e) && e.Damaged {
			a.set.Report(e)
			a.set.noteDisplaced(f.verified.ID)
			a.current[class] = nil
		}
	}
}

// Add does step 1. r has its value. The records of a batch come all from memory, or all from files.
func (a *Appender) Add(r *shard.Picked, remainingMilli int64, codec results.Codec) (err error) {
	class := lifeClass(remainingMilli)
	f := a.current[class]
	if f == nil {
		if f, err = a.create(); err != nil {
			return err
		}
		a.current[class] = f
	}
	if f.records++; codec == results.Quick && remainingMilli >= worthCompressingMilli {
		f.hurried++
	}
	f.writer.Codec, f.torn = codec, true
	ref, err := f.writer.Add(&r.Record, r.Ref.Summary)
	if f.refs = append(f.refs, ref); r.Ref.File != 0 {
		f.origins = append(f.origins, r.Ref)
	}
	if f.writer.Full() {
		a.current[class] = nil
	}
	return err
}

func (a *Appender) create() (*openFile, error) {
	s := a.set
	if err := s.o.FS.MkdirAll(s.Path()); err != nil {
		return nil, err
	}
	id, err := s.NextID()
	if err != nil {
		return nil, err
	}
	s.setUnsealed(id, true) // before the file exists, or it could be taken for garbage
	file, err := s.o.FS.Create(s.PathOf(id))
	if err != nil {
		s.setUnsealed(id, false)
		return nil, err
	}
	f := &openFile{file: file, writer: results.NewWriter(s.o.Budgeted(file), id), verified: results.Info{ID: id}}
	f.writer.Packer = &a.packer
	a.unsealed, a.created = append(a.unsealed, f), true
	return f, nil
}

// Sync does step 2.
func (a *Appender) Sync() error {
	for _, f := range a.unsealed {
		if len(f.refs) == 0 {
			continue
		}
		written, err := f.writer.Sync()
		if err != nil {
			return err
		}
		f.scanner = a.set.ScanFrom(written, f.verified.SizeBytes)
	}
	if !a.created {
		return nil
	}
	a.set.KeepNewestOpen() // before a key depends on a new file
	a.created = false      // after an error, End removes the new files
	return a.set.o.FS.SyncDir(a.set.Path())
}

// Adopt does step 3 for one block. After an error, the other records stay where they are.
func (a *Appender) Adopt(store *shard.Store) (done bool, err error) {
	i := slices.IndexFunc(a.unsealed, func(f *openFile) bool { return f.adopted < len(f.refs) })
	if i < 0 {
		return true, nil
	}
	f := a.unsealed[i]
	if err := a.readBack(f); err != nil {
		return false, fmt.Errorf("a new result file cannot be read back: %w", err)
	}
	for i := range a.block {
		f.verified.ValueBytes += int64(len(a.block[i].Value))
	}
	f.verified.SizeBytes, f.torn = f.scanner.ReadBytes(), !f.scanner.Done()
	f.adopted += len(a.block)
	a.set.noteVerified(f.verified, f.hurried > f.records/2)
	store.Adopt(a.block)
	return false, nil
}

// readBack reads the next block of f into a.block. Only to unpack it shows a wrong encoder. A reference has the checksum that
// the value had before, so this needs no second copy of the records.
func (a *Appender) readBack(f *openFile) error {
	a.block = a.block[:0]
	err := f.scanner.Next(func(r *results.Record, ref results.Ref) {
		a.block = append(a.block, shard.Adoption{Record: *r, Ref: ref})
	})
	if err != nil {
		return err
	}
	for i := range a.block {
		at := f.adopted + i
		if at == len(f.refs) || a.block[i].Ref != f.refs[at] {
			return fmt.Errorf("%s has other records than were written", results.Name(f.verified.ID))
		}
		if len(f.origins) > 0 {
			a.block[i].From = f.origins[at]
		}
	}
	return nil
}

// End does step 4. It seals the files that are full, or in which the batch has failed. If that fails, Seal tries again.
func (a *Appender) End() {
	for _, f := range a.unsealed {
		f.refs, f.origins, f.adopted, f.scanner = f.refs[:0], nil, 0, nil
	}
	for class, f := range a.current {
		if f != nil && f.torn {
			a.current[class] = nil
		}
	}
	clear(a.block[:cap(a.block)])
	_ = a.sealRetired()
}

// Seal ends all files. No batch may be running.
func (a *Appender) Seal() error {
	clear(a.current[:])
	return a.sealRetired()
}

// sealRetired seals the files that get no more records.
func (a *Appender) sealRetired() (err error) {
	a.unsealed = slices.DeleteFunc(a.unsealed, func(f *openFile) bool {
		if slices.Contains(a.current[:], f) {
			return false
		}
		failed := a.seal(f)
		err = cmp.Or(err, failed)
		return failed == nil
	})
	a.set.KeepNewestOpen() // sealed files, and those whose records were copied, can give up their places
	return err
}

// seal cuts off what a failed batch has left, because a checkpoint lists the size of a file. The part that stays was
// synced before the failure, so this is no retry of a failed sync (I8).
func (a *Appender) seal(f *openFile) error {
	s, id := a.set, f.verified.ID
	if f.torn && f.verified.ValueBytes > 0 {
		if err := f.file.Truncate(f.verified.SizeBytes); err != nil {
			return err
		}
		if err := f.file.Sync(); err != nil {
			return err
		}
	}
	_ = f.file.Close() // all that counts is synced
	if s.setUnsealed(id, false); f.verified.ValueBytes == 0 {
		_ = s.o.Collect(s.PathOf(id)) // it only takes space until the next snapshot or start
	}
	return nil
}

// Close closes the files that Seal could not end. No checkpoint names them, so the next start removes them.
func (a *Appender) Close() {
	for _, f := range a.unsealed {
		_ = f.file.Close()
	}
	*a = Appender{set: a.set}
}
