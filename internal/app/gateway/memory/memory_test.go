package memory

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func share(b *Budget, o Owner) *Share { return &Share{Budget: b, Owner: &o} }

func TestWhoFits(t *testing.T) {
	var b Budget
	b.SetMax(800)
	fits := func(c Class, bytes int) bool { return share(&b, Owner{}).GrowTo(t.Context(), c, bytes, 0) }
	require.True(t, fits(New, 5000), "one request may be larger than the budget")
	require.False(t, fits(New, 5000))
	require.True(t, fits(New, 200))
	require.False(t, fits(New, 1))
	require.False(t, b.Overdrawn())
	require.True(t, fits(Begun, 100), "one response always fits")
	require.True(t, b.Overdrawn())
	require.False(t, fits(Begun, 100))
	b.SetMax(1000)
	require.True(t, fits(Begun, 100))
	require.Equal(t, 1000, b.UsedBytes())
}

// fill returns how many single bytes an owner gets.
func fill(t *testing.T, b *Budget, o Owner) (got int) {
	for share(b, o).GrowTo(t.Context(), New, 1, 0) {
		got++
	}
	return got
}

func TestNoOwnerGetsAll(t *testing.T) {
	var b Budget
	b.SetMax(800)
	require.Equal(t, 700, b.FreeBytes(Owner{Route: "a"}))
	require.Equal(t, 600, fill(t, &b, Owner{"a", "ann"}))
	require.Equal(t, 100, fill(t, &b, Owner{"a", "bob"}), "the route has reached seven eighths")
	require.Equal(t, 50, fill(t, &b, Owner{"b", "bob"}), "a caller has one share for all routes")
	require.Equal(t, 50, fill(t, &b, Owner{}))
}

func TestUseOutsideOfSharesLimitsOnlyWorkThatHasBegun(t *testing.T) {
	for outside, want := range map[int]int{300: 500, 9000: 200} {
		b := Budget{Outside: func() int { return outside }}
		b.SetMax(800)
		for share(&b, Owner{}).GrowTo(t.Context(), Begun, 1, 0) {
		}
		require.Equal(t, want, b.UsedBytes())
		require.Equal(t, 800-want, fill(t, &b, Owner{}))
	}
}

func TestTheOrderOfWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		b.SetMax(800)
		ann, others := share(&b, Owner{Caller: "ann"}), share(&b, Owner{})
		require.True(t, ann.GrowTo(t.Context(), Begun, 200, 0))
		others.Force(600)
		granted := make(chan string)
		wait := func(caller string, c Class) {
			go func() {
				if share(&b, Owner{Caller: caller}).GrowTo(t.Context(), c, 10, time.Hour) {
					granted <- caller
				}
			}()
			synctest.Wait()
		}
		wait("ann", New)
		wait("bob", New)
		wait("cat", New)
		wait("begun", Begun)
		for i, want := range []string{"begun", "bob", "cat"} {
			others.ShrinkTo(590 - 10*i)
			require.Equal(t, want, <-granted)
		}
		ann.ShrinkTo(0)
		require.Equal(t, "ann", <-granted)
		require.Equal(t, holdings{"": 570, "ann": 10, "bob": 10, "cat": 10, "begun": 10}, b.callers)
	})
}
