package snapshotter

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A checkpoint has the references of the records on disk. A plain snapshot begins with none on disk, but the mover does not
// wait for its end. So it reads those that it meets.

// entries is what a run knows about the entries that it has written.
type entries struct {
	op     op.Op
	unread []unreadEntry

	// Only of a checkpoint.
	used         map[uint32]bool // files that it refers to
	lastUsed     [64]uint32      // some of them, by their low bits. That is quicker than the map
	ended        []shard.Piece
	secrets      [4]uint64
	plannedBytes int64 // space.Disk.CheckpointBytes at the beginning
}

// unreadEntry is an entry of the current piece that waits for its value.
type unreadEntry struct {
	op.Op
	ref results.Ref
}

// entry writes an entry of the current piece, or keeps it for endPiece. The shard is locked.
func (r *run) entry(db int, key []byte, v shard.Value) {
	o := &r.op
	*o = op.Op{Code: op.Put, DB: db, Type: uint8(v.Type), Raw: v.Raw, Key: key, Value: v.Bytes,
		DeadlineMilli: v.DeadlineMilli}
	switch {
	case v.OnDisk == results.None:
		o.TMilli = r.walk.BeganMilli(r.startT)
		if r.rescue != nil && v.IsRecord() {
			o.Value = r.rescue.shorten(key, v.Bytes)
		}
	case r.checkpoint:
		o.Type, o.Value = results.EntryType, r.walk.EncodedRef()
		if file := results.FileOf(o.Value); r.lastUsed[file%64] != file {
			r.lastUsed[file%64], r.used[file] = file, true
		}
	default:
		o.Key = bytes.Clone(key)
		r.unread = append(r.unread, unreadEntry{*o, r.walk.Ref()})
		return
	}
	r.w.Entry(o)
}

// endPiece writes the remaining entries of a piece. No lock is held. Only a snapshot's own end removes result files, so they are still there.
func (r *run) endPiece(piece shard.Piece) (err error) {
	read := r.o.Results.Read
	if r.rescue != nil {
		read = r.rescue.read
	}
	for _, e := range r.unread {
		if e.Value, err = read(e.ref, e.Key); err != nil {
			return err
		}
		r.w.Entry(&e.Op)
	}
	if r.unread = nil; r.checkpoint {
		r.ended = append(r.ended, piece)
		r.o.Disk.SetWalked(r.plannedBytes / max(r.keysTotal, 1) * min(r.w.Keys(), r.keysTotal))
	}
	return nil
}

var tickRecord = op.Append(nil, &op.Op{Code: op.Tick})

// forFile returns what the snapshot holds for a record of the log. A load skips a record whose piece contains its effect, and
// under load these are half of the bytes. So a checkpoint has an empty record in its place.
func (r *run) forFile(lsn journal.LSN, payload []byte) []byte {
	if !r.checkpoint || !op.Code(payload[0]).OfKey() || op.Decode(payload, &r.op) != nil || !shard.Contains(r.ended, &r.secrets, r.op.Key, lsn) {
		return payload
	}
	return tickRecord
}

// listFiles seals the result files, and tells the writer those that a checkpoint refers to (I15). A plain snapshot seals them
// too, so that it can remove the dead ones.
func (r *run) listFiles() error {
	r.step = r.finish
	if err := r.o.Mover.Seal(); err != nil || !r.checkpoint {
		return err
	}
	known := r.o.Results.All()
	maps.DeleteFunc(known, func(id uint32, _ results.Info) bool { return !r.used[id] })
	if len(known) != len(r.used) {
		return fmt.Errorf("keys refer to %d result files, but only %d of them are known", len(r.used), len(known))
	}
	r.w.SetFiles(slices.SortedFunc(maps.Values(known), func(a, b results.Info) int { return cmp.Compare(a.ID, b.ID) }))
	return nil
}
