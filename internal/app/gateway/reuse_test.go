package gateway

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// dropping sends the answer, and closes the connection when the next request arrives. That is uvicorn after an
// exception, at the worst moment. It returns how the gateway has ended the connection, or nil if it has used it again.
func dropping(w http.ResponseWriter, r *http.Request, answer string) error {
	_, _ = io.Copy(io.Discard, r.Body)
	c, rw, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	fmt.Fprint(c, answer)
	_, err := rw.ReadByte()
	return err
}

func TestAConnectionIsNotUsedAgainAfterAServerError(t *testing.T) {
	t.Parallel()
	answers := []struct {
		text, body string
		status     int
	}{
		{"HTTP/1.1 500 No\r\nContent-Length: 6\r\n\r\nfailed", "failed", 500},
		{"HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n", "", 503},
		{"HTTP/1.1 103 Hint\r\n\r\nHTTP/1.1 599 No\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nfailed\r\n0\r\n\r\n", "failed", 599},
	}
	for _, secure := range []bool{false, true} {
		next, ended := make(chan string, 1), make(chan error, 1)
		s := unstartedService(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/fails" {
				ended <- dropping(w, r, <-next)
			}
		})
		trust := startWithTLS(t, s, secure)
		g := start(t, s, oneRoute(shared+trust))
		for _, method := range []string{"POST", "PUT"} { // a PUT passes
			for i, a := range answers {
				next <- a.text
				got := g.do(method+" /fails", "a", fmt.Sprint("Idempotency-Key: fails", i))
				require.Equal(t, a.body, got.is(t, a.status, "").body)
				g.do(method+" /pay", "a", fmt.Sprint("Idempotency-Key: pays", i)).is(t, 200, "")
				if err := <-ended; !secure { // TLS reports its own end first
					require.ErrorIs(t, err, syscall.ECONNRESET, "after an orderly close, the gateway's port stays in TIME_WAIT")
				}
			}
		}
	}
}

func TestAServerErrorLosesTheHeadersThatItsConnectionHeaderNames(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat("a", 10_000) // so that the head takes several reads
	for _, secure := range []bool{false, true} {
		s := unstartedService(t, func(w http.ResponseWriter, r *http.Request) {
			_ = dropping(w, r, "HTTP/1.1 503 No\r\nConnection: keep-alive, X-First\r\nX-Kept: "+padding+
				"\r\nconnection: x-second\r\nX-First: 1\r\nX-Second: 2\r\nContent-Length: 20\r\n\r\nConnection: X-Kept\r\n")
		})
		g := start(t, s, oneRoute(shared+startWithTLS(t, s, secure)))
		for _, method := range []string{"POST", "POST", "PUT"} { // the second is a replay, and a PUT passes
			got := g.do(method+" /", "a", "Idempotency-Key: k").is(t, 503, "")
			require.Equal(t, padding, got.header.Get("X-Kept"), method)
			for _, name := range []string{"Connection", "X-First", "X-Second"} {
				require.NotContains(t, got.header, name, method)
			}
		}
	}
}

func TestAProbeThatGetsAServerErrorProvesNoConnection(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	s := unstartedService(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost { // so that the next payment needs a probe
			w.Header().Set("Connection", "close")
		}
	})
	usual := s.Config.Handler
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions && broken.Load() {
			_ = dropping(w, r, "HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n")
		} else {
			usual.ServeHTTP(w, r)
		}
	})
	s.Config.DisableGeneralOptionsHandler = true
	s.Start()
	g := start(t, s, oneRoute(shared))
	g.pay("a").is(t, 200, "")
	broken.Store(true)
	g.pay("b").is(t, 200, "")
}

func TestOnlyAServerErrorEndsAConnection(t *testing.T) {
	t.Parallel()
	const lookalike = "HTTP/1.1 500 No\r\n\r\n"
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_ = http.NewResponseController(w).Flush()
		fmt.Fprint(w, lookalike)
	})
	g := start(t, s, oneRoute(shared))
	for _, method := range []string{"POST", "PUT"} {
		ports, i := map[string]bool{}, 0
		until(t, func() bool { // on a slow machine, an idle connection can expire
			i++
			require.Equal(t, lookalike, g.do(method+" /", "a", fmt.Sprint("Idempotency-Key: k", i)).is(t, 409, "").body)
			ports[s.last.Load().RemoteAddr] = true
			return len(ports) < i
		})
	}
}
