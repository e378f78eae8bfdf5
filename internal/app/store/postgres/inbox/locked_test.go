//go:build integration

package pginbox

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
)

// A locked row holds up only its own event, and the others of its order (E6).
func aLockedRow(t *testing.T, s *Store) {
	for _, statement := range []string{`SELECT FROM hapax_inbox_events WHERE %s FOR UPDATE`, `UPDATE hapax_inbox_events SET turn = turn WHERE %s`} {
		b := storetest.Open(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := b.Worker("w")
		b.Put("delivered", "running", "abandoned", "first:x", "second:x")
		w.Take()
		w.Report("delivered", inbox.Delivered, 0).Take()
		b.Put("queued", "free")

		operator, err := s.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer operator.Rollback()
		_, err = operator.ExecContext(ctx, fmt.Sprintf(statement, `route = $1 AND id NOT IN ('free', 'first:x')`), []byte(b.Route))
		require.NoError(t, err)

		delete(w.Held, "abandoned")
		w.Report("running", inbox.Delivered, 0).Report("first:x", inbox.Delivered, 0).Running = 1
		require.Equal(t, []string{"free"}, append(w.Take(), w.Take()...))
		require.Len(t, w.Work.Deferred, 2)
		known, err := s.Add(ctx, b.Route, storetest.Event("second:x"))
		require.NoError(t, err)
		require.Equal(t, inbox.Waiting, known)
		_, err = s.Tidy(ctx, b.Route, time.Microsecond)
		require.NoError(t, err)
		require.ErrorIs(t, b.Do(inbox.Drop, "queued"), errLocked)

		require.NoError(t, operator.Commit())
		w.Running = 10
		require.Equal(t, []string{"abandoned", "second:x", "queued"}, w.Take())
		require.Equal(t, 3, b.Status().Delivered)
	}
}
