package digest

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

// price says in its own method that the currency counts. Since Go 1.27, the AppendText of big.Rat overrides that method.
type price struct {
	*big.Rat
	Currency string
	Cache    int
}

func (p price) MarshalText() ([]byte, error) { return []byte(p.RatString() + " " + p.Currency), nil }

// These tests hold with every encoding/json, so they also fail if a later Go drops the build tag of jsonv2.go.
func TestAnOwnMarshalerSaysWhatCounts(t *testing.T) {
	type wrapped struct{ price }
	five := func() *big.Rat { return big.NewRat(5, 1) }
	for name, within := range map[string]func(price) any{
		"alone":            func(p price) any { return p },
		"behind a pointer": func(p price) any { return &p },
		"embedded":         func(p price) any { return wrapped{p} },
		"deep inside":      func(p price) any { return map[string]any{"a": []struct{ P *price }{{&p}}} },
		"as a key":         func(p price) any { return map[price]int{p: 1} },
		"pointer as a key": func(p price) any { return map[*price]int{&p: 1} },
		"in a hidden field": func(p price) any {
			return struct {
				*big.Int
				Fee price
			}{big.NewInt(1), p}
		},
	} {
		euros := within(price{five(), "EUR", 1})
		require.False(t, same(t, euros, within(price{five(), "USD", 1})), name)
		require.True(t, same(t, euros, within(price{five(), "EUR", 2})), name)
	}
	euros, dollars := price{five(), "EUR", 0}, price{five(), "USD", 0}
	require.False(t, same(t, map[int]price{1: euros, 2: dollars}, map[int]price{1: dollars, 2: euros}))
}

func TestAMarshalerThatJSONSkipsMayPanic(t *testing.T) {
	type order struct {
		Fee price `json:",omitzero"`
	}
	require.True(t, same(t, order{}, order{}))
	dropped, err := CheckValue(order{})
	require.NoError(t, err)
	require.Empty(t, dropped)
}

func TestAnOverriddenMarshalerOfAValueIsReported(t *testing.T) {
	dropped, err := CheckValue([]price{{big.NewRat(5, 1), "EUR", 0}})
	require.NoError(t, err)
	if jsonEncoder == nil {
		require.Empty(t, dropped)
	} else {
		require.Contains(t, dropped, "the method MarshalText of digest.price writes (an embedded field's AppendText overrides it")
	}
	dropped, err = CheckValue(&box[int]{big.NewRat(5, 1), 1})
	require.NoError(t, err)
	require.Empty(t, dropped, "both methods write the same")
	_, err = CheckValue(money{big.NewRat(5, 1), "EUR"})
	require.ErrorContains(t, err, "Currency")
}

// The marks are those that v0.9 has stored. A retry is compared with them.
func TestTheMarksOfTheLastReleaseStay(t *testing.T) {
	for i, c := range []struct {
		value any
		marks Marks
	}{
		{price{big.NewRat(5, 1), "EUR", 0}, "1880bdaa157d"},
		{money{big.NewRat(5, 1), "EUR"}, "18802596622f5240bf419739feb1efc3c8eb"},
		{[]any{price{big.NewRat(5, 1), "EUR", 0}, money{big.NewRat(5, 1), "EUR"}}, "735af75c70135240984100fafeb1b5534302"},
	} {
		_, marks, err := OfRun(c.value)
		require.NoError(t, err)
		require.Equal(t, c.marks, marks[:min(len(marks), len(c.marks))], i)
		require.False(t, marks.Contradict(c.marks), i)
		require.False(t, c.marks.Contradict(marks), i)
	}
}

// fare has its own JSON. But as a map's key, it gets the MarshalText of netip.Addr.
type fare struct {
	netip.Addr
	Currency string
}

func (f fare) MarshalJSON() ([]byte, error) { return json.Marshal(f.String() + " " + f.Currency) }

// toll is like fare, but its embedded field lacks AppendText, which JSON prefers.
type toll struct {
	tollGate
	Currency string
}

type tollGate struct{}

func (tollGate) MarshalText() ([]byte, error) { return []byte("north"), nil }

func (t toll) MarshalJSON() ([]byte, error) { return json.Marshal(t.Currency) }

func TestAKeyThatLosesItsOwnMarshalJSON(t *testing.T) {
	for _, in := range []func(currency string) any{
		func(currency string) any { return map[fare]int{{netip.IPv6Loopback(), currency}: 1} },
		func(currency string) any { return map[toll]int{{Currency: currency}: 1} },
	} {
		require.False(t, same(t, in("EUR"), in("USD")))
		require.True(t, same(t, in("EUR"), in("EUR")))
	}
}

// Since Go 1.27, the option embed moves the fields of Fee into the order, whose own Cents then hide those of the fee.
func TestAFieldThatTheOptionEmbedHides(t *testing.T) {
	type fee struct{ Cents int }
	type order struct {
		Cents int
		Fee   fee `json:",embed"`
	}
	require.False(t, same(t, order{5, fee{1}}, order{5, fee{2}}))
	require.True(t, same(t, order{5, fee{1}}, order{5, fee{1}}))
}
