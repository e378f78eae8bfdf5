package snapshot

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// batchEntries is the greatest number of entries in one call of Sink.Entries. They fit in
// the processor's cache.
const batchEntries = 512

// Sink receives the content of a snapshot. Arguments are valid only during the call. An
// error stops the load, and Load returns it unchanged.
type Sink interface {
	// Entries gets op.Puts, at most one block at a time. Several goroutines call it at
	// once. Each of them delivers a contiguous range of places, in order.
	Entries(ops []op.Op) error
	// Elements gets an op.Add with more elements of a collection, after all entries. Several
	// goroutines call it at once, but for one key always the same one, in order.
	Elements(o *op.Op) error
	// Taken gets a collection that no piece has, just before the record of its Take, which has this lsn:
	// an op.Put, and then op.Adds with more elements.
	Taken(lsn journal.LSN, o *op.Op) error
	// Pieces gets all pieces in ascending order, after all entries and elements.
	Pieces(p []Piece) error
	// Library gets an op.Library for each library of functions, before the records.
	Library(o *op.Op) error
	// Slots gets the op.Slots of a snapshot that has a map of slots, before the records.
	Slots(o *op.Op) error
	// Record gets the records after the pieces, in order.
	Record(lsn journal.LSN, tMilli int64, o *op.Op) error
}

// LoadOptions configures Load. The zero value is fine.
type LoadOptions struct {
	Workers int // goroutines that read and decode; 0 uses only the caller's
	// Progress gets numbers of bytes. Any worker may call it, but never two at once.
	Progress func(done, total int64)
	// Stopped is called between blocks, in the same way. If it returns true, Load returns
	// ErrStopped.
	Stopped func() bool
}

// Load checks every byte and passes the whole content to s. It may be called again.
func (r *Reader) Load(s Sink, o LoadOptions) error {
	l := &load{r: r, sink: s, options: o}
	l.done = r.info.SizeBytes
	for i := range r.blocks {
		l.done -= blockHeaderBytes + int64(r.blocks[i].storedBytes) // Open has read the rest
	}
	pieces, err := l.each(r.blocks[:r.pieces], (*worker).entriesOf)
	if err != nil {
		return err
	}
	r.ageLists = l.ageLists.Load()
	taken := r.pieces + r.elements
	if _, err := l.each(r.blocks[r.pieces:taken], (*worker).elementsOf); err != nil {
		return err
	}
	w := worker{load: l}
	libraries := taken + r.taken
	l.taken, l.taker = r.blocks[taken:libraries], worker{load: l}
	if int64(len(pieces)) != r.info.Pieces {
		return r.damage(r.info.SizeBytes-footerBytes, damaged(40, "there are %d pieces, not %d", len(pieces), r.info.Pieces))
	}
	if err := s.Pieces(pieces); err != nil {
		return err
	}
	for i := range r.libraries {
		if err := w.library(&r.blocks[libraries+i]); err != nil {
			return err
		}
	}
	return w.slotsAndRecords()
}

// LoadRecords passes only the map of slots and the records to s, and reads no other block.
func (r *Reader) LoadRecords(s Sink) error {
	w := worker{load: &load{r: r, sink: s}}
	return w.slotsAndRecords()
}

func (w *worker) slotsAndRecords() error {
	if err := w.slots(); err != nil {
		return err
	}
	for i := w.r.firstRecords; i < len(w.r.blocks); i++ {
		if err := w.records(&w.r.blocks[i]); err != nil {
			return err
		}
	}
	return nil
}

// load is the state of one call of Load.
type load struct {
	r       *Reader
	sink    Sink
	options LoadOptions
	taken   []block // of the collections that the sink does not have yet
	taker   worker  // reads them, while the buffer of another worker has the records

	ageLists atomic.Int64

	mu     sync.Mutex
	done   int64 // bytes
	failed bool  // a worker failed, so the others can stop
}

// takenBy passes the collection of record lsn to the sink, if there is one. It must not come earlier: a collection
// that was renamed a hundred times would be in memory a hundred times.
func (l *load) takenBy(lsn journal.LSN) error {
	for ; len(l.taken) > 0 && journal.LSN(l.taken[0].begin) == lsn; l.taken = l.taken[1:] {
		if err := l.taker.takenOf(&l.taken[0]); err != nil {
			return err
		}
	}
	return nil
}

// each runs the workers, each on a range of blocks, and joins the pieces that they found. read
// reads a block.
func (l *load) each(blocks []block, read func(w *worker, b *block) error) ([]Piece, error) {
	stretches := split(blocks, max(l.options.Workers, 1))
	workers := make([]worker, len(stretches))
	var wg sync.WaitGroup
	for i := range workers {
		w := &workers[i]
		w.load = l
		if len(workers) == 1 {
			w.run(stretches[i], read)
			break
		}
		wg.Go(func() { w.run(stretches[i], read) })
	}
	wg.Wait()
	var pieces []Piece
	var first error
	for i := range workers {
		if err := workers[i].err; err != nil && (first == nil || first == errOtherFailed) {
			first = err
		}
		pieces = append(pieces, workers[i].pieces...)
	}
	return pieces, first
}

// split divides blocks of one kind into at most n ranges of similar size. The elements of a
// key stay in one range.
func split(blocks []block, n int) [][]block {
	total, size := int64(0), int64(0)
	for i := range blocks {
		total += int64(blocks[i].storedBytes)
	}
	var out [][]block
	from := 0
	for i := range blocks {
		size += int64(blocks[i].storedBytes)
		behind := i + 1
		if behind < len(blocks) && (size < total/int64(n)*int64(len(out)+1) || len(out) == n-1 ||
			blocks[i].kind == kindElements && blocks[i].base == blocks[behind].begin) {
			continue
		}
		out = append(out, blocks[from:behind])
		from = behind
	}
	return out
}

// step adds n bytes to the progress. It returns an error if the load should stop.
func (l *load) step(n int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed {
		return errOtherFailed
	}
	if l.options.Stopped != nil && l.options.Stopped() {
		return ErrStopped
	}
	l.done += n
	if l.options.Progress != nil {
		l.options.Progress(l.done, l.r.info.SizeBytes)
	}
	return nil
}

func (l *load) giveUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = true
}

// worker reads a range of blocks.
type worker struct {
	*load
	buf    []byte
	batch  []op.Op
	pieces []Piece
	t      int64 // of the last record
	err    error
}

func (w *worker) run(blocks []block, read func(w *worker, b *block) error) {
	for i := range blocks {
		if w.err = read(w, &blocks[i]); w.err != nil {
			w.giveUp()
			return
		}
	}
}

// payload reads b and checks that it matches the index.
func (w *worker) payload(b *block) ([]byte, error) {
	raw, err := w.r.read(w.buf, b.at, blockHeaderBytes+int64(b.storedBytes))
	if err != nil {
		return nil, err
	}
	if w.buf = raw; cap(raw) > keepBytes {
		w.buf = nil
	}
	var header [blockHeaderBytes]byte
	b.put(header[:])
	payload := raw[blockHeaderBytes:]
	switch {
	case !bytes.Equal(raw[:blockHeaderBytes], header[:]):
		return nil, w.r.damage(b.at, damaged(0, "block %d does not match the index", b.seq))
	case checksum(payload) != b.payloadCRC:
		return nil, w.r.damage(b.at, damaged(0, "block %d does not match its checksum", b.seq))
	}
	return payload, w.step(int64(len(raw)))
}
