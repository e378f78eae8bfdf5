package engine

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// What a run does about records on disk. If there are any, it is a checkpoint. That writes their references, and
// moves more records:
//
//   - In step 2 it writes completed records to new result files, and so it does with those in files that are nearly dead.
//   - Before step 5 it syncs these files.
//   - After step 6 the records leave memory (resultset.Mover).
//
// It reads and compresses only after the shard of a piece is unlocked.

// runResults is that part of a run.
type runResults struct {
	cache   *results.Cache
	staged  []stagedEntry
	buffer  []byte // keys and values of staged
	encoded []byte // a reference

	removedFiles bool // in step 7

	// Only of a checkpoint.
	mover          *resultset.Mover
	used           map[uint32]bool // files that its entries refer to
	sparse         map[uint32]bool // files whose records it moves
	tookHurried    bool            // some of them are copied for a better compression
	ended          []shard.Piece
	secrets        [4]uint64
	plannedBytes   int64 // Engine.checkpointBytes at the beginning
	unmovableBytes int64 // of Placement.MovableBytes
}

// stagedEntry is an entry of the current piece that is not written yet.
type stagedEntry struct {
	db                 int
	deadlineMilli      int64
	at, keyEnd, endsAt int         // in buffer
	ref                results.Ref // with only a summary if the record is in memory
}

// mostOrigins limits the records that one checkpoint copies, because each needs about 100 bytes of memory. In a large
// store the limit is an eighth of the keys, or a purge would need hundreds of checkpoints.
const mostOrigins = 1 << 19

func (r *run) mostOrigins() int64 { return max(mostOrigins, r.keysTotal/8) }

// beginResults prepares the run for its first piece.
func (r *run) beginResults() {
	r.walk.Reads = func(file uint32) bool { return r.sparse[file] }
	if !r.checkpoint {
		return
	}
	r.cache = r.e.results.NewCache()
	r.mover = r.e.results.NewMover(results.Small)
	r.secrets = keyhash.Secrets()
	var hurried map[uint32]bool
	if r.cause == CauseHurried {
		hurried = r.e.results.TakeHurried(r.mostOrigins())
	}
	r.used, r.sparse, r.tookHurried = map[uint32]bool{}, r.e.filesToCopy(true, hurried), len(hurried) > 0
	if r.cause == CauseDamage && r.sparse != nil { // other nodes refuse a damaged file, even if no key needs the damaged part
		for _, id := range r.e.results.DamagedFiles() {
			r.sparse[id] = true
		}
	}
	r.plannedBytes = r.e.checkpointBytes()
}

// entry writes an entry of the current piece, or keeps it for writeStaged. The shard is locked.
func (r *run) entry(o *op.Op, v *shard.Value) {
	var ref results.Ref
	switch {
	case v.OnDisk != results.None:
		if ref = r.walk.Ref(); !r.sparse[ref.File] {
			r.writeRef(o, ref) // the writer of a plain snapshot would refuse it (I15)
			return
		}
	case r.checkpoint && r.e.movesResults():
		ref.Summary = r.e.summaryOf(o.Key, v, r.walk.Fence())
	}
	if ref.Kind == results.None {
		if r.checkpoint && len(v.Bytes) >= shard.MovableBytes && !v.Raw && v.IsRecord() {
			r.unmovableBytes += int64(len(v.Bytes))
		}
		r.w.Entry(o)
		return
	}
	at := len(r.buffer)
	r.buffer = append(append(r.buffer, o.Key...), v.Bytes...)
	r.staged = append(r.staged, stagedEntry{o.DB, o.DeadlineMilli, at, at + len(o.Key), len(r.buffer), ref})
}

func (r *run) writeRef(o *op.Op, ref results.Ref) {
	r.encoded = ref.Append(r.encoded[:0])
	o.Type, o.Value = results.EntryType, r.encoded
	r.w.Entry(o)
	if r.checkpoint {
		r.used[ref.File] = true
	}
}

// writeStaged completes the current piece. No lock is held.
func (r *run) writeStaged() error {
	if len(r.staged) > 0 && r.fallsBehind() {
		r.mover.Codec = results.Quick
	}
	for i := range r.staged {
		s := &r.staged[i]
		o := &r.op
		*o = op.Op{Code: op.Put, DB: s.db, DeadlineMilli: s.deadlineMilli, Key: r.buffer[s.at:s.keyEnd], Value: r.buffer[s.keyEnd:s.endsAt]}
		if err := r.move(o, s.ref); err != nil {
			return err
		}
	}
	r.staged, r.buffer = r.staged[:0], r.buffer[:0]
	return nil
}

// move writes a record to a new result file, and its reference to the checkpoint.
func (r *run) move(o *op.Op, from results.Ref) (err error) {
	onDisk := from.File != 0
	if onDisk {
		if int64(len(r.mover.Origins)) >= r.mostOrigins() {
			r.writeRef(o, from)
			return nil
		}
		if o.Value, err = r.cache.Read(from, o.Key); err != nil {
			r.e.results.Report(err)
			r.writeRef(o, from) // the key must stay, and the file may be put back
			return nil
		}
	}
	ref, err := r.mover.Add(&results.Record{DB: o.DB, Key: o.Key, Value: o.Value}, from.Summary, o.DeadlineMilli-r.startT)
	if err != nil {
		return err
	}
	if onDisk {
		r.mover.Origins[ref] = from
	}
	r.writeRef(o, ref)
	return nil
}

var tickRecord = op.Append(nil, &op.Op{Code: op.Tick})

// forFile returns a record of the log for step 4. A load skips a record whose piece contains its effect, and under
// load these are half of the bytes. So a checkpoint has an empty record in its place.
func (r *run) forFile(lsn journal.LSN, payload []byte) []byte {
	if !r.checkpoint || !op.Code(payload[0]).OfKey() || op.Decode(payload, &r.op) != nil || !shard.Contains(r.ended, &r.secrets, r.op.Key, lsn) {
		return payload
	}
	return tickRecord
}

// fallsBehind tells whether records are completed more quickly than the checkpoint moves them. Then it must not
// pause, or memory would grow without limit. It also saves processor time rather than disk space.
func (r *run) fallsBehind() bool {
	return r.checkpoint && r.e.Store.Placement().MovableBytes > r.hurryBytes
}

// finishResults syncs the new result files, so that the checkpoint may name them (I15).
func (r *run) finishResults() error {
	r.step, r.cache = r.finish, nil
	if !r.checkpoint {
		return nil
	}
	if err := r.mover.Finish(); err != nil {
		return err
	}
	known := r.e.results.All()
	maps.DeleteFunc(known, func(id uint32, _ results.Info) bool { return !r.used[id] })
	if len(known) != len(r.used) {
		return fmt.Errorf("keys refer to %d result files, but only %d of them are known", len(r.used), len(known))
	}
	r.w.SetFiles(slices.SortedFunc(maps.Values(known), func(a, b results.Info) int { return cmp.Compare(a.ID, b.ID) }))
	return nil
}

// adopt frees the memory of one block of records. The manifest names the checkpoint.
func (r *run) adopt() error {
	done, err := true, error(nil)
	if r.checkpoint && !r.cancelled.Load() {
		done, err = r.mover.Adopt(r.e.Store)
	}
	if err != nil {
		r.e.opts.Warnf("A new result file cannot be read back: %v. Its records stay in memory, and are written again soon. Check the disk", err)
		r.e.snap.startSoon(CauseReadBack)
	}
	if done || err != nil {
		r.step = r.removeSegments
	}
	return nil
}
