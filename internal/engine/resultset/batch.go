package resultset

import (
	"math/bits"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Batch writes records to new result files, for a checkpoint or a start. It is for one goroutine.
//
//  1. Add, many times: write a copy of a record.
//  2. Finish: sync the files and their directory.
//  3. Adopt, many times: read a block back. Each key that still has the same bytes gets its reference (I15).
//
// Step 3 compares bytes, so it needs no list of keys, and it is right whatever clients have done meanwhile.
type Batch struct {
	Codec      results.Codec               // of the blocks that end from now on
	Origins    map[results.Ref]results.Ref // old places by new ones, of records from other result files
	Finished   []results.Info
	ValueBytes int64 // added so far

	set     *Set
	open    [lifeClasses]openFile
	created []uint32
	scanner *results.Scanner
	scanned int // files of Finished that were begun
}

// openFile is the file that a class of lifetimes is written to. The zero value is none.
type openFile struct {
	*results.Writer
	records, hurried int64
}

// NewBatch returns a batch that has no files yet.
func (s *Set) NewBatch(codec results.Codec) *Batch {
	return &Batch{Codec: codec, Origins: map[results.Ref]results.Ref{}, set: s}
}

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

// Add does step 1.
func (b *Batch) Add(r *results.Record, s results.Summary, remainingMilli int64) (results.Ref, error) {
	w := &b.open[lifeClass(remainingMilli)]
	if w.Writer != nil && w.Full() {
		if err := b.finishFile(w); err != nil {
			return results.Ref{}, err
		}
	}
	if w.Writer == nil {
		var err error
		if w.Writer, err = b.create(); err != nil {
			return results.Ref{}, err
		}
	}
	b.ValueBytes += int64(len(r.Value))
	if w.records++; b.Codec == results.Quick && remainingMilli >= worthCompressingMilli {
		w.hurried++
	}
	w.Codec = b.Codec
	return w.Add(r, s)
}

func (b *Batch) create() (*results.Writer, error) {
	s := b.set
	if err := s.o.FS.MkdirAll(s.Path()); err != nil {
		return nil, err
	}
	id, err := s.NextID()
	if err != nil {
		return nil, err
	}
	b.created = append(b.created, id)
	f, err := s.o.FS.Create(s.PathOf(id))
	if err != nil {
		return nil, err
	}
	return results.NewWriter(s.o.Budgeted(f), id), nil
}

func (b *Batch) finishFile(w *openFile) error {
	info, err := w.Finish()
	if err == nil {
		b.Finished = append(b.Finished, info)
		if w.hurried > w.records/2 {
			b.set.noteHurried(info.ID, w.records)
		}
	}
	*w = openFile{}
	return err
}

// Finish does step 2.
func (b *Batch) Finish() error {
	for i := range b.open {
		if b.open[i].Writer == nil {
			continue
		}
		if err := b.finishFile(&b.open[i]); err != nil {
			return err
		}
	}
	if len(b.Finished) == 0 {
		return nil
	}
	b.set.Note(b.Finished)
	return b.set.o.FS.SyncDir(b.set.Path())
}

// Adopt does step 3 for one block. After an error, the other records stay where they are.
func (b *Batch) Adopt(store *shard.Store) (done bool, err error) {
	if b.scanner == nil || b.scanner.Done() {
		if b.scanned == len(b.Finished) {
			return true, nil
		}
		b.scanner = b.set.Scan(b.Finished[b.scanned])
		b.scanned++
	}
	return false, b.scanner.Next(func(r *results.Record, ref results.Ref) {
		store.Adopt(shard.Adoption{Record: r, Ref: ref, From: b.Origins[ref]})
	})
}

// Discard removes the files. Neither a key nor a manifest may refer to them.
func (b *Batch) Discard() {
	for i, w := range b.open {
		if w.Writer != nil {
			w.Abandon()
			b.open[i] = openFile{}
		}
	}
	for _, id := range b.created {
		b.set.Forget(id)
		_ = b.set.o.Collect(b.set.PathOf(id)) // it only takes space until the next snapshot or start
	}
}
