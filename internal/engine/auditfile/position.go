package auditfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strconv"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// position is the content of the file datadir.AuditName. It is written when the log begins a new segment, and at a stop.
// After that, the last line of the audit file tells the position.
type position struct {
	logID   uint64
	lsn     journal.LSN // everything up to this record is in the file
	lineLSN journal.LSN // of the last line at that time
	chain   chain       // likewise
	file    int64       // number of the file with this line
}

func formatLogID(id uint64) string { return fmt.Sprintf("%016x", id) }

const positionText = "hapax-audit 1\nlog-id %016x\nlsn %d\nfile %d\nline-lsn %d\nchain %s\n"

func (p *position) encode() string {
	text := fmt.Sprintf(positionText, p.logID, p.lsn, p.file, p.lineLSN, p.chain)
	return fmt.Sprintf("%scrc32c %08x\n", text, crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
}

// maxPositionBytes is more than the file can have.
const maxPositionBytes = 512

// readPosition returns nil if there is no position.
func readPosition(fsys vfs.FS, dir string) (*position, error) {
	f, err := fsys.OpenRead(path.Join(dir, datadir.AuditName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	text := make([]byte, min(size, maxPositionBytes))
	if _, err := f.ReadAt(text, 0); err != nil && size > 0 {
		return nil, err
	}
	var p position
	_, err = fmt.Sscanf(string(text), positionText,
		&p.logID, (*uint64)(&p.lsn), &p.file, (*uint64)(&p.lineLSN), (*string)(&p.chain))
	if err != nil || p.encode() != string(text) {
		return nil, fmt.Errorf("%s is damaged, or was written by a newer Hapax; if you remove it, the audit file continues after its last line",
			path.Join(dir, datadir.AuditName))
	}
	return &p, nil
}

// save saves the position.
func (x *Exporter) save() error {
	p := position{logID: x.log.ID(), lsn: x.done.lsn, lineLSN: x.done.lineLSN, chain: x.done.chain, file: x.done.file}
	if p == x.saved {
		return nil
	}
	err := vfs.Replace(x.o.DirFS, path.Join(x.o.Dir, datadir.AuditName), func(f vfs.File) error {
		_, err := f.WriteAt([]byte(p.encode()), 0)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", path.Join(x.o.Dir, datadir.AuditName), err)
	}
	x.saved = p
	x.kept.Store(uint64(p.lsn))
	return nil
}

// trySave saves the position, but does not return an error: the lines are already on
// disk, so only the log is kept for longer.
func (x *Exporter) trySave() {
	err := x.save()
	if err != nil && !x.unsaved {
		x.o.Warnf("The position of the audit file cannot be saved, so the log is kept until it can: %v", err)
	}
	x.unsaved = err != nil
}

// resume finds where to continue, and sets done. It takes the last line of the file or
// the saved position, whichever is further. Lines after the saved position were written
// later. Records between the last line and the position had no transitions.
//
// In some cases the file is renamed and a new one begun: the file belongs to another log,
// or the store was restored from a backup since, or lines are missing at the end of the
// file. The new file says which line it continues from, so Verify can see all this. If
// the last file was moved away, resume continues after that file, if it can find it.
//
// After an error, resume can be called again.
func (x *Exporter) resume() error {
	saved, err := readPosition(x.o.FS, x.o.Dir)
	if err != nil {
		return err
	}
	// A process that was killed may have renamed the position file without making that
	// durable. The log is removed up to this position, so make it durable now.
	if err := x.o.FS.SyncDir(x.o.Dir); err != nil {
		return err
	}
	e, err := x.readExisting(x.o.Path)
	if err != nil {
		return err
	}
	id := x.log.ID()
	x.done = mark{lsn: x.synced, lineLSN: x.synced, chain: noChain}
	if saved != nil {
		x.done.file = saved.file
	}
	if saved != nil && saved.logID == id && saved.lsn <= x.began {
		x.saved = *saved
		x.kept.Store(uint64(saved.lsn))
		x.done.lsn, x.done.lineLSN, x.done.chain = saved.lsn, saved.lineLSN, saved.chain
	} else {
		saved = nil
	}
	moved := e.size == 0
	if moved && saved != nil {
		if e, err = x.findMoved(saved); err != nil {
			return err
		}
	}
	switch {
	case e.size == 0:
	case saved != nil && e.first.Begin.Log == formatLogID(id) && !e.follows(saved):
		x.o.Warnf("Lines are missing at the end of the audit file %s. The last missing one is for record %d", x.o.Path, saved.lineLSN)
		x.done.file = max(x.done.file, e.first.Begin.File)
		err = x.rename()
	default:
		err = x.resumeFile(&e)
	}
	if err == nil && moved {
		err = x.continueAfterFinished()
	}
	x.now = x.done
	x.publish()
	return err
}

// follows tells whether the file contains the line at which p was saved, or was begun
// later.
func (e *existing) follows(p *position) bool {
	return e.last.LSN > p.lineLSN || e.chain == p.chain || e.last.LSN == p.lineLSN && e.first.Begin.File > p.file
}

// resumeFile continues after the last line of e. If e is not about the current state of
// this log, the lines go to a new file.
func (x *Exporter) resumeFile(e *existing) error {
	moved := e.name != x.o.Path
	// A file that was moved away may be read-only by now. That is no problem if it ends
	// with the saved line, which is on disk.
	if err := x.secure(e); err != nil && !(moved && e.chain == x.saved.chain) {
		return err
	}
	x.done.chain, x.done.file = e.chain, max(x.done.file, e.first.Begin.File)
	ours, err := x.tellsOfThisLog(e)
	switch {
	case err != nil:
		return err
	case !ours && moved:
		return nil
	case !ours:
		return x.rename()
	}
	x.done.lsn, x.done.lineLSN = max(x.saved.lsn, e.last.LSN), e.last.LSN
	if !moved {
		x.done.size, x.done.beginBytes = e.size, e.beginBytes
	}
	return nil
}

// continueAfterFinished makes the next file follow the last renamed one, because that is
// the order in which Verify reads them. This is needed if the saved position does not
// know that file: it is from another store, or the position was lost.
func (x *Exporter) continueAfterFinished() error {
	files, err := Files(x.o.FS, x.o.Path)
	if n := len(files); n > 0 && files[n-1] == path.Clean(x.o.Path) {
		files = files[:n-1] // the current file was emptied
	}
	if err != nil || len(files) == 0 {
		return err
	}
	last := files[len(files)-1]
	number, err := strconv.ParseInt(last[len(last)-numberDigits:], 10, 64)
	if err != nil || number <= x.done.file {
		return err // a smaller number is already known
	}
	x.done.file = number
	e, err := x.readExisting(last)
	if errors.Is(err, errForeign) || err == nil && e.size == 0 {
		return nil
	}
	if err == nil && e.cut > 0 {
		err = x.secure(&e)
	}
	if err == nil {
		x.done.chain = e.chain
	}
	return err
}

// tellsOfThisLog tells whether e is about the current state of this log. A store may have
// been restored from a backup and then run without an audit file until it passed the last
// line's LSN again. Then the record with that LSN is a different one.
func (x *Exporter) tellsOfThisLog(e *existing) (bool, error) {
	b, told := e.first.Begin, e.told.transition()
	switch {
	case b.Log != formatLogID(x.log.ID()) || b.Format != format || e.last.LSN > x.began:
		return false, nil
	case told.LSN <= x.saved.lsn || told.LSN <= x.log.FirstLSN():
		return true, nil // the line is older than the position, or its record is no longer in the log
	}
	records := x.log.Follow(told.LSN - 1) // its note is the record before it
	defer records.Close()
	for record, err := range Transitions(func(f journal.Visit) error { return records.Read(told.LSN, f) }) {
		return err == nil && record.Difference(&told) == "", err
	}
	return false, nil
}
