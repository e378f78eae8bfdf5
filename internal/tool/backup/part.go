package backup

import (
	"fmt"
	"io"
	"path"

	"github.com/cespare/xxhash/v2"

	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// TailDir has the parts of all tails, in a backup directory and in a mirror. Its name is part of the format.
const TailDir = ".tail"

// recordID tells a record from one with the same number in another history of the log. A log gets another history when
// a repair cuts it, or when its disk is set back to an earlier state.
type recordID struct {
	lsn    journal.LSN
	tMilli int64
	sum    uint32 // of the payload. If it is 0, only lsn is known
}

func identifyRecord(lsn journal.LSN, tMilli int64, payload []byte) recordID {
	return recordID{lsn, tMilli, uint32(xxhash.Sum64(payload)) | 1}
}

// tailID names the parts that were copied from one history of a log, without a break.
type tailID struct {
	log   uint64
	since int // the number of the first generation that can continue with these parts
}

// part is a file in TailDir. Its name has all these fields, so a listing is enough to decide what a mirror needs.
type part struct {
	tailID
	after     recordID // the record before its first one
	last      journal.LSN
	timeMilli int64 // with this part, the tail has every write that was acknowledged before this time
	object
}

const partName = "%016x-%08d-%012d-%012d-%d-%d-%08x-" + objectName

// partFields is partName without the widths, which would be limits for Sscanf.
const partFields = "%x-%d-%d-%d-%d-%d-%x-%x-%d"

// name returns the path below the backup directory.
func (p part) name() string {
	return path.Join(TailDir, fmt.Sprintf(partName, p.log, p.since, p.after.lsn+1, p.last, p.timeMilli, p.after.tMilli, p.after.sum, p.sum, p.sizeBytes))
}

func parsePartName(name string) (p part, ok bool) {
	var first journal.LSN
	_, err := fmt.Sscanf(path.Base(name), partFields, &p.log, &p.since, &first, &p.last, &p.timeMilli, &p.after.tMilli, &p.after.sum, &p.sum, &p.sizeBytes)
	p.after.lsn = first - 1
	return p, err == nil && p.after.lsn < p.last && p.name() == name
}

// decode verifies the content of p's file, and returns its records.
func (p part) decode(packed []byte) (wal.Entry, error) {
	if err := contentIn(packed).verify(p.object, io.Discard); err != nil {
		return wal.Entry{}, err
	}
	records, err := unpack(packed)
	if err == nil && (records.First != p.after.lsn+1 || records.Last() != p.last) {
		err = fmt.Errorf("it has the records %d to %d, and not those in its name", records.First, records.Last())
	}
	return records, err
}

// draft collects records for a new part.
type draft struct {
	part
	end       recordID    // of the last record
	lastWrite journal.LSN // the last record that is not a time record of a cluster, or 0
	batch     wal.Batch
}

func newDraft(id tailID, after recordID) *draft {
	d := &draft{tailID: id, after: after, last: after.lsn, end: after}
	d.batch.Reset(nil)
	return d
}

func (d *draft) add(lsn journal.LSN, tMilli int64, payload []byte) {
	d.batch.Done(append(d.batch.Next(tMilli), payload...))
	d.last, d.end = lsn, identifyRecord(lsn, tMilli, payload)
	if !hasCode(payload, op.Mark) {
		d.lastWrite = lsn
	}
}

func hasCode(payload []byte, code op.Code) bool {
	return len(payload) > 0 && op.Code(payload[0]) == code
}

func (d *draft) empty() bool { return d.batch.Records() == 0 }

func (d *draft) records() *wal.Entry {
	records, _ := wal.DecodeEntry(d.batch.Entry(d.after.lsn + 1)) // an empty draft gives no records
	return &records
}

// join appends the draft that comes next.
func (d *draft) join(next *draft) error {
	d.timeMilli = next.timeMilli
	return next.records().Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
		d.add(lsn, tMilli, payload)
		return nil
	})
}

// before returns the records whose T is before untilMilli. All records of a transaction have one T, so none is split (I1).
func (d *draft) before(untilMilli int64) *draft {
	first := newDraft(d.tailID, d.after)
	first.timeMilli = min(d.timeMilli, untilMilli)
	_ = d.records().Each(func(lsn journal.LSN, tMilli int64, payload []byte) error { // add has just encoded them
		if tMilli < untilMilli {
			first.add(lsn, tMilli, payload)
		}
		return nil
	})
	return first
}

// putIn stores the records as a part, and completes d.part.
func (d *draft) putIn(place partStore) error {
	packed := pack(&d.batch, d.after.lsn+1)
	d.object, _ = contentIn(packed).identify(io.Discard) // it is in memory
	return place.putPart(d.part, packed)
}

// partStore is a backup directory or a mirror.
type partStore interface {
	readPart(p part) (packed []byte, err error)
	putPart(p part, packed []byte) error
	removeParts(names []string) error
}

// readAfter returns the records of p that come after record lsn. lsn is one of p's records, or the one just before
// them.
func (p part) readAfter(place partStore, lsn journal.LSN) (*draft, error) {
	packed, err := place.readPart(p)
	if err != nil {
		return nil, err
	}
	records, err := p.decode(packed)
	if err != nil {
		return nil, &damageError{p.name(), err}
	}
	d := newDraft(p.tailID, p.after)
	err = records.Each(func(at journal.LSN, tMilli int64, payload []byte) error {
		switch {
		case at == lsn:
			d = newDraft(p.tailID, identifyRecord(at, tMilli, payload))
		case at > lsn:
			d.add(at, tMilli, payload)
		}
		return nil
	})
	d.timeMilli = p.timeMilli
	return d, err
}
