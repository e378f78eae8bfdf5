package shard

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const (
	oneDayMilli = 86_400_000
	inAMonth    = start + 30*oneDayMilli
)

// echoSource answers with the reference and the key that it was asked for.
type echoSource struct{}

func (echoSource) Read(ref results.Ref, key []byte) ([]byte, error) {
	return append(ref.Append(nil), key...), nil
}

func digitsOf(n int) string   { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, n))) }
func gatewayKey(n int) string { return "httpidem:{" + digitsOf(n) + "}" }

func runKey(n int) string {
	d := digitsOf(n)
	return "hapax:" + d[:8] + "-" + d[8:12] + "-" + d[12:16] + "-" + d[16:20] + "-" + d[20:32]
}

// refNumber is that of a large result in an old store, and was accepted at start.
func refNumber(kind results.Kind, n int) results.Ref {
	ref := results.Ref{Kind: kind, File: 70_000 + uint32(n%7), Offset: 200<<20 + uint32(n), ValueBytes: 103_000}
	if kind == results.Dedup {
		ref.AcceptedMilli = start
	}
	return ref
}

func insertRef(t testing.TB, l *Loader, key string, ref results.Ref, deadlineMilli int64) {
	l.Checkpoint = true
	require.NoError(t, l.Insert([]op.Op{{Code: op.Put, Type: results.EntryType, Key: []byte(key), Value: ref.Append(nil), DeadlineMilli: deadlineMilli}}))
}

// storeOfRefs has n records on disk, and returns their references by key.
func storeOfRefs(t testing.TB, n int, key func(n int) string, kind results.Kind, deadlineMilli int64) (*Store, *memLog, map[string]results.Ref) {
	s, log := newTestStore(t, 1, 1)
	s.SetSource(echoSource{}, nil)
	l, refs := s.NewLoader(keyhash.Secrets()), map[string]results.Ref{}
	for i := range n {
		refs[key(i)] = refNumber(kind, i)
		insertRef(t, l, key(i), refs[key(i)], deadlineMilli)
	}
	return s, log, refs
}

// walkedRefs returns what a checkpoint would get.
func walkedRefs(s *Store) map[string]results.Ref {
	refs := map[string]results.Ref{}
	for w, more := s.NewWalk(), true; more; {
		_, more = w.Next(1<<10, func(_ int, key []byte, _ Value) { refs[string(key)] = w.Ref() })
	}
	return refs
}

func FuzzPackedEntry(f *testing.F) {
	for i, key := range []string{gatewayKey(1), runKey(1), "idem:" + digitsOf(1)[:32], digitsOf(1), "", strings.Repeat("x", 127) + digitsOf(1) + "}"} {
		for _, other := range []string{key + "}", strings.TrimSuffix(key, "}"), strings.ToUpper(key), strings.Replace(key, "6", "7", 1),
			strings.Replace(key, ":", ";", 1), strings.Replace(key, "b", "B", 1), "x" + key} {
			f.Add([]byte(key), []byte(other), refNumber(results.Dedup, i).Append(nil), inAMonth, inAMonth+1)
			f.Add([]byte(key), []byte(other), refNumber(results.Dedup, i).Lost().Append(nil), inAMonth+1, inAMonth)
			f.Add([]byte(key), []byte(other), refNumber(results.Idem, i).Append(nil), inAMonth, int64(math.MaxInt64))
		}
	}
	f.Fuzz(func(t *testing.T, key, other, encoded []byte, deadlineMilli, laterMilli int64) {
		ref, ok := results.ParseRef(encoded)
		if !ok || deadlineMilli == 0 || laterMilli == 0 {
			return
		}
		s := NewStore(Options{Shards: maxShards, Tiny: true})
		defer s.Close()
		ks, k, o := s.keyspace(&s.shards[0], 0), MakeKey(key), MakeKey(other)
		// The prefix gets its place in the table between the first entry and the last.
		for _, milli := range []int64{deadlineMilli, laterMilli, deadlineMilli} {
			r, err := ks.newRef(&k, &ref, milli, 12345)
			require.NoError(t, err)
			_, err = ks.newRef(&o, &ref, milli, 0)
			require.NoError(t, err)
			e := ks.arena.At(r)
			x := ks.parse(e)
			got, onDisk := x.ref()
			require.True(t, onDisk)
			require.Equal(t, encoded, got.Append(nil))
			require.Equal(t, encoded, x.encodedRef(new([results.MaxRefBytes]byte)))
			require.Equal(t, ref.AcceptedBefore(laterMilli), ks.acceptedBefore(e, x.deadlineAt, laterMilli))
			require.Equal(t, string(key), string(ks.keyOf(e)))
			require.Equal(t, k.Hash, ks.hashOf(e))
			require.Equal(t, Value{OnDisk: ref.Kind, DeadlineMilli: milli}, x.asValue())
			require.EqualValues(t, 12345, clockOf(e))
			require.Equal(t, x.deadlineAt, ks.behindKey(e, &k))
			require.Equal(t, string(key) == string(other), ks.behindKey(e, &o) != nil)

			plain, err := ks.newRecord(&k, encoded, milli, 0)
			require.NoError(t, err)
			require.Equal(t, ks.entryBytesAt(plain), ks.entryBytesAt(r)+ks.savedBytes(&x))
		}
	})
}

func TestSizeOfPackedEntries(t *testing.T) {
	t.Parallel()
	const n = 2000
	for name, c := range map[string]struct {
		key              func(n int) string
		kind             results.Kind
		deadlineMilli    int64
		packed, unpacked int64
	}{
		"gateway":        {gatewayKey, results.Dedup, inAMonth, 56, 112},
		"400 days":       {gatewayKey, results.Dedup, start + 400*oneDayMilli, 56, 112},
		"an hour":        {gatewayKey, results.Dedup, start + 3_600_000, 72, 112},
		"run":            {runKey, results.Dedup, inAMonth, 40, 80},
		"IDEM":           {func(n int) string { return "idem:" + digitsOf(n)[:32] }, results.Idem, start + 5, 40, 64},
		"a prefix each":  {func(n int) string { return fmt.Sprintf("shop-%05d:{%s}", n, digitsOf(n)) }, results.Dedup, inAMonth, 72, 112},
		"without digits": {func(n int) string { return fmt.Sprintf("evt_%024d", n) }, results.Dedup, inAMonth, 64, 64},
	} {
		s, _, refs := storeOfRefs(t, n, c.key, c.kind, c.deadlineMilli)
		require.Equal(t, c.packed, s.Memory().EntryBytes/n, name)
		require.Equal(t, c.unpacked*n, s.Memory().UnpackedBytes(), name)
		require.Equal(t, refs, walkedRefs(s), name)
		tx := s.NewTx()
		withAll(tx, start, 0, func() {
			load, _ := tx.LoadOf(slotmap.Range{Last: slotmap.Slots - 1}, math.MaxInt64)
			require.InEpsilon(t, (c.unpacked+103_000)*n, load.SizeBytes, 0.0001, name)
			require.InDelta(t, c.unpacked*n+s.Memory().IndexBytes-slotmap.Slots*slotRecBytes, load.MemoryBytes, n, name)
		})
	}
}

func TestANewDeadlineKeepsTheTimeOfAPackedRecord(t *testing.T) {
	t.Parallel()
	s, _, refs := storeOfRefs(t, 1, gatewayKey, results.Dedup, inAMonth)
	tx, key := s.NewTx(), gatewayKey(0)
	for i, milli := range []int64{inAMonth + 1, inAMonth + oneDayMilli, inAMonth - oneDayMilli, inAMonth + 7, math.MaxInt64, inAMonth, inAMonth - 1} {
		if i%2 == 0 {
			with(tx, start, 0, key, func(k *Key) { require.True(t, tx.SetDeadline(k, milli)) })
		} else {
			require.NoError(t, s.Apply(1, &op.Op{Code: op.SetDeadline, Key: []byte(key), DeadlineMilli: milli}))
		}
		value, deadline, _ := get(tx, start, key)
		require.Equal(t, string(refs[key].Append(nil))+key, value)
		require.Equal(t, milli, deadline)
		require.NoError(t, s.Check())
	}
}

// The log gets the name of an evicted key only after the next key was looked at.
func TestEvictionLogsThePackedKeysThatItRemoves(t *testing.T) {
	t.Parallel()
	s, log, refs := storeOfRefs(t, 200, runKey, results.Dedup, inAMonth)
	s.SetEvictionPolicy(AllKeysLRU)
	s.EvictRecords(true)
	tx := s.NewTx()
	tx.Begin(start, 0)
	done := tx.Evict(Eviction{FreeBytes: 1 << 30, LogBytes: 1 << 20, Samples: 5})
	tx.End()
	require.Greater(t, done.Keys, 1)
	for _, record := range log.records {
		var o op.Op
		require.NoError(t, op.Decode(record, &o))
		delete(refs, string(o.Key))
	}
	require.Equal(t, refs, walkedRefs(s))
}

func TestRandomPackedKeysStayValid(t *testing.T) {
	t.Parallel()
	s, _, refs := storeOfRefs(t, 50, gatewayKey, results.Dedup, inAMonth)
	tx := s.NewTx()
	withAll(tx, start, 0, func() {
		for _, random := range []func(uint64) ([]byte, bool){tx.Random, tx.walkForLive} {
			key, _ := random(1)
			was := string(key)
			for i := range uint64(20) {
				random(1000 * i)
				require.Equal(t, was, string(key))
			}
			require.Contains(t, refs, was)
		}
	})
}

// The flush happened when the snapshot had passed half of a slot.
func TestLoaderFlushesSomePackedKeysOfASlot(t *testing.T) {
	t.Parallel()
	tagged := func(n int) string { return "{a}" + digitsOf(n) }
	s, _, refs := storeOfRefs(t, 300, tagged, results.Idem, inAMonth)
	secrets := keyhash.Secrets()
	l, boundary := s.NewLoader(secrets), placeAt(int(MakeKey([]byte("a")).Slot), 1<<31)
	require.NoError(t, l.Pieces([]Piece{{boundary, 1}, {PlaceEnd, 2}}))
	require.NoError(t, l.Apply(2, &op.Op{Code: op.FlushAll}))
	for key := range refs {
		if PlaceOf([]byte(key), &secrets) < boundary {
			delete(refs, key)
		}
	}
	require.Equal(t, refs, walkedRefs(s))
}

// A large value makes the compaction look for big blocks in each entry.
func TestCompactionMovesPackedEntries(t *testing.T) {
	t.Parallel()
	s, _, refs := storeOfRefs(t, 20_000, gatewayKey, results.Dedup, inAMonth)
	tx, large := s.NewTx(), strings.Repeat("v", 50_000)
	for i := range 400 {
		set(t, tx, start, fmt.Sprint("large", i), large, 0)
	}
	for i := range 20_000 {
		if i%10 != 0 {
			with(tx, start, 0, gatewayKey(i), func(k *Key) { tx.Delete(k) })
			with(tx, start, 0, fmt.Sprint("large", i), func(k *Key) { tx.Delete(k) })
			delete(refs, gatewayKey(i))
		}
	}
	mappedBytes := s.ArenaBytes()
	for wrapped := false; !wrapped; {
		wrapped, _ = s.CompactStep(1<<20, CompactOptions{Purge: true})
	}
	require.Less(t, s.ArenaBytes(), mappedBytes)
	require.Greater(t, s.Compaction().KeysMoved, int64(1000))
	for key, ref := range refs {
		value, _, _ := get(tx, start, key)
		require.Equal(t, string(ref.Append(nil))+key, value)
	}
}
