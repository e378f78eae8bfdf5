package session

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// admission decides which writes may run when disk space or memory is short. Package alarm says what stops which write.
//
// Disk: the log says in advance whether it has room for a command's records. When it
// cannot get another segment, commands that may grow the data are refused. Results, deletes,
// deadlines and background work continue in the rest of the present segment. When that
// is full too, every write is refused and T stops at the last time in the log.
// Observing that a key expired would need a record (I10), so no key expires until there
// is room again. A late expiry only keeps a record longer. Reads always work.
//
// Memory: commands that may grow the data are refused when eviction cannot make room.
//
// Snapshots, as in Redis: with save rules and stop-writes-on-bgsave-error, writes
// are refused after a snapshot has failed, until one succeeds.
//
// While the data directory is gone, only results are accepted. No start would find them, but a save has them.
type admission struct {
	log disk // nil without a log
	// Bytes that the log has granted and this round has not used.
	mayGrow, mayAppend  int64
	growErr, appendErr  error // why the log refused, if it did in this round
	saveFailed, dirGone bool
	replicas            replicaCount
	evictUntilNano      int64 // end of this round's time for eviction, 0 before eviction begins
}

// disk is the part of the log that knows how much room there is for records.
type disk interface {
	MayGrow(sizeBytes int64) error   // for records that may grow the data
	MayAppend(sizeBytes int64) error // for others
	SpaceErr() error                 // why the log cannot grow, nil if it can
	LastT() int64
}

const (
	// argBytes is more than the log needs for an argument besides its bytes: at most
	// one record for each argument. A key takes about as much in memory besides its
	// bytes.
	argBytes = 48
	// grantBytes are requested on top of a command's need, so that not every command
	// has to ask the log.
	grantBytes = 4 << 10
)

const errSaveFailed = command.Error("MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
	"Commands that may modify the data set are disabled, because this instance is configured to report errors during writes if RDB " +
	"snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error.")

const errDirGone = command.Error("MISCONF The data directory was removed or replaced, so new writes would be lost. " + alarm.DirectoryGoneAdvice)

// disk returns the log, or nil if there is none.
func (c *Instance) disk() disk {
	if g := c.Engine.Group(); g != nil {
		return g.Journal
	}
	if log := c.Engine.Log(); log != nil {
		return log
	}
	return nil
}

// beginAdmission prepares the admission checks of a new round.
func (ex *Executor) beginAdmission() {
	ex.admission = admission{log: ex.instance.disk(), saveFailed: ex.instance.WritesFail.Load(), dirGone: ex.instance.Engine.DirGone()}
	if a := ex.instance.Audit; a != nil {
		ex.ctx.Audited, ex.ctx.Unaudited = true, a.Refusal()
	}
	ex.ReadClock()
}

// ReadClock sets T for the next commands.
func (ex *Executor) ReadClock() {
	ex.nowMicro = ex.instance.Engine.Clock.NowMicro()
	ex.nowMilli = ex.nowMicro / 1000
	ex.ctx.NowMilli = ex.nowMilli
	if ex.log == nil || ex.log.SpaceErr() == nil {
		return
	}
	// A read at this T may need a record of the time. Is there room for it?
	if ex.room(argBytes, false) != nil {
		ex.ctx.NowMilli = min(ex.ctx.NowMilli, ex.log.LastT())
	}
}

// admit returns why a command may not run, nil if it may. It concerns commands that
// write, or that check whether writes are refused. EXEC counts as a write of everything
// in its queue. It is checked once, before a shard is locked, and the result holds for
// the whole transaction.
func (ex *Executor) admit(s *Session, cmd *command.Command, args [][]byte) error {
	flags, notes, bytes := cmd.Flags|cmd.Inner, 1, requestBytes(args)
	if m := s.state.Multi; m != nil && cmd.AtOnce {
		flags, notes, bytes = m.Flags, len(m.Queue), m.SizeBytes
	}
	writes := flags&command.Write != 0
	kind := kindOf(flags)
	switch {
	case cmd.ProbesWrites && ex.instance.IsBusy(ex.nowMilli):
		return ex.instance.Busy()
	case ex.saveFailed && (writes || cmd.ProbesWrites):
		return errSaveFailed
	case !writes, !ex.Decides(): // a script may begin on any node
		return nil
	}
	ex.awaitMover(bytes)
	if err := ex.refusal(kind, bytes+int64(notes)*ex.noteBytes()); err != nil {
		return err
	}
	if ex.tun.MaxMemory > 0 && alarm.MemoryFull.Stops(kind) {
		return ex.makeRoom(bytes)
	}
	return nil
}

// awaitMover makes the loop move waiting results to disk if the process is near its memory limit. No result is refused for
// lack of memory, and many large ones can arrive more quickly than the background work moves them. No shard is locked.
func (ex *Executor) awaitMover(addedBytes int64) {
	e, urgentBytes := ex.instance.Engine, ex.tun.Compaction.UrgentBytes
	if urgentBytes > 0 && e.Store.ArenaBytes() > urgentBytes {
		e.Mover.KeepUp(int(addedBytes))
	}
}

// kindOf returns the kind of a write with these flags. Only a handler knows whether it finishes an operation.
func kindOf(flags command.Flag) alarm.Write {
	if flags&command.DenyOOM != 0 {
		return alarm.Grow
	}
	return alarm.Delete
}

// refusal returns why a write may not append so many bytes, nil if it may. It does not look at memory.
func (ex *Executor) refusal(kind alarm.Write, bytes int64) error {
	if err := ex.standingRefusal(kind); err != nil {
		return err
	}
	return ex.diskRefusal(kind, bytes)
}

// standingRefusal is the part of refusal that does not depend on the size.
func (ex *Executor) standingRefusal(kind alarm.Write) error {
	switch {
	case ex.dirGone && alarm.DirectoryGone.Stops(kind):
		return errDirGone
	case ex.saveFailed && alarm.SaveFailed.Stops(kind):
		return errSaveFailed
	case ex.lacksReplicas() && alarm.NoReplicas.Stops(kind):
		return errNoReplicas
	}
	return nil
}

// diskRefusal is the other part.
func (ex *Executor) diskRefusal(kind alarm.Write, bytes int64) error {
	switch {
	case ex.log == nil:
		return nil
	case ex.inside:
		return ex.roomInside(bytes, alarm.DiskFull.Stops(kind))
	}
	return ex.room(bytes, alarm.DiskFull.Stops(kind))
}

// requestBytes is the most that a request takes in the log, if it stores only its arguments.
func requestBytes(args [][]byte) int64 {
	bytes := int64(len(args)) * argBytes
	for _, a := range args {
		bytes += int64(len(a))
	}
	return bytes
}

// noteBytes is the most that the note of one transition takes in the log.
func (ex *Executor) noteBytes() int64 {
	if !ex.ctx.Audited {
		return 0
	}
	return command.NoteBytes
}

// room returns why so many bytes may not be appended, nil if they may.
func (ex *Executor) room(bytes int64, grows bool) error {
	granted, said := &ex.mayAppend, &ex.appendErr
	if grows {
		granted, said = &ex.mayGrow, &ex.growErr
	}
	if bytes <= *granted {
		*granted -= bytes
		return nil
	}
	if *said != nil && bytes <= grantBytes {
		return *said
	}
	var err error
	if grows {
		err = ex.log.MayGrow(bytes + grantBytes)
	} else {
		err = ex.log.MayAppend(bytes + grantBytes + ex.instance.finishingBytes.Load() - ex.finishingBytes)
	}
	if err == nil {
		*granted = grantBytes
		return nil
	}
	if _, ok := errors.AsType[*journal.SpaceError](err); !ok {
		return nil // the log failed: no more replies are sent (I8)
	}
	err = command.Error("MISCONF Errors writing to the AOF file: " + err.Error())
	if bytes <= grantBytes { // after a large request, there may be room for a small one
		*said = err
	}
	return err
}

// roomInside is room for one of several commands of a transaction. The log needs room for all of them
// in one frame, so it may have to enlarge a segment. That takes milliseconds. So the transaction asks
// for twice as much as it needs, and asks again when it has used that.
func (ex *Executor) roomInside(bytes int64, grows bool) error {
	bytes += ex.unappendedBytes + ex.tx.GatheredBytes()
	reserved := &ex.reservedBytes[0]
	if grows {
		reserved = &ex.reservedBytes[1]
	}
	if bytes <= *reserved {
		return nil
	}
	more := 2*bytes + grantBytes
	if ex.room(more, grows) == nil {
		*reserved = more
		return nil
	}
	return ex.room(bytes, grows)
}

func (h host) ToGrow(bytes int) error { return h.ex.diskRefusal(alarm.Grow, int64(bytes)) }

func (h host) ToDelete(keyBytes int) error {
	return h.ex.refusal(alarm.Delete, int64(keyBytes)+argBytes+h.ex.noteBytes())
}

// ToFinish announces its bytes to other loops until they are appended, and uses no earlier grant. One result can take
// most of the reserve, and the log would fail if two loops were given the same room.
func (h host) ToFinish(recordBytes int) error {
	ex := h.ex
	bytes := int64(recordBytes) + argBytes + ex.noteBytes()
	ex.finishingBytes += bytes
	ex.instance.finishingBytes.Add(bytes)
	ex.mayAppend, ex.reservedBytes[0] = 0, 0
	return ex.refusal(alarm.Finish, bytes)
}

// finished is called when the records of a transaction are in the log.
func (ex *Executor) finished() {
	if ex.finishingBytes != 0 {
		ex.instance.finishingBytes.Add(-ex.finishingBytes)
		ex.finishingBytes = 0
	}
}
