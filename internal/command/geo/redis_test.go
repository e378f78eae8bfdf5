//go:build integration

package geo

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// both compares with a redis-server.
type both struct{ *commandtest.Both }

func newBoth(t *testing.T, proto int) both {
	b := both{commandtest.NewBoth(t, testTable, proto)}
	b.Do("SET", "string", "value")
	return b
}

// unordered compares replies whose members may come in any order. With ANY they may be others.
func (b both) unordered(args ...string) {
	b.T.Helper()
	got, want := b.Here.Reply(args...), b.Redis(args...)
	if list, ok := want.([]any); ok && slices.Contains(args, "ANY") {
		require.Len(b.T, got, len(list), "%.300q", args)
		return
	}
	for _, reply := range []any{got, want} {
		if all, ok := reply.([]any); ok {
			slices.SortFunc(all, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		}
	}
	require.Equal(b.T, want, got, "%.300q", args)
}

func (b both) key() string { return b.Of("a", "b", "a", "b", "none", "string") }

func (b both) member() string { return "m" + strconv.Itoa(b.Rnd.IntN(300)) }

func (b both) float(limit float64) string {
	if b.Rnd.IntN(100) == 0 {
		return b.Of("x", "", "nan", "inf", "200", "-181", "86", "1e400")
	}
	return strconv.FormatFloat((2*b.Rnd.Float64()-1)*limit, 'f', b.Rnd.IntN(10), 64)
}

func (b both) unit() string {
	if b.Rnd.IntN(50) == 0 {
		return b.Of("x", "", "meters")
	}
	return b.Of("m", "km", "ft", "mi", "KM")
}

// size returns a length with its unit, mostly so that some members are found.
func (b both) size() []string {
	meters := b.Of("1000", "100000", "1000000", "1000000", "3000000", "5000000", "0", "-1")
	if b.Rnd.IntN(3) == 0 {
		return []string{meters, "m"}
	}
	return []string{strings.TrimSuffix(meters, "000"), b.Of("km", "mi", "KM", b.unit())}
}

func (b both) maybe(words ...string) []string {
	if b.Rnd.IntN(3) > 0 {
		return nil
	}
	return words
}

func (b both) add() {
	args := slices.Concat([]string{"GEOADD", b.key()}, b.maybe(b.Of("NX", "XX", "xx", "GT")), b.maybe("CH"))
	for range 1 + b.Rnd.IntN(20)*b.Rnd.IntN(2) {
		// Not near the poles and 180 degrees, where Redis does not find everything.
		args = append(args, b.float(120), b.float(60), b.member())
	}
	b.Do(args...)
}

func (b both) place() []string {
	from := b.Of("FROMMEMBER "+b.member(), "FROMLONLAT "+b.float(100)+" "+b.float(50))
	by := "BYRADIUS " + strings.Join(b.size(), " ")
	if b.Rnd.IntN(2) == 0 {
		by = "BYBOX " + b.size()[0] + " " + strings.Join(b.size(), " ")
	}
	if b.Rnd.IntN(2) == 0 {
		from, by = by, from
	}
	return strings.Split(from+" "+by, " ")
}

func (b both) with() []string {
	return slices.Concat(b.maybe("WITHDIST"), b.maybe("WITHCOORD"), b.maybe("WITHHASH"), b.maybe(b.Of("x", "ANY", "COUNT", "STORE", "STOREDIST")))
}

func (b both) next() {
	order := slices.Concat(b.maybe(b.Of("ASC", "DESC")), b.maybe("COUNT", b.Of("1", "3", "100", "0", "x")))
	around := slices.Concat([]string{b.key(), b.float(100), b.float(50)}, b.size())
	byMember := slices.Concat([]string{b.key(), b.member()}, b.size())
	switch b.Rnd.IntN(12) {
	case 0, 1, 2:
		b.add()
	case 3:
		b.Do(b.Of("GEOPOS", "GEOHASH"), b.key(), b.member(), b.member())
	case 4:
		b.Do(slices.Concat([]string{"GEODIST", b.key(), b.member(), b.member()}, b.maybe(b.unit()))...)
	case 5, 6, 7:
		b.unordered(slices.Concat([]string{"GEOSEARCH", b.key()}, b.place(), order, b.with())...)
	case 8:
		b.unordered(slices.Concat([]string{b.Of("GEORADIUS", "GEORADIUS_RO")}, around, order, b.with())...)
	case 9:
		b.unordered(slices.Concat([]string{b.Of("GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO")}, byMember, order, b.with())...)
	case 10:
		b.Do(slices.Concat([]string{"GEOSEARCHSTORE", "stored", b.key()}, b.place(), order)...)
	case 11:
		store := []string{b.Of("STORE", "STORE", "store", "STOREDIST"), "stored"}
		b.Do(slices.Concat([]string{"GEORADIUS"}, around, order, b.maybe("WITHDIST"), b.maybe("STORE", "other"), store)...)
		b.Do(slices.Concat([]string{"GEORADIUSBYMEMBER"}, byMember, store, order)...)
	}
}

func TestRandomCommandsAsInRedis(t *testing.T) {
	t.Parallel()
	for _, proto := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", proto), func(t *testing.T) {
			t.Parallel()
			b := newBoth(t, proto)
			for range testsize.Of(1000, 4000) {
				b.next()
				b.Do("ZRANGE", "stored", "0", "-1")
				b.Do("ZCARD", b.Of("a", "b", "stored", "other"))
			}
		})
	}
}

// Arguments that are wrong in several ways at once, so that the order of the checks matters.
func TestErrorsAsInRedis(t *testing.T) {
	t.Parallel()
	b := newBoth(t, 2)
	b.Do("GEOADD", "geo", "13.361389", "38.115556", "p", "15.087269", "37.502669", "c")
	for _, row := range Family {
		b.Do(row.Name)
		for _, key := range []string{"string", "geo", "none"} {
			for _, more := range []string{
				"", "p", "p c", "p x", "p c km", "p c x", "p c km x", "1 2 p", "1 2 p 3", "NX XX 1 2 p", "x 2 p", "1 100 p", "NX XX CH",
				"15 37 200 km", "15 37 -1 x", "15 37 x x", "15 370 x x", "15 37 200 x", "15 37 200 km COUNT 0", "15 37 200 km COUNT", "15 37 200 km ANY",
				"15 37 200 km WITHDIST STORE d", "15 37 200 km STORE", "15 37 200 km COUNT x x", "15 37 200 km STORE d x",
				"p 200 km", "x 200 km", "p -1 x", "p 200 x", "p 200 km STOREDIST d WITHHASH", "p 200 km ANY COUNT 1 x",
				"FROMMEMBER p BYRADIUS 200 km", "FROMMEMBER x BYRADIUS 200 x", "FROMMEMBER p FROMLONLAT 1 2 BYRADIUS 1 km", "BYRADIUS 200 km ASC DESC",
				"FROMMEMBER p ASC DESC ASC", "FROMMEMBER p BYBOX 1 2 km ANY", "FROMMEMBER p BYBOX 1 -2 km", "FROMMEMBER p BYBOX x -2 km", "FROMMEMBER p BYBOX 1 x km",
				"FROMMEMBER p BYBOX 1 2 x", "FROMMEMBER p BYRADIUS 1 km BYBOX 1 2 km", "FROMLONLAT 15 37 BYRADIUS 1 km STOREDIST", "FROMLONLAT x 37 BYRADIUS x km",
				"geo FROMMEMBER p BYRADIUS 200 km", "geo FROMMEMBER p BYRADIUS 200 km WITHDIST", "string FROMMEMBER p BYRADIUS 200 km", "none FROMMEMBER p BYRADIUS 200 km",
				"geo FROMMEMBER x BYRADIUS 200 km", "geo BYRADIUS 200 km ASC DESC ASC", "geo FROMLONLAT 15 37 BYBOX 200 300 km STOREDIST",
			} {
				b.unordered(strings.Fields(row.Name + " " + key + " " + more)...)
				b.Do("DEL", "none", "d", "string", "geo")
				b.Do("SET", "string", "value")
				b.Do("GEOADD", "geo", "13.361389", "38.115556", "p", "15.087269", "37.502669", "c")
			}
		}
	}
}
