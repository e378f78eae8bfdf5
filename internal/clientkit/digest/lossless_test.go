package digest

import (
	"encoding/json"
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFingerprintLosesNoField(t *testing.T) {
	type payment struct {
		ID     string
		amount int
	}
	nested := map[string]any{"orders": []any{&payment{"a", 5}}}
	_, _, err := OfRun(nested)
	require.ErrorContains(t, err, "amount")
	dropped, err := CheckValue(nested)
	require.NoError(t, err, "a result may have private fields")
	require.Contains(t, dropped, "amount")
	_, err = CheckValue(struct{ amount int }{5})
	require.ErrorContains(t, err, "amount")
}

type money struct {
	*big.Rat
	Currency string
}

// stamp and box have methods of their own, which decide what counts.
type stamp struct {
	time.Time
	Cache int
}

func (s stamp) MarshalJSON() ([]byte, error) { return s.Time.MarshalJSON() }

type box[T any] struct {
	*big.Rat
	Cache T
}

func (b *box[T]) MarshalText() ([]byte, error) { return b.Rat.MarshalText() }

func same(t *testing.T, a, b any) bool {
	t.Helper()
	first, firstMarks, err := OfRun(a)
	require.NoError(t, err)
	second, secondMarks, err := OfRun(b)
	require.NoError(t, err)
	return first == second && !secondMarks.Contradict(firstMarks)
}

func TestWhatJSONHidesStillCounts(t *testing.T) {
	type (
		cents    int
		order    struct{ ID int }
		customer struct{ ID int }
		wrapped  struct{ money }
		day      struct {
			time.Time
			N int
		}
		chain struct {
			*chain
			N int
		}
	)
	five := big.NewRat(5, 1)
	currency := func(n int) string { return []string{"EUR", "JPY"}[n] }
	for name, make := range map[string]func(n int) any{
		"beside a marshaler": func(n int) any { return money{five, currency(n)} },
		"behind a pointer":   func(n int) any { return &money{five, currency(n)} },
		"embedded twice":     func(n int) any { return wrapped{money{five, currency(n)}} },
		"deep inside":        func(n int) any { return map[string]any{"a": []money{{five, currency(n)}}} },
		"in a map's key":     func(n int) any { return map[day]int{{N: n}: 1} },
		"omitted as zero": func(n int) any {
			return struct {
				Day day `json:",omitzero"`
			}{day{N: n}}
		},
		"unexported beside a marshaler": func(n int) any {
			return struct {
				*big.Rat
				at time.Time
			}{five, time.Unix(int64(n), 0)}
		},
		"a second marshaler": func(n int) any {
			return struct {
				time.Time
				*big.Rat
			}{Rat: big.NewRat(int64(n), 1)}
		},
		"marshalers that cancel each other": func(n int) any {
			return struct {
				*big.Rat
				*big.Float
			}{five, big.NewFloat(float64(n))}
		},
		"one name twice": func(n int) any {
			return struct {
				order
				customer
			}{order{1}, customer{n}}
		},
		"shadowed": func(n int) any {
			return struct {
				order
				ID int
			}{order{n}, 1}
		},
		"an embedded number":  func(n int) any { return struct{ cents }{cents(n)} },
		"embedded in itself":  func(n int) any { return chain{&chain{N: n}, 1} },
		"the name of a type":  func(n int) any { return []any{order{5}, customer{5}}[n] },
		"a type in a list":    func(n int) any { return []any{[]order{{5}}, []customer{{5}}}[n] },
		"the type of a value": func(n int) any { return map[string]any{"a": []any{cents(5), time.Duration(5)}[n]} },
		"19 digits":           func(n int) any { return int64(1234567890123456789 + n) },
		"a rounded double":    func(n int) any { return []int64{1 << 60, 1152921504606847000}[n] },
	} {
		require.False(t, same(t, make(0), make(1)), name)
		require.True(t, same(t, make(1), make(1)), name)
	}
	loop := &chain{}
	loop.chain = loop
	_, _, err := OfRun(loop)
	require.ErrorContains(t, err, "contains itself")
}

func TestEqualFingerprintsStayEqual(t *testing.T) {
	type order struct {
		ID      uint64
		Item    any
		Attempt int `json:"-"`
	}
	type item struct{ Cents int }
	const id = 12345678901234567891
	for i, pair := range [][2]any{
		{stamp{Cache: 1}, stamp{Cache: 2}},
		{&box[int]{big.NewRat(5, 1), 1}, &box[int]{big.NewRat(5, 1), 2}},
		{order{ID: id, Attempt: 1}, &order{ID: id, Attempt: 2}},
		{order{ID: id, Item: item{5}}, order{ID: id, Item: map[string]any{"Cents": 5.0}}},
		{order{ID: id}, json.RawMessage(`{"Item": null, "ID": 1234567890123456789.10e1}`)},
	} {
		require.True(t, same(t, pair[0], pair[1]), i)
		require.True(t, same(t, pair[1], pair[0]), i)
	}
	got, _, err := OfRun([]any{int64(-1234567890123456789)})
	require.NoError(t, err)
	require.Equal(t, Of("hapax-run-v1", "json", "[-1234567890123456789]"), got, "the form of a bigint in Node")
}

// A trial skips nothing, as v0.14 did.
func TestSkippedValuesHaveNoFindings(t *testing.T) {
	type (
		cents int
		name  string
		item  struct {
			Plain  int
			Any    any
			Merged string `json:",embed"`
		}
	)
	leaves := []any{nil, true, 1, 1.5, uint8(1), "a", "\xff", cents(1), name("a"), json.Number("1"), new(1), item{}}
	for _, leaf := range leaves {
		for _, value := range []any{
			[]any{1, leaf}, map[string]any{"a": leaf, "b": 1}, map[name]any{"a": leaf}, map[string]any{"\xff": leaf}, item{Any: leaf}, []item{{Any: []any{leaf}}},
		} {
			for _, exact := range []bool{false, true} {
				got, want := inspection{exact: exact}, inspection{exact: exact, trial: true}
				got.walk(reflect.ValueOf(value), position{open: exact})
				want.walk(reflect.ValueOf(value), position{open: exact})
				require.Equal(t, want.err, got.err, "%#v", value)
				require.Equal(t, want.dropped, got.dropped, "%#v", value)
				if want.err == nil { // otherwise the order of a map decides where the walk ends
					require.Equal(t, want.marks(), got.marks(), "%#v", value)
				}
			}
		}
	}
}
