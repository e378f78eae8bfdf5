package upstream

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// eachTransport runs a test for a request that is protected and for one that passes, with and without TLS.
func eachTransport(t *testing.T, test func(t *testing.T, f *fake, do func() (*http.Response, string))) {
	for _, secure := range []bool{false, true} {
		for _, passes := range []bool{false, true} {
			t.Run(fmt.Sprintf("TLS %t, passes %t", secure, passes), func(t *testing.T) {
				f := newFake(t, secure, likeGo)
				plain := newPlain(t, f.once.service)
				test(t, f, func() (*http.Response, string) {
					var res *http.Response
					if passes {
						res = pass(t, plain, f.once.service, http.Header{})
					} else {
						res = pay(t, f.once)
					}
					return res, bodyOf(t, res)
				})
			})
		}
	}
}

func bodyOf(t *testing.T, res *http.Response) string {
	t.Helper()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, errors.Join(err, res.Body.Close()))
	return string(body)
}

// uvicorn closes a connection after an exception. Here it does so at the worst moment, when the next request arrives.
func TestAConnectionIsNotUsedAgainAfterAServerError(t *testing.T) {
	eachTransport(t, func(t *testing.T, f *fake, do func() (*http.Response, string)) {
		for _, a := range []struct {
			text, body string
			status     int
		}{
			{"HTTP/1.1 500 No\r\nContent-Length: 6\r\n\r\nfailed", "failed", 500},
			{empty(503), "", 503},
			{"HTTP/1.1 103 Hint\r\n\r\nHTTP/1.1 599 No\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nfailed\r\n0\r\n\r\n", "failed", 599},
			{"HTTP/1.1 103 Hint\n\nHTTP/1.1 500 No\nContent-Length: 0\n\n", "", 500},
		} {
			ended := make(chan error, 1)
			f.next <- func(f *fake, c net.Conn, r *http.Request) bool {
				answering(nil, a.text)(f, c, r)
				_, err := c.Read(make([]byte, 1))
				ended <- err
				return false
			}
			res, body := do()
			require.Equal(t, a.status, res.StatusCode)
			require.Equal(t, a.body, body)
			res, _ = do()
			require.Equal(t, 200, res.StatusCode)
			if err := <-ended; f.once.service.TLS == nil { // TLS reports its own end first
				require.ErrorIs(t, err, syscall.ECONNRESET, "after an orderly close, the gateway's port stays in TIME_WAIT")
			}
		}
	})
}

// The gateway removes the headers that Connection names, so that header must be the service's own.
func TestAServerErrorKeepsItsConnectionHeader(t *testing.T) {
	padding := strings.Repeat("a", 10_000) // so that the head takes several reads
	eachTransport(t, func(t *testing.T, f *fake, do func() (*http.Response, string)) {
		f.next <- answering(nil, "HTTP/1.1 503 No\r\nConnection: keep-alive, X-First\r\nX-Kept: "+padding+
			"\r\nconnection: x-second\r\nContent-Length: 20\r\n\r\nConnection: X-Kept\r\n")
		res, _ := do()
		require.Equal(t, padding, res.Header.Get("X-Kept"))
		require.Equal(t, []string{"keep-alive, X-First", "x-second"}, res.Header["Connection"])
	})
}

func TestOnlyAServerErrorEndsAConnection(t *testing.T) {
	const lookalike = "HTTP/1.1 500 No\r\n\r\n"
	eachTransport(t, func(t *testing.T, f *fake, do func() (*http.Response, string)) {
		f.become(answering(likeGo, fmt.Sprintf("HTTP/1.1 409 No\r\nContent-Length: %d\r\n\r\n%s", len(lookalike), lookalike)))
		for tries, before := 0, int64(-1); before != f.connections.Load(); tries++ { // on a slow machine, an idle connection can expire
			require.Less(t, tries, 100)
			before = f.connections.Load()
			_, body := do()
			require.Equal(t, lookalike, body)
		}
	})
}

func TestAProbeThatGetsAServerErrorProvesNoConnection(t *testing.T) {
	inBubble(t, likeGo, func(t *testing.T, f *fake) {
		pay(t, f.once)
		closeIdle(f.once)
		f.become(func(f *fake, c net.Conn, r *http.Request) bool {
			if r.Method != http.MethodOptions {
				return likeGo(f, c, r)
			}
			fmt.Fprint(c, empty(500))
			_, _ = c.Read(make([]byte, 1))
			return false
		})
		pay(t, f.once)
	})
}

// net/http pools a connection before it returns a response without a body, so the next response can be there first.
func TestAResponseGetsNoHeaderOfTheNextOne(t *testing.T) {
	var h heads
	h.await()
	h.follow([]byte("HTTP/1.1 500 No\r\nConnection: X-Second\r\n\r\n"))
	first, second := &http.Response{StatusCode: 204, Header: http.Header{}}, &http.Response{StatusCode: 500, Header: http.Header{}}
	h.restoreConnection(first)
	h.restoreConnection(second)
	require.Empty(t, first.Header)
	require.Equal(t, "X-Second", second.Header.Get("Connection"))
}
