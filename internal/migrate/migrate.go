// Package migrate makes a snapshot from an RDB file of Redis or Valkey.
//
// It loads the file into a store in memory, as a server would, and writes the snapshot from there.
// So it needs as much memory as the server that will serve the keys. Keys that have expired are left
// out. Types that Hapax does not have are counted in a Report. The caller decides what to do then.
package migrate

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hapaxkv/hapax/internal/keyhash"
	"github.com/hapaxkv/hapax/internal/op"
	"github.com/hapaxkv/hapax/internal/rdb"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/vfs"
)

const (
	shards        = 16
	mostDatabases = 1 << 10
	pieceBytes    = 256 << 10 // nobody waits for the shard's lock
)

// Store is the content of an RDB file.
type Store struct {
	Report
	store    *shard.Store
	nowMilli int64
}

// Report says what a file contains.
type Report struct {
	Databases int       // the greatest number of a database that has keys, plus 1
	Expired   int64     // keys
	LeftOut   []LeftOut // sorted
}

// LeftOut is something that Hapax cannot store.
type LeftOut struct {
	What  string // "value of the module ReJSON-RL"
	Count int64
	Key   string // the first one, if it is the value of a key
	DB    int    // of Key
}

// String returns text such as: value of the module X (key "k" in database 0) and 2 more.
func (l LeftOut) String() string {
	text := l.What
	if l.Key != "" {
		text += fmt.Sprintf(" (key %.64q in database %d)", l.Key, l.DB)
	}
	if l.Count > 1 {
		text += fmt.Sprintf(" and %d more", l.Count-1)
	}
	return text
}

// Read reads an RDB file. nowMilli is the time that decides which keys have expired. progress gets
// numbers of bytes.
func Read(fsys vfs.FS, name string, nowMilli int64, progress func(done, total int64)) (s *Store, err error) {
	f, err := fsys.OpenRead(name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	s = &Store{store: shard.NewStore(shard.Options{Shards: shards, Databases: mostDatabases}), nowMilli: nowMilli}
	in := newIntake(s)
	err = rdb.ReadFile(f, size, in, func(done int64) { progress(done, size) })
	if last := in.finish(); err == nil {
		err = last
	}
	if err != nil {
		s.store.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	s.LeftOut = slices.SortedFunc(maps.Values(in.leftOut), func(a, b LeftOut) int { return int(b.Count - a.Count) })
	return s, nil
}

// Close frees the memory.
func (s *Store) Close() { s.store.Close() }

// Write writes the snapshot with this number to f. progress gets numbers of bytes, which are estimated.
func (s *Store) Write(f vfs.File, id uint64, progress func(done, total int64)) (snapshot.Info, error) {
	total, bytes := int64(0), s.store.Memory().EntryBytes
	for db := range s.Databases {
		total += s.store.DBStats(db).Keys
	}
	s.store.SetLog(new(noLog))
	w := snapshot.NewWriter(f, snapshot.Header{
		ID: id, HashSecrets: keyhash.Secrets(), Databases: s.Databases, CreatedMilli: s.nowMilli,
	})
	walk := s.store.NewWalk()
	defer walk.Close()
	var err error
	put := func(db int, key []byte, v shard.Value) {
		w.Entry(&op.Op{Code: op.Put, DB: db, Type: uint8(v.Type), Key: key, Value: v.Bytes, DeadlineMilli: v.DeadlineMilli})
	}
	add := func(db int, key []byte, t shard.Type, elements []byte) {
		err = w.Elements(&op.Op{Code: op.Add, DB: db, Type: uint8(t), Key: key, Value: elements})
	}
	for {
		for walk.Rest(pieceBytes, add) {
			if err != nil {
				return snapshot.Info{}, err
			}
		}
		p, more := walk.Next(pieceBytes, put)
		if !more {
			return s.finish(w, walk.Libraries)
		}
		if err := w.EndPiece(snapshot.Piece{End: uint64(p.End), LSN: p.LSN}); err != nil {
			return snapshot.Info{}, err
		}
		if total > 0 {
			progress(bytes*w.Keys()/total, bytes)
		}
	}
}
