package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/engine/cause"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// The model keeps a set as text, with one member after the other.

const memberBytes = 300 // a leaf has three members of this size

func members(from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprintf("%0*d", memberBytes, i))
	}
	return all
}

func membersOf(tx *shard.Tx, k *shard.Key) string {
	var c shard.Collection
	if err := tx.PeekCollection(k, shard.Set, &c); err != nil {
		panic(err)
	}
	var all []string
	for name := range c.All() {
		all = append(all, string(name))
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

// setChange is something that happens to a set.
type setChange int

const (
	add setChange = iota
	remove
	replace
	shrink
	drop
	limitTime
	changes // how many there are
)

// changeSet changes a set that is large enough for a view most of the time.
func (w *world) changeSet(change setChange) {
	const db, key = 0, "set"
	k := shard.MakeKey([]byte(key))
	from := w.rnd.IntN(300)
	given := members(from, from+20)
	if change == replace {
		given = members(0, 280)
	}
	var e op.Elements
	for _, m := range given {
		e.Member([]byte(m))
	}
	switch change {
	case drop:
		w.del(db, key)
		return
	case limitTime:
		const deadline = startMilli + 1_000_000
		w.do(db, func(tx *shard.Tx) error { tx.SetDeadline(&k, deadline); return nil }, func(s state) {
			if h, there := s[cell{db, key}]; there {
				s[cell{db, key}] = held{h.value, deadline}
			}
		})
		return
	}
	w.do(db, func(tx *shard.Tx) (err error) {
		switch change {
		case add:
			_, err = tx.Add(&k, shard.Set, &e)
		case remove:
			_, err = tx.Remove(&k, shard.Set, &e)
		default:
			err = tx.Replace(&k, shard.Set, &e)
		}
		return err
	}, func(s state) {
		h := s[cell{db, key}]
		all := map[string]bool{}
		for at := 0; at < len(h.value); at += memberBytes {
			all[h.value[at:at+memberBytes]] = true
		}
		if change == replace || change == shrink {
			clear(all)
			h.deadline = 0
		}
		for _, m := range given {
			if all[m] = true; change == remove {
				delete(all, m)
			}
		}
		h.value = strings.Join(slices.Sorted(maps.Keys(all)), "")
		if s[cell{db, key}] = h; len(all) == 0 {
			delete(s, cell{db, key})
		}
	})
}

// giveSet gives the set to another key, as RENAME or COPY does.
func (w *world) giveSet(db int, to string, copies bool) {
	from, k := shard.MakeKey([]byte("set")), shard.MakeKey([]byte(to))
	fits := func(int) error { return nil }
	w.do(0, func(tx *shard.Tx) error {
		if copies {
			return tx.Copy(&from, db, &k, fits)
		}
		return tx.Move(&from, db, &k, fits)
	}, func(s state) {
		s[cell{db, to}] = s[cell{0, "set"}]
		if !copies {
			delete(s, cell{0, "set"})
		}
	})
}

// A snapshot that ends in the middle of a collection keeps no memory: neither its view, nor what
// only the view shows.
func TestCancelledSnapshotEndsItsViews(t *testing.T) {
	for at, over := 1, false; !over; at++ {
		w := newWorld(t, 1, func(o *Options) { o.SegmentBytes = 1 << 20 })
		require.NoError(t, w.open())
		w.changeSet(replace)
		_, err := w.eng.Snapshots.Start(cause.Save)
		require.NoError(t, err)
		for range at {
			over = w.eng.Snapshots.Step()
			w.changeSet(add)
		}
		w.eng.Snapshots.Cancel()
		for !w.eng.Snapshots.Step() {
		}
		require.NoError(t, w.eng.Store.Check())
		w.eng.Store.Reset()
		require.Zero(t, w.eng.Store.Memory().MappedBytes, "cancelled after step %d", at)
		w.leave()
	}
}

// A client copies a set to a key that the snapshot has passed, more quickly than the snapshot writes these
// copies. The snapshot must end nevertheless.
func TestSnapshotEndsWhileASetIsCopied(t *testing.T) {
	w := newWorld(t, 1, func(o *Options) { o.SegmentBytes = 1 << 20 })
	require.NoError(t, w.open())
	w.changeSet(replace)
	for i := range 100 { // so that the set is not in the first piece
		w.put(0, fmt.Sprint("k", i), strings.Repeat("v", inlinePieceBytes/4), 0)
	}
	steps := 0
	w.snapshot(func() {
		steps++
		require.Less(t, steps, 500)
		w.giveSet(0, "", true) // this key is in the first slot
	})
	w.commit()
	require.NoError(t, w.err)
	require.Len(t, w.manifest().Snapshots, 1)
	after := w.killed()
	require.NoError(t, after.open())
	after.check("after the restart")
	after.leave()
}

// The snapshot keeps each copy that it would miss, although the next one replaces it. So it gives up before they
// fill the memory (I12). New names for the same elements need no memory, so it goes on then.
func TestTakenCollectionsAreLimited(t *testing.T) {
	for copies, want := range map[bool]error{true: shard.ErrTooManyTakes, false: nil} {
		w := newWorld(t, 1, func(o *Options) { o.SegmentBytes = 8 << 20 })
		require.NoError(t, w.open())
		for i := range 100 {
			w.put(0, fmt.Sprint("k", i), strings.Repeat("v", inlinePieceBytes/4), 0)
		}
		late, early := shard.MakeKey([]byte("set")), shard.MakeKey(nil)
		var e op.Elements
		for range 1000 {
			e.Member(make([]byte, 900))
		}
		do := func(f func(tx *shard.Tx) error) { w.do(0, f, func(state) {}) }
		for range 6 {
			do(func(tx *shard.Tx) error { _, err := tx.Add(&late, shard.List, &e); return err })
		}
		fits, steps := func(int) error { return nil }, 0
		w.snapshot(func() {
			if steps++; steps != 3 {
				return
			}
			for range 20 {
				if copies {
					do(func(tx *shard.Tx) error { return tx.Copy(&late, 0, &early, fits) })
					continue
				}
				do(func(tx *shard.Tx) error { return tx.Move(&late, 0, &early, fits) })
				do(func(tx *shard.Tx) error { return tx.Move(&early, 0, &late, fits) })
			}
		})
		require.NoError(t, w.err)
		require.ErrorIs(t, w.eng.Snapshots.Status().LastErr, want)
		w.leave()
	}
}
