package browser

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPermitsAreBounded(t *testing.T) {
	t.Parallel()
	var ps Permits
	for i := range 3 * maxPermits {
		var key permitKey
		copy(key[:], fmt.Sprint(i))
		ps.put(key, permit{origin: true})
		require.True(t, ps.get(key).origin)
	}
	require.LessOrEqual(t, len(ps.newer)+len(ps.older), maxPermits)
}
