package hapaxtest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/hapaxtest"
)

// counter returns work whose value is the number of its runs.
func counter() func(context.Context, *hapax.Operation) (any, error) {
	runs := 0
	return func(context.Context, *hapax.Operation) (any, error) { runs++; return runs, nil }
}

// Go's resolver makes a channel at its first use, and ends the process if that was in another bubble. So this test
// must be the first.
func TestAClientWorksInEachBubbleOfSynctest(t *testing.T) {
	for range 2 {
		synctest.Test(t, func(t *testing.T) {
			_, err := hapaxtest.NewStore(t).Client().Run(t.Context(), "order-7", counter(), hapax.RunOptions{})
			require.NoError(t, err)
		})
	}
}

func TestClientsShareRecordsUntilTheyExpire(t *testing.T) {
	store, pay := hapaxtest.NewStore(t), counter()
	for _, want := range []string{"1", "1", "1", "2"} {
		got, err := store.Client().Run(t.Context(), "k", pay, hapax.RunOptions{})
		require.NoError(t, err)
		require.Equal(t, want, string(got.Value))
		got.Value[0] = '9'
		store.Advance(9 * time.Hour)
	}
}

func TestAnUnknownOutcome(t *testing.T) {
	for mode, then := range map[hapax.Mode]error{hapax.ModeHold: hapax.ErrOutcomeUnknown, hapax.ModeLease: nil, hapax.ModeStrict: hapax.ErrInProgress} {
		store := hapaxtest.NewStore(t)
		c, o := store.Client(), hapax.RunOptions{Mode: mode}
		if mode == hapax.ModeHold {
			o.Reconcile = func(context.Context, hapax.Unresolved) (hapax.Verdict, error) { return hapax.Happened("found"), nil }
		}
		store.MakeNextOutcomeUnknown()
		_, err := c.Run(t.Context(), "k", counter(), o)
		require.ErrorIs(t, err, hapax.ErrNotRecorded)
		_, err = c.Run(t.Context(), "k", counter(), o)
		require.ErrorIs(t, err, then, mode)
		store.Advance(time.Minute)
		got, _ := c.Run(t.Context(), "k", counter(), o)
		require.Equal(t, mode == hapax.ModeHold, string(got.Value) == `"found"`)
	}
}

func TestOtherCommandsNeedAServer(t *testing.T) {
	_, err := hapaxtest.NewStore(t).Client().DedupInfo(t.Context(), "k")
	require.ErrorContains(t, err, "needs a server")
}
