package auditfile

import (
	"errors"
	"io/fs"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// batchBytes is about how much is written and synced at a time.
const batchBytes = 1 << 20

// Step exports the synced records of the log (I13):
//
//  1. The first time, find the position to continue from (position.go).
//  2. Prepare the file: create one, or rename a full one and create the next (file.go).
//  3. Read records, and make lines of those that have a note.
//  4. Write and sync the lines in batches, and advance the position.
//  5. If the log has begun another segment, save the position, so that the old segment may be removed.
//
// After a failure it continues after the last line on disk, and forgets everything in
// memory.
func (x *Exporter) Step() error {
	err := x.log.Err()
	if err == nil {
		err = x.step()
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrGone) || errors.Is(err, fs.ErrClosed) {
		// The audit file or the data directory was moved away during the step, or the log is back and has closed a
		// segment that it had lent. Try again at once. Otherwise transitions would be refused until the next Step.
		x.closeFile()
		x.forget()
		err = x.step()
	}
	x.closeFile()
	if err != nil {
		x.failures.Add(1)
		if x.resumed {
			// Somebody may have truncated the file. The saved position tells which line
			// should be its last.
			_ = x.save()
		}
		x.forget()
	}
	x.judging.Lock()
	defer x.judging.Unlock()
	if err != nil && x.trouble == nil {
		x.o.Warnf("The audit file %s cannot be written. The server keeps trying: %v", x.o.Path, err)
	}
	if err == nil && x.trouble != nil {
		x.o.Warnf("The audit file %s can be written again. It is complete up to record %d", x.o.Path, x.done.lsn)
	}
	x.trouble = err
	x.judge()
	return err
}

// forget drops everything that is not on disk.
func (x *Exporter) forget() {
	if x.source != nil {
		x.source.Close()
		x.source = nil
	}
	x.now, x.buf, x.reader, x.unnoted = x.done, x.buf[:0], reader{}, span{}
}

func (x *Exporter) step() error {
	x.ticks++
	if x.log.Policy() == journal.Never && x.log.Synced() < x.log.Last() && x.ticks%syncEvery == 0 {
		if err := x.log.Sync(); err != nil {
			return err
		}
	}
	if !x.resumed {
		if err := x.resume(); err != nil {
			return err
		}
		x.resumed = true
	}
	if err := x.provideFile(); err != nil {
		return err
	}
	if err := x.export(); err != nil {
		return err
	}
	if x.log.SegmentFor(x.saved.lsn+1) != x.log.SegmentFor(x.done.lsn+1) {
		x.trySave()
	}
	return nil
}

// export does steps 3 and 4.
func (x *Exporter) export() error {
	to := x.log.Synced()
	if to <= x.done.lsn {
		return nil
	}
	if x.source == nil || x.log.FirstLSN() > x.done.lsn+1 {
		x.forget()
		if err := x.findPlace(); err != nil {
			return err
		}
	}
	if err := x.source.Read(to, x.record); err != nil {
		return err
	}
	return x.write(max(to, x.done.lsn)) // a snapshot of another node may have come in between
}

// findPlace begins to read the log after done. If those records were already removed from
// the log, it writes a line that says so, and begins with the oldest record.
func (x *Exporter) findPlace() error {
	from := x.done.lsn + 1
	if first := x.log.FirstLSN(); first > from {
		x.now.missing += int64(first - from)
		x.append(&line{LSN: first - 1, T: formatT(x.log.LastT()), Missing: &span{from, first - 1}})
		if err := x.write(first - 1); err != nil {
			return err
		}
		x.o.Warnf("The audit file %s has no lines for records %d to %d, which were already removed from the log", x.o.Path, from, first-1)
		from = first
	}
	x.source = x.log.Follow(from)
	return nil
}

// record processes one record of the log.
func (x *Exporter) record(lsn journal.LSN, tMilli int64, payload []byte) error {
	if len(x.buf) >= batchBytes && x.reader.note.action == 0 {
		if err := x.write(lsn - 1); err != nil {
			return err
		}
	}
	l, unnoted, err := x.reader.take(lsn, tMilli, payload)
	switch {
	case err != nil:
		return err
	case l != nil:
		x.sayUnnoted(tMilli)
		x.append(l)
		x.now.lines++
	case unnoted:
		if x.unnoted.From == 0 {
			x.unnoted.From = lsn
		}
		x.unnoted.To = lsn
		x.now.missing++
	}
	return nil
}

// sayUnnoted writes a line for the transitions without a note, if there are any.
func (x *Exporter) sayUnnoted(tMilli int64) {
	if m := x.unnoted; m.From != 0 {
		x.append(&line{LSN: m.To, T: formatT(tMilli), Missing: &m})
		x.unnoted = span{}
	}
}

func (x *Exporter) append(l *line) {
	x.buf, x.now.chain = appendLine(x.buf, l, x.now.chain)
	x.now.lineLSN = l.LSN
}

// write writes and syncs the lines in buf. All records up to lsn have been processed.
func (x *Exporter) write(lsn journal.LSN) error {
	x.sayUnnoted(x.log.LastT())
	if len(x.buf) > 0 {
		if err := x.writeLines(); err != nil {
			return err
		}
		x.now.size += int64(len(x.buf))
		x.buf = x.buf[:0]
	}
	x.now.lsn = lsn
	x.done = x.now
	x.publish()
	return nil
}

// publish copies numbers from done for other goroutines.
func (x *Exporter) publish() {
	x.exported.Store(uint64(x.done.lsn))
	x.lines.Store(x.done.lines)
	x.missing.Store(x.done.missing)
}
