package coll

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/streamtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// streamKeeper is a stream, and the model of it.
type streamKeeper struct {
	*keeper
	*streamtest.Stream
}

func newStreamKeeper(t testing.TB, seed uint64) *streamKeeper {
	k := &streamKeeper{newKeeper(t, Stream, seed), streamtest.New()}
	k.add(op.StreamElement{Part: op.StreamState, Last: op.StreamID{Milli: 1 << 40}})
	return k
}

func (k *streamKeeper) change(added op.Elements, touched int, f func()) {
	require.True(k.t, k.edit.Begin(k.space, Stream, k.value, limit, added, touched))
	f()
	k.value = slices.Clone(k.edit.Value())
}

func (k *streamKeeper) add(all ...op.StreamElement) {
	var e op.Elements
	for _, x := range all {
		e.Stream(&x)
		k.Add(x)
	}
	k.change(e, e.Count, func() { k.edit.Add(e.Bytes) })
}

func (k *streamKeeper) remove(all ...op.StreamElement) {
	var e op.Elements
	for _, x := range all {
		e.StreamName(&x)
		k.Remove(x)
	}
	k.change(op.Elements{}, TouchedByRemove(e.Bytes), func() { k.edit.Remove(e.Bytes) })
}

// cut removes the first entries, as XTRIM does.
func (k *streamKeeper) cut(n int) {
	n = min(n, len(k.IDs))
	k.Cut(n)
	k.change(op.Elements{}, n, func() { k.edit.Cut(0, n) })
}

// some adds and removes random elements.
func (k *streamKeeper) some(steps int, growing bool) {
	for range steps {
		switch n := k.rnd.IntN(20); {
		case n < 14 || growing && n < 19:
			k.add(k.Element(k.rnd.IntN), k.Element(k.rnd.IntN))
		case n < 18:
			k.remove(k.Element(k.rnd.IntN), op.StreamElement{ID: k.Old(k.rnd.IntN)})
		default:
			k.cut(k.rnd.IntN(20))
		}
	}
}

// check compares everything that can be asked with the model.
func (k *streamKeeper) check() {
	c := k.open()
	require.Equal(k.t, len(k.IDs), c.Len())
	last, counts := c.State()
	require.Equal(k.t, k.State, op.StreamElement{Part: op.StreamState, Last: last, Counts: counts})
	for _, id := range []op.StreamID{{}, k.Old(k.rnd.IntN), k.Next(k.rnd.IntN)} {
		rank, found := slices.BinarySearchFunc(k.IDs, id, op.StreamID.Compare)
		require.Equal(k.t, rank, c.RankOfID(id))
		require.Equal(k.t, found, c.HasID(id))
		var after, before []op.StreamID
		c.Entries(rank, false, func(x *Entry) bool { after = append(after, x.ID); return true })
		c.Entries(rank-1, true, func(x *Entry) bool { before = append(before, x.ID); return true })
		slices.Reverse(before)
		require.True(k.t, slices.Equal(k.IDs, append(before, after...)))
	}
	for i := 0; i < len(k.IDs); i += 1 + len(k.IDs)/20 {
		require.Equal(k.t, k.IDs[i], c.IDAt(i))
	}
	k.checkGroups(&c)
	k.checkMessages(&c)
	k.checkElements(&c)
	k.checkMemory()
}

// pending returns the ids of the pending entries of a group, or of one consumer.
func (k *streamKeeper) pending(group, consumer []byte) []op.StreamID {
	ids := []op.StreamID{}
	for _, x := range k.Elements {
		if x.Part == op.StreamPending && bytes.Equal(x.Group, group) && (consumer == nil || bytes.Equal(x.Consumer, consumer)) {
			ids = append(ids, x.ID)
		}
	}
	slices.SortFunc(ids, op.StreamID.Compare)
	return ids
}

func idsOf(all []Pending) []op.StreamID {
	ids := []op.StreamID{}
	for _, p := range all {
		ids = append(ids, p.ID)
	}
	return ids
}

func (k *streamKeeper) checkGroups(c *Collection) {
	for _, g := range c.Groups() {
		want := k.pending(g.Name, nil)
		require.Equal(k.t, len(want), c.CountPending(&g))
		require.Equal(k.t, want, idsOf(c.PendingFrom(&g, op.StreamID{}, 1<<30)))
		if len(want) > 0 {
			first, last := c.PendingBounds(&g)
			require.Equal(k.t, []op.StreamID{want[0], want[len(want)-1]}, []op.StreamID{first, last})
		}
		for _, n := range c.Consumers(&g) {
			want := k.pending(g.Name, n.Name)
			require.Equal(k.t, len(want), c.CountOwned(&n))
			owned := c.OwnedFrom(&g, &n, op.StreamID{}, 1<<30)
			require.Equal(k.t, want, idsOf(owned))
			for _, p := range owned {
				require.Equal(k.t, n.Name, c.Owner(&p))
			}
		}
	}
}

func (k *streamKeeper) checkMessages(c *Collection) {
	by, due := map[string]int{}, 0
	for _, x := range k.Elements {
		if x.Part != op.StreamMessage {
			continue
		}
		by[string(x.Producer)]++
		if x.TimeMilli <= 500 {
			due++
		}
		entry, until, found := c.Message(x.Producer, x.Message)
		require.True(k.t, found)
		require.Equal(k.t, x.Last, entry)
		require.Equal(k.t, x.TimeMilli, until)
	}
	require.Equal(k.t, len(by), c.CountProducers())
	for producer, n := range by {
		require.Equal(k.t, n, c.CountMessagesOf([]byte(producer)))
	}
	latest := int64(0)
	for _, x := range k.Elements {
		if x.Part == op.StreamMessage {
			latest = max(latest, x.TimeMilli)
		}
	}
	require.Equal(k.t, latest, c.RememberedUntil())
	var names op.Elements
	c.DueMessages(500, 1<<30, &names)
	require.Equal(k.t, due, names.Count)
}

// checkElements compares what a snapshot or a copy contains, also if it is made of small parts.
func (k *streamKeeper) checkElements(c *Collection) {
	var e op.Elements
	for rank := 0; rank < c.Size(); {
		next := c.AppendFrom(rank, len(e.Bytes)+1+k.rnd.IntN(500), &e)
		require.Greater(k.t, next, rank)
		rank = next
	}
	require.True(k.t, k.Encode() == streamtest.Sorted(e.Bytes))
	require.True(k.t, k.Encode() == streamtest.Open(e.Bytes).Encode(), "the elements are in a wrong order")
}

func TestStream(t *testing.T) {
	for seed := range testsize.Of[uint64](3, 12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			k := newStreamKeeper(t, seed)
			for i := range 30 {
				k.some([]int{5, 50, 200}[seed%3], i%10 < 5)
				k.check()
			}
			k.cut(1 << 20)
			k.check()
			k.some(3, true)
			k.check()
		})
	}
}

// A view shows a stream as it was, with its groups, while the stream changes.
func TestStreamView(t *testing.T) {
	k := newStreamKeeper(t, 1)
	var lock sync.Mutex
	for range 20 {
		k.some(100, true)
		c := k.open()
		v := c.View(1, &lock)
		want := k.Encode()
		k.some(100, false)
		var got op.Elements
		v.AppendTo(&got)
		require.True(t, want == streamtest.Sorted(got.Bytes))
		v.End()
		k.check()
	}
}

// The short way gives the same stream as the long one. It leaves alone what a view shows.
func TestAppendInPlace(t *testing.T) {
	k := newStreamKeeper(t, 1)
	id, short := op.StreamID{Milli: 1 << 41}, 0
	grow := func(entries, mostBytes int) {
		for i := range entries {
			id = op.StreamID{Milli: id.Milli + 1, Seq: uint64(i % 3)}
			var fields, e op.Elements
			fields.Pair([]byte{byte(i % 2)}, []byte(strings.Repeat("v", i*7%mostBytes)))
			x := op.StreamElement{ID: id, Count: 1, Fields: fields.Bytes}
			if e.Stream(&x); k.edit.AppendInPlace(k.space, k.value, e.Bytes) {
				k.Add(x)
				short++
			} else {
				k.add(x)
			}
			require.False(t, k.edit.AppendInPlace(k.space, k.value, e.Bytes), "the same id again")
		}
	}
	for _, mostBytes := range []int{1, 30, 300, 1200} {
		grow(400, mostBytes)
		c, want := k.open(), k.Encode()
		v := c.View(1, new(sync.Mutex))
		grow(5, mostBytes)
		var got op.Elements
		v.AppendTo(&got)
		require.True(t, want == streamtest.Sorted(got.Bytes))
		v.End()
		k.check()
	}
	require.Greater(t, short, 1000)
}
