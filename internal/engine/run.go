package engine

import (
	"errors"
	"fmt"
	"path"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/mover"
	"github.com/hapaxkv/hapax/internal/engine/replica"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A snapshot, step by step. Each call of once does one step:
//
//   1. create: create a file with a temporary name.
//   2. piece, many times: write the entries of a range of places, under their shard's lock. A piece is marked with the
//    last LSN of that moment. Large collections have only their first element in the piece. The others follow it, and
//    are read from a view without a lock. So are collections that a Take gave to a key that was written before.
//    The libraries of functions follow the last piece.
//   3. syncLog: sync the log up to X, the LSN of the last piece. So a snapshot never contains anything that a crash can
//    still undo (I5).
//   4. records: copy the records from the first piece's LSN to X from the log. Now the file is the store at X.
//   5. finish: write index and footer, and sync the file. Only then rename it, and sync the directory.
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
	e         *Engine
	number    int64 // 0 beside a conversion
	automatic bool
	keysTotal int64
	startT    int64
	startNano int64

	logBytes      int64       // of the log after the snapshot before it
	purgesAtBegin int64       // see lastSave
	pass          *mover.Pass // nil before step 1
	removedFiles  bool        // result files, in step 7

	cancelled    atomic.Bool
	keysDone     atomic.Int64
	maxPauseNano atomic.Int64

	over      chan struct{}       // closed at the end
	step      func() error        // the next step; nil when the snapshot is done
	published bool                // the manifest names it
	ref       datadir.SnapshotRef // as it does so
	pacer     pacer

	id         uint64
	name       string // current name of the file
	file       vfs.File
	w          *snapshot.Writer
	walk       *shard.Walk
	emit       func(db int, key []byte, v shard.Value)
	op         op.Op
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

func newRun(e *Engine, p plan, automatic bool) *run {
	r := &run{plan: p, e: e, pacer: e.newPacer(p.cause), automatic: automatic, over: make(chan struct{}),
		startT: e.Clock.NowMilli(), startNano: e.Clock.MonoNano(), purgesAtBegin: e.Store.PurgeRequests()}
	for db := range e.Store.Databases() {
		r.keysTotal += e.Store.DBStats(db).Keys
	}
	r.step = r.create
	r.emit = func(db int, key []byte, v shard.Value) {
		r.op = op.Op{Code: op.Put, DB: db, Type: uint8(v.Type), Raw: v.Raw, Key: key, Value: v.Bytes,
			DeadlineMilli: v.DeadlineMilli}
		r.op.TMilli = r.walk.BeganMilli(r.startT)
		r.pass.Entry(&r.op, &v)
	}
	return r
}

// toEnd does all steps.
func (r *run) toEnd() {
	for !r.once() {
		r.pace()
	}
	if r.cause == CauseHurried && r.pass != nil && !r.pass.TookHurried {
		debug.FreeOSMemory() // the copies have needed up to 100 MB, and a quiet server has no reason to collect them
	}
}

// once does one step and tells whether it was the last.
func (r *run) once() (done bool) {
	if r.cancelled.Load() && !r.published {
		r.end(ErrSnapshotCancelled)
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

// create does step 1.
func (r *run) create() error {
	e := r.e
	if e.saved.sizeBytes.Load() > 0 {
		e.yieldCopy(e.disk.Budget().Grant(budget.Checkpoint) < e.disk.CheckpointBytes())
	}
	e.files.Lock()
	defer e.files.Unlock()
	if err := e.prepareDir(); err != nil {
		return err
	}
	dir := e.snapshotDir()
	id, err := e.nextSnapshot()
	if err != nil {
		return err
	}
	r.id = id
	r.name = path.Join(dir, r.fileName()+vfs.TempSuffix)
	file, err := e.opts.FS.Create(r.name)
	if err != nil {
		r.name = ""
		return err
	}
	r.file = e.disk.SnapshotFile(file)
	h := snapshot.Header{ID: id, HashSecrets: keyhash.Secrets(), Databases: e.Store.Databases(), CreatedMilli: r.startT,
		Checkpoint: r.checkpoint, LogID: e.journal.ID()}
	r.tail = e.journal.NewTail()
	r.w = snapshot.NewWriter(r.file, h)
	r.walk = e.Store.NewWalk()
	r.walk.OnLock = func() { r.lockNano, r.markT = e.Clock.MonoNano(), e.Store.MarkedMilli() }
	r.pass = e.mover.Begin(r.walk, r.w, mover.Plan{Checkpoint: r.checkpoint, TakeHurried: r.cause == CauseHurried,
		CopyDamaged: r.cause == CauseDamage, HurryBytes: r.hurryBytes, KeysTotal: r.keysTotal, StartMilli: r.startT})
	e.opts.Logf("%s %d started (%s), about %d keys", r.kind(), id, r.cause, r.keysTotal)
	r.step = r.piece
	return nil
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
		r.e.opts.Logf("%s %d: %d of about %d keys written", r.kind(), r.id, r.w.Keys(), r.keysTotal)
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
	if r.e.opts.Inline {
		limit = inlinePieceBytes
	}
	p, more := r.walk.Next(limit, r.emit)
	if err := r.walk.Err(); err != nil || !more && moreTaken {
		return err
	}
	if !more {
		r.step = r.syncLog
		return r.libraries()
	}
	if p.End == 0 { // a script is suspended
		time.Sleep(suspendedRest)
		return nil
	}
	if held := r.e.Clock.MonoNano() - r.lockNano; held > r.maxPauseNano.Load() {
		r.maxPauseNano.Store(held)
	}
	if err := r.pass.EndPiece(p); err != nil {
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

// libraries ends step 2.
func (r *run) libraries() error {
	for _, l := range r.walk.Libraries {
		if err := r.w.Library(l.Op()); err != nil {
			return err
		}
	}
	return nil
}

// syncLog does step 3.
func (r *run) syncLog() (err error) {
	e := r.e
	if r.ends, err = r.tail.Seal(r.last); errors.Is(err, replica.ErrOvertaken) {
		return ErrSnapshotCancelled
	} else if err != nil {
		return err
	}
	r.last, r.lastT = max(r.last, r.ends.LSN), e.journal.ReachedMilli()
	r.fence = e.Store.Fence()
	r.copied = r.first
	r.step = r.records
	return nil
}

// records does step 4.
func (r *run) records() error {
	to := r.last
	if r.e.opts.Inline {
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
	if r.copied == r.last {
		r.step = r.finishResults
	}
	return nil
}

func (r *run) record(lsn journal.LSN, tMilli int64, payload []byte) error {
	if r.cancelled.Load() {
		return ErrSnapshotCancelled
	}
	if err := r.w.Record(lsn, tMilli, r.pass.ForFile(lsn, payload)); err != nil {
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

// finishResults syncs the new result files, so that the checkpoint may name them (I15).
func (r *run) finishResults() error {
	r.step = r.finish
	return r.pass.Finish()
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
	name := path.Join(r.e.snapshotDir(), r.fileName())
	if err := r.e.opts.FS.Rename(r.name, name); err != nil {
		return err
	}
	r.name = name
	r.step = r.syncName
	return nil
}

func (r *run) syncName() error {
	r.step = r.publish
	return r.e.opts.FS.SyncDir(r.e.snapshotDir())
}

// adopt frees the memory of one block of records. The manifest names the checkpoint.
func (r *run) adopt() error {
	done, err := true, error(nil)
	if !r.cancelled.Load() {
		done, err = r.pass.Adopt()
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

// end finishes the snapshot, successful or not.
func (r *run) end(err error) {
	e := r.e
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
		// No manifest names the file. If it cannot be removed, it only takes space until
		// the next start.
		_ = e.opts.FS.Remove(r.name)
		if r.pass != nil {
			r.pass.Discard()
		}
	}
	if r.pass != nil {
		r.pass.End()
	}
	took := (e.Clock.MonoNano() - r.startNano) / 1e6
	switch {
	case err == nil:
		e.opts.Logf("%s %d finished in %d ms: %d keys, %d bytes", r.kind(), r.id, took, r.info.Keys, r.info.SizeBytes)
	case errors.Is(err, ErrSnapshotCancelled):
		e.opts.Logf("%s %d (%s) was cancelled after %d ms", r.kind(), r.id, r.cause, took)
	default:
		e.opts.Warnf("%s %d (%s) failed after %d ms, the previous one is kept: %v", r.kind(), r.id, r.cause, took, err)
	}
	e.snap.ended(r, err)
}
