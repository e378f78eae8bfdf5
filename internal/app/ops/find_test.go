package ops_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/app/ops"
	"github.com/hapaxkv/hapax/internal/clientkit/compat"
	"github.com/hapaxkv/hapax/internal/clientkit/digest"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

func TestFindingAKeyCountsWhatItCannotCheck(t *testing.T) {
	b, ctx := newBench(t), t.Context()
	hook := "webhook:stripe @" + strings.Repeat("0", 32)
	want := []string{"hapax:order-1"}
	b.begin(ops.Strict, "hapax:order-1", 0)
	b.begin(ops.Hold, "hapax:reorder-1", time.Hour)
	for _, label := range []string{"ann POST /pay order-1", "POST /pay order-1 trace=0-0", hook + " order-1 /hook", "refund of order-1"} {
		want = append(want, b.finished("p:", label, "r"))
	}
	others := []string{"ann POST /pay order-12", "ann POST /pay order", "order-1 POST /pay k", hook + " evt /hook", compat.MarkLabel("id")}
	for _, label := range append(others, "", "a custom label") {
		b.finished("p:", label, "r")
	}
	for _, key := range []string{"order-1", "another"} { // strict mode keeps only four bytes of these keys
		owner := operation.Attempt{ID: operation.NewID()}.Owner(strings.Repeat("c", 80) + " POST /pay " + key)
		_, err := b.owners.IdemBegin(ctx, digest.RecordKey("p:", digest.Of(key)), "f", owner, time.Hour)
		require.NoError(t, err)
	}
	b.finished("denied:", "ann POST /pay order-1", "r")
	require.NoError(t, b.owners.Redis().Do(ctx, "acl", "setuser", "default", "resetkeys", "%R~*", "~p:*", "~hapax:*").Err())

	found, err := ops.FindKey(ctx, b.store, `"order-1"`, "", nil)
	require.NoError(t, err)
	var keys []string
	for _, o := range found.Operations {
		keys = append(keys, o.Key)
	}
	require.ElementsMatch(t, want, keys)
	require.EqualValues(t, 4, found.Unchecked)
}

func TestAnAttemptSaysWhyItsOutcomeIsUnknown(t *testing.T) {
	b, ctx := newBench(t), t.Context()
	cause := fmt.Errorf("card of ann: %w", &fs.PathError{Path: "ann", Err: fs.ErrClosed})
	fail := func() ops.Operation {
		_, err := b.owners.Run(ctx, "k", func(context.Context, *hapax.Operation) (any, error) { return nil, cause }, hapax.RunOptions{StoreTimeout: time.Hour})
		require.Equal(t, cause, err)
		require.NoError(t, b.owners.Drain(ctx))
		return b.afterLease("hapax:k")
	}
	o := fail()
	host, _ := os.Hostname()
	require.Equal(t, "the code failed (*fs.PathError)", o.WhyUnknown())
	require.Equal(t, host, o.Failure.Host)

	// The second attempt may not write its note, and must not inherit the first one.
	require.NoError(t, ops.Resolve(ctx, b.store, o.Key, o.Version, ops.Decision{}))
	require.NoError(t, b.owners.Redis().Do(ctx, "acl", "setuser", "default", "-set").Err())
	require.Contains(t, fail().WhyUnknown(), "not reported")
}
