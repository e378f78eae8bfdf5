package tool

import (
	"errors"
	"hash/maphash"
	"path"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Most keys of a large store are quiet: they are in a snapshot, and no record of the log is about them. A tool need not
// keep these in memory.

// ChangedKeys are the keys that are not quiet, in any database. It may have more. nil has all keys.
type ChangedKeys map[uint64]struct{}

var hashSeed = maphash.MakeSeed()

// Has tells whether a record may change key.
func (c ChangedKeys) Has(key []byte) bool {
	_, has := c[maphash.Bytes(hashSeed, key)]
	return has || c == nil
}

// errFlush ends the search for changed keys, because a flush changes all.
var errFlush = errors.New("a database was flushed")

// changeSink adds the keys of records to ChangedKeys.
type changeSink struct {
	ignore
	keys ChangedKeys
}

// Record implements snapshot.Sink.
func (s changeSink) Record(_ journal.LSN, _ int64, o *op.Op) error {
	switch {
	case o.Code == op.FlushDB, o.Code == op.FlushAll:
		return errFlush
	case o.Code == op.Take:
		s.keys[maphash.Bytes(hashSeed, o.Value)] = struct{}{}
	case o.Code.OfKey():
		s.keys[maphash.Bytes(hashSeed, o.Key)] = struct{}{}
	}
	return nil
}

// ChangedKeys reads the records in the snapshots and in the log of the target, which must be pinned. After any error it
// returns nil, and whoever reads the files again reports that error.
func (t *Target) ChangedKeys() ChangedKeys {
	sink, files := changeSink{keys: ChangedKeys{}}, []string{t.Path}
	if dir, _ := t.isDir(); dir {
		t, err := t.surveyed()
		m := t.version.Manifest
		if err != nil || m == nil || len(m.Snapshots) == 0 {
			return nil
		}
		if t.dumpSalvage(&Filter{DB: -1}, func(i *Item) error { return sink.Record(i.LSN, i.TMilli, i.Op) }) != nil {
			return nil
		}
		files = nil
		for _, ref := range m.Snapshots {
			files = append(files, path.Join(t.Path, ref.File()))
		}
	}
	for _, file := range files {
		if t.withSnapshot(file, func(r *snapshot.Reader) error { return r.LoadRecords(sink) }) != nil {
			return nil
		}
	}
	return sink.keys
}

// quietRecord is all that a proof keeps of a record of IDEM or DEDUP under a quiet key.
type quietRecord struct {
	deadlineMilli int64
	digest        uint64 // of key and value. Its lowest bit is 1 for DEDUP
}

func (q quietRecord) ofDedup() bool { return q.digest&1 == 1 }

// quietRecords are those of one database. They are in parts, because one slice would be there twice while it grows.
type quietRecords [][]quietRecord

const quietPart = 4096

// add adds an entry of a snapshot, if it is a record.
func (q *quietRecords) add(o *op.Op) {
	var ofDedup uint64
	if _, err := idem.Decode(o.Value); o.Type != 0 {
		return
	} else if err != nil {
		if _, err := claim.Decode(o.Value); err != nil {
			return
		}
		ofDedup = 1
	}
	if n := len(*q); n == 0 || len((*q)[n-1]) == quietPart {
		*q = append(*q, nil)
	}
	digest := maphash.Comparable(hashSeed, [3]uint64{maphash.Bytes(hashSeed, o.Key), maphash.Bytes(hashSeed, o.Value), uint64(o.DeadlineMilli)})
	last := &(*q)[len(*q)-1]
	*last = append(*last, quietRecord{o.DeadlineMilli, digest<<1 | ofDedup})
}

// all yields every record.
func (q quietRecords) all(yield func(quietRecord) bool) {
	for _, part := range q {
		for _, r := range part {
			if !yield(r) {
				return
			}
		}
	}
}

// quietDigest returns a number that depends on all quiet records that are live at T, but not on their order.
func (p *proof) quietDigest(tMilli int64) (sum uint64) {
	for db, records := range p.quiet {
		for r := range records.all {
			if r.deadlineMilli == 0 || r.deadlineMilli > tMilli {
				sum += maphash.Comparable(hashSeed, [2]uint64{uint64(db), r.digest})
			}
		}
	}
	return sum
}
