package results

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShortRefHoldsWhatFits(t *testing.T) {
	t.Parallel()
	const deadline = 1_800_000_000_123
	largest := Ref{Summary{Dedup, deadline - 400*dayMilli}, 1<<22 - 1, fullBytes - 1, 1<<20 - 1, low24, 255}
	for name, c := range map[string]struct {
		change func(r *Ref)
		fits   bool
	}{
		"the largest":        {func(*Ref) {}, true},
		"one day":            {func(r *Ref) { r.AcceptedMilli = deadline - dayMilli }, true},
		"IDEM":               {func(r *Ref) { r.Summary = Summary{Kind: Idem} }, true},
		"lost":               {func(r *Ref) { *r = r.Lost() }, true},
		"a millisecond off":  {func(r *Ref) { r.AcceptedMilli++ }, false},
		"no day":             {func(r *Ref) { r.AcceptedMilli = deadline }, false},
		"after the deadline": {func(r *Ref) { r.AcceptedMilli = deadline + dayMilli }, false},
		"too many days":      {func(r *Ref) { r.AcceptedMilli = deadline - 513*dayMilli }, false},
		"file":               {func(r *Ref) { r.File++ }, false},
		"offset":             {func(r *Ref) { r.Offset++ }, false},
		"length":             {func(r *Ref) { r.ValueBytes++ }, false},
	} {
		r := largest
		c.change(&r)
		short, fits := r.Shorten(deadline)
		require.Equal(t, c.fits, fits, name)
		if fits {
			require.Equal(t, r, short.Ref(deadline), name)
			require.Equal(t, r.Append(nil), short.Encode(new([MaxRefBytes]byte), deadline), name)
			require.True(t, IsShort(short[0]), name)
		}
		require.False(t, IsShort(r.Append(nil)[0]), name)
	}
}
