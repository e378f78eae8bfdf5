package shard

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
	"github.com/hapaxkv/hapax/internal/shard/slot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

const loadBatch = 512 // as in package snapshot

// checkpoint is what a store of references leaves behind. Its tests change the hash secrets, so they are not parallel.
type checkpoint struct {
	entries []op.Op
	secrets [4]uint64
	memory  Memory
}

// grownCheckpoint fills a store key by key, without a Loader.
func grownCheckpoint(t testing.TB, seed uint64, keys []string) (c checkpoint) {
	otherSecrets(seed, func() {
		s := NewStore(Options{Log: newMemLog()})
		defer s.Close()
		ks := s.keyspace(&s.shards[0], 0)
		for i, key := range keys {
			k, ref := MakeKey([]byte(key)), refNumber(results.Dedup, i)
			ref.File = uint32(1 + i%400)
			r, err := ks.newRef(&k, &ref, inAMonth, 0)
			if err != nil {
				t.Fatal(err)
			}
			leaf, _ := ks.makeRoom(ks.rec(k.Slot), k.Hash)
			ks.insert(&k, leaf, r)
		}
		c = checkpoint{make([]op.Op, 0, len(keys)), keyhash.Secrets(), s.Memory()}
		for w, more := s.NewWalk(), true; more; {
			_, more = w.Next(32<<10, func(_ int, key []byte, v Value) {
				c.entries = append(c.entries, op.Op{Code: op.Put, Type: results.EntryType, Key: bytes.Clone(key),
					Value: bytes.Clone(w.EncodedRef()), DeadlineMilli: v.DeadlineMilli})
			})
		}
	})
	return c
}

// insertInto inserts the parts one after the other, as so many workers might.
func (c checkpoint) insertInto(t testing.TB, s *Store, parts ...[]op.Op) *Loader {
	l := s.NewLoader(c.secrets)
	l.Checkpoint = true
	for _, part := range parts {
		for batch := range slices.Chunk(part, loadBatch) {
			require.NoError(t, l.Insert(batch))
		}
	}
	return l
}

// load returns the memory of a new store before and after Pieces.
func (c checkpoint) load(t *testing.T, parts ...[]op.Op) (inserted, ready Memory) {
	otherSecrets(c.secrets[0], func() {
		s := NewStore(Options{})
		defer s.Close()
		l := c.insertInto(t, s, parts...)
		inserted = s.Memory()
		require.NoError(t, l.Pieces([]Piece{{End: PlaceEnd}}))
		ready = s.Memory()
		requireRefs(t, s, parts...)
	})
	return inserted, ready
}

func requireRefs(t *testing.T, s *Store, parts ...[]op.Op) {
	require.NoError(t, s.Check())
	keys := 0
	for _, part := range parts {
		keys += len(part)
		for i := range part {
			k := MakeKey(part[i].Key)
			if ref, _ := s.RefOf(0, &k, start); ref != mustParseRef(part[i].Value) {
				t.Fatalf("key %s has the reference %+v", k.Bytes, ref)
			}
		}
	}
	require.EqualValues(t, keys, s.DBStats(0).Keys)
}

func keysOf(n int, key func(n int) string) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = key(i)
	}
	return keys
}

// keyOfOneSlot is packed, but for each seventh.
func keyOfOneSlot(n int) string {
	if n%7 == 0 {
		return fmt.Sprint("{a}", n)
	}
	return fmt.Sprintf("{a}%032x", n)
}

// segmentBytes is the index without the directory of slots, which would hide its size in a small store.
func segmentBytes(m Memory) int { return int(m.IndexBytes) - slot.Count*slotRecBytes }

func TestLoadOfALargeSlot(t *testing.T) {
	seed := testsize.Seed(t)
	for _, n := range []int{600, 700, 1831, 6400, testsize.Of(20_000, 400_000)} {
		c := grownCheckpoint(t, seed, keysOf(n, keyOfOneSlot))
		all, shuffled := c.entries, slices.Clone(c.entries)
		rand.New(rand.NewPCG(seed, 0)).Shuffle(n, func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		for name, parts := range map[string][][]op.Op{
			"in order":           {all},
			"a short run first":  {all[:200], all[200:]},
			"a short tail first": {all[n-250:], all[:16], all[16 : n-250]},
			"a long tail first":  {all[n/2:], all[:n/2]},
			"shuffled":           {shuffled},
		} {
			inserted, ready := c.load(t, parts...)
			if name != "shuffled" { // only the order makes an estimate good
				require.Less(t, segmentBytes(inserted), 10*n, "%d keys, %s", n, name)
			}
			require.Less(t, segmentBytes(ready), 76*n/10, "%d keys, %s", n, name)
		}
	}
}

// A flush during the snapshot leaves only the beginning of a slot in it.
func TestTheFirstRunMakesAnIndexThatIsBoundedAndTrimmed(t *testing.T) {
	seed := testsize.Seed(t)
	for n, expectedKeys := range map[int]int{6400: 6400, 70_000: 300 * mostKeysAhead} {
		c := grownCheckpoint(t, seed, keysOf(n, keyOfOneSlot))
		inserted, ready := c.load(t, c.entries[:300])
		require.InEpsilon(t, 6.5*float64(expectedKeys), segmentBytes(inserted), 0.5)
		require.Less(t, segmentBytes(ready), 7*300)
	}
}

func TestSmallSlotsAreNoLargerAfterALoad(t *testing.T) {
	for _, perSlot := range []int{10, 12, 21, 42, 183} {
		c := grownCheckpoint(t, 1, keysOf(20_000, func(n int) string { return fmt.Sprintf("{%d}%d", n/perSlot, n) }))
		_, ready := c.load(t, c.entries)
		require.LessOrEqual(t, ready.UsedBytes, c.memory.UsedBytes*101/100, perSlot)
	}
}

func TestARunThatFailsIsCounted(t *testing.T) {
	c := grownCheckpoint(t, 1, keysOf(2000, keyOfOneSlot))
	malformed := c.entries[1000]
	malformed.DeadlineMilli = 0
	for why, bad := range map[string]op.Op{"appears twice": c.entries[1], "is malformed": malformed} {
		s, _ := newTestStore(t, 1, 1)
		require.ErrorContains(t, c.insertInto(t, s).Insert(append(c.entries[:400:400], bad)), why)
		requireRefs(t, s, c.entries[:400])
	}
	s, _ := newTestStore(t, 1, 1)
	require.Error(t, c.insertInto(t, s).Insert(append([]op.Op{malformed}, c.entries[1001:1400]...)))
	require.Zero(t, segmentBytes(s.Memory()))
}

// The first chunk of an arena has too few slabs to reserve them for the whole index, and too few for all entries.
func TestLoadOfALargeSlotWithoutMemory(t *testing.T) {
	c := grownCheckpoint(t, 1, keysOf(30_000, keyOfOneSlot))
	s, _ := newTestStore(t, 1, 1)
	l := c.insertInto(t, s, c.entries[:1])
	s.pool.Map = func(int64) unsafe.Pointer { return nil }
	require.ErrorIs(t, l.Insert(c.entries[1:]), ErrNoMemory)
	requireRefs(t, s, c.entries[:s.DBStats(0).Keys])
}

// Some prefixes come early in the store's life and late in its checkpoint, above all with hash tags.
func TestAStoreIsNoLargerAfterALoad(t *testing.T) {
	testsize.Slow(t)
	seed, keys := testsize.Seed(t), testsize.Of(20_000, 100_000)
	shares := map[string]func(prefix, prefixes int) int{
		"equal":   func(_, prefixes int) int { return keys / prefixes },
		"unequal": func(prefix, _ int) int { return 1 + keys/6/(prefix+1) },
		"a few large": func(prefix, prefixes int) int {
			if prefix < 10 {
				return keys / 20
			}
			return max(keys/2/prefixes, 1)
		},
	}
	forms := map[string]func(prefix int) string{
		"plain":  func(prefix int) string { return fmt.Sprintf("hapax:payout:%d:", prefix) },
		"tagged": func(prefix int) string { return fmt.Sprintf("hapax:payout:{%d}:", prefix) },
		"long":   func(prefix int) string { return fmt.Sprintf("%s%d:", strings.Repeat("x", max(120-prefix, 0)), prefix) },
	}
	for _, prefixes := range testsize.Of([]int{1, 100, 300, 10_000}, []int{1, 10, 100, 118, 119, 300, 1000, 3000, 10_000}) {
		for frequency, share := range shares {
			for form, text := range forms {
				var all []string
				for prefix := range prefixes {
					for range share(prefix, prefixes) {
						all = append(all, fmt.Sprintf("%s%032x", text(prefix), len(all)))
					}
				}
				for _, order := range []string{"in turn", "mixed"} {
					c := grownCheckpoint(t, seed, all)
					_, ready := c.load(t, c.entries)
					before := c.memory.EntryBytes + int64(segmentBytes(c.memory))
					require.LessOrEqual(t, ready.UsedBytes-c.memory.UsedBytes, before*3/100, "%d %s prefixes, %s, %s", prefixes, form, frequency, order)
					rand.New(rand.NewPCG(seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
				}
			}
		}
	}
}

// In an old store, the keys that came before their prefix had a number have expired.
func TestALoadNumbersTheFirstKeysOfAPrefixToo(t *testing.T) {
	c := grownCheckpoint(t, 1, keysOf(5000, func(n int) string { return fmt.Sprintf("hapax:shop-%d:%032x", n%100, n) }))
	_, ready := c.load(t, c.entries)
	require.EqualValues(t, 5000*40, ready.EntryBytes)
}

// BenchmarkLoadOfACheckpoint puts a million keys of the gateway into so few slots that each is as full as in a larger store.
func BenchmarkLoadOfACheckpoint(b *testing.B) {
	for _, millions := range []int{1, 3, 30, 104} {
		b.Run(fmt.Sprint("slots as with ", millions, "M"), func(b *testing.B) {
			var keys []string
			random, key := rand.New(rand.NewPCG(1, 1)), []byte(gatewayKey(0))
			for len(keys) < 1_000_000 {
				for i, bits := 0, random.Uint64(); i < 16; i, bits = i+1, bits>>4 {
					key[20+i] = "0123456789abcdef"[bits&15]
				}
				if int(slot.Of(key)) < slot.Count/millions {
					keys = append(keys, string(key))
				}
			}
			c := grownCheckpoint(b, 1, keys)
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			beganNano := threadNano()
			for b.Loop() {
				s := NewStore(Options{})
				require.NoError(b, c.insertInto(b, s, c.entries).Pieces([]Piece{{End: PlaceEnd}}))
				b.ReportMetric(float64(s.UsedBytes())/float64(c.memory.UsedBytes), "memory/before")
				s.Close()
			}
			b.ReportMetric(float64(threadNano()-beganNano)/float64(b.N*len(keys)), "cpu-ns/key")
		})
	}
}
