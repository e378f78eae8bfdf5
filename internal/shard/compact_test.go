package shard

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/coll"
	"github.com/hapaxkv/hapax/internal/shard/keyhash"
)

// compactAll runs whole rounds until one finds nothing to move.
func compactAll(t testing.TB, s *Store, o CompactOptions) {
	for rounds := 0; ; {
		wrapped, found := s.CompactStep(5000, o)
		if !wrapped {
			continue
		}
		if !found {
			for s.ReleasePages(o.Purge) {
			}
			return
		}
		rounds++
		require.Less(t, rounds, 20, "compaction finds something to do for ever")
	}
}

// shove marks random slabs and chunks of a database to be emptied, if compaction has not
// planned any yet. It marks more than the plan of a real round ever would.
func (c *compaction) shove(s *Store, next func() uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ks != nil {
		return
	}
	sh := &s.shards[int(next())%len(s.shards)]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c.shard, c.db = sh.first>>s.shift, int(next())%len(sh.dbs)
	ks := sh.dbs[c.db].ks.Load()
	if ks == nil {
		return
	}
	c.begin(ks)
	some := func() bool { return next()%2 == 0 }
	for some() && c.next() { // the memory of a large collection
	}
	if c.own > len(ks.owned) {
		c.begin(ks)
	}
	c.in.arena.Shove(some)
	c.in.big.Shove(some)
	c.stage = unlisting
}

// compact is an operation of the model: some steps of compaction, either planned or with
// shove.
func (m *model) compact() {
	if m.n(2) == 0 {
		m.s.compaction.shove(m.s, m.next)
	}
	o := CompactOptions{MinWastePercent: m.n(10), Purge: m.n(4) == 0}
	for range 1 + m.n(4) {
		m.s.CompactStep(1+m.n(3000), o)
	}
}

// wasteRatio returns mapped memory divided by used memory.
func wasteRatio(s *Store) float64 {
	waste, live := s.Waste()
	return float64(waste+live) / float64(live)
}

// fillDrifting writes keys in order. The sizes of their values drift around mean.
func fillDrifting(t testing.TB, tx *Tx, keys, overwrites, mean, spread int) {
	rnd := newRand(3)
	value := make([]byte, mean+spread)
	for i := range keys {
		putBench(t, tx, i, value[:driftSize(i, keys, mean, spread)+rnd.IntN(spread)-spread/2])
	}
	churn(t, tx, keys, overwrites, mean, spread)
}

// churn overwrites random keys.
func churn(t testing.TB, tx *Tx, keys, overwrites, mean, spread int) {
	rnd := newRand(4)
	value := make([]byte, mean+spread)
	for i := range overwrites {
		putBench(t, tx, rnd.IntN(keys), value[:driftSize(i, overwrites, mean, spread)+rnd.IntN(spread)-spread/2])
	}
}

// driftSize grows from mean minus half the spread to mean plus half the spread.
func driftSize(i, n, mean, spread int) int { return mean + spread*(2*i-n)/(2*n) }

func putBench(t testing.TB, tx *Tx, n int, value []byte) {
	k := [1]Key{MakeKey(benchKey(nil, n))}
	tx.Begin(start, 0)
	tx.LockKeys(k[:])
	err := tx.Put(&k[0], Value{Bytes: value})
	tx.End()
	if err != nil {
		t.Fatal(err)
	}
}

func deleteMost(tx *Tx, keys, keepOneIn int) {
	var key []byte
	for i := range keys {
		if i%keepOneIn == 0 {
			continue
		}
		key = benchKey(key, i)
		k := [1]Key{MakeKey(key)}
		tx.Begin(start, 0)
		tx.LockKeys(k[:])
		tx.Delete(&k[0])
		tx.End()
	}
}

// After compaction, mapped memory exceeds used memory by at most a tenth (an eighth for
// big values) plus one slab for each used block size. This holds after sizes drifted,
// after most keys were deleted, and after most expired, for values inside entries and for
// big ones.
func TestCompactionFreesMemory(t *testing.T) {
	cases := []struct {
		name               string
		keys, mean, spread int
		ratio              float64
		slack              float64 // bytes
	}{
		{"in entries", 60_000, 107, 40, 1.1, 0},
		{"large entries", 12_000, 1000, 100, 1.1, 0},
		{"big", 3_000, 9000, 3000, 1.15, 0},
		{"larger than what moves", 120, 400_000, 300_000, 1.05, 4 << 20}, // larger values never move, so they may waste more
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s, l := newTestStore(t, 1, 1)
			l.keep = false
			tx := s.NewTx()
			falls := func(what string, shrink func()) {
				shrink()
				was, sum := wasteRatio(s), dumpSum(s)
				compactAll(t, s, CompactOptions{MinWastePercent: 3})
				require.NoError(t, s.Check())
				require.Equal(t, sum, dumpSum(s), "%s: compaction changed what is stored", what)
				waste, live := s.Waste()
				sizes := sizesInUse(s)
				t.Logf("%s: %.2f before, %.2f after, %d block sizes", what, was, wasteRatio(s), sizes)
				allowed := float64(live)*c.ratio + c.slack + float64(sizes+1)*arena.SlabBytes // one more for a slab that is kept for new keys
				require.LessOrEqual(t, float64(waste+live), allowed, what)
			}
			falls("drift", func() { fillDrifting(t, tx, c.keys, 2*c.keys, c.mean, c.spread) })
			falls("shrink", func() { deleteMost(tx, c.keys, 5) })
			falls("expiry", func() {
				fillDrifting(t, tx, c.keys, 0, c.mean, c.spread)
				expireMost(t, tx, c.keys, 5)
			})
		})
	}
}

func sizesInUse(s *Store) int {
	ks := s.shards[0].dbs[0].ks.Load()
	c := checker{ks: ks, big: map[arena.Handle]bool{}}
	for i := range ks.recs {
		_ = c.slot(i)
	}
	sizes := map[int]bool{}
	for _, r := range c.blocks {
		sizes[ks.arena.Units(r)] = true
	}
	return len(sizes)
}

func expireMost(t testing.TB, tx *Tx, keys, keepOneIn int) {
	for i := range keys {
		if i%keepOneIn != 0 {
			with(tx, start, 0, string(benchKey(nil, i)), func(k *Key) {
				require.True(t, tx.SetDeadline(k, start+1))
			})
		}
	}
	for wrapped := false; !wrapped; {
		tx.Begin(start+2, 0)
		_, wrapped = tx.ExpireStep(10_000)
		tx.End()
	}
}

// dumpSum returns a checksum of all stored data.
func dumpSum(s *Store) (sum uint64) {
	for i := range s.shards {
		for db := range s.shards[i].dbs {
			ks := s.shards[i].dbs[db].ks.Load()
			if ks == nil {
				continue
			}
			for j := range ks.recs {
				if ks.recs[j].word == 0 {
					continue
				}
				for r := range ks.entriesOf(ks.recs[j].word) {
					x := ks.parse(ks.arena.At(r))
					sum += keyhash.Of(ks.keyOf(x.at)) * (keyhash.Of(x.value) | 1) * uint64(x.deadline()+1)
				}
			}
		}
	}
	return sum
}

// The segments and nodes of a slot with many keys can move too.
func TestCompactionMovesIndex(t *testing.T) {
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	const keys = 30_000
	for i := range keys {
		set(t, tx, start, fmt.Sprintf("{tag}%d", i), "v", 0)
	}
	rnd := newRand(5)
	for range 6 {
		s.compaction.shove(s, rnd.Uint32)
		require.True(t, s.shards[0].dbs[0].ks.Load().arena.Emptying())
		for s.Compacting() {
			s.CompactStep(700, CompactOptions{})
			for range 20 { // segments grow, split, shrink and merge meanwhile
				n := rnd.IntN(2 * keys)
				if rnd.IntN(2) == 0 {
					set(t, tx, start, fmt.Sprintf("{tag}%d", n), strings.Repeat("v", rnd.IntN(30)), 0)
				} else {
					with(tx, start, 0, fmt.Sprintf("{tag}%d", n), func(k *Key) { tx.Delete(k) })
				}
			}
		}
		require.NoError(t, s.Check())
	}
}

// A flush or a swap during a pass ends it if the database is gone. It continues if the
// database only got another number.
func TestCompactionBesideFlush(t *testing.T) {
	s, l := newTestStore(t, 1, 2)
	l.keep = false
	tx := s.NewTx()
	fillDrifting(t, tx, 20_000, 0, 100, 40)
	sum := dumpSum(s)
	s.compaction.shove(s, func() uint32 { return 0 })
	require.True(t, s.Compacting())
	s.CompactStep(500, CompactOptions{})
	withAll(tx, start, 0, func() { tx.Swap(0, 1) })
	for s.Compacting() {
		s.CompactStep(500, CompactOptions{})
	}
	require.NoError(t, s.Check())
	require.Equal(t, sum, dumpSum(s))
	require.False(t, s.shards[0].dbs[1].ks.Load().arena.Emptying())

	withAll(tx, start, 0, func() { tx.Swap(0, 1) })
	s.compaction.shove(s, func() uint32 { return 0 })
	s.CompactStep(500, CompactOptions{})
	require.True(t, s.Compacting())
	withAll(tx, start, 0, tx.FlushAll)
	fillDrifting(t, tx, 1000, 0, 100, 40)
	s.CompactStep(1, CompactOptions{})
	require.False(t, s.Compacting(), "compaction of a flushed database continues")
}

// If the system refuses memory for the copies, nothing changes.
func TestCompactionNoMemory(t *testing.T) {
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	fillDrifting(t, tx, 20_000, 0, 100, 40)
	for i := range 50 {
		set(t, tx, start, fmt.Sprint("big", i), strings.Repeat("b", 20_000), 0)
	}
	ks := s.shards[0].dbs[0].ks.Load()
	s.pool.Map = func(int64) unsafe.Pointer { return nil }
	sum := dumpSum(s)
	s.compaction.shove(s, func() uint32 { return 0 })
	for units := arena.MaxBlockBytes / arena.UnitBytes; units > 0; { // what is mapped already
		r, ok := ks.arena.Alloc(units)
		if !ok {
			units /= 2
			continue
		}
		defer ks.arena.Release(r)
	}
	for s.Compacting() {
		s.CompactStep(500, CompactOptions{})
	}
	require.Equal(t, sum, dumpSum(s))
	require.NotZero(t, s.Compaction().Stayed)
}

// A step allocates nothing on the Go heap, however much it moves.
func TestCompactionAllocatesNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	fillDrifting(t, tx, 30_000, 30_000, 120, 100)
	for i := range 200 {
		set(t, tx, start, fmt.Sprint("big", i), strings.Repeat("b", 5000), 0)
	}
	s.compaction.shove(s, newRand(1).Uint32)
	require.True(t, s.Compacting())
	before := s.Compaction().Moved
	require.Zero(t, testing.AllocsPerRun(20, func() { s.CompactStep(2000, CompactOptions{}) }))
	require.Greater(t, s.Compaction().Moved, before+500)
	for s.Compacting() {
		s.CompactStep(2000, CompactOptions{})
	}
}

// A big value that was built by APPEND keeps some extra room when it moves, and the next
// APPEND adds to its end.
func TestCompactionKeepsSlack(t *testing.T) {
	s, _ := newTestStore(t, 1, 1)
	tx := s.NewTx()
	set(t, tx, start, "k", strings.Repeat("x", 10_000), 0)
	with(tx, start, 0, "k", func(k *Key) { _, _ = tx.Splice(k, 10_000, bytes.Repeat([]byte("y"), 100)) })
	s.compaction.shove(s, func() uint32 { return 0 })
	for s.Compacting() {
		s.CompactStep(2000, CompactOptions{})
	}
	require.NotZero(t, s.Compaction().Moved)
	ks := s.shards[0].dbs[0].ks.Load()
	var at unsafe.Pointer
	for range 2 {
		with(tx, start, 0, "k", func(k *Key) {
			v, _ := tx.Peek(k)
			require.True(t, at == nil || at == unsafe.Pointer(unsafe.SliceData(v.Bytes)), "the value had no room")
			at = unsafe.Pointer(unsafe.SliceData(v.Bytes))
			_, err := tx.Splice(k, len(v.Bytes), bytes.Repeat([]byte("z"), 500))
			require.NoError(t, err)
		})
	}
	require.Greater(t, ks.big.Capacity(mustBig(t, s, "k")), 11_100)
	v, _, _ := get(tx, start, "k")
	require.Equal(t, strings.Repeat("x", 10_000)+strings.Repeat("y", 100)+strings.Repeat("z", 1000), v)
}

// mustBig returns the big block of key's value.
func mustBig(t testing.TB, s *Store, key string) arena.Handle {
	k := MakeKey([]byte(key))
	ks := s.shardOf(k.Slot).dbs[0].ks.Load()
	var c cell
	require.NotNil(t, ks.find(ks.leaf(ks.rec(k.Slot).word, position(k.Hash)), &k, &c))
	_, h := ks.bigHandles(c.e)
	require.NotZero(t, h)
	return h
}

// A lent value does not move, and its chunk can be emptied when the value is returned.
func TestCompactionLeavesTheLent(t *testing.T) {
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	want := strings.Repeat("x", 50_000)
	set(t, tx, start, "lent", want, 0)
	for i := range 100 {
		set(t, tx, start, fmt.Sprint("other", i), strings.Repeat("y", 50_000), 0)
	}
	var bytes []byte
	var lender Lender
	var token uint64
	with(tx, start, 0, "lent", func(k *Key) {
		v, ok := tx.Peek(k)
		require.True(t, ok)
		bytes = v.Bytes
		lender, token = tx.Lend(k)
	})
	require.NotNil(t, lender)
	all := func() {
		s.compaction.shove(s, func() uint32 { return 0 })
		for s.Compacting() {
			s.CompactStep(2000, CompactOptions{})
		}
		require.NoError(t, s.Check())
	}
	all()
	require.Greater(t, s.Compaction().Moved, int64(100))
	require.NotZero(t, s.Compaction().Stayed)
	v, _, _ := get(tx, start, "lent")
	require.Equal(t, want, v)
	with(tx, start, 0, "lent", func(k *Key) {
		v, _ := tx.Peek(k)
		require.Same(t, unsafe.SliceData(bytes), unsafe.SliceData(v.Bytes), "it moved")
		tx.Delete(k)
	})
	for i := range 100 { // what moved may lie anywhere, the lent bytes included
		set(t, tx, start, fmt.Sprint("other", i), strings.Repeat("z", 50_000), 0)
	}
	all()
	require.True(t, want == string(bytes), "lent bytes changed")
	lender.Return(token)
	require.NoError(t, s.Check())
}

func TestPagesAreKeptOnlyForAWhile(t *testing.T) {
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	mappedAfterRelease := func() int64 {
		for s.CanReleasePages() && s.ReleasePages(false) {
		}
		return s.Memory().MappedBytes
	}
	s.KeepPages(true)
	fillDrifting(t, tx, 40_000, 0, 100, 40)
	full := s.Memory().MappedBytes
	deleteMost(tx, 40_000, 40_001)
	require.GreaterOrEqual(t, mappedAfterRelease(), full)
	s.KeepPages(false)
	require.Less(t, mappedAfterRelease(), full/2)
}

// The values that stay are too large for compaction to move, and lie between the free blocks.
func TestPagesOfLargeValuesAreKeptOnlyForAWhile(t *testing.T) {
	const values, valueBytes = 24, 512 << 10
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx, value := s.NewTx(), strings.Repeat("v", valueBytes)
	mappedAfterRelease := func() int64 {
		for s.CanReleasePages() && s.ReleasePages(false) {
		}
		require.NoError(t, s.Check())
		return s.Memory().MappedBytes
	}
	fillAndShrink := func() {
		for i := range values {
			set(t, tx, start, fmt.Sprint(i), value, 0)
		}
		for i := range values {
			if i%12 != 11 {
				set(t, tx, start, fmt.Sprint(i), "small", 0)
			}
		}
	}
	s.KeepPages(true)
	fillAndShrink()
	require.GreaterOrEqual(t, mappedAfterRelease(), int64(values*valueBytes))
	s.KeepPages(false)
	require.Less(t, mappedAfterRelease(), int64(values*valueBytes/2))

	s.KeepPages(true)
	s.LimitSlack(1 << 20)
	fillAndShrink()
	require.Less(t, mappedAfterRelease(), int64(values*valueBytes/2), "near the memory limit")
}

// If a database is flushed while its pages are being given back, its chunks go to the
// pool only afterwards. Otherwise another database could already be using them.
func TestFlushWhilePagesGoBack(t *testing.T) {
	s, l := newTestStore(t, 1, 2)
	l.keep = false
	tx := s.NewTx()
	fillDrifting(t, tx, 20_000, 0, 100, 40)
	deleteMost(tx, 20_000, 20_001)
	require.True(t, s.CanReleasePages())
	released := 0
	release := s.pool.GiveBack
	s.pool.GiveBack = func(ranges []arena.Range) {
		released += len(ranges)
		withAll(tx, start, 0, tx.FlushAll)
		require.Zero(t, s.pool.MappedBytes(), "the pool has them already")
	}
	require.True(t, s.ReleasePages(true))
	require.NotZero(t, released)
	require.NotZero(t, s.pool.MappedBytes())
	s.pool.GiveBack = release
	for s.ReleasePages(true) {
	}
	require.Zero(t, s.Memory().MappedBytes)
}

// After a purge, a database whose large values were deleted holds no memory for them.
func TestPurgeOfLargeValues(t *testing.T) {
	s, l := newTestStore(t, 1, 1)
	l.keep = false
	tx := s.NewTx()
	set(t, tx, start, "small", "v", 0)
	for i := range 20 {
		set(t, tx, start, fmt.Sprint(i), strings.Repeat("v", 1<<20), 0)
	}
	for i := range 20 {
		with(tx, start, 0, fmt.Sprint(i), func(k *Key) { require.True(t, tx.Delete(k)) })
	}
	big := &s.shards[0].dbs[0].ks.Load().big
	require.NotZero(t, big.HeldBytes(), "an empty chunk keeps its pages")
	compactAll(t, s, CompactOptions{Purge: true})
	require.Zero(t, big.HeldBytes())
	require.NoError(t, s.Check())
	set(t, tx, start, "again", strings.Repeat("v", 1<<20), 0)
	require.NoError(t, s.Check())
}

// The memory of a single large collection is compacted like that of a database.
func TestCompactionOfALargeCollection(t *testing.T) {
	s, _ := newTestStore(t, 1, 1)
	tx := s.NewTx()
	const fields, left = 200_000, 80_000
	name := func(i int) []byte { return fmt.Append(nil, "field", i*7919%fields) }
	with(tx, start, 0, "h", func(k *Key) {
		e := tx.Elements()
		for i := range fields {
			e.Field(name(i), name(i), 0)
		}
		_, err := tx.Add(k, Hash, e)
		require.NoError(t, err)
		tx.Next()
		names := tx.Elements()
		for i := left; i < fields; i++ {
			names.Member(name(i))
		}
		_, err = tx.Remove(k, Hash, names)
		require.NoError(t, err)
	})
	for s.ReleasePages(true) {
	}
	before := s.Memory()
	compactAll(t, s, CompactOptions{MinWastePercent: 1, Purge: true})
	for s.ReleasePages(true) {
	}
	require.NoError(t, s.Check())
	require.Equal(t, before.EntryBytes, s.Memory().EntryBytes)
	require.Less(t, s.Memory().MappedBytes, before.MappedBytes*3/4)
	with(tx, start, 0, "h", func(k *Key) {
		var c Collection
		require.NoError(t, tx.PeekCollection(k, Hash, &c))
		require.NotZero(t, coll.SpaceOf(tx.ks.parse(tx.at.e).value), "it moved back")
		require.Equal(t, left, c.Len())
		for i := range left {
			value, found := c.Get(name(i))
			require.True(t, found && bytes.Equal(value, name(i)))
		}
	})
}
