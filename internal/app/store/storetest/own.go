package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/app/store"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// ownRecords checks that nothing which Hapax stores for itself passes for an operation.
func ownRecords(t *testing.T, s store.Store) {
	ctx, operations := t.Context(), s.Operations()
	before, err := ops.FindKey(ctx, operations, ops.Query{Key: "e1"}, nil)
	require.NoError(t, err)

	b := Open(t, s.Inbox())
	b.Put("e1")
	keys := []string{store.ValuePrefix + "e1", operation.FailureKey("e1"), operation.NoteKey("e1"), "e1\xffjob", "e1\xffasked:7"}
	for _, key := range keys {
		_, err := s.Values().Swap(ctx, key, nil, []byte("{}"))
		require.NoError(t, err)
	}
	_, err = s.Lock(ctx, "lock:e1", time.Hour)
	require.NoError(t, err)

	found, err := ops.FindKey(ctx, operations, ops.Query{Key: "e1"}, nil)
	require.NoError(t, err)
	require.Empty(t, found.Operations)
	require.Equal(t, before.Unchecked, found.Unchecked)
	for _, key := range append(keys, ops.InboxKeyPrefix+"routes", ops.InboxKeyPrefix+"{"+b.Route+"}waiting") {
		_, err := ops.Look(ctx, operations, key)
		require.ErrorIs(t, err, ops.ErrNoOperation, "%q", key)
	}
	_, event := b.Entry("e1")
	require.Equal(t, Event("e1").Body, event.Body)
}
