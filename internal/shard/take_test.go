package shard

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A collection with memory of its own is given to a key of another shard by a short record, and
// without a copy. To delete it leaves no block to be freed one by one.
func TestLargeCollectionIsGivenAsAWhole(t *testing.T) {
	s, l := newTestStore(t, 16, 2)
	tx := s.NewTx()
	from, to := MakeKey([]byte("first")), MakeKey([]byte("second"))
	require.NotSame(t, s.shardOf(from.Slot), s.shardOf(to.Slot))
	const members = 200_000
	withAll(tx, start, 0, func() {
		e := tx.Elements()
		for i := range members {
			e.Member(binary.BigEndian.AppendUint64([]byte("some member "), uint64(i)))
		}
		_, err := tx.Add(&from, Set, e)
		require.NoError(t, err)
		require.True(t, tx.SetDeadline(&from, start+1000))
	})
	for s.ReleasePages(true) {
	}
	before, records := s.Memory(), len(l.records)
	require.Greater(t, before.EntryBytes, int64(4<<20))

	withAll(tx, start, 0, func() {
		require.NoError(t, tx.Move(&from, 1, &to, func(int) error { return nil }))
	})
	require.Len(t, l.records, records+1)
	require.Less(t, len(l.records[records]), 20)
	require.Less(t, s.Memory().MappedBytes, before.MappedBytes+(1<<20), "the elements were copied")
	require.NoError(t, s.Check())

	withAll(tx, start, 1, func() { require.NoError(t, tx.Copy(&to, 1, &from, func(int) error { return nil })) })
	require.True(t, s.pool.Cloning(), "COPY has waited for the bytes")
	require.Greater(t, s.Memory().MappedBytes, 2*before.EntryBytes, "the copy counts at once")
	withAll(tx, start, 1, func() { tx.Delete(&from) })
	require.False(t, s.pool.Cloning(), "a deleted copy is still filled")

	withAll(tx, start, 1, func() {
		v, found := tx.Peek(&to)
		require.True(t, found)
		require.Equal(t, Value{Type: Set, DeadlineMilli: start + 1000}, v)
		var c Collection
		require.NoError(t, tx.PeekCollection(&to, Set, &c))
		require.Equal(t, members, c.Len())
		require.True(t, tx.Delete(&to))
	})
	require.Less(t, s.Memory().EntryBytes, int64(1000))
	for i := range s.shards {
		for db := range s.shards[i].dbs {
			if ks := s.shards[i].dbs[db].ks.Load(); ks != nil {
				require.False(t, ks.trees.Unswept())
			}
		}
	}
}

// A Take needs a collection. Otherwise the log does not fit.
func TestTakeOfNothing(t *testing.T) {
	s, _ := newTestStore(t, 4, 2)
	tx := s.NewTx()
	set(t, tx, start, "string", "v", 0)
	for _, o := range []op.Op{
		{Code: op.Take, Key: []byte("none"), Value: []byte("to")},
		{Code: op.Take, Key: []byte("string"), Value: []byte("to")},
		{Code: op.Take, Key: []byte("string"), DB2: 2, Value: []byte("to")},
	} {
		var unfit *ApplyError
		require.ErrorAs(t, s.Apply(2, &o), &unfit)
	}
}

// A node that follows reports the keys that a Take changed.
func TestFollowedTakeIsReported(t *testing.T) {
	s, _ := newTestStore(t, 4, 2)
	var got []Change
	s.Listen(nil, func(_ *Tx, changes []Change) { got = append(got, changes...) })
	tx := s.NewTx()
	var e op.Elements
	e.Member([]byte("m"))
	a, b := []byte("a"), []byte("b")
	tx.Begin(start, 0)
	require.NoError(t, tx.Follow(1, []op.Op{
		{Code: op.Put, Type: uint8(Set), Key: a, Value: e.Bytes},
		{Code: op.Take, Key: a, Value: b},
		{Code: op.Take, Raw: true, Key: b, DB2: 1, Value: b},
	}, func() {}))
	tx.End()
	require.Equal(t, []Change{
		{0, a, EventSAdd}, {0, a, EventRenameFrom}, {0, b, EventNew}, {0, b, EventRenameTo},
		{1, b, EventNew}, {1, b, EventCopyTo},
	}, got)
}

// Whichever allocation the system refuses, a collection is moved or copied as a whole, or not at all.
func TestTakeWithoutMemory(t *testing.T) {
	for _, c := range []struct {
		elementBytes int // over 1024, elements are stored outside of the trees
		limits       limits
	}{{100, tinyLimits}, {5000, tinyLimits}, {15_000, usualLimits}} { // the last one has no arena to clone
		for allowed, done := 0, false; !done; allowed++ {
			s, l := newTestStore(t, 4, 2)
			for i := range s.shards {
				s.shards[i].limits = c.limits
			}
			mapper, left := s.pool.Map, 1000
			s.pool.Map = func(size int64) unsafe.Pointer {
				if left--; left < 0 {
					return nil
				}
				return mapper(size)
			}
			tx := s.NewTx()
			from, to := MakeKey([]byte("first")), MakeKey(bytes.Repeat([]byte("second"), 1000))
			withAll(tx, start, 0, func() {
				e := tx.Elements()
				for i := range 200 {
					e.Scored(float64(i), fmt.Appendf(nil, "%0*d", c.elementBytes, i))
				}
				_, err := tx.Add(&from, SortedSet, e)
				require.NoError(t, err)
			})
			before, records := contents(s, 0, start), len(l.records)
			left = allowed
			copies := allowed%2 == 0
			withAll(tx, start, 0, func() {
				give := tx.Move
				if copies {
					give = tx.Copy
				}
				err := give(&from, 1, &to, func(int) error { return nil })
				if done = err == nil && copies; err != nil {
					require.ErrorIs(t, err, ErrNoMemory)
				}
			})
			require.NoError(t, s.Check())
			if len(l.records) == records {
				requireSame(t, before, contents(s, 0, start), "after the error")
				require.Empty(t, contents(s, 1, start))
				continue
			}
			require.Equal(t, before["first"], contents(s, 1, start)[string(to.Bytes)])
			require.Equal(t, copies, len(contents(s, 0, start)) == 1)
		}
	}
}

// A copy gets its bytes later. Until then both collections can be changed, copied, read by a snapshot and
// deleted, and neither notices the other.
func TestCopiesAreIndependent(t *testing.T) {
	for seed := range testsize.Of[uint64](2, 4) {
		s, _ := newTestStore(t, 4, 1)
		for i := range s.shards {
			s.shards[i].limits = tinyLimits
		}
		c := copier{t, s.NewTx(), rand.New(rand.NewPCG(seed, 0)), map[string][]string{}}
		var background sync.WaitGroup
		for step := range 400 {
			withAll(c.tx, start, 0, c.step)
			if seed%2 == 1 {
				background.Go(func() { s.ReleasePages(true) })
				s.CompactStep(5000, CompactOptions{Purge: true})
			}
			if step%100 == 99 {
				background.Wait()
				require.NoError(t, s.Check())
			}
		}
		for s.CanReleasePages() {
			s.ReleasePages(true)
		}
		require.False(t, s.pool.Cloning())
		for name := range c.want {
			withAll(c.tx, start, 0, func() { c.compare(name) })
		}
	}
}

// While a snapshot reads a list, pops must not change its leaves. A copy inherits the blocks that only the
// snapshot needs, and must free them.
func TestPopAndCopyDuringAView(t *testing.T) {
	s, _ := newTestStore(t, 1, 1)
	s.shards[0].limits = tinyLimits
	tx, k, to := s.NewTx(), MakeKey([]byte("list")), MakeKey([]byte("copy"))
	var want, got op.Elements
	for i := range 1000 {
		want.Member(fmt.Append(nil, i))
	}
	withAll(tx, start, 0, func() {
		_, err := tx.Push(&k, false, &want)
		require.NoError(t, err)
		var list Collection
		require.NoError(t, tx.PeekCollection(&k, List, &list))
		v := list.View(1, new(sync.Mutex))
		defer v.End()
		_, err = tx.Pop(&k, true, func([]byte) {})
		require.NoError(t, err)
		require.NoError(t, tx.Copy(&k, 0, &to, func(int) error { return nil }))
		v.AppendTo(&got)
	})
	require.Equal(t, want, got)
	require.NoError(t, s.Check())
}

// copier copies and changes lists at random.
type copier struct {
	t    *testing.T
	tx   *Tx
	rnd  *rand.Rand
	want map[string][]string
}

func (c *copier) step() {
	name, other := fmt.Sprint(c.rnd.IntN(12)), fmt.Sprint(c.rnd.IntN(12))
	k, to := MakeKey([]byte(name)), MakeKey([]byte(other))
	all := c.want[name]
	switch action := c.rnd.IntN(12); {
	case len(all) == 0 || action < 2:
		e := c.tx.Elements()
		for range max(2000-len(all), 1) {
			all = append(all, fmt.Sprintf("%0*d", c.rnd.IntN(1050), c.rnd.Int())) // a few are far
			e.Member([]byte(all[len(all)-1]))
		}
		_, err := c.tx.Push(&k, false, e)
		require.NoError(c.t, err)
	case action < 4:
		at := c.rnd.IntN(len(all))
		n := min(len(all)-at, 1+c.rnd.IntN(200))
		require.NoError(c.t, c.tx.Cut(&k, List, at, n))
		all = slices.Delete(all, at, at+n)
	case action == 4:
		c.tx.Delete(&k)
		all = nil
	case action == 5:
		c.compare(name)
	case name != other:
		require.NoError(c.t, c.tx.Copy(&k, 0, &to, func(int) error { return nil }))
		c.want[other] = slices.Clone(all)
	}
	c.want[name] = all
}

// compare reads a list as a snapshot does.
func (c *copier) compare(name string) {
	k, list := MakeKey([]byte(name)), new(Collection)
	require.NoError(c.t, c.tx.PeekCollection(&k, List, list))
	if v := list.View(1, new(sync.Mutex)); v != nil {
		defer v.End()
		list = &v.Collection
	}
	var got []string
	for value := range list.All() {
		got = append(got, string(value))
	}
	require.True(c.t, slices.Equal(c.want[name], got), "list %s", name)
}
