//go:build integration

package console

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store/open"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestConsoleOnPostgres(t *testing.T) {
	t.Parallel()
	target, err := open.Parse(testserver.StartPostgres(t).URL()+"&connect_timeout=60", "")
	require.NoError(t, err)
	v := visit{Console: New(target, Options{}), t: t}
	defer v.Close()
	v.withTimeout = func(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
		return context.WithCancel(ctx)
	}
	records := v.store.Records(operation.Hold)
	q := &operation.Request{Key: "order:7", Label: "the seventh order", Mode: operation.Hold, Retention: time.Hour}
	_, err = records.Claim(t.Context(), q, operation.Attempt{ID: operation.NewID()}) // without a lease, its outcome is unknown at once
	require.NoError(t, err)

	require.Contains(t, v.await("/", "1 operation is stuck"), "fsync = off")
	v.await("/operations", q.Label)
	v.await("/operations/show?"+url.Values{"key": {q.Key}}.Encode(), q.Label)
}
