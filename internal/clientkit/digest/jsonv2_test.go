//go:build goexperiment.jsonv2

package digest

import (
	"encoding/json/jsontext"
	"errors"
	"math/big"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// Amount and secret have only the newer method for JSON, and code has only the newer method for text.
type (
	Amount struct{ Cents int64 }
	secret struct{ cents int64 }
	code   struct{ Number *int }
)

func (a Amount) MarshalJSONTo(e *jsontext.Encoder) error { return e.WriteToken(jsontext.Int(a.Cents)) }

// MarshalJSONTo declines a negative amount, which JSON then writes as {}.
func (s secret) MarshalJSONTo(e *jsontext.Encoder) error {
	if s.cents < 0 {
		return errors.ErrUnsupported
	}
	return e.WriteToken(jsontext.Int(s.cents))
}

func (c code) AppendText(b []byte) ([]byte, error) {
	return strconv.AppendInt(b, int64(*c.Number), 10), nil
}

type sum struct {
	Amount
	Currency string
}

// total has an older method of its own, which the embedded newer one overrides.
type total struct {
	Amount
	Currency string
}

func (t total) MarshalJSON() ([]byte, error) {
	return []byte(`[` + strconv.FormatInt(t.Cents, 10) + `,` + strconv.Quote(t.Currency) + `]`), nil
}

type label string

func (l label) MarshalText() ([]byte, error) { return []byte(l), nil }

func TestWhatTheNewerMethodsHideStillCounts(t *testing.T) {
	type (
		wrapped struct{ sum }
		coded   struct {
			code
			Currency string
		}
		private struct {
			secret
			Currency string
		}
		rivals struct {
			code
			label
		}
		withFunction struct {
			Amount
			Done     func()
			Fee      money // its marshaler panics
			Currency string
		}
	)
	for name, make := range map[string]func(currency string) any{
		"beside MarshalJSONTo":  func(c string) any { return sum{Amount{5}, c} },
		"behind a pointer":      func(c string) any { return []*sum{{Amount{5}, c}} },
		"embedded twice":        func(c string) any { return wrapped{sum{Amount{5}, c}} },
		"an own MarshalJSON":    func(c string) any { return total{Amount{5}, c} },
		"beside AppendText":     func(c string) any { return coded{code{new(5)}, c} },
		"in a key":              func(c string) any { return map[coded]int{{code{new(5)}, c}: 1} },
		"under such a key":      func(c string) any { return map[code]sum{{new(5)}: {Amount{5}, c}} },
		"beside private fields": func(c string) any { return private{secret{5}, c} },
		"an older rival":        func(c string) any { return rivals{code{new(5)}, label(c)} },
		"beside a function":     func(c string) any { return withFunction{Amount: Amount{5}, Done: func() {}, Currency: c} },
	} {
		require.False(t, same(t, make("EUR"), make("USD")), name)
		require.True(t, same(t, make("EUR"), make("EUR")), name)
		dropped, err := CheckValue(make("EUR"))
		require.NoError(t, err, "%s: v0.9 has accepted this value", name)
		require.NotEmpty(t, dropped, name)
	}
}

// node has a cycle that its method does not write.
type node struct {
	ID       int64
	Parent   *node
	Children []*node
}

func (n *node) MarshalJSONTo(e *jsontext.Encoder) error { return e.WriteToken(jsontext.Int(n.ID)) }

func TestAnOwnNewerMethodSaysWhatCounts(t *testing.T) {
	root := &node{ID: 1}
	root.Children = []*node{{ID: 2, Parent: root}, {ID: 3, Parent: root}}
	for i, value := range []any{secret{5}, []*secret{{5}}, struct{ secret }{secret{5}}, root} {
		dropped, err := CheckValue(value)
		require.NoError(t, err, i)
		require.Empty(t, dropped, i)
		require.True(t, same(t, value, value), i)
	}
	require.False(t, same(t, secret{5}, secret{6}))
}

func TestAMethodThatDeclinesHidesNothing(t *testing.T) {
	_, _, err := OfRun(secret{-5})
	require.ErrorContains(t, err, "unexported field cents")
	_, err = CheckValue(secret{-5})
	require.ErrorContains(t, err, "unexported field cents")
}

type envelope struct{ Body money }

func (envelope) MarshalJSONTo(e *jsontext.Encoder) error { return e.WriteToken(jsontext.Null) }

// v0.9 has looked at the fields of a type with MarshalJSONTo. Without those marks, a retry would contradict its record.
func TestTheMarksBelowANewerMethodStay(t *testing.T) {
	_, marks, err := OfRun(envelope{money{big.NewRat(5, 1), "EUR"}})
	require.NoError(t, err)
	require.Equal(t, Marks("188063694dff5240e5055763feb1bcc1dbe3"), marks)
}
