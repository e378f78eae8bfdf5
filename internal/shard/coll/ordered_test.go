package coll

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// scored is an element of a sorted set.
type scored struct {
	score  float64
	member string
}

func compareModel(a, b scored) int {
	return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.member, b.member))
}

// begin begins a change that adds elements.
func (k *keeper) begin(e op.Elements) {
	require.True(k.t, k.edit.Begin(k.space, k.typ, k.value, limit, e, max(e.Count, 10000)))
}

func (k *keeper) end(want int) {
	k.value = slices.Clone(k.edit.Value())
	require.Equal(k.t, want, k.edit.Len())
	require.Equal(k.t, want == 0, k.value == nil)
	require.LessOrEqual(k.t, len(k.value), limit)
}

func (k *keeper) score(among int) float64 {
	switch k.rnd.IntN(10) {
	case 0:
		return math.Inf(1 - 2*k.rnd.IntN(2))
	case 1:
		return math.Copysign(0, -1)
	case 2:
		return k.rnd.NormFloat64()
	case 3, 4:
		return float64(k.rnd.IntN(3))
	}
	return float64(k.rnd.IntN(among) - among/2)
}

func TestSortedSetIsASortedSlice(t *testing.T) {
	for seed := range testsize.Of[uint64](4, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			k := newKeeper(t, SortedSet, seed)
			scores := map[string]float64{}
			among := []int{30, 300, 3000, 3000}[seed%4]
			sameScore := seed%4 == 3
			for i := range 40 {
				growing := i/10%2 == 0
				for range among / 10 {
					if growing == (k.rnd.IntN(8) > 0) {
						var e op.Elements
						for range 2 {
							name, s := "user:"+k.name(among), k.score(among)
							if sameScore {
								s = 7
							}
							e.Scored(s, []byte(name))
							if old, found := scores[name]; !found || old != s { // 0 does not replace -0
								scores[name] = s
							}
						}
						k.begin(e)
						k.edit.Add(e.Bytes)
						k.end(len(scores))
						continue
					}
					name := "user:" + k.name(among)
					delete(scores, name)
					var e op.Elements
					e.Member([]byte(name))
					k.begin(op.Elements{})
					k.edit.Remove(e.Bytes)
					k.end(len(scores))
				}
				want := k.checkSorted(scores)
				if len(want) > 10 && i%5 == 4 {
					from := k.rnd.IntN(len(want))
					n := k.rnd.IntN(len(want)-from) / 3
					k.begin(op.Elements{})
					k.edit.Cut(from, n)
					for _, x := range want[from : from+n] {
						delete(scores, x.member)
					}
					k.end(len(scores))
					k.checkSorted(scores)
				}
			}
		})
	}
}

// checkSorted compares everything that can be asked of a sorted set with the model.
func (k *keeper) checkSorted(scores map[string]float64) []scored {
	want := make([]scored, 0, len(scores))
	for member, s := range scores {
		want = append(want, scored{s, member})
	}
	slices.SortFunc(want, compareModel)
	c := k.open()
	require.Equal(k.t, len(want), c.Len())
	i := 0
	for member, value := range c.All() {
		s := c.ScoreIn(value)
		if string(member) != want[i].member || math.Float64bits(s) != math.Float64bits(want[i].score) {
			k.t.Fatalf("element %d is %.30q with %v, not %v", i, member, s, want[i])
		}
		i++
	}
	for member := range c.From(len(want)-1, true) {
		if i--; string(member) != want[i].member {
			k.t.Fatalf("backwards, element %d is %.30q", i, member)
		}
	}
	require.Zero(k.t, i)
	for rank, x := range want {
		s, found := c.Score([]byte(x.member))
		_, other := c.Score([]byte(x.member + "?"))
		if !found || s != x.score || other || c.RankOf(x.score, []byte(x.member)) != rank {
			k.t.Fatalf("element %d: %v, score %v (%v), rank %d", rank, x, s, found, c.RankOf(x.score, []byte(x.member)))
		}
		if n, s, found := c.Rank([]byte(x.member)); !found || s != x.score || n != rank {
			k.t.Fatalf("element %d: %v, score %v (%v), rank of the member %d", rank, x, s, found, n)
		}
	}
	for range 20 {
		s := k.score(1000)
		below, through := 0, 0
		for _, x := range want {
			if x.score < s {
				below++
			}
			if x.score <= s {
				through++
			}
		}
		require.Equal(k.t, below, c.RankOfScore(s, false), "%v", s)
		require.Equal(k.t, through, c.RankOfScore(s, true), "%v", s)
	}
	k.checkScan(scores)
	k.checkMemory()
	return want
}

// checkScan scans a sorted set. It must visit every member once, with its score.
func (k *keeper) checkScan(scores map[string]float64) {
	c := k.open()
	seen := map[string]float64{}
	for cursor := uint64(0); ; {
		cursor = c.Scan(cursor, 10, func(member, value []byte) {
			if _, twice := seen[string(member)]; twice {
				k.t.Fatalf("%.50q was visited twice", member)
			}
			seen[string(member)] = c.ScoreIn(value)
		})
		if cursor == 0 {
			break
		}
		require.Less(k.t, cursor, uint64(1)<<48)
	}
	require.True(k.t, maps.Equal(scores, seen), "%d members, %d seen", len(scores), len(seen))
}

// A scan visits what is there from its beginning to its end, even if its score changes and
// members come and go meanwhile.
func TestScanOfAChangingSortedSet(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			k := newKeeper(t, SortedSet, seed)
			spread := []int{1, 3, 100, 1_000_000}[seed%4]
			put := func(name string) {
				var e op.Elements
				e.Scored(float64(k.rnd.IntN(spread)), []byte(name))
				k.begin(e)
				k.edit.Add(e.Bytes)
				k.value = slices.Clone(k.edit.Value())
			}
			stays := map[string]bool{}
			for i := range 3000 {
				stays[fmt.Sprint("stays:", i)] = true
				put(fmt.Sprint("stays:", i))
			}
			visited, cursor := map[string]bool{}, uint64(0)
			for first := true; first || cursor != 0; first = false {
				c := k.open()
				cursor = c.Scan(cursor, 100, func(member, _ []byte) { visited[string(member)] = true })
				for range 50 {
					put(fmt.Sprint("stays:", k.rnd.IntN(3000)))
					put(fmt.Sprint("comes:", k.rnd.IntN(3000)))
					var e op.Elements
					e.Member([]byte(fmt.Sprint("comes:", k.rnd.IntN(3000))))
					k.begin(op.Elements{})
					k.edit.Remove(e.Bytes)
					k.value = slices.Clone(k.edit.Value())
				}
			}
			for member := range stays {
				require.True(t, visited[member], member)
			}
		})
	}
}

func TestListIsASlice(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			k := newKeeper(t, List, seed)
			var want [][]byte
			most := []int{20, 300, 4000}[seed%3]
			for i := range 4000 {
				var e op.Elements
				value := []byte(strings.Repeat("v", []int{0, 3, 10, 40, 300, 900, 3000}[k.rnd.IntN(7)]) + strconv.Itoa(i))
				if len(value) > 100 && k.rnd.IntN(8) > 0 {
					value = value[len(value)-20:]
				}
				e.Member(value)
				n := len(want)
				switch action := k.rnd.IntN(12); {
				case action < 8 && n < most || n == 0:
					k.begin(e)
					head := action%2 == 0
					if k.edit.Push(e.Bytes, head); head {
						want = slices.Insert(want, 0, value)
					} else {
						want = append(want, value)
					}
				case action == 8:
					at := k.rnd.IntN(n + 1)
					k.begin(e)
					k.edit.Insert(at, e.Bytes)
					want = slices.Insert(want, at, value)
				case action == 9:
					at := k.rnd.IntN(n)
					k.begin(e)
					k.edit.Set(at, e.Bytes)
					want[at] = value
				default:
					at := k.rnd.IntN(n)
					many := k.rnd.IntN(min(n-at, 1+n/20) + 1)
					k.begin(op.Elements{})
					k.edit.Cut(at, many)
					want = slices.Delete(want, at, at+many)
				}
				k.end(len(want))
				if i%100 == 0 {
					k.checkList(want)
				}
			}
		})
	}
}

func (k *keeper) checkList(want [][]byte) {
	c := k.open()
	i := 0
	for value := range c.All() {
		if !bytes.Equal(value, want[i]) {
			k.t.Fatalf("element %d is %.30q, not %.30q", i, value, want[i])
		}
		i++
	}
	require.Equal(k.t, len(want), i)
	for value := range c.From(len(want)-1, true) {
		if i--; !bytes.Equal(value, want[i]) {
			k.t.Fatalf("backwards, element %d is %.30q, not %.30q", i, value, want[i])
		}
	}
	for rank := range want {
		if value, _ := c.At(rank); !bytes.Equal(value, want[rank]) {
			k.t.Fatalf("element %d is %.30q, not %.30q", rank, value, want[rank])
		}
	}
	k.checkMemory()
}

func TestScoresKeepTheirBits(t *testing.T) {
	scores := []float64{0, math.Copysign(0, -1), 1, -1, 63, 64, -64, -65, 0.5, math.MaxFloat64, math.SmallestNonzeroFloat64,
		math.Inf(1), math.Inf(-1), 1<<54 - 1, 1 << 54, -1 << 54, 1<<53 + 2}
	for bit := range 63 {
		scores = append(scores, float64(int64(1)<<bit), -float64(int64(1)<<bit), float64(int64(1)<<bit)-1)
	}
	for _, s := range scores {
		b := appendScore([]byte{1, 2}, s)[2:]
		require.Len(t, b, scoreBytes(append(b, 0xFF)), "%v", s)
		require.Equal(t, math.Float64bits(s), math.Float64bits(score(append(b, 0xFF))), "%v", s)
	}
	slices.Sort(scores)
	require.True(t, slices.IsSortedFunc(scores, func(a, b float64) int { return cmp.Compare(sortable(a), sortable(b)) }))
	require.Equal(t, sortable(0), sortable(math.Copysign(0, -1)))
}
