package shard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Export reads some slots of database 0 for another group, while clients use them. It gives a stream of records, each
// after its length in 4 bytes: the keys as a walk finds them, and every later record about a key that the walk has
// passed. Import makes the same keys from it. Only one goroutine may use an Export, and a store has one at a time.
type Export struct {
	slots  slotmap.Range
	walk   *Walk
	frozen atomic.Bool
	onDisk []diskEntry // of the last piece

	mu           sync.Mutex
	tapped       []byte // records that Read has not taken yet
	changedBytes int64  // of all records that were ever in tapped
	fence        int64
	err          error
}

type diskEntry struct {
	key           []byte
	ref           results.Ref
	deadlineMilli int64
}

const (
	exportPieceBytes = 32 << 10
	// mostTappedBytes limits the records that wait for the other group (I12). One more transaction fits, of any size.
	mostTappedBytes = 64 << 20
)

var (
	errExportBehind  = errors.New("clients change these slots more quickly than the other group takes the changes")
	errExportFlushed = errors.New("the keys were flushed")
)

// ExportReadError says that an export could not read a record from its result file.
type ExportReadError struct {
	Slot  uint16
	key   []byte
	cause error
}

func (e *ExportReadError) Error() string {
	return fmt.Sprintf("the record of key %.64q cannot be read: %v", e.key, e.cause)
}
func (e *ExportReadError) Unwrap() error { return e.cause }

// Export begins an export. The caller holds LockAll.
func (tx *Tx) Export(slots slotmap.Range) *Export {
	w := &Walk{store: tx.store, at: placeAt(slots.First, 0), end: placeAt(slots.Last+1, 0), slot: -1}
	w.Reads = func(uint32) bool { return true }
	e := &Export{slots: slots, walk: w}
	for i := range tx.store.shards {
		e.fence = max(e.fence, tx.store.shards[i].fence)
	}
	tx.store.export.Store(e)
	return e
}

// Freeze keeps commands from the slots until Thaw or Close (see Tx.Serves). The caller holds LockAll.
func (e *Export) Freeze() { e.frozen.Store(true) }

// Thaw lets commands use the slots again.
func (e *Export) Thaw() { e.frozen.Store(false) }

// ChangedBytes returns how much the changes of clients have added to the stream, also what Read has not given yet.
func (e *Export) ChangedBytes() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changedBytes
}

// Fence returns a fence that no DEDUP record in the stream exceeds.
func (e *Export) Fence() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fence
}

// Frozen tells whether an export has frozen its slots. It is safe from any goroutine.
func (s *Store) Frozen() bool {
	e := s.export.Load()
	return e != nil && e.frozen.Load()
}

// Freezes is Frozen for one slot.
func (s *Store) Freezes(slot uint16) bool {
	e := s.export.Load()
	return e != nil && e.frozen.Load() && e.slots.Has(int(slot))
}

// Close ends the export, and thaws its slots. The caller holds no lock, unless Read has reported the end.
func (e *Export) Close() {
	e.walk.store.export.CompareAndSwap(e, nil)
	e.walk.Close()
}

// Read appends the next records to stream: all that wait, and about limitBytes of keys. walked is true when all keys are
// in the stream, with all changes up to the call. The caller holds no lock. Read may wait for the disk.
func (e *Export) Read(stream []byte, limitBytes int) (_ []byte, walked bool, err error) {
	w := e.walk
	if len(w.large) == 0 { // a change of a collection must follow all its elements
		e.mu.Lock()
		stream, e.tapped, err = append(stream, e.tapped...), nil, e.err
		e.mu.Unlock()
		if err != nil || w.at == w.end {
			return stream, err == nil, err
		}
	}
	pieceBytes := min(exportPieceBytes, limitBytes)
	for limit := len(stream) + limitBytes; len(stream) < limit && err == nil; {
		if w.Rest(pieceBytes, func(_ int, key []byte, t Type, elements []byte) {
			stream = appendRecord(stream, &op.Op{Code: op.Add, Type: uint8(t), Key: key, Value: elements})
		}) {
			continue
		}
		if p, _ := w.Next(pieceBytes, func(_ int, key []byte, v Value) { stream = e.entry(stream, key, &v) }); p.End == 0 {
			break // the end, or a script is suspended
		}
		stream, err = e.readDisk(stream)
	}
	return stream, false, err
}

func (e *Export) entry(stream, key []byte, v *Value) []byte {
	if v.OnDisk == results.None {
		return appendRecord(stream, &op.Op{Code: op.Put, Type: uint8(v.Type), Raw: v.Raw, Key: key, Value: v.Bytes, DeadlineMilli: v.DeadlineMilli})
	}
	e.onDisk = append(e.onDisk, diskEntry{bytes.Clone(key), e.walk.Ref(), v.DeadlineMilli})
	return stream
}

// readDisk appends the records of the last piece that are on disk (I15).
func (e *Export) readDisk(stream []byte) ([]byte, error) {
	entries := e.onDisk
	e.onDisk = e.onDisk[:0]
	for i := range entries {
		d := &entries[i]
		value, err := e.walk.store.shards[0].source.Read(d.ref, d.key)
		if err != nil {
			return stream, &ExportReadError{Slot: slot.Of(d.key), key: d.key, cause: err}
		}
		stream = appendRecord(stream, &op.Op{Code: op.Put, Key: d.key, Value: value, DeadlineMilli: d.deadlineMilli})
	}
	return stream, nil
}

// Complete tells whether Read has given all changes. The caller holds LockAll.
func (e *Export) Complete() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.tapped) == 0 && e.err == nil
}

// passed tells whether the stream has the key, or would have it if it existed. Its shard is locked.
func (e *Export) passed(key []byte) bool {
	in := int(slot.Of(key))
	return e.slots.Has(in) && placeAt(in, uint64(position(keyhash.Of(key)))) < Place(e.walk.passed.Load())
}

// tap takes the records of a transaction that is about to append them. Their shards are locked.
//
// A Take may have only one of its keys in the stream. So these keys are sent whole, as they are after the transaction.
func (e *Export) tap(tx *Tx) {
	var whole [][]byte
	tx.eachRecord(func(o *op.Op) {
		if o.Code == op.DedupPut && e.slots.Has(int(slot.Of(o.Key))) {
			e.mu.Lock()
			e.fence = max(e.fence, o.Fence)
			e.mu.Unlock()
		}
		switch {
		case o.Code == op.FlushAll, o.Code == op.FlushDB:
			e.fail(errExportFlushed)
		case o.Code == op.Take:
			whole = append(whole, o.Key, o.Value)
		case o.Code.OfKey() && e.passed(o.Key) && !slices.ContainsFunc(whole, func(key []byte) bool { return bytes.Equal(key, o.Key) }):
			e.add(*o)
		}
	})
	for _, key := range whole {
		if e.passed(key) {
			e.addWhole(tx.store, key)
		}
	}
}

func (e *Export) fail(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err, e.tapped = err, nil
}

func (e *Export) add(o op.Op) {
	if o.Code == op.IdempotencyPut || o.Code == op.DedupPut {
		o.Code = op.Put // in the other group's log it is no transition (I13). The fence travels apart, see Fence
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.tapped) > mostTappedBytes {
		e.err, e.tapped = errExportBehind, nil
	}
	if e.err == nil {
		before := len(e.tapped)
		e.tapped = appendRecord(e.tapped, &o)
		e.changedBytes += int64(len(e.tapped) - before)
	}
}

func (e *Export) addWhole(s *Store, key []byte) {
	k := MakeKey(key)
	var at cell
	ks := s.shardOf(k.Slot).dbs[0].ks.Load()
	if ks == nil || !ks.lookup(&k, &at) {
		e.add(op.Op{Code: op.Delete, Key: key})
		return
	}
	x := ks.parse(at.e)
	v := x.asValue()
	if v.OnDisk != results.None { // a long script has put it there
		e.fail(errExportBehind)
		return
	}
	if v.Type != String {
		var c coll.Collection
		var elements op.Elements
		ks.openElements(&x, &c)
		c.AppendTo(&elements)
		v.Bytes = elements.Bytes
	}
	e.add(op.Op{Code: op.Put, Type: uint8(v.Type), Raw: v.Raw, Key: key, Value: v.Bytes, DeadlineMilli: v.DeadlineMilli})
}

// eachRecord visits the records that tx has gathered, in their order.
func (tx *Tx) eachRecord(visit func(o *op.Op)) {
	for rest := tx.earlier; len(rest) > 0; {
		var o op.Op
		n := 4 + int(binary.LittleEndian.Uint32(rest))
		_ = op.Decode(rest[4:n], &o) // appendRecord has written it
		visit(&o)
		rest = rest[n:]
	}
	if tx.op.Code != 0 {
		visit(&tx.op)
	}
}
