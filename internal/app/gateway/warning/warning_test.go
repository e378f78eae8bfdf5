package warning

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneOfManyCallersLogsAProblem(t *testing.T) {
	var (
		once    Once
		lines   atomic.Int64
		callers sync.WaitGroup
	)
	for range 16 {
		callers.Go(func() {
			if once.Raise() {
				lines.Add(1)
			}
		})
	}
	callers.Wait()
	require.EqualValues(t, 1, lines.Load())
	require.True(t, once.Raised())
}

func TestAProblemThatComesBackIsLoggedAgain(t *testing.T) {
	var once Once
	require.False(t, once.Clear(), "there was no problem")
	require.True(t, once.Raise())
	require.True(t, once.Clear())
	require.False(t, once.Raised())
	require.True(t, once.Raise())
}
