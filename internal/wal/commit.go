package wal

import "github.com/hapaxkv/hapax/internal/wal/journal"

// A commit, step by step:
//
//   1. A caller that needs a record durable becomes the leader if there is none. Otherwise it
//    waits. If its record is in the leader's batch, it is done when the leader is. If not,
//    one of the waiting callers becomes the next leader.
//   2. The leader takes the open batch. So all records between a Lock and its Unlock are in one
//    frame. Appenders continue in the other buffer.
//   3. If the frame does not fit, the segment is ended: an end frame, a sync, and only then
//    the next segment (rotate.go).
//   4. The frame's header is filled in: its number, the checksum of the frame before it, and
//    the last frame known to be synced.
//   5. One write.
//   6. Under Always, one sync.
//   7. Durable advances, the waiting callers wake up, and the buffer is used again.
//
// A failure in step 3, 5 or 6 poisons the log (I8), and step 7 never happens.

// writer is the state at the end of the log. The leader owns it.
type writer struct {
	live      *segment
	offset    int64 // where the next frame goes
	nextFrame uint64
	prevCRC   uint32
	lastT     int64 // of the last record written
	direct    directWriter
	spare     []byte // the buffer not in use
	sealed    bool   // nothing was written since the last seal, or ever
	ctl       [controlFrameBytes]byte

	syncsBefore int64 // how many the log had done when the live segment began
}

// Commit makes all records up to lsn durable. The first caller, the leader, writes and
// syncs for all. The others wait, and return without a sync of their own if the leader's
// covered their records.
func (l *Log) Commit(lsn journal.LSN) error {
	if lsn <= l.Durable() {
		return nil
	}
	l.commitMu.Lock()
	defer l.commitMu.Unlock()
	lsn = min(lsn, l.Last()) // records that were not appended cannot become durable
	for lsn > l.Durable() {
		if err := l.Err(); err != nil {
			l.waiting.Broadcast() // no leader will wake them any more
			return err
		}
		switch {
		case l.closed:
			return ErrClosed
		case !l.leading:
			l.lead()
		case lsn <= l.inFlight:
			l.covered.Wait()
		default:
			l.waiting.Wait()
		}
	}
	return nil
}

// lead writes one batch. It is called and returns with commitMu held, but releases it
// during the write.
func (l *Log) lead() {
	l.leading = true
	b := l.take()
	l.inFlight = b.last
	// Callers that waited for the next batch now wait for this one.
	l.covered, l.waiting = l.waiting, l.covered
	l.commitMu.Unlock()
	_ = l.writeBatch(&b) // errors are in Err
	l.commitMu.Lock()
	l.leading = false
	l.covered.Broadcast()
	l.waiting.Signal() // one of them becomes the leader and writes for the others
}

// writeBatch does steps 3 to 7 for b.
func (l *Log) writeBatch(b *Batch) error {
	if err := l.Err(); err != nil {
		l.stats.inFlightBytes.Store(0)
		return err
	}
	start := l.now()
	if b.records > 0 {
		l.busy.write.Store(max(start, 1))
		err := l.writeRecords(b)
		l.busy.write.Store(0)
		l.stats.inFlightBytes.Store(0)
		if err != nil {
			return err
		}
		if cap(b.buf) <= keepBufferBytes {
			l.w.spare = b.buf
		}
	}
	if l.syncsEveryCommit() {
		if err := l.syncWritten(); err != nil {
			return err
		}
	}
	l.durable.Store(l.written.lsn.Load())
	l.observeLatency(l.now() - start)
	return nil
}

func (l *Log) syncsEveryCommit() bool {
	p := l.Policy()
	return p == journal.Always || p == journal.EverySec && l.o.Tick == nil
}

// writeRecords appends b as one frame.
func (l *Log) writeRecords(b *Batch) error {
	if l.mustRotate(len(b.buf)) {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	if err := l.zeroAhead(len(b.buf)); err != nil {
		return err
	}
	if err := l.writeFrame(b.buf, b.last+1-journal.LSN(b.records), b.records, b.firstT, b.last); err != nil {
		return err
	}
	l.w.lastT = b.lastT
	return nil
}

// writeFrame fills in the header of frame, which already contains its payload, and writes
// it. last is the last record of the log after this frame.
func (l *Log) writeFrame(frame []byte, first journal.LSN, records uint32, firstT int64, last journal.LSN) error {
	w := &l.w
	payload := frame[frameHeaderBytes:]
	h := frameHeader{
		salt:         w.live.header.salt,
		payloadBytes: uint64(len(payload)),
		seq:          w.nextFrame,
		firstLSN:     first,
		records:      records,
		prevCRC:      w.prevCRC,
		firstT:       firstT,
		syncedFrame:  l.synced.frame.Load(),
		payloadCRC:   checksum(payload),
	}
	h.put(frame)
	w.prevCRC = h.crc
	if d := l.directFile(len(frame)); d != nil {
		if unsupported, err := l.writeDirectly(d, frame, h.seq, last); !unsupported {
			return err
		}
	}
	if _, err := w.live.file.WriteAt(frame, w.offset); err != nil {
		return l.poison("write to "+w.live.name, err)
	}
	l.wrote(len(frame), h.seq, last)
	return nil
}

// wrote records that frame seq, with the records up to last, is in the file.
func (l *Log) wrote(frameBytes int, seq uint64, last journal.LSN) {
	w := &l.w
	w.offset += int64(frameBytes)
	w.nextFrame++
	w.sealed = false
	l.storeFreeBytes(w.live, w.offset)
	l.written.lsn.Store(uint64(last))
	l.written.frame.Store(seq)
	l.stats.sizeBytes.Add(int64(frameBytes))
	l.stats.frames.Add(1)
}

// writeControl appends a frame without records. Only the leader calls it, after it has
// written everything that it took.
func (l *Log) writeControl(kind byte) error {
	l.w.ctl[frameHeaderBytes] = kind
	last := journal.LSN(l.written.lsn.Load())
	return l.writeFrame(l.w.ctl[:], last+1, 0, l.w.lastT, last)
}

// syncWritten syncs what is written and not yet synced. Only one sync runs at a time: if
// two run at once and the disk fails, the kernel may report the error to only one of them
// (I8).
func (l *Log) syncWritten() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	return l.syncWrittenLocked()
}

func (l *Log) syncWrittenLocked() error {
	if err := l.Err(); err != nil {
		return err
	}
	lsn, frame := l.written.lsn.Load(), l.written.frame.Load()
	if frame == l.synced.frame.Load() {
		return nil
	}
	start := l.now()
	l.busy.sync.Store(max(start, 1))
	err := l.w.live.file.Sync()
	l.busy.sync.Store(0)
	if err != nil {
		return l.poison("sync of "+l.w.live.name, err)
	}
	l.syncedUpTo(journal.LSN(lsn), frame, start)
	return nil
}

// syncedUpTo records that everything up to record lsn, in frame, is on disk, after a sync
// that began at startNano. It is called with syncMu held.
func (l *Log) syncedUpTo(lsn journal.LSN, frame uint64, startNano int64) {
	tookMicro := (l.now() - startNano) / 1000
	l.stats.lastSyncMicro.Store(tookMicro)
	l.stats.longestSyncMicro.Store(max(tookMicro, l.stats.longestSyncMicro.Load()))
	l.stats.syncs.Add(1)
	l.stats.syncedRecords.Add(int64(lsn) - int64(l.synced.lsn.Load()))
	l.synced.lsn.Store(uint64(lsn))
	l.synced.frame.Store(frame)
}

// observeLatency updates the moving average; a new value counts one eighth. Only leaders
// call it.
func (l *Log) observeLatency(tookNano int64) {
	avg := l.stats.latencyNano.Load()
	if avg == 0 {
		avg = tookNano
	}
	l.stats.latencyNano.Store(avg + (tookNano-avg)/8)
}
