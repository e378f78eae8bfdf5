package migrate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The parts of a large bucket are sorted, and keys with the same place stay together.
func TestDivided(t *testing.T) {
	of := func(places ...uint64) (b bucket) {
		for _, place := range places {
			b = append(b, placed{place: place})
		}
		return b
	}
	require.Equal(t,
		[]bucket{of(2, 1), of(3, 4, 4, 4), of(5, 6), of(7, 8), of(9), nil, nil, nil, nil},
		divided([]bucket{of(2, 1), of(9, 4, 8, 4, 7, 3, 6, 4, 5), nil, nil, nil, nil}))
}
