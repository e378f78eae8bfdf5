// Package tordb writes the data of Hapax as an RDB file, which Redis and Valkey load.
//
// What it promises: The file has the state after one record of the log. Every live key in the slots that the store holds is
// in it whole, or is counted in the report. The report names each library that the other server would refuse, or whose text uses
// something that this server lacks.
//
// What it assumes: The data fits into memory, except for the records of IDEM and DEDUP that no record of the log changes.
//
// What it never does: It changes no file of the store, and reads no clock.
package tordb

import (
	"bytes"
	"io"
	"maps"

	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Report says what is in the file, and what is not.
type Report struct {
	tool.Replayed
	Keys      int64
	Libraries int
	Databases int   // how many the server needs for the file
	Records   int64 // of IDEM and DEDUP, which are left out
	Losses    map[rdb.Loss]*Lost
	Findings  []Finding
	Group     *tool.GroupReport // if it is not nil, the file has only the slots of this group
}

// Lost counts the keys with one kind of loss, and names the first of them.
type Lost struct {
	Keys int64
	DB   int
	Key  string
}

// Write writes what t has to out, without the keys and fields that have expired at nowMilli.
func Write(t *tool.Target, out io.Writer, dialect rdb.Dialect, nowMilli int64) (r Report, err error) {
	store := shard.NewStore(shard.Options{Shards: 1, Databases: databases})
	defer store.Close()
	var leftOut map[uint16][]int64
	if r.Replayed, leftOut, err = load(t, store); err != nil {
		return r, err
	}
	store.SetLog(noLog{})
	r.Losses = map[rdb.Loss]*Lost{}
	e := exporter{Report: &r, file: rdb.NewFileWriter(out, dialect), tx: store.NewTx(), progress: t.Progress}
	var used []int
	for db := range databases {
		if keys := store.DBStats(db).Keys; keys > 0 {
			used, e.allKeys = append(used, db), e.allKeys+keys
		}
	}
	e.allBytes = store.UsedBytes()
	e.tx.Begin(max(nowMilli, r.LastT), 0)
	e.tx.LockAll() // only a script could make it fail
	defer e.tx.End()
	for _, l := range e.tx.Libraries().All() {
		code, findings := port(l, dialect)
		if r.Findings = append(r.Findings, findings...); code != "" {
			e.file.Library(code)
			r.Libraries++
		}
	}
	for _, db := range used {
		if err := e.database(db); err != nil {
			return r, err
		}
	}
	if owned := store.Ownership(); owned != nil {
		r.Group = tool.SlotMap{State: owned.State}.Group()
		maps.DeleteFunc(leftOut, func(in uint16, _ []int64) bool { return !owned.Holds(in) })
	}
	for _, deadlines := range leftOut {
		for _, deadlineMilli := range deadlines {
			if deadlineMilli > max(nowMilli, r.LastT) {
				r.Records++
			}
		}
	}
	return r, e.file.Finish()
}

// exporter is the state of one Write.
type exporter struct {
	*Report
	file     *rdb.FileWriter
	tx       *shard.Tx
	elements op.Elements

	progress          func(what string, done, total int64) // may be nil
	allKeys, allBytes int64
}

// scanKeys is about how many keys are written between two reports of progress.
const scanKeys = 256

// collection is a key whose elements can be read only after the step of the scan.
type collection struct {
	key           []byte
	typ           shard.Type
	deadlineMilli int64
}

func (e *exporter) database(db int) error {
	e.tx.Select(db)
	for cursor, more := uint64(0), true; more && e.file.Err() == nil; more = cursor != 0 {
		var later []collection
		cursor = e.tx.Scan(cursor, scanKeys, func(key []byte, v shard.Value) {
			switch {
			case v.Type != shard.String:
				later = append(later, collection{bytes.Clone(key), v.Type, v.DeadlineMilli})
			case staysBehind(&v):
				e.Records++
			default:
				e.key(key, &v)
			}
		})
		for _, c := range later {
			var all shard.Collection
			k := shard.MakeKey(c.key)
			if err := e.tx.PeekCollection(&k, c.typ, &all); err != nil {
				return err
			}
			e.elements.Reset()
			all.AppendTo(&e.elements)
			e.key(c.key, &shard.Value{Type: c.typ, DeadlineMilli: c.deadlineMilli, Bytes: e.elements.Bytes})
		}
		if e.progress != nil {
			e.progress("export", int64(float64(e.Keys+e.Records)/float64(e.allKeys)*float64(e.allBytes)), e.allBytes)
		}
	}
	return e.file.Err()
}

// staysBehind tells whether v is a record of IDEM or DEDUP. A mark of ONCE goes along, because
// SET NX finds it and so keeps its promise.
func staysBehind(v *shard.Value) bool {
	return v.OnDisk != 0 || v.IsRecord() && !bytes.HasPrefix(v.Bytes, []byte(idem.OnceMagic))
}

func (e *exporter) key(name []byte, v *shard.Value) {
	db := e.tx.DB()
	if db >= e.Databases { // only now, because Redis refuses a file that selects a database which it lacks
		e.file.Select(db)
		e.Databases = db + 1
	}
	lost := e.file.Key(name, v.DeadlineMilli, uint8(v.Type), v.Bytes)
	if lost != rdb.WholeKey {
		e.Keys++
	}
	for kind := rdb.Loss(1); kind <= lost; kind <<= 1 {
		if lost&kind == 0 {
			continue
		}
		if e.Losses[kind] == nil {
			e.Losses[kind] = &Lost{DB: db, Key: string(name)}
		}
		e.Losses[kind].Keys++
	}
}
