package memory

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWhoFits(t *testing.T) {
	var b Budget
	b.SetMax(800)
	fits := func(c Class, bytes int) bool { return (&Share{Budget: &b}).GrowTo(t.Context(), c, bytes, 0) }
	require.True(t, fits(Large, 5000), "one request may be larger than the budget")
	require.False(t, fits(Large, 5000))
	require.True(t, fits(Large, 100))
	require.False(t, fits(Large, 1))
	require.True(t, fits(Small, 100))
	require.False(t, fits(Small, 1))
	require.True(t, fits(Begun, 100), "one response always fits")
	require.False(t, fits(Begun, 100))
	b.SetMax(1000)
	require.True(t, fits(Begun, 100))
	require.Equal(t, 1000, b.UsedBytes())
}

func TestWorkThatHasBegunGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		b.SetMax(800)
		first, second, late := &Share{Budget: &b}, &Share{Budget: &b}, &Share{Budget: &b}
		require.True(t, first.GrowTo(t.Context(), Begun, 500, 0))
		granted := make(chan bool)
		go func() { granted <- second.GrowTo(t.Context(), Begun, 500, time.Hour) }()
		synctest.Wait()
		require.False(t, late.GrowTo(t.Context(), Small, 1, time.Second))
		first.ShrinkTo(0)
		require.True(t, <-granted)
		require.True(t, late.GrowTo(t.Context(), Small, 1, 0))
		second.ShrinkTo(0)
		late.ShrinkTo(0)
		require.Zero(t, b.UsedBytes())
	})
}
