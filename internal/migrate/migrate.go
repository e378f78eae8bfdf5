// Package migrate makes a snapshot from an RDB file of Redis or Valkey.
//
// It keeps all keys and values in memory until it has written them. Keys that have expired are left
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
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/vfs"
)

const mostDatabases = 1 << 10

// Store is the content of an RDB file.
type Store struct {
	Report
	keys      sorter
	libraries map[string]*op.Op // by name
	nowMilli  int64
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
func Read(fsys vfs.FS, file string, nowMilli int64, progress func(done, total int64)) (s *Store, err error) {
	f, err := fsys.OpenRead(file)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	s = &Store{keys: sorter{secrets: keyhash.Secrets(), adds: map[name][][]byte{}}, nowMilli: nowMilli}
	s.libraries = map[string]*op.Op{}
	in := &intake{s: s, leftOut: map[string]LeftOut{}}
	if err := rdb.ReadFile(f, size, in, func(done int64) { progress(done, size) }); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s.LeftOut = slices.SortedFunc(maps.Values(in.leftOut), func(a, b LeftOut) int { return int(b.Count - a.Count) })
	return s, nil
}

// Write writes the snapshot with this number to f. progress gets numbers of bytes.
func (s *Store) Write(f vfs.File, id uint64, progress func(done, total int64)) (snapshot.Info, error) {
	w := snapshot.NewWriter(f, snapshot.Header{
		ID: id, HashSecrets: s.keys.secrets, Databases: s.Databases, CreatedMilli: s.nowMilli,
	})
	p := pieces{w: w, keys: &s.keys, progress: progress}
	if err := p.writeAll(); err != nil {
		return snapshot.Info{}, err
	}
	return s.finish(w)
}
