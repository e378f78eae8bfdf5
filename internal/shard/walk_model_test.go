package shard

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// taken is the result of a walk, as a snapshot stores it.
type taken struct {
	secrets [4]uint64
	entries []op.Op
	added   []op.Op // more elements of large collections
	takes   []takenAside
	pieces  []Piece
	open    int // entries before the present piece
}

type takenAside struct {
	lsn journal.LSN
	op  op.Op
}

func (k *taken) emit(db int, key []byte, v Value) {
	k.entries = append(k.entries, op.Op{
		Code: op.Put, DB: db, Type: uint8(v.Type), Raw: v.Raw, DeadlineMilli: v.DeadlineMilli,
		Key: bytes.Clone(key), Value: bytes.Clone(v.Bytes),
	})
}

// rest reads more elements of the last piece.
func (k *taken) rest(w *Walk, limitBytes int) bool {
	return w.Rest(limitBytes, func(db int, key []byte, t Type, elements []byte) {
		k.added = append(k.added, op.Op{
			Code: op.Add, DB: db, Type: uint8(t), Key: bytes.Clone(key), Value: bytes.Clone(elements),
		})
	})
}

// aside reads more of the collections that Takes have moved out of the way.
func (k *taken) aside(w *Walk, limitBytes int) bool {
	return w.Taken(limitBytes, func(lsn journal.LSN, o *op.Op) {
		kept := *o
		kept.Key, kept.Value = bytes.Clone(o.Key), bytes.Clone(o.Value)
		k.takes = append(k.takes, takenAside{lsn, kept})
	})
}

// next reads one more piece, after the rest of the one before. It checks that its entries are
// within its places.
func (k *taken) next(t testing.TB, w *Walk, limitBytes int) bool {
	for k.rest(w, limitBytes) || k.aside(w, limitBytes) {
	}
	from := w.at
	p, more := w.Next(limitBytes, k.emit)
	if !more {
		return false
	}
	require.Greater(t, p.End, from)
	for _, o := range k.entries[k.open:] {
		at := PlaceOf(o.Key, &k.secrets)
		require.True(t, from <= at && at < p.End, "an entry at %x in the piece from %x to %x", at, from, p.End)
	}
	k.open = len(k.entries)
	k.pieces = append(k.pieces, p)
	return true
}

func (k *taken) first() journal.LSN { return k.pieces[0].LSN }
func (k *taken) last() journal.LSN  { return k.pieces[len(k.pieces)-1].LSN }

// load makes a store from the pieces and from the records in l. It calls Reset in
// between, which must remove everything.
func (k *taken) load(t testing.TB, l *memLog, shards, databases int) *Store {
	s := NewStore(Options{Shards: shards, Databases: databases})
	for range 2 {
		s.Reset()
		require.Zero(t, s.Memory().UsedBytes)
		require.Zero(t, s.Memory().MappedBytes)
		ld := s.NewLoader(k.secrets)
		half := len(k.entries) / 2
		require.NoError(t, ld.Insert(k.entries[:half]))
		require.NoError(t, ld.Insert(k.entries[half:]))
		for i := range k.added {
			require.NoError(t, ld.Add(&k.added[i]))
		}
		for i := range k.takes {
			require.NoError(t, ld.Taken(k.takes[i].lsn, &k.takes[i].op))
		}
		require.NoError(t, ld.Pieces(k.pieces))
		var o op.Op
		for lsn := k.first() + 1; lsn <= k.last(); lsn++ {
			require.NoError(t, op.Decode(l.records[lsn-1], &o))
			require.NoError(t, ld.Apply(lsn, &o))
		}
		ld.Close()
		require.NoError(t, s.Check())
	}
	return s
}

// otherSecrets runs f with other hash secrets, as in another process. The caller must not
// be a parallel test, because other tests use the hash too.
func otherSecrets(seed uint64, f func()) {
	defer keyhash.Use(keyhash.Secrets())
	keyhash.Use(keyhash.FromSeed(seed))
	f()
}

// seen counts the situations that the seeds of TestWalkModel led to. So the test cannot
// become empty when the numbers change.
type seen struct {
	midSlot, midShard     int // pieces that end in the middle of a slot, of a shard
	skipped, applied      int // records about keys, by whether the piece holds them
	flushedPart, swapsMid int // whole-database records in the middle
	viewed                int // records while a collection was read from a view
	aside                 int // collections that no piece has
}

func (n *seen) count(k *taken, l *memLog) {
	for i, p := range k.pieces {
		n.midSlot += b2i(uint32(p.End) != 0)
		n.midShard += b2i(i+1 < len(k.pieces))
	}
	for i := range k.takes {
		n.aside += b2i(k.takes[i].op.Code == op.Put)
	}
	for lsn := k.first() + 1; lsn <= k.last(); lsn++ {
		var o op.Op
		_ = op.Decode(l.records[lsn-1], &o)
		switch o.Code {
		case op.FlushDB, op.FlushAll:
			n.flushedPart++
		case op.SwapDB:
			n.swapsMid++
		case op.Tick:
		default:
			at := PlaceOf(o.Key, &k.secrets)
			for _, p := range k.pieces {
				if at < p.End {
					n.skipped += b2i(p.LSN >= lsn)
					n.applied += b2i(p.LSN < lsn)
					break
				}
			}
		}
	}
}

// A walk runs among all kinds of operations. It is loaded into a store with another
// number of shards and another hash, together with the records from its first piece to
// its last. The result is the store as of the last piece: nothing is missing, duplicate,
// or from another moment. Later records must apply without an error.
func TestWalkModel(t *testing.T) {
	testsize.Slow(t)
	seeds := testsize.Of(3, 24)
	var n seen
	for _, shards := range []int{1, 4, 16} {
		for seed := range seeds {
			t.Run(fmt.Sprint(shards, " shards seed ", seed), func(t *testing.T) {
				walkModel(t, shards, uint64(seed), &n)
			})
		}
	}
	require.NotZero(t, n.midSlot)
	require.NotZero(t, n.midShard)
	require.NotZero(t, n.skipped)
	require.NotZero(t, n.applied)
	require.NotZero(t, n.flushedPart)
	require.NotZero(t, n.swapsMid)
	require.NotZero(t, n.viewed)
	require.NotZero(t, n.aside)
}

func walkModel(t *testing.T, shards int, seed uint64, n *seen) {
	const databases = 3
	rnd := newRand(seed)
	m := newModel(t, shards, databases, rnd.Uint32)
	m.hot = seed%2 == 1
	for range rnd.IntN(800) {
		m.step()
	}
	k := &taken{secrets: keyhash.Secrets()}
	w := m.s.NewWalk()
	limit := []int{1, 200, 2000, 20_000, 64 << 10}[rnd.IntN(5)]
	steps := []int{1, 3, 40}[rnd.IntN(3)]
	var at []map[string]stored // the model as of the last piece
	var then int64
	for k.next(t, w, limit) {
		if w.at == PlaceEnd {
			require.Equal(t, m.l.Last(), k.last())
			at, then = m.state(), m.now
		}
		for k.rest(w, 8<<10) {
			before := m.l.Last()
			m.meddle(k.added[len(k.added)-1].Key)
			n.viewed += int(m.l.Last() - before)
		}
		if w.at == PlaceEnd {
			break
		}
		for range rnd.IntN(steps + 1) {
			m.step()
		}
		for range rnd.IntN(4) {
			m.give(rnd.IntN(databases))
		}
		if rnd.IntN(12) == 0 {
			m.wholeDatabase(rnd.IntN(databases))
		}
	}
	require.False(t, k.next(t, w, limit), "the walk continues after its end")
	n.count(k, m.l)

	for range 100 {
		m.step()
	}
	otherSecrets(seed, func() {
		s := k.load(t, m.l, []int{1, 2, 4, 16, 64}[rnd.IntN(5)], databases)
		defer s.Close()
		// Reading would remove expired keys, and then records about them could not be
		// applied. A store that serves clients has already applied all records.
		for db := range at {
			requireSame(t, at[db], contents(s, db, then), fmt.Sprint("loaded database ", db))
		}
		var o op.Op
		for lsn := k.last() + 1; lsn <= m.l.Last(); lsn++ {
			require.NoError(t, op.Decode(m.l.records[lsn-1], &o))
			require.NoError(t, s.Apply(lsn, &o))
		}
		for db := range m.dbs {
			for key := range m.dbs[db] {
				m.live(db, key)
			}
			requireSame(t, m.dbs[db], contents(s, db, m.now), fmt.Sprint("database ", db, " after the rest"))
		}
		require.NoError(t, s.Check())
	})
}

// meddle changes a key while the walk reads its elements.
func (m *model) meddle(key []byte) {
	k, db := MakeKey(key), m.n(len(m.dbs))
	m.tx.Begin(m.now, db)
	m.tx.LockKeys([]Key{k})
	m.command(db, &k)
	m.tx.End()
	if m.n(4) == 0 {
		m.step()
	}
	if m.n(60) == 0 {
		m.wholeDatabase(db)
	}
}

// state returns a copy of the live entries of all databases.
func (m *model) state() []map[string]stored {
	out := make([]map[string]stored, len(m.dbs))
	for db := range m.dbs {
		out[db] = map[string]stored{}
		for key := range m.dbs[db] {
			if v, ok := m.live(db, key); ok {
				out[db][key] = v
			}
		}
	}
	return out
}

// contents returns the entries of a database that are live at T, and changes nothing.
func contents(s *Store, db int, now int64) map[string]stored {
	out := map[string]stored{}
	for i := range s.shards {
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
				v := x.asValue()
				value := string(v.Bytes)
				if v.Type != String {
					var c Collection
					ks.openElements(&x, &c)
					value = encodeCollection(v.Type, &c)
				}
				if left, ok := (stored{value, v.Raw, v.DeadlineMilli, v.Type}).at(now); ok {
					out[string(ks.keyOf(x.at))] = left
				}
			}
		}
	}
	return out
}
