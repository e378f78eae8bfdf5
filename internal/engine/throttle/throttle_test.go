package throttle

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStormMakesPausesLongerButNotEndless(t *testing.T) {
	var storm bool
	plain, yielding := Throttle{}, Throttle{}.Yielding(func() bool { return storm })
	usual := plain.pause(workNano)
	require.Equal(t, usual, yielding.pause(workNano))
	storm = true
	require.Equal(t, usual, plain.pause(workNano))
	require.Equal(t, 5*usual, yielding.pause(workNano))
	require.Equal(t, 50*time.Millisecond, yielding.pause(int64(time.Hour)))
}
