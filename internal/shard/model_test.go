package shard

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// model is the store as a Go map. Every sequence of operations must give the same result
// in both. It gets its random numbers from next, so that both a random source and a
// fuzzer can drive it.
type model struct {
	t    testing.TB
	next func() uint32
	s    *Store
	l    *memLog
	tx   *Tx
	now  int64
	dbs  []map[string]stored
	hot  bool // nearly all keys in one slot
}

func newModel(t testing.TB, shards, databases int, next func() uint32) *model {
	s, l := newTestStore(t, shards, databases)
	for i := range s.shards {
		s.shards[i].limits = tinyLimits
	}
	m := &model{t: t, next: next, s: s, l: l, tx: s.NewTx(), now: start}
	for range databases {
		m.dbs = append(m.dbs, map[string]stored{})
	}
	l.onDone = m.appended
	return m
}

// appended is called when a record is appended. The shards that it changed are still
// locked, so nobody else has seen the change yet (I1).
func (m *model) appended(rec []byte) {
	var o op.Op
	require.NoError(m.t, op.Decode(rec, &o))
	for i := range m.s.shards {
		sh := &m.s.shards[i]
		about := o.Code == op.FlushDB || o.Code == op.FlushAll || o.Code == op.SwapDB ||
			o.Key != nil && sh == m.s.shardOf(MakeKey(o.Key).Slot) ||
			o.Code == op.Take && sh == m.s.shardOf(MakeKey(o.Value).Slot)
		if about && sh.mu.TryLock() {
			sh.mu.Unlock()
			m.t.Fatalf("the shard of %q was unlocked before its record was appended", o.Key)
		}
	}
}

func (m *model) n(bound int) int { return int(m.next() % uint32(bound)) }

func (m *model) key() string {
	if m.hot && m.n(10) != 0 {
		return fmt.Sprintf("{tag}%d", m.n(400))
	}
	switch m.n(20) {
	case 0:
		return ""
	case 1, 2, 3, 4:
		return fmt.Sprintf("{tag}%d", m.n(60)) // one slot
	case 5:
		return strings.Repeat("long", 300+m.n(3))
	}
	return fmt.Sprint("k", m.n(200))
}

func (m *model) bytes() []byte {
	sizes := []int{0, 1, 5, 30, 107, 130, 700, 4000, 4090, 4200, 9000, 70_000}
	n := sizes[m.n(len(sizes))] + m.n(4)
	if n >= 70_000 && m.n(4) != 0 {
		n = 2 * m.n(100) // copying large values took half of the time
	}
	return bytes.Repeat([]byte{byte(m.next())}, n)
}

func (m *model) deadline() int64 {
	switch m.n(8) {
	case 0:
		return m.now + 1
	case 1:
		return m.now + int64(m.n(300))
	case 2:
		return m.now + 10_000 + int64(m.n(1_000_000))
	case 3:
		return deadlineBase + deadlineSpan + int64(m.n(2)) - 1
	case 4:
		return 253402300799999
	}
	return 0
}

// live returns the model's value of key if it has not expired.
func (m *model) live(db int, key string) (stored, bool) {
	v, ok := m.dbs[db][key]
	if !ok {
		return v, false
	}
	if v, ok = v.at(m.now); !ok {
		delete(m.dbs[db], key)
		return stored{}, false
	}
	m.dbs[db][key] = v
	return v, true
}

// step runs one random operation on both and compares the results.
func (m *model) step() {
	if m.n(10) == 0 {
		m.now += int64(m.n(50))
	}
	db := m.n(len(m.dbs))
	switch m.n(60) {
	case 0:
		m.sweep()
		return
	case 1:
		m.compare(db)
		return
	case 2:
		if m.n(6) == 0 {
			m.wholeDatabase(db)
		}
		return
	case 3:
		m.random(db)
		return
	case 4, 5:
		m.compact()
		return
	}
	if m.n(10) == 0 {
		m.give(db)
		return
	}
	key := m.key()
	k := MakeKey([]byte(key))
	writes := m.tx.Writes
	m.tx.Begin(m.now, db)
	m.tx.LockKeys([]Key{k})
	m.command(db, &k)
	for range m.n(3) {
		m.tx.Next()
		m.command(db, &k)
	}
	m.tx.End()
	if m.tx.Writes != writes {
		require.Equal(m.t, m.l.Last(), m.tx.Observed())
	}
	require.LessOrEqual(m.t, m.tx.Observed(), m.l.Last())
}

// command runs one command of a transaction.
func (m *model) command(db int, k *Key) {
	tx, key := m.tx, string(k.Bytes)
	want, exists := m.live(db, key)
	if want.typ == Hash && m.n(3) == 0 {
		m.redate(db, k, want)
		return
	}
	switch m.n(20) {
	case 12, 13, 14:
		m.collection(db, k, want, exists)
	case 15, 16:
		m.list(db, k, want, exists)
	case 17:
		m.sortedSet(db, k, want, exists)
	case 18, 19:
		m.stream(db, k, want, exists)
	case 0, 1, 2, 3:
		v := Value{Bytes: m.bytes(), Raw: m.n(4) == 0, DeadlineMilli: m.deadline()}
		require.NoError(m.t, tx.Put(k, v))
		m.dbs[db][key] = stored{string(v.Bytes), v.Raw, v.DeadlineMilli, String}
	case 4:
		b, deadline := m.bytes(), m.now+1+int64(m.n(1000))
		if m.n(2) == 0 {
			require.NoError(m.t, tx.PutIdem(k, b, nil, deadline))
		} else {
			fence := tx.Fence(k) + int64(m.n(3))
			require.NoError(m.t, tx.PutDedup(k, b, nil, deadline, max(fence, 1)))
			require.Equal(m.t, max(fence, 1), tx.Fence(k))
		}
		m.dbs[db][key] = stored{string(b), false, deadline, String}
	case 5:
		require.Equal(m.t, exists, tx.Delete(k))
		delete(m.dbs[db], key)
	case 6:
		deadline := m.deadline()
		require.Equal(m.t, exists, tx.SetDeadline(k, deadline))
		if exists {
			want.deadline = deadline
			m.dbs[db][key] = want
		}
	case 7, 8:
		if want.typ == String {
			m.splice(k, db, want, exists)
		}
	case 9:
		require.Equal(m.t, exists, tx.Touch(k))
	default:
		// The value stays borrowed until the command ends, whatever happens to the key.
		v, ok := tx.Get(k)
		require.Equal(m.t, exists, ok)
		if ok {
			require.True(m.t, want == readStored(tx, k, &v))
			if want.typ != String {
				break
			}
			require.NoError(m.t, tx.Put(k, Value{Bytes: v.Bytes, DeadlineMilli: v.DeadlineMilli}))
			m.dbs[db][key] = stored{want.value, false, want.deadline, String}
			require.True(m.t, tx.Delete(k))
			require.Equal(m.t, want.value, string(v.Bytes))
			delete(m.dbs[db], key)
		}
	}
}

// give copies or moves a key, as COPY, RENAME and MOVE do. Large collections have Take records.
func (m *model) give(db int) {
	key := m.key()
	for tries := 0; tries < 20 && m.dbs[db][key].typ == String; tries++ {
		key = m.key()
	}
	from, to := MakeKey([]byte(key)), MakeKey([]byte(m.key()))
	other := m.n(len(m.dbs))
	if db == other && string(from.Bytes) == string(to.Bytes) {
		return
	}
	want, exists := m.live(db, string(from.Bytes))
	m.live(other, string(to.Bytes))
	m.tx.Begin(m.now, db)
	m.tx.LockKeys([]Key{from, to})
	defer m.tx.End()
	if !m.tx.Touch(&from) {
		require.False(m.t, exists)
		return
	}
	room := func(int) error { return nil }
	if m.n(2) == 0 {
		require.NoError(m.t, m.tx.Copy(&from, other, &to, room))
	} else {
		require.NoError(m.t, m.tx.Move(&from, other, &to, room))
		delete(m.dbs[db], string(from.Bytes))
	}
	m.dbs[other][string(to.Bytes)] = want
	if m.n(4) == 0 {
		m.tx.Next()
		m.tx.Select(other)
		m.command(other, &to)
	}
}

// collection changes a hash or a set.
func (m *model) collection(db int, k *Key, want stored, exists bool) {
	typ := []Type{Hash, Set}[m.n(2)]
	if (want.typ == Hash || want.typ == Set) && m.n(8) != 0 {
		typ = want.typ
	}
	all := want.elements()
	given := m.tx.Elements()
	for range []int{1, 1, 2, 3, 40, 150}[m.n(6)] {
		name := strings.Repeat("n", []int{0, 0, 0, 20, 200, 1500}[m.n(6)]) + fmt.Sprint(m.n(300))
		given.Member([]byte(name))
	}
	if m.n(3) == 0 {
		n, err := m.tx.Remove(k, typ, given)
		if exists && want.typ != typ {
			require.ErrorIs(m.t, err, ErrWrongType)
			return
		}
		require.NoError(m.t, err)
		before := len(all)
		for name := range (stored{value: string(given.Bytes), typ: Set}).elements() {
			delete(all, name)
		}
		require.Equal(m.t, before-len(all), n)
		m.store(db, k, typ, all, want.deadline)
		return
	}
	names := stored{value: string(given.Bytes), typ: Set}.elements()
	if typ == Hash {
		for name := range names {
			names[name] = field{strings.Repeat("v", []int{0, 5, 20, 300, 1200, 9000}[m.n(6)]) + fmt.Sprint(m.n(10)), m.fieldDeadline()}
		}
		given.Reset()
		for name, f := range names {
			given.Field([]byte(name), []byte(f.value), f.deadline)
		}
	}
	if m.n(10) == 0 {
		require.NoError(m.t, m.tx.Replace(k, typ, given))
		m.store(db, k, typ, names, 0)
		return
	}
	n, err := m.tx.Add(k, typ, given)
	if exists && want.typ != typ {
		require.ErrorIs(m.t, err, ErrWrongType)
		return
	}
	require.NoError(m.t, err)
	before := len(all)
	maps.Copy(all, names)
	require.Equal(m.t, len(all)-before, n)
	m.store(db, k, typ, all, want.deadline)
}

// fieldDeadline returns a deadline for a field. A command would not store one that has passed.
func (m *model) fieldDeadline() int64 {
	return []int64{0, 0, 0, m.now + 1 + int64(m.n(300)), m.now + 1 + int64(m.n(3000)), op.MaxFieldDeadline}[m.n(6)]
}

// redate gives some fields of a hash another deadline.
func (m *model) redate(db int, k *Key, want stored) {
	all, deadline, names := want.elements(), m.fieldDeadline(), m.tx.Elements()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if m.n(3) == 0 {
			all[name] = field{all[name].value, deadline}
			names.Member([]byte(name))
		}
	}
	require.NoError(m.t, m.tx.SetFieldDeadline(k, names, deadline))
	m.store(db, k, Hash, all, want.deadline)
}

// store stores a collection in the model.
func (m *model) store(db int, k *Key, typ Type, all map[string]field, deadline int64) {
	if len(all) == 0 {
		delete(m.dbs[db], string(k.Bytes))
		return
	}
	m.dbs[db][string(k.Bytes)] = stored{encodeElements(typ, all), false, deadline, typ}
}

func (m *model) splice(k *Key, db int, want stored, exists bool) {
	b := m.bytes()
	offset := m.n(len(want.value) + 2)
	if m.n(2) == 0 {
		offset = len(want.value)
	}
	value := []byte(want.value)
	if grown := offset + len(b); grown > len(value) {
		value = append(value, make([]byte, grown-len(value))...)
	}
	copy(value[offset:], b)
	n, err := m.tx.Splice(k, offset, b)
	require.NoError(m.t, err)
	require.Equal(m.t, len(value), n)
	m.dbs[db][string(k.Bytes)] = stored{string(value), exists, want.deadline, String}
}

// sweep runs a whole round of the expiry walk. Then no expired key is left.
func (m *model) sweep() {
	steps := 1 + m.n(100)
	wrapped := 0
	for wrapped < 2 {
		m.tx.Begin(m.now, 0)
		_, w := m.tx.ExpireStep(steps)
		m.tx.End()
		if w {
			wrapped++
		}
	}
	for db := range m.dbs {
		keys, expires := 0, 0
		for key := range m.dbs[db] {
			if v, ok := m.live(db, key); ok {
				keys++
				if v.deadline != 0 {
					expires++
				}
			}
		}
		stats := m.s.DBStats(db)
		require.Equal(m.t, int64(keys), stats.Keys)
		require.Equal(m.t, int64(expires), stats.Expires)
		withAll(m.tx, m.now, db, func() { require.Equal(m.t, int64(keys), m.tx.Len()) })
	}
}

func (m *model) compare(db int) {
	for key := range m.dbs[db] {
		m.live(db, key)
	}
	requireSame(m.t, m.dbs[db], dump(m.tx, m.now, db), fmt.Sprint("database ", db))
}

func (m *model) wholeDatabase(db int) {
	other := m.n(len(m.dbs))
	switch m.n(3) {
	case 0:
		withAll(m.tx, m.now, db, m.tx.FlushDB)
		m.dbs[db] = map[string]stored{}
		require.Zero(m.t, m.s.DBStats(db).Keys)
	case 1:
		withAll(m.tx, m.now, db, m.tx.FlushAll)
		for i := range m.dbs {
			m.dbs[i] = map[string]stored{}
		}
		require.Zero(m.t, m.s.Memory().UsedBytes)
	case 2:
		withAll(m.tx, m.now, db, func() { m.tx.Swap(db, other) })
		m.dbs[db], m.dbs[other] = m.dbs[other], m.dbs[db]
	}
	require.Equal(m.t, m.l.Last(), m.tx.Observed())
}

func (m *model) random(db int) {
	withAll(m.tx, m.now, db, func() {
		key, ok := m.tx.Random(uint64(m.next())<<32 | uint64(m.next()))
		if ok {
			_, exists := m.live(db, string(key))
			require.True(m.t, exists, "random key %q", key)
			return
		}
		for key := range m.dbs[db] {
			_, exists := m.live(db, key)
			require.False(m.t, exists, "random found nothing, but there is %q", key)
		}
	})
}

// finish compares the model with every database, and with a store that is built from the
// records alone.
func (m *model) finish(shards int) {
	require.NoError(m.t, m.s.Check())
	again := replay(m.t, m.l, shards, len(m.dbs))
	require.Equal(m.t, m.s.Fence(), again.Fence())
	tx := again.NewTx()
	again.SetLog(newMemLog())
	for db := range m.dbs {
		m.compare(db)
		requireSame(m.t, m.dbs[db], dump(tx, m.now, db), fmt.Sprint("replayed database ", db))
	}
	withAll(m.tx, m.now, 0, m.tx.FlushAll)
	require.Zero(m.t, m.s.Memory().UsedBytes)
}

func TestModel(t *testing.T) {
	testsize.Slow(t)
	steps := testsize.Of(1500, 8000)
	for _, shards := range []int{1, 4, 16, 256} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			t.Parallel()
			m := newModel(t, shards, 3, newRand(uint64(shards)).Uint32)
			for i := range steps {
				m.step()
				if i%2000 == 0 {
					require.NoError(t, m.s.Check())
				}
			}
			m.finish(16 / min(shards, 8))
		})
	}
}

func FuzzModel(f *testing.F) {
	f.Add([]byte("a few operations, chosen by these bytes"))
	f.Add(bytes.Repeat([]byte{3, 7, 9, 1, 250, 17}, 60))
	f.Fuzz(func(t *testing.T, b []byte) {
		m := newModel(t, 2, 2, func() uint32 {
			if len(b) == 0 {
				return 0
			}
			v := uint32(b[0])
			if len(b) > 1 {
				v |= uint32(b[1]) << 8
				b = b[1:]
			}
			b = b[1:]
			return v
		})
		for steps := 0; len(b) > 0 && steps < 500; steps++ {
			m.step()
		}
		m.finish(2)
	})
}
