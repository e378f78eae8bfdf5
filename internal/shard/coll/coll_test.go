package coll

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/shard/arena"
	"github.com/hapaxkv/hapax/internal/shard/tree"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// limit is the room of an entry for a small collection.
const limit = 3900

// keeper is an entry with a collection, and the model of it.
type keeper struct {
	t     testing.TB
	pool  *arena.Pool
	space *tree.Space
	edit  *Editor
	typ   Type
	value []byte
	want  map[string]string
	rnd   *rand.Rand
}

func newKeeper(t testing.TB, typ Type, seed uint64) *keeper {
	s := &tree.Space{Small: new(arena.Small), Big: new(arena.Big)}
	pool, counters := arena.NewPool(), new(arena.Counters)
	s.Small.Init(pool, counters)
	s.Big.Init(pool, counters)
	return &keeper{t: t, pool: pool, space: s, edit: new(Editor), typ: typ, want: map[string]string{}, rnd: rand.New(rand.NewPCG(seed, 0))}
}

// store stores what the editor made of the collection.
func (k *keeper) store() {
	k.value = slices.Clone(k.edit.Value())
	require.Equal(k.t, len(k.want), k.edit.Len())
	require.Equal(k.t, len(k.want) == 0, k.value == nil)
	require.LessOrEqual(k.t, len(k.value), limit)
}

func (k *keeper) put(pairs ...[2]string) {
	var e op.Elements
	for _, p := range pairs {
		appendElement(&e, k.typ, []byte(p[0]), []byte(p[1]), 0)
		k.want[p[0]] = p[1]
	}
	require.True(k.t, k.edit.Begin(k.space, k.typ, k.value, limit, e, max(e.Count, 1000)))
	k.edit.Add(e.Bytes)
	require.Equal(k.t, len(k.want), k.edit.Len())
	k.store()
}

func (k *keeper) remove(names ...string) {
	var e op.Elements
	for _, name := range names {
		e.Member([]byte(name))
		delete(k.want, name)
	}
	require.True(k.t, k.edit.Begin(k.space, k.typ, k.value, limit, op.Elements{}, 1000))
	k.edit.Remove(e.Bytes)
	require.Equal(k.t, len(k.want), k.edit.Len())
	k.store()
}

func (k *keeper) open() (c Collection) {
	if c.Clear(k.typ); k.value != nil {
		c.Open(k.space, k.typ, k.value)
	}
	return c
}

func contents(c *Collection) map[string]string {
	got := map[string]string{}
	for name, value := range c.All() {
		got[string(name)] = string(value)
	}
	return got
}

// check compares everything that can be asked with the model.
func (k *keeper) check() {
	c := k.open()
	require.Equal(k.t, len(k.want), c.Len())
	require.True(k.t, maps.Equal(k.want, contents(&c)))
	byRank := map[string]string{}
	for i := range c.Len() {
		name, value := c.At(i)
		byRank[string(name)] = string(value)
	}
	require.True(k.t, maps.Equal(k.want, byRank))
	for name, want := range k.want {
		value, found := c.Get([]byte(name))
		_, other := c.Get([]byte(name + "?"))
		if !found || string(value) != want || other {
			k.t.Fatalf("%.50q is %.50q (%v), not %.50q", name, value, found, want)
		}
	}
	seen := map[string]string{}
	for cursor := uint64(0); ; {
		cursor = c.Scan(cursor, 10, func(name, value []byte) {
			if _, twice := seen[string(name)]; twice {
				k.t.Fatalf("%.50q was visited twice", name)
			}
			seen[string(name)] = string(value)
		})
		if cursor == 0 {
			break
		}
		require.Less(k.t, cursor, uint64(1e14))
	}
	require.True(k.t, maps.Equal(k.want, seen))
	k.checkMemory()
}

// checkMemory compares the blocks in use with those that the collection needs.
func (k *keeper) checkMemory() {
	for k.space.Sweep(1000) {
	}
	c := k.open()
	bytes, blocks := int64(0), []arena.Ref{}
	far := map[arena.Handle]bool{}
	if k.value != nil {
		c.Blocks(func(r arena.Ref) { blocks = append(blocks, r) }, func(h arena.Handle) { far[h] = true })
	}
	for _, r := range blocks {
		bytes += int64(k.space.Small.Units(r) * arena.UnitBytes)
	}
	require.NoError(k.t, k.space.Small.Check(blocks))
	require.NoError(k.t, k.space.Big.Check(far))
	if len(far) == 0 {
		require.Equal(k.t, bytes, c.OutsideBytes())
	} else {
		require.Greater(k.t, c.OutsideBytes(), bytes)
	}
}

// name returns a random name. Few are used often, and many are numbers.
func (k *keeper) name(among int) string {
	n := k.rnd.IntN(among)
	switch n % 8 {
	case 0:
		return "member:" + strconv.Itoa(n)
	case 1:
		return strings.Repeat("long", n%90) + strconv.Itoa(n)
	case 2:
		return strings.Repeat("x", 1000+n%100) + strconv.Itoa(n)
	}
	return strconv.Itoa(n)
}

func (k *keeper) pair(among int) [2]string {
	p := [2]string{k.name(among)}
	if k.typ == Hash {
		p[1] = strings.Repeat("v", []int{0, 1, 10, 20, 100, 300, 1100, 5000}[k.rnd.IntN(8)]) + strconv.Itoa(k.rnd.IntN(1000))
	}
	return p
}

func TestCollectionIsAMap(t *testing.T) {
	for seed := range testsize.Of[uint64](6, 24) {
		typ := []Type{Set, Hash}[seed%2]
		t.Run(fmt.Sprint(typ, " ", seed), func(t *testing.T) {
			t.Parallel()
			k := newKeeper(t, typ, seed)
			among := []int{30, 300, 3000}[seed/2%3]
			for i := range 40 {
				growing := i/10%2 == 0
				for range among / 10 {
					if growing == (k.rnd.IntN(8) > 0) {
						k.put(k.pair(among), k.pair(among))
					} else {
						k.remove(k.name(among), k.name(among), k.name(among))
					}
				}
				k.check()
			}
			for name := range k.want {
				k.remove(name)
			}
			k.check()
		})
	}
}

// A set of numbers stores them in as few bytes as the largest needs, and as text as soon as
// a member is no number.
func TestNumbers(t *testing.T) {
	k := newKeeper(t, Set, 1)
	size := 3
	for _, v := range []int64{0, -128, 127, -129, 128, math.MaxInt16, math.MinInt16 - 1, math.MaxInt32, math.MaxInt32 + 1, math.MinInt64, math.MaxInt64} {
		k.put([2]string{strconv.FormatInt(v, 10)})
		k.check()
		width := 0
		for name := range k.want {
			n, err := strconv.ParseInt(name, 10, 64)
			require.NoError(t, err)
			width = max(width, numberBytes(n))
		}
		size = 3 + width*len(k.want)
		require.Len(t, k.value, size)
	}
	for _, text := range []string{"-0", "007", "+1", "", "-", " 1", "1.0", "9223372036854775808", "-9223372036854775809", "99999999999999999999"} {
		k.put([2]string{text})
		k.check()
	}
}

// What a view shows never changes, whatever happens to the collection meanwhile. It is read
// without the lock.
func TestView(t *testing.T) {
	for _, typ := range []Type{Set, Hash} {
		t.Run(fmt.Sprint(typ), func(t *testing.T) {
			t.Parallel()
			k := newKeeper(t, typ, uint64(typ))
			var lock sync.Mutex
			for range 3000 {
				k.put(k.pair(5000))
			}
			var readers sync.WaitGroup
			for round := range testsize.Of(10, 30) {
				lock.Lock()
				c := k.open()
				v := c.View(1, &lock)
				require.NotNil(t, v)
				want := maps.Clone(k.want)
				lock.Unlock()
				readers.Go(func() {
					for range 2 {
						if !maps.Equal(want, contents(&v.Collection)) {
							t.Errorf("the view of round %d has changed", round)
						}
					}
					lock.Lock()
					defer lock.Unlock()
					v.End()
				})
				for range 200 {
					lock.Lock()
					k.put(k.pair(5000), k.pair(5000))
					k.remove(k.name(5000))
					k.space.Sweep(10)
					lock.Unlock()
				}
			}
			readers.Wait()
			k.check()
		})
	}
}

// When there is no memory, nothing changes.
func TestNoMemory(t *testing.T) {
	for _, typ := range []Type{Set, Hash} {
		k := newKeeper(t, typ, 1)
		for range 500 {
			k.put(k.pair(5000))
		}
		k.pool.Map = func(int64) unsafe.Pointer { return nil }
		refused := 0
		for range testsize.Of(600, 3000) {
			var e op.Elements
			for i := range 100 {
				appendElement(&e, typ, []byte(strings.Repeat("x", k.rnd.IntN(3000))), []byte{byte(i)}, 0)
			}
			if !k.edit.Begin(k.space, typ, k.value, limit, e, max(e.Count, 1000)) {
				refused++
			} else {
				k.edit.Add(e.Bytes)
				k.value = slices.Clone(k.edit.Value())
				c := k.open()
				k.want = contents(&c)
			}
		}
		require.NotZero(t, refused)
		k.check()
	}
}
