package mover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Plan is what a pass is for.
type Plan struct {
	Checkpoint  bool  // otherwise no record is on disk, and the pass only hands each entry on
	TakeHurried bool  // it copies files for a better compression
	CopyDamaged bool  // other nodes refuse a damaged file, even if no key needs the damaged part
	HurryBytes  int64 // see FallsBehind
	KeysTotal   int64 // an estimate
	StartMilli  int64
}

// Pass writes the entries of one snapshot. In a checkpoint it writes references in place of completed records, and moves
// these records. One goroutine at a time uses it:
//
//  1. Entry for each key of a piece, and then EndPiece. Only EndPiece reads and compresses, when the shard is unlocked.
//  2. Finish syncs the new result files.
//  3. Adopt frees the memory of the records. Or else Discard removes the files.
type Pass struct {
	TookHurried    bool  // it copies files for a better compression
	UnmovableBytes int64 // of Placement.MovableBytes, which it had to leave in memory

	m    *Mover
	plan Plan
	walk *shard.Walk
	w    *snapshot.Writer

	staged  []stagedEntry
	buffer  []byte // keys and values of staged
	encoded []byte // a reference
	op      op.Op

	// Only of a checkpoint.
	cache        *results.Cache
	files        *resultset.Batch
	used         map[uint32]bool // files that its entries refer to
	copied       map[uint32]bool // files whose records it moves
	ended        []shard.Piece
	secrets      [4]uint64
	plannedBytes int64 // space.Disk.CheckpointBytes at the beginning
	lost         []Lost
	lostBytes    int64
}

// stagedEntry is an entry of the current piece that is not written yet.
type stagedEntry struct {
	db                 int
	deadlineMilli      int64
	at, keyEnd, endsAt int         // in buffer
	ref                results.Ref // with only a summary if the record is in memory
}

// mostOrigins limits the records that one pass copies, because each needs about 100 bytes of memory. In a large
// store the limit is an eighth of the keys, or a purge would need hundreds of checkpoints.
func (p *Pass) mostOrigins() int64 { return max(1<<19, p.plan.KeysTotal/8) }

// Begin returns the pass that writes the entries of walk to w. End must follow.
func (m *Mover) Begin(walk *shard.Walk, w *snapshot.Writer, plan Plan) *Pass {
	p, set := &Pass{m: m, plan: plan, walk: walk, w: w}, m.o.Results
	walk.Reads = func(file uint32) bool { return p.copied[file] }
	if !plan.Checkpoint {
		return p
	}
	p.cache, p.files, p.secrets = set.NewCache(), set.NewBatch(results.Small), keyhash.Secrets()
	var hurried map[uint32]bool
	if plan.TakeHurried {
		hurried = set.TakeHurried(p.mostOrigins())
	}
	p.used, p.copied, p.TookHurried = map[uint32]bool{}, m.filesToCopy(true, hurried), len(hurried) > 0
	if plan.CopyDamaged && p.copied != nil {
		for _, id := range set.DamagedFiles() {
			p.copied[id] = true
		}
	}
	p.plannedBytes = m.o.Disk.CheckpointBytes()
	return p
}

// Entry writes an entry of the current piece, or keeps it for EndPiece. The shard is locked.
func (p *Pass) Entry(o *op.Op, v *shard.Value) {
	var ref results.Ref
	switch {
	case v.OnDisk != results.None:
		if ref = p.walk.Ref(); !p.copied[ref.File] {
			p.writeRef(o, ref) // the writer of a plain snapshot would refuse it (I15)
			return
		}
	case p.plan.Checkpoint && p.m.o.Moves:
		ref.Summary = p.m.SummaryOf(o.Key, v, p.walk.Fence())
	}
	if ref.Kind == results.None {
		if p.plan.Checkpoint && len(v.Bytes) >= shard.MovableBytes && !v.Raw && v.IsRecord() {
			p.UnmovableBytes += int64(len(v.Bytes))
		}
		p.w.Entry(o)
		return
	}
	at := len(p.buffer)
	p.buffer = append(append(p.buffer, o.Key...), v.Bytes...)
	p.staged = append(p.staged, stagedEntry{o.DB, o.DeadlineMilli, at, at + len(o.Key), len(p.buffer), ref})
}

func (p *Pass) writeRef(o *op.Op, ref results.Ref) {
	p.encoded = ref.Append(p.encoded[:0])
	o.Type, o.Value = results.EntryType, p.encoded
	p.w.Entry(o)
	if p.plan.Checkpoint {
		p.used[ref.File] = true
	}
}

// EndPiece writes the remaining entries of a piece. No lock is held.
func (p *Pass) EndPiece(piece shard.Piece) error {
	if len(p.staged) > 0 && p.FallsBehind() {
		p.files.Codec = results.Quick
	}
	for i := range p.staged {
		s := &p.staged[i]
		p.op = op.Op{Code: op.Put, DB: s.db, DeadlineMilli: s.deadlineMilli, Key: p.buffer[s.at:s.keyEnd], Value: p.buffer[s.keyEnd:s.endsAt]}
		if err := p.move(&p.op, s.ref); err != nil {
			return err
		}
	}
	if p.staged, p.buffer = p.staged[:0], p.buffer[:0]; p.plan.Checkpoint {
		p.ended = append(p.ended, piece)
		p.m.o.Disk.SetWalked(p.plannedBytes / max(p.plan.KeysTotal, 1) * min(p.w.Keys(), p.plan.KeysTotal))
	}
	return nil
}

// move writes a record to a new result file, and its reference to the checkpoint.
func (p *Pass) move(o *op.Op, from results.Ref) (err error) {
	onDisk := from.File != 0
	if onDisk {
		if int64(len(p.files.Origins)) >= p.mostOrigins() {
			p.writeRef(o, from)
			return nil
		}
		if o.Value, err = p.cache.Read(from, o.Key); err != nil {
			p.m.o.Results.Report(err)
			p.noteLost(o, from)
			p.writeRef(o, from) // the key must stay, and the file may be put back
			return nil
		}
	}
	ref, err := p.files.Add(&results.Record{DB: o.DB, Key: o.Key, Value: o.Value}, from.Summary, o.DeadlineMilli-p.plan.StartMilli)
	if err != nil {
		return err
	}
	if onDisk {
		p.files.Origins[ref] = from
	}
	p.writeRef(o, ref)
	return nil
}

var tickRecord = op.Append(nil, &op.Op{Code: op.Tick})

// ForFile returns what the snapshot holds for a record of the log. A load skips a record whose piece contains its effect, and
// under load these are half of the bytes. So a checkpoint has an empty record in its place.
func (p *Pass) ForFile(lsn journal.LSN, payload []byte) []byte {
	if !p.plan.Checkpoint || !op.Code(payload[0]).OfKey() || op.Decode(payload, &p.op) != nil || !shard.Contains(p.ended, &p.secrets, p.op.Key, lsn) {
		return payload
	}
	return tickRecord
}

// FallsBehind tells whether records are completed more quickly than the pass moves them. Then it must not
// pause, or memory would grow without limit. It also saves processor time rather than disk space.
func (p *Pass) FallsBehind() bool {
	return p.plan.Checkpoint && p.m.o.Store.Placement().MovableBytes > p.plan.HurryBytes
}

// Finish syncs the new result files, and tells the writer all files that the checkpoint refers to (I15).
func (p *Pass) Finish() error {
	if p.cache = nil; !p.plan.Checkpoint {
		return nil
	}
	if err := p.files.Finish(); err != nil {
		return err
	}
	p.m.setLost(p.lost)
	known := p.m.o.Results.All()
	maps.DeleteFunc(known, func(id uint32, _ results.Info) bool { return !p.used[id] })
	if len(known) != len(p.used) {
		return fmt.Errorf("keys refer to %d result files, but only %d of them are known", len(p.used), len(known))
	}
	p.w.SetFiles(slices.SortedFunc(maps.Values(known), func(a, b results.Info) int { return cmp.Compare(a.ID, b.ID) }))
	return nil
}

// Adopt frees the memory of one block of records. After an error, the other records stay where they are.
func (p *Pass) Adopt() (done bool, err error) {
	if !p.plan.Checkpoint {
		return true, nil
	}
	return p.files.Adopt(p.m.o.Store)
}

// Discard removes the new result files. No manifest may name the checkpoint.
func (p *Pass) Discard() {
	if p.plan.Checkpoint {
		p.files.Discard()
	}
}

// End says that the snapshot has ended, successful or not.
func (p *Pass) End() { p.m.o.Disk.SetWalked(0) }
