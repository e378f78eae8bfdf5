package engine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// What the tests expect of packages snapshotter and mover.
const (
	inlinePieceBytes = 256
	upkeepPauseMilli = 200
	retryFirstMilli  = 5_000
	lateMilli        = 2_000
	quietMilli       = 5_000
)

// cell is a key and its database, with what the model expects there.
type cell struct {
	db  int
	key string
}

type held struct {
	value    string
	deadline int64
}

// state is the content of a store, as the model expects it.
type state map[cell]held

// given is a fence that a key got before the operation that led to states[at].
type given struct {
	at    int
	key   string
	fence int64
}

// world is an engine on files that can crash, together with a model that remembers the
// state after every operation. After a crash, the store must have one of these states,
// and not an older one than the last acknowledged state.
type world struct {
	t      *testing.T
	mem    *vfstest.Mem
	fs     *vfstest.Faulty
	clock  *clock.Manual
	log    *lines
	opts   Options
	eng    *Engine
	rnd    *rand.Rand
	onDisk bool // completed records move to disk, see results_test.go

	states []state // after each operation; the last is the current one
	acked  int     // index in states
	given  []given // fences, by what of states they are in
	failed int     // snapshots
	err    error   // error of the first failed operation; after it the machine is down
}

func newWorld(t *testing.T, seed uint64, change ...func(o *Options)) *world {
	t.Helper()
	w := &world{t: t, mem: vfstest.NewMem(), clock: clock.NewManual(startMilli), states: []state{{}},
		rnd: rand.New(rand.NewPCG(seed, 7)), onDisk: seed > onDiskSeeds && seed < 2*onDiskSeeds}
	if seed%2 == 0 { // frames are written directly, except those at the end of a segment
		w.mem.DirectBlockBytes = 1024
	}
	w.start(change...)
	return w
}

// inlineOptions returns options for a store without background work.
func (w *world) inlineOptions() Options {
	salt := uint64(0)
	o := Options{Dir: "data", Log: true, Shards: 2, Databases: 3, SegmentBytes: 4096 + 300, DirectIO: true, Inline: true,
		Salt: func() uint64 { salt++; return w.rnd.Uint64() | 1 }}
	o.Results.OnDisk = w.onDisk
	return o
}

// start opens an engine on the files in w.mem. It is not recovered yet.
func (w *world) start(change ...func(o *Options)) {
	w.fs = vfstest.NewFaulty(w.mem)
	w.log = &lines{}
	w.opts = w.inlineOptions()
	for _, f := range change {
		f(&w.opts)
	}
	w.opts.FS, w.opts.Clock, w.opts.Logf = w.fs, clock.New(w.clock, nil), w.log.logf
	w.err = nil
}

// open opens and recovers.
func (w *world) open() error {
	var err error
	if w.eng, err = Open(w.opts); err != nil {
		return err
	}
	return w.eng.Recover()
}

// crashed returns the world after a power cut.
func (w *world) crashed(seed uint64, change ...func(o *Options)) *world {
	return w.after(w.mem.Crash(seed), change...)
}

// killed returns the world after the process was killed. All writes are there, but a
// later power cut may still lose them.
func (w *world) killed(change ...func(o *Options)) *world {
	return w.after(w.mem.Kill(), change...)
}

func (w *world) after(mem *vfstest.Mem, change ...func(o *Options)) *world {
	next := &world{t: w.t, mem: mem, clock: clock.NewManual(startMilli - 1000), rnd: w.rnd, onDisk: w.onDisk,
		states: slices.Clone(w.states), acked: w.acked, given: slices.Clone(w.given)}
	next.start(change...)
	return next
}

// leave frees the memory of an engine whose machine is down.
func (w *world) leave() {
	if w.eng != nil {
		w.eng.Store.Close()
		w.eng = nil
	}
}

// try runs f and remembers the first error. After an error it does nothing.
func (w *world) try(f func() error) {
	if w.err == nil {
		w.err = f()
	}
}

func (w *world) now() state { return w.states[len(w.states)-1] }

// do runs one transaction on all shards and the same change on the model.
func (w *world) do(db int, write func(tx *shard.Tx) error, model func(s state)) {
	w.try(func() error {
		tx := w.eng.Store.NewTx()
		tx.Begin(w.eng.Clock.NowMilli(), db)
		tx.LockAll()
		defer tx.End()
		if err := orUnreadable(func() error { return write(tx) }); err != nil {
			return err
		}
		next := maps.Clone(w.now())
		model(next)
		w.states = append(w.states, next)
		return nil
	})
}

func (w *world) put(db int, key, value string, deadline int64) {
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		return tx.Put(&k, shard.Value{Bytes: []byte(value), DeadlineMilli: deadline})
	}, func(s state) { s[cell{db, key}] = held{value, deadline} })
}

// claim stores a DEDUP record with a new fence.
func (w *world) claim(db int, key string) {
	fence, value, deadline := int64(0), "", startMilli+int64(1_000_000)
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		fence = tx.Fence(&k) + 1
		for _, g := range w.given {
			require.False(w.t, g.key == key && g.fence >= fence, "%s gets fence %d and had %d", key, fence, g.fence)
		}
		value = fmt.Sprint("fence ", fence)
		return tx.PutDedup(&k, []byte(value), nil, deadline, fence)
	}, func(s state) {
		s[cell{db, key}] = held{value, deadline}
		w.given = append(w.given, given{len(w.states), key, fence})
	})
}

func (w *world) putMany(db int, keys []string, value string) {
	w.do(db, func(tx *shard.Tx) error {
		for _, key := range keys {
			k := shard.MakeKey([]byte(key))
			if err := tx.Put(&k, shard.Value{Bytes: []byte(value)}); err != nil {
				return err
			}
		}
		return nil
	}, func(s state) {
		for _, key := range keys {
			s[cell{db, key}] = held{value, 0}
		}
	})
}

func (w *world) del(db int, key string) {
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		tx.Delete(&k)
		return nil
	}, func(s state) { delete(s, cell{db, key}) })
}

func (w *world) appendTo(db int, key, more string) {
	w.do(db, func(tx *shard.Tx) error {
		k := shard.MakeKey([]byte(key))
		v, _ := tx.Get(&k)
		_, err := tx.Splice(&k, len(v.Bytes), []byte(more))
		return err
	}, func(s state) {
		h := s[cell{db, key}]
		h.value += more
		s[cell{db, key}] = h
	})
}

func (w *world) flushDB(db int) {
	w.do(db, func(tx *shard.Tx) error { tx.FlushDB(); return nil },
		func(s state) { maps.DeleteFunc(s, func(c cell, _ held) bool { return c.db == db }) })
}

func (w *world) flushAll() {
	w.do(0, func(tx *shard.Tx) error { tx.FlushAll(); return nil }, func(s state) { clear(s) })
}

func (w *world) swap(a, b int) {
	w.do(0, func(tx *shard.Tx) error { tx.Swap(a, b); return nil }, func(s state) {
		old := maps.Clone(s)
		clear(s)
		for c, h := range old {
			switch c.db {
			case a:
				c.db = b
			case b:
				c.db = a
			}
			s[c] = h
		}
	})
}

// commit commits everything so far, so that it counts as acknowledged.
func (w *world) commit() {
	w.try(func() error {
		if l := w.eng.Log(); l != nil {
			if err := l.Commit(l.Last()); err != nil {
				return err
			}
			w.acked = len(w.states) - 1
		}
		return nil
	})
}

// random does one random operation.
func (w *world) random() {
	db := w.rnd.IntN(3)
	key := fmt.Sprintf("k%d", w.rnd.IntN(40))
	if w.rnd.IntN(3) == 0 {
		key = "{tag}" + key
	}
	value := strings.Repeat(string(rune('a'+w.rnd.IntN(26))), 1+w.rnd.IntN(90))
	if w.onDisk && w.rnd.IntN(2) == 0 {
		db, key = 0, w.longKey()
	}
	if w.onDisk && w.rnd.IntN(3) > 0 {
		w.randomRecord(db, key, value)
		return
	}
	switch w.rnd.IntN(14) {
	case 0, 1:
		w.del(db, key)
	case 2:
		w.appendTo(db, key, value)
	case 3:
		w.putMany(db, []string{key, key + "x", key + "y", key + "z"}, value)
	case 4:
		w.put(db, key, value, startMilli+1_000_000)
	case 6, 7:
		w.claim(db, key)
	case 5:
		switch w.rnd.IntN(6) {
		case 0:
			w.flushDB(db)
		case 1:
			w.flushAll()
		default:
			w.swap(db, (db+1)%3)
		}
	default:
		w.put(db, key, value, 0)
	}
}

// snapshot takes a snapshot and calls between between its steps.
func (w *world) snapshot(between func()) {
	why := cause.Save
	if w.onDisk && w.rnd.IntN(5) > 0 {
		why = cause.Growth
	}
	w.try(func() error { _, err := w.eng.Snapshots.Start(why); return err })
	for w.err == nil && !w.eng.Snapshots.Step() {
		if between != nil {
			between()
		}
	}
	w.try(func() error {
		err := w.eng.Snapshots.Status().LastErr
		if err == nil || errors.Is(err, vfstest.ErrHalted) {
			return err
		}
		// Clients do not notice a failed snapshot.
		w.failed++
		return w.eng.Err()
	})
}

// found returns the content of the engine's store.
func found(e *Engine) state {
	s := state{}
	tx := e.Store.NewTx()
	tx.Begin(e.Clock.NowMilli(), 0)
	tx.LockAll()
	defer tx.End() // also after a record that cannot be read
	for db := range e.Store.Databases() {
		tx.Select(db)
		tx.Scan(0, 1<<30, func(key []byte, v shard.Value) {
			value := string(v.Bytes)
			if v.OnDisk != results.None {
				k := shard.MakeKey(key)
				whole, _ := tx.Peek(&k)
				value = string(whole.Bytes)
			}
			if v.Type == shard.Set {
				k := shard.MakeKey(key)
				value = membersOf(tx, &k)
			}
			s[cell{db, string(key)}] = held{value, v.DeadlineMilli}
		})
	}
	return s
}

// alive returns s without the keys that have expired at t.
func (s state) alive(t int64) state {
	out := maps.Clone(s)
	maps.DeleteFunc(out, func(_ cell, h held) bool { return h.deadline != 0 && h.deadline <= t })
	return out
}

// check compares a recovered store with the model. It must be in the state after some
// operation, which may be the last acknowledged one or a later one. The model continues
// from that state.
func (w *world) check(what string) {
	w.t.Helper()
	require.NoError(w.t, w.eng.Store.Check())
	got := found(w.eng)
	now := w.eng.Clock.NowMilli()
	for i := len(w.states) - 1; i >= w.acked; i-- {
		if maps.Equal(got, w.states[i].alive(now)) && w.fits(i) == "" {
			w.given = slices.DeleteFunc(w.given, func(g given) bool { return g.at > i })
			for g := range w.given {
				w.given[g].at = 0
			}
			w.states, w.acked = []state{w.states[i]}, 0
			return
		}
	}
	require.Equal(w.t, w.now().alive(now), got, "%s: neither the acknowledged state nor a later one\n%s", what, w.log.text())
	require.Fail(w.t, what, "%s\n%s", w.fits(len(w.states)-1), w.log.text())
}

// fits checks that no key can get a fence again that it had up to states[last], even if
// the key was deleted. It returns "" or the name of such a key.
func (w *world) fits(last int) string {
	tx := w.eng.Store.NewTx()
	tx.LockAll()
	defer tx.End()
	for _, g := range w.given {
		k := shard.MakeKey([]byte(g.key))
		if fence := tx.Fence(&k); g.at <= last && fence < g.fence {
			return fmt.Sprintf("fences of %s go on from %d, it had %d", g.key, fence, g.fence)
		}
	}
	return ""
}

// files returns the names in dir that end with suffix.
func files(t *testing.T, fs vfs.FS, dir, suffix string) []string {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, suffix) })
}

func segments(t *testing.T, fs vfs.FS) []uint64 {
	t.Helper()
	seqs, err := wal.Segments(fs, "data/wal")
	require.NoError(t, err)
	return seqs
}

func (w *world) manifestText() string {
	w.t.Helper()
	text, err := vfs.ReadSmall(w.mem, "data/"+datadir.ManifestName, datadir.MaxManifestBytes)
	require.NoError(w.t, err)
	return string(text)
}

func writeText(fsys vfs.FS, name, text string) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(text), 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// newestID returns the number of the manifest's newest snapshot, or 0.
func (w *world) newestID() uint64 {
	if all := w.eng.dir.Manifest().Snapshots; len(all) > 0 {
		return all[0].ID
	}
	return 0
}
