//go:build integration

package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/session"
)

func TestAnyShapeOfArrival(t *testing.T) {
	text := wire("SET", "a", "1") + "PING\r\n" + wire("GET", "a") + "\r\n*0\r\n" +
		"set b \"x y\"\r\n" + wire("GET", "b") + wire("NOSUCH", "q") + wire("CLIENT", "ID") +
		wire("SET", "big", strings.Repeat("v", 70_000)) + wire("STRLEN", "big") + "echo 'last'\r\n"
	for _, size := range []int{1, 2, 7, 4096, session.ReadBytes, len(text)} {
		m := newLab(t).session()
		var got strings.Builder
		for rest := text; rest != ""; {
			n := min(size, len(rest))
			got.WriteString(m.ask(rest[:n]))
			rest = rest[n:]
		}
		require.Equal(t, "+OK\r\n+PONG\r\n$1\r\n1\r\n+OK\r\n$3\r\nx y\r\n"+
			"-ERR unknown command 'NOSUCH', with args beginning with: 'q' \r\n:1\r\n"+
			"+OK\r\n:70000\r\n$4\r\nlast\r\n", got.String(), "pieces of %d bytes", size)
	}
}
