package downstream

import (
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const clientTimeout = 10 * time.Second

// sendBuffer is a socket on Linux whose client takes a byte in each half timeout. That is too little to wake a writer.
type sendBuffer struct {
	net.Conn
	filled, deadline time.Time
}

func (b *sendBuffer) SetWriteDeadline(t time.Time) error {
	b.deadline = t
	return nil
}

func (b *sendBuffer) Write(p []byte) (int, error) {
	n := min(len(p), int(time.Since(b.filled)/(clientTimeout/2)))
	if b.filled = b.filled.Add(time.Duration(n) * clientTimeout / 2); n == len(p) {
		return n, nil
	}
	time.Sleep(time.Until(b.deadline))
	return n, os.ErrDeadlineExceeded
}

func TestAWriteNoticesAClientThatDoesNotWakeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Conn{Conn: &sendBuffer{filled: time.Now()}, timeout: clientTimeout}
		n, err := c.Write(make([]byte, 10))
		require.NoError(t, err)
		require.Equal(t, 10, n)
	})
}
