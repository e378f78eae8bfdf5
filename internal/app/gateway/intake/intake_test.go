package intake

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALongEventGetsMoreTimeInTheStore(t *testing.T) {
	require.Equal(t, 5*time.Second, storeTimeFor(1<<20, 5*time.Second))
	require.Equal(t, 28*time.Second, storeTimeFor(47<<20, 5*time.Second))
}
