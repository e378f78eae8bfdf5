package snapshotter

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/engine/cause"
)

func TestOnlySnapshotsThatNobodyWaitsForYieldToAStorm(t *testing.T) {
	for why, want := range map[cause.Cause]bool{
		cause.Growth: true, cause.Expired: true,
		cause.Save: false, cause.Shutdown: false, cause.Purge: false, cause.Member: false, cause.Damage: false,
	} {
		manual, looked := clock.NewManual(0), false
		pauses := throttleFor(why, clock.New(manual, nil), func() bool { looked = true; return false })
		manual.AdvanceMilli(1)
		pauses.Rest(func() bool { return false })
		require.Equal(t, want, looked, why)
	}
}
