package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dropping sends the answer, and closes the connection when the next request arrives. That is uvicorn after an
// exception, at the worst moment.
func dropping(w http.ResponseWriter, r *http.Request, answer string) {
	_, _ = io.Copy(io.Discard, r.Body)
	c, rw, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	fmt.Fprint(c, answer)
	_, _ = rw.ReadByte()
}

func TestAServerErrorLosesTheHeadersThatItsConnectionHeaderNames(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat("a", 10_000) // so that the head takes several reads
	for _, secure := range []bool{false, true} {
		s := unstartedService(t, func(w http.ResponseWriter, r *http.Request) {
			dropping(w, r, "HTTP/1.1 503 No\r\nConnection: keep-alive, X-First\r\nX-Kept: "+padding+
				"\r\nconnection: x-second\r\nX-First: 1\r\nX-Second: 2\r\nContent-Length: 20\r\n\r\nConnection: X-Kept\r\n")
		})
		g := start(t, s, oneRoute(shared+", methods: [POST]"+startWithTLS(t, s, secure)))
		for _, method := range []string{"POST", "POST", "PUT"} { // the second is a replay, and a PUT passes
			got := g.do(method+" /", "a", "Idempotency-Key: k").is(t, 503, "")
			require.Equal(t, padding, got.header.Get("X-Kept"), method)
			for _, name := range []string{"Connection", "X-First", "X-Second"} {
				require.NotContains(t, got.header, name, method)
			}
		}
	}
}
