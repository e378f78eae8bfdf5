package clienttest

import (
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// A scan finds each record of many in its state, over several requests.
func TestScan(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, c *hapax.Client, _ *testserver.Proxy) {
		ctx := t.Context()
		const operations = 1500
		pending, completed := map[string]bool{}, map[string]bool{}
		pipe := c.Redis().Pipeline()
		for i := range operations {
			key := fmt.Sprint("{same}", i)
			hapax.On(pipe).IdemBegin(ctx, key, "f", "o", time.Minute)
			if pending[key] = true; i%3 == 0 {
				hapax.On(pipe).IdemComplete(ctx, key, "f", "o", []byte("result"))
				delete(pending, key)
				completed[key] = true
			}
		}
		_, err := pipe.Exec(ctx)
		require.NoError(t, err)
		_, err = c.DedupClaim(ctx, "message", time.Minute, 0)
		require.NoError(t, err)

		keys := func(found iter.Seq2[string, error]) map[string]bool {
			all := map[string]bool{}
			for key, err := range found {
				require.NoError(t, err)
				all[key] = true
			}
			return all
		}
		require.Equal(t, pending, keys(c.IdemScan(ctx, hapax.Pending, hapax.Search{})))
		require.Equal(t, completed, keys(c.IdemScan(ctx, hapax.Completed, hapax.Search{})))
		require.Len(t, keys(c.IdemScan(ctx, 0, hapax.Search{})), operations)
		require.Equal(t, map[string]bool{"{same}7": true}, keys(c.IdemScan(ctx, 0, hapax.Search{Match: "*}7"})))
		require.Empty(t, keys(c.IdemScan(ctx, 0, hapax.Search{Older: time.Hour})))
		require.Equal(t, map[string]bool{"message": true}, keys(c.DedupScan(ctx, hapax.Claimed, hapax.Search{})))
		require.Empty(t, keys(c.DedupScan(ctx, hapax.Duplicate, hapax.Search{})))
		for _, err := range c.IdemScan(ctx, hapax.Conflict, hapax.Search{}) {
			require.ErrorContains(t, err, "syntax error")
		}

		info, err := c.IdemInfo(ctx, "{same}0")
		require.NoError(t, err)
		require.Equal(t, hapax.Completed, info.State)
		require.EqualValues(t, len("result"), info.ResultBytes)
		require.Positive(t, info.TTL)
		_, err = c.IdemInfo(ctx, "none")
		require.ErrorIs(t, err, hapax.ErrNoRecord)
	})
}
