package intakelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
)

// oneValue is a store with one key.
type oneValue struct {
	store.Values
	value      []byte
	writes     int
	beforeSwap func() error // runs once
}

func (v *oneValue) Get(context.Context, string) ([]byte, error) { return v.value, nil }

func (v *oneValue) Swap(_ context.Context, _ string, old, value []byte) (bool, error) {
	if hook := v.beforeSwap; hook != nil {
		v.beforeSwap = nil
		if err := hook(); err != nil {
			return false, err
		}
	}
	if !bytes.Equal(old, v.value) {
		return false, nil
	}
	v.value, v.writes = value, v.writes+1
	return true, nil
}

func flush(t *testing.T, w *Writer) Log {
	_, err := w.Flush(t.Context())
	require.NoError(t, err)
	l, err := Read(t.Context(), w.values, w.route)
	require.NoError(t, err)
	return l
}

func TestAFloodStaysSmallAndHidesNoOtherReason(t *testing.T) {
	values := &oneValue{}
	w := NewWriter(values, "/")
	w.Refuse(401, "invalid-signature", "it fits no secret", "/stripe")
	for i := range 1000 {
		w.Refuse(400, "unreadable", fmt.Sprint(i, strings.Repeat("\xff\x00", 500)), strings.Repeat("/", 5000))
	}
	l := flush(t, w)
	require.Equal(t, 1001, l.Refused)
	require.Len(t, l.Refusals, 1+maxReasonsPerCode)
	require.Equal(t, "it fits no secret", l.Refusals[maxReasonsPerCode].Reason)
	require.Less(t, len(values.value), 5000)
	require.Equal(t, 1, values.writes)
}

func TestRefusalsAddUpAcrossGatewaysAndOutages(t *testing.T) {
	values := &oneValue{beforeSwap: func() error { return errors.New("down") }}
	one, two := NewWriter(values, "/"), NewWriter(values, "/")
	one.Refuse(503, "store-unavailable", "down", "/first")
	_, err := one.Flush(t.Context())
	require.Error(t, err)
	one.Refuse(503, "store-unavailable", "down", "/last")
	two.Refuse(503, "store-unavailable", "down", "/other")
	values.beforeSwap = func() error { flush(t, two); return nil }
	l := flush(t, one)
	require.Equal(t, []any{3, 1, 3, "/last"}, []any{l.Refused, len(l.Refusals), l.Refusals[0].Count, l.Refusals[0].Path})
}

func TestASettingIsUnmatchedUntilItFindsAValueOrIsChanged(t *testing.T) {
	values := &oneValue{}
	w := NewWriter(values, "/")
	w.SetSettings("wrong", "rare")
	flush(t, w)
	require.Zero(t, values.writes)
	w.Looked("wrong", false)
	w.Looked("rare", false)
	require.Equal(t, []string{"rare", "wrong"}, flush(t, w).Unmatched())
	w.Looked("rare", true)
	require.Equal(t, []string{"wrong"}, flush(t, w).Unmatched())

	restarted := NewWriter(values, "/")
	restarted.SetSettings("rare")
	restarted.Looked("rare", false)
	require.Empty(t, flush(t, restarted).Unmatched())
}
