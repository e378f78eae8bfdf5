package snapshotter

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/engine/mover"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/engine/throttle"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A snapshot, step by step. Each call of once does one step:
//
//   0. move, many times, and only in a checkpoint: help the mover until it has done a mover.Round.
//   1. create: create a file with a temporary name.
//   2. piece, many times: write the entries of a range of places, under their shard's lock. A piece is marked with the
//    last LSN of that moment. Large collections have only their first element in the piece. The others follow it, and
//    are read from a view without a lock. So are collections that a Take gave to a key that was written before.
//    The libraries of functions and the map of slots follow the last piece.
//   3. syncLog: sync the log up to X, the LSN of the last piece. So a snapshot never contains anything that a crash can
//    still undo (I5).
//   4. records: copy the records from the first piece's LSN to X from the log. Now the file is the store at X.
//   5. finish: seal the result files, write index and footer, and sync the file. Only then rename it, and sync the directory.
//   6. publish: the manifest names the snapshot (publish.go). If anything fails before this moment, the store on disk is
//    unchanged.
//   7. Remove files that are no longer needed.
//
// If it is a checkpoint, and somebody needs one file with everything, a conversion follows (convert.go).

// pieceBytes is about how much a piece holds. It decides how long a shard's lock is held:
// 50 to 150 µs for small entries that are not in the processor's cache (about 250 ns
// each). With smaller pieces, the slots of a store with ten million keys would have to be
// split, which would double the time.
const pieceBytes = 32 << 10

// inlinePieceBytes is the same for simulations. There a few keys must be many pieces,
// with commands between them.
const inlinePieceBytes = 256

// inlineRecords is how many records one step of a simulation copies. Otherwise one step
// copies all of them, because each step must find its place in the log again.
const inlineRecords = 16

// run is a snapshot that is being made. One goroutine at a time steps it.
type run struct {
	plan
	entries
	s         *Scheduler
	o         *Options
	number    int64 // 0 beside a conversion
	automatic bool
	keysTotal int64
	startT    int64
	startNano int64

	logBytes      int64        // of the log after the snapshot before it
	purgesAtBegin int64        // see LastSave
	logFrom       journal.LSN  // where that log begins
	round         *mover.Round // during step 0
	removedFiles  bool         // result files, in step 7
	rescue        *rescue      // nil unless it writes a rescue file

	cancelled    atomic.Bool
	keysDone     atomic.Int64
	maxPauseNano atomic.Int64

	over      chan struct{}       // closed at the end
	step      func() error        // the next step; nil when the snapshot is done
	published bool                // the manifest names it
	ref       datadir.SnapshotRef // as it does so
	throttle  throttle.Throttle

	id         uint64
	release    func() // of the hold on its file
	name       string // current name of the file
	file       vfs.File
	w          *snapshot.Writer
	walk       *shard.Walk
	lockNano   int64 // when the current piece got its shard's lock
	tail       storelog.Tail
	first      journal.LSN // LSN of the first piece; 0 before that piece, or if it has none
	loggedNano int64       // when logProgress wrote last
	copied     journal.LSN // last record copied to the file
	last       journal.LSN // X
	lastT      int64
	markT      int64 // of the last mark up to X. A later one could expire keys that records after X change
	fence      int64 // greatest fence of the store, read after the last piece
	pieces     int64
	info       snapshot.Info
	ends       replica.Meta // the entry with record X, in a cluster
	needed     journal.LSN  // the first record of the log that is not in the snapshot
}

func newRun(s *Scheduler, p plan, automatic bool, rescue *rescue) *run {
	o := &s.o
	r := &run{plan: p, s: s, o: o, automatic: automatic, rescue: rescue, over: make(chan struct{}), release: func() {},
		startT: o.Clock.NowMilli(), startNano: o.Clock.MonoNano(), purgesAtBegin: o.Store.PurgeRequests()}
	for db := range o.Store.Databases() {
		r.keysTotal += o.Store.DBStats(db).Keys
	}
	if !o.Inline {
		r.throttle = throttleFor(p.cause, o.Clock, o.Mover.SeesStorm)
	}
	r.step = r.begin
	if rescue != nil {
		r.step = r.writeRescue
	} else if p.cause == cause.Save {
		r.step = r.saveOrRescue
	}
	return r
}

// throttleFor decides how a snapshot pauses. If nobody waits for the snapshot, it pauses longer during a storm of retries.
func throttleFor(why cause.Cause, c *clock.Clock, storm func() bool) throttle.Throttle {
	switch why {
	case cause.Shutdown:
		return throttle.Throttle{}
	case cause.Growth, cause.Expired:
		return throttle.New(c).Yielding(storm)
	default:
		return throttle.New(c)
	}
}

// toEnd does all steps.
func (r *run) toEnd() {
	for !r.once() {
		r.pace()
	}
	if r.cause == cause.Expired && r.removedFiles {
		debug.FreeOSMemory() // the copies before it have left garbage, and a quiet server has no reason to collect that
	}
}

// paceRecords is how many records are copied between two readings of the clock.
const paceRecords = 256

// pace stops to pause when the log has grown much, because a checkpoint must copy that part.
func (r *run) pace() {
	r.throttle.Rest(func() bool {
		return r.cancelled.Load() || r.checkpoint && r.o.Journal.BytesFrom(r.logFrom)-r.logBytes > r.hurryBytes
	})
}

// once does one step and tells whether it was the last.
func (r *run) once() (done bool) {
	if r.cancelled.Load() && !r.published {
		r.end(ErrCancelled)
		return true
	}
	if err := r.step(); err != nil {
		r.end(err)
		return true
	}
	if r.step == nil {
		r.end(nil)
		return true
	}
	return false
}

func (r *run) begin() error {
	o := r.o
	if err := o.CheckDir(); err != nil {
		return err
	}
	if saved := r.s.Saved; saved.SizeBytes() > 0 {
		saved.Yield(o.Disk.Budget().Grant(budget.Checkpoint) < o.Disk.CheckpointBytes())
	}
	if !r.checkpoint {
		return r.create()
	}
	r.round, r.step = o.Mover.NewRound(r.cause == cause.Damage), r.move
	return nil
}

// move does step 0.
func (r *run) move() error {
	done, err := r.round.Step()
	if done {
		r.round, r.step = nil, r.create
	}
	return err
}

// create does step 1.
func (r *run) create() error {
	o := r.o
	o.Dir.Lock()
	defer o.Dir.Unlock()
	id, err := o.Dir.NewSnapshotID()
	if err != nil {
		return err
	}
	r.id, r.release = id, hold(o.Dir, "it is being written", id)
	r.name = o.Dir.Path(datadir.SnapshotDir, r.fileName()+vfs.TempSuffix)
	file, err := o.Dir.FS().Create(r.name)
	if err != nil {
		r.name = ""
		return err
	}
	r.file = o.Disk.SnapshotFile(file)
	r.beginWalk(r.file)
	return nil
}

// beginWalk prepares step 2.
func (r *run) beginWalk(file vfs.File) {
	o := r.o
	h := snapshot.Header{ID: r.id, HashSecrets: keyhash.Secrets(), Databases: o.Store.Databases(), CreatedMilli: r.startT,
		Checkpoint: r.checkpoint, LogID: o.Journal.ID()}
	r.tail = o.Journal.NewTail()
	r.w = snapshot.NewWriter(file, h)
	r.walk = o.Store.NewWalk()
	r.walk.OnLock = func() { r.lockNano, r.markT = o.Clock.MonoNano(), o.Store.MarkedMilli() }
	if !r.checkpoint {
		r.walk.Reads = func(uint32) bool { return true }
	}
	r.used, r.secrets, r.plannedBytes = map[uint32]bool{}, h.HashSecrets, o.Disk.CheckpointBytes()
	o.Logf("%s %d started (%s), about %d keys", r.kind(), r.id, r.cause, r.keysTotal)
	r.step = r.piece
}

// hold keeps the files of snapshot id.
func hold(dir *datadir.Dir, reason string, id uint64) (release func()) {
	return dir.Hold(reason, datadir.HeldSnapshots(func(other uint64, _ string) bool { return other == id }))
}

// abandon removes a file that no manifest names. If that fails, it only takes space until the next snapshot or start.
func abandon(dir *datadir.Dir, name string) {
	dir.Lock()
	defer dir.Unlock()
	dir.Collect(datadir.Files(name))
}

func (r *run) fileName() string {
	return datadir.SnapshotRef{ID: r.id, Checkpoint: r.checkpoint}.Name()
}

// kind is for log lines.
func (r *run) kind() string {
	if r.checkpoint {
		return "Checkpoint"
	}
	return "Snapshot"
}

// progressNano is the time between two log lines about a long snapshot.
const progressNano = int64(30 * time.Second)

func (r *run) logProgress() {
	if r.lockNano-max(r.loggedNano, r.startNano) >= progressNano {
		r.loggedNano = r.lockNano
		r.o.Logf("%s %d: %d of about %d keys written", r.kind(), r.id, r.w.Keys(), r.keysTotal)
	}
}

// suspendedRest is how long a snapshot waits before it looks again whether a script is still suspended.
const suspendedRest = time.Millisecond

// piece does step 2: it writes more elements of the large collections in the last piece. Or else it
// writes some of those that no piece will have, and the next piece. The piece must not wait for all of
// them: clients can add such collections more quickly than they are written, until the walk moves on.
func (r *run) piece() error {
	var err error
	if r.walk.Rest(pieceBytes, func(db int, key []byte, t shard.Type, elements []byte) {
		err = r.w.Elements(&op.Op{Code: op.Add, DB: db, Type: uint8(t), Key: key, Value: elements})
	}) {
		return err
	}
	moreTaken := r.walk.Taken(pieceBytes, func(lsn journal.LSN, o *op.Op) { err = r.w.Taken(lsn, o) })
	if err != nil {
		return err
	}
	limit := pieceBytes
	if r.o.Inline {
		limit = inlinePieceBytes
	}
	p, more := r.walk.Next(limit, r.entry)
	if err := r.walk.Err(); err != nil || !more && moreTaken {
		return err
	}
	if !more {
		r.step = r.syncLog
		return r.endPieces()
	}
	if p.End == 0 { // a script is suspended
		time.Sleep(suspendedRest)
		return nil
	}
	if held := r.o.Clock.MonoNano() - r.lockNano; held > r.maxPauseNano.Load() {
		r.maxPauseNano.Store(held)
	}
	if err := r.endPiece(p); err != nil {
		return err
	}
	r.logProgress()
	if r.pieces == 0 {
		r.first = p.LSN
	}
	r.pieces++
	r.last = p.LSN
	r.keysDone.Store(r.w.Keys())
	return r.w.EndPiece(snapshot.Piece{End: uint64(p.End), LSN: p.LSN})
}

// endPieces ends step 2.
func (r *run) endPieces() error {
	for _, l := range r.walk.Libraries {
		if err := r.w.Library(l.Op()); err != nil {
			return err
		}
	}
	if r.walk.Slots == nil {
		return nil
	}
	return r.w.Slots(r.walk.Slots)
}

// syncLog does step 3.
func (r *run) syncLog() (err error) {
	o := r.o
	if r.rescue != nil {
		err = o.Journal.Settle(r.last)
	} else {
		r.ends, err = r.tail.Seal(r.last)
	}
	if errors.Is(err, replica.ErrOvertaken) {
		return ErrCancelled
	} else if err != nil {
		return err
	}
	r.last, r.lastT = max(r.last, r.ends.LSN), o.Journal.ReachedMilli()
	r.fence = o.Store.Fence()
	r.copied = r.first
	r.step = r.records
	return nil
}

// records does step 4.
func (r *run) records() error {
	to := r.last
	if r.o.Inline {
		to = min(to, r.copied+inlineRecords)
	}
	if r.copied < to {
		if err := r.tail.Read(r.copied+1, to, r.record); err != nil {
			return err
		}
		if r.copied != to {
			return fmt.Errorf("the log ends at record %d, but is needed up to record %d", r.copied, to)
		}
	}
	switch {
	case r.copied != r.last:
	case r.rescue != nil:
		r.step = nil
	default:
		r.step = r.listFiles
	}
	return nil
}

func (r *run) record(lsn journal.LSN, tMilli int64, payload []byte) error {
	if r.cancelled.Load() {
		return ErrCancelled
	}
	if err := r.w.Record(lsn, tMilli, r.forFile(lsn, payload)); err != nil {
		return err
	}
	if op.Code(payload[0]) == op.Mark {
		r.markT = tMilli
	}
	if r.copied = lsn; lsn%paceRecords == 0 {
		r.pace()
	}
	return nil
}

// finish does step 5 without the rename.
func (r *run) finish() error {
	r.tail.Close()
	var err error
	if r.info, err = r.w.Finish(r.lastT, r.fence); err != nil {
		return err
	}
	if err := r.file.Sync(); err != nil {
		return err
	}
	err = r.file.Close()
	r.file = nil
	r.step = r.rename
	return err
}

// rename and syncName do the rest of step 5. They are two steps, because a crash between
// them may lose the name.
func (r *run) rename() error {
	name := r.o.Dir.Path(datadir.SnapshotDir, r.fileName())
	if err := r.o.Dir.FS().Rename(r.name, name); err != nil {
		return err
	}
	r.name = name
	r.step = r.syncName
	return nil
}

func (r *run) syncName() error {
	r.step = r.publish
	return r.o.Dir.FS().SyncDir(r.o.Dir.Path(datadir.SnapshotDir))
}

// end finishes the snapshot, successful or not.
func (r *run) end(err error) {
	o := r.o
	r.step = nil
	if r.walk != nil {
		r.walk.Close()
	}
	if r.file != nil {
		_ = r.file.Close() // only unfinished files are open here
		r.file = nil
	}
	if r.tail != nil {
		r.tail.Close()
	}
	if uncertain := (*datadir.UncertainError)(nil); err != nil && !r.published && r.name != "" && !errors.As(err, &uncertain) {
		abandon(o.Dir, r.name)
	}
	if r.round != nil {
		r.round.Abandon()
	}
	if o.Disk.SetWalked(0); vfs.IsNoSpace(err) && o.Mover.Moves() && o.Mover.Seal() == nil {
		o.Dir.Lock()
		o.Dir.Collect(datadir.UnusedResults) // files that died before a checkpoint named them may be what fills the disk
		o.Dir.Unlock()
	}
	took, name := (o.Clock.MonoNano()-r.startNano)/1e6, r.kind()
	if r.id != 0 { // it gets its number after the results have moved
		name = fmt.Sprintf("%s %d", name, r.id)
	}
	switch {
	case err == nil:
		o.Logf("%s finished in %d ms: %d keys, %d bytes", name, took, r.info.Keys, r.info.SizeBytes)
	case errors.Is(err, ErrCancelled):
		o.Logf("%s (%s) was cancelled after %d ms", name, r.cause, took)
	default:
		o.Warnf("%s (%s) failed after %d ms, the previous one is kept: %v", name, r.cause, took, err)
	}
	r.s.ended(r, err)
}

// outcome returns what the planner learns from r, without its error.
func (r *run) outcome() outcome {
	return outcome{nowMilli: r.o.Clock.NowMilli(), automatic: r.automatic, sizeBytes: r.info.SizeBytes, logBytes: r.logBytes,
		removedFiles: r.removedFiles}
}
