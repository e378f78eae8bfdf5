package op

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The encoding does not depend on the capacity of the member or of the buffer.
func TestMemberWithAnyCapacity(t *testing.T) {
	letters := []byte("abcdefghijklmnopqrst")
	for size := range letters {
		for space := range letters {
			for _, member := range [][]byte{letters[:size], letters[:size:size], letters[:size:max(size, 15)]} {
				e := Elements{Bytes: make([]byte, 1, 1+space)}
				e.Member(member)
				require.Equal(t, append([]byte{0, byte(size)}, member...), e.Bytes)
			}
		}
	}
}
