package tool

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// snapshotProof brings a proof to the LSN of a snapshot. It is the Sink that reads the
// snapshot: it adds the entries, and then applies the snapshot's records, each only to the
// keys whose piece does not contain its effect yet.
type snapshotProof struct {
	*proof
	file    string
	header  snapshot.Header
	fence   int64 // the greatest fence that the snapshot says was given out
	placeOf func(key []byte, secrets *[4]uint64) uint64
	pieces  []snapshot.Piece
	changed ChangedKeys

	placeholders     int64
	firstPlaceholder string      // its key
	missing          missingKeys // the placeholders that are left after the snapshot's records
}

func (t *Target) newSnapshotProof(file string, i *snapshot.Info) *snapshotProof {
	s := &snapshotProof{proof: newProof(), file: file, header: i.Header, fence: i.Fence, placeOf: t.PlaceOf, changed: t.changed}
	s.dedup.GreatestFence, s.baseT, s.missing = i.Fence, i.LastT, missingKeys{}
	return s
}

// Entries implements snapshot.Sink; it is called from one goroutine.
func (s *snapshotProof) Entries(ops []op.Op) error {
	for i := range ops {
		o := &ops[i]
		if results.IsPlaceholder(o.Value) {
			s.placeholders, s.firstPlaceholder = s.placeholders+1, cmp.Or(s.firstPlaceholder, string(o.Key))
			s.missing.add(o)
		}
		if s.changed.Has(o.Key) {
			s.entry(o, 0)
			continue
		}
		records := s.quiet[o.DB]
		records.add(o)
		s.quiet[o.DB] = records
	}
	return nil
}

// Elements implements snapshot.Sink. Collections have no records of IDEM and DEDUP.
func (s *snapshotProof) Elements(*op.Op) error { return nil }

// Taken implements snapshot.Sink.
func (s *snapshotProof) Taken(journal.LSN, *op.Op) error { return nil }

// Library implements snapshot.Sink.
func (s *snapshotProof) Library(*op.Op) error { return nil }

// Slots implements snapshot.Sink.
func (s *snapshotProof) Slots(o *op.Op) error { return s.followSlots(o) }

// Pieces implements snapshot.Sink.
func (s *snapshotProof) Pieces(p []snapshot.Piece) error {
	s.pieces = slices.Clone(p)
	return nil
}

// Record implements snapshot.Sink. The LSNs of pieces never decrease, so the places that
// lack the effect of a record come before all others. A swap of databases is in no piece,
// because pieces use the database names of the beginning.
func (s *snapshotProof) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	at := Place{File: s.file, LSN: lsn, TMilli: tMilli}
	end := uint64(0) // the first place that already contains the effect
	if n := sort.Search(len(s.pieces), func(i int) bool { return s.pieces[i].LSN >= lsn }); n > 0 {
		end = s.pieces[n-1].End
	}
	switch o.Code {
	case op.FlushDB, op.FlushAll:
		s.flushBefore(at, o, end)
		s.missing.follow(o)
	case op.SwapDB, op.Tick, op.Note, op.Mark, op.Library, op.Slots:
		s.record(at, o)
		s.missing.follow(o)
	case op.Take:
		if s.placeOf(o.Value, &s.header.HashSecrets) < end {
			s.record(at, o)
			s.missing.follow(o)
		}
	default:
		if s.placeOf(o.Key, &s.header.HashSecrets) < end {
			s.record(at, o)
			s.missing.follow(o)
		}
	}
	return s.followSlots(o)
}

// flushBefore empties databases up to a place.
func (s *snapshotProof) flushBefore(at Place, o *op.Op, end uint64) {
	behind := map[int]map[string]knownRecord{}
	for db, records := range s.dbs {
		for key, c := range records {
			if s.placeOf([]byte(key), &s.header.HashSecrets) < end {
				continue
			}
			if behind[db] == nil {
				behind[db] = map[string]knownRecord{}
			}
			behind[db][key] = c
			s.drop(db, []byte(key))
		}
	}
	s.record(at, o)
	for db, records := range behind {
		for key, c := range records {
			s.set(db, []byte(key), &c)
		}
	}
}

// compare reports differences between the records of a snapshot and those that the log
// leads to at the same LSN. It also reports if the snapshot's fence is less than one that
// was given out before. Records that have expired at lastT may be missing on either side.
func (p *proof) compare(taken *snapshotProof, lastT int64) {
	at := Place{File: taken.file, LSN: p.lastLSN, TMilli: lastT}
	if taken.fence < p.dedup.GreatestFence {
		p.dedup.broken(Violation{Place: at, Rule: fmt.Sprintf("the snapshot has fences up to %d, but the fence %d was used before it",
			taken.fence, p.dedup.GreatestFence)})
	}
	if p.quietDigest(lastT) != taken.quietDigest(lastT) {
		p.idem.broken(Violation{Place: at, Rule: "the snapshot and the log differ in a record that the log does not change"})
	}
	for _, db := range slices.Sorted(maps.Keys(p.dbs)) {
		for key, c := range p.dbs[db] {
			if c.edited || !c.live(lastT) {
				continue
			}
			switch d, there := taken.dbs[db][key]; {
			case !there:
				p.mismatch(at, db, key, &c, p.findingsFor(&c), "the log has this record, the snapshot does not")
			case !d.edited && !c.same(&d):
				p.mismatch(at, db, key, &c, p.findingsFor(&c), fmt.Sprintf("the snapshot and the log differ in this record: %s", difference(&c, &d)))
			}
		}
	}
	for _, db := range slices.Sorted(maps.Keys(taken.dbs)) {
		for key, c := range taken.dbs[db] {
			if _, there := p.dbs[db][key]; !there && !c.edited && c.live(lastT) {
				p.mismatch(at, db, key, nil, p.findingsFor(&c), "the snapshot has this record, the log does not")
			}
		}
	}
}

func (p *proof) mismatch(at Place, db int, key string, c *knownRecord, f *Findings, rule string) {
	v := Violation{Place: at, DB: db, Key: []byte(key), Rule: rule}
	if c != nil {
		v.Before = c.lsn
	}
	f.broken(v)
}
