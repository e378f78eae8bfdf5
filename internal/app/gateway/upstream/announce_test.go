package upstream

import (
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A Node that is stopping closes an idle connection, also if a request has just arrived in it.
func TestEachMethodThatPaysIsAnnounced(t *testing.T) {
	for method, length := range map[string][]string{"POST": {"0"}, "PUT": {"0"}, "PATCH": {"0"}, "DELETE": nil} {
		t.Run(method, func(t *testing.T) {
			var stops atomic.Bool
			node := func(f *fake, c net.Conn, r *http.Request) bool { return !stops.Swap(false) && likeNode(f, c, r) }
			inBubble(t, node, func(t *testing.T, f *fake) {
				for _, stopping := range []bool{false, true, false} {
					stops.Store(stopping)
					got := make(chan *http.Request, 1)
					f.next <- func(f *fake, c net.Conn, r *http.Request) bool { got <- r; return node(f, c, r) }
					call := newCall(t.Context(), f.once, "")
					call.Request.Method = method
					require.Equal(t, method, answerTo(t, call).Request.Method)
					r := <-got
					require.Equal(t, method, r.Method)
					require.Equal(t, length, r.Header["Content-Length"], "as without an announcement")
				}
				require.EqualValues(t, 2+2+1, f.probes.Load()-1, "two for each new connection, and one for each later request")
			})
		})
	}
}

func TestAnAnswerToHEADHasNoBody(t *testing.T) {
	inBubble(t, likeNode, func(t *testing.T, f *fake) {
		pay(t, f.once)
		f.next <- thenClosing(time.Second, answering(nil, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n"))
		call := newCall(t.Context(), f.once, "")
		call.Request.Method = http.MethodHead
		answerTo(t, call)
	})
}

// Only Node is known to keep the letter that follows the probe.
func TestAnAnnouncementEndsIfAnotherServerAnswersIt(t *testing.T) {
	inBubble(t, likeNode, func(t *testing.T, f *fake) {
		pay(t, f.once)
		f.become(likeUvicorn)
		call := newCall(t.Context(), f.once, "a")
		require.True(t, call.Reuse())
		call.Offer(granted{})
		require.Equal(t, Unconnected, call.Verdict)
		require.EqualValues(t, 1, f.runs.Load())
	})
}
