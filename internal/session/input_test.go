package session

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/session/buffers"
)

// That is how the inbox sends a long event, in parts.
func TestManyLongArgumentsAreCopiedOnlyAFewTimes(t *testing.T) {
	const parts, partBytes = 47, 200_000
	l := newLab(t, clock.NewManual(1))
	s, shared := &Session{instance: l.Instance}, make([]byte, ReadBytes)
	request := fmt.Sprintf("*%d\r\n", parts) + strings.Repeat(fmt.Sprintf("$%d\r\n%s\r\n", partBytes, make([]byte, partBytes)), parts)
	s.in = append(s.in, request[:len(shared)]...)
	copiedBytes := 0
	for {
		_, n, err := s.parser.Next(nil, s.in)
		require.NoError(t, err)
		if n > 0 {
			break
		}
		had := cap(s.in)
		space := s.Space(shared)
		if cap(s.in) != had {
			copiedBytes += len(s.in)
		}
		s.in = s.in[:len(s.in)+copy(space, request[len(s.in):])]
	}
	require.Less(t, copiedBytes, 2*len(request))
	require.Less(t, cap(s.in), len(request)+len(request)/20, "the buffer is much larger than the request")
}

// The turn of a connection can end anywhere in a long pipeline, again and again.
func TestRestOfAPipelineReusesItsBuffer(t *testing.T) {
	l := newLab(t, clock.NewManual(1))
	ex, s := l.NewExecutor(ByLoop), &Session{instance: l.Instance}
	for _, size := range []int{100, buffers.NewBytes + 1, ReadBytes} {
		rest := make([]byte, size)
		require.Zero(t, testing.AllocsPerRun(10, func() {
			output := ex.Buffers.Take()
			ex.keep(s, rest)
			ex.dropInput(s)
			ex.Buffers.Give(output)
		}), "%d bytes", size)
	}
}
