package gateway

import (
	"bufio"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// outage is a store whose renewals fail from begin until end.
type outage struct {
	operation.Store
	*outageState
}

type outageState struct {
	down               atomic.Bool
	failures, renewals atomic.Int64
}

func (s outage) Renew(ctx context.Context, q *operation.Request, own operation.Record, lease time.Duration) error {
	if s.down.Load() && lease > 0 { // 0 reports an unknown outcome
		s.failures.Add(1)
		return operation.ErrUnreached
	}
	defer s.renewals.Add(1)
	return s.Store.Renew(ctx, q, own, lease)
}

// begin returns when the lease has ended. Failed renewals are a twelfth of the lease apart.
func (s *outageState) begin(t *testing.T) {
	s.down.Store(true)
	until(t, func() bool { return s.failures.Load() > 13 })
}

// end returns when the lease has been back for a third of its time.
func (s *outageState) end(t *testing.T) {
	before := s.renewals.Load()
	s.down.Store(false)
	until(t, func() bool { return s.renewals.Load() > before+1 })
}

// startWithTLS starts s, and returns the setting that makes a route trust it.
func startWithTLS(t *testing.T, s *service, secure bool) (setting string) {
	if !secure {
		s.Start()
		return ""
	}
	s.StartTLS()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	return ", upstream-ca: '" + ca + "'"
}

// heldRequest is a payment whose head the service has got, and whose lease has ended since.
type heldRequest struct {
	*running
	*outageState
	conn   net.Conn
	unread *bufio.Reader
	id     string
	first  <-chan answer
}

// holdRequest lets the test answer the first payment on its connection. The service answers later ones with "again".
func holdRequest(t *testing.T, secure bool) *heldRequest {
	h, arrived := &heldRequest{outageState: &outageState{}}, make(chan struct{})
	var taken atomic.Bool
	s := unstartedService(t, func(w http.ResponseWriter, r *http.Request) {
		if taken.Swap(true) {
			_, _ = io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, "again")
			return
		}
		conn, rw, _ := http.NewResponseController(w).Hijack()
		h.conn, h.unread, h.id = conn, rw.Reader, r.Header.Get(operationHeader)
		close(arrived)
	})
	usual := s.Config.Handler
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions { // shows that it sends receipts
			w.WriteHeader(http.StatusContinue)
		}
		usual.ServeHTTP(w, r)
	})
	trust := startWithTLS(t, s, secure)
	h.running = start(t, s, oneRoute(shared+", lease: 1s, timeout: 5m, max-wait: 5m, upstream-receipt: true"+trust))
	wrapStore(h.firstRoute(), func(store operation.Store) operation.Store { return outage{store, h.outageState} })
	h.first = h.inBackground(func() answer { return h.pay("k") })
	<-arrived
	t.Cleanup(func() { h.conn.Close() })
	h.begin(t)
	return h
}

func (h *heldRequest) requireReason(t *testing.T, status int) {
	note := func() string { return h.store.Redis().Get(t.Context(), "httpidem:{"+h.id+"}\xfffailure").Val() }
	until(t, func() bool { return note() != "" })
	require.Contains(t, note(), fmt.Sprintf(`"kind":"held-body","detail":"%d"`, status))
}

const receipt = "HTTP/1.1 100 Continue\r\n\r\n"

// In each answer, the lease returns at the bar.
func TestABodyThatIsHeldBackNeverFollowsAnError(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	const stored, freed, unknown = "late", "again", "#outcome-unknown"
	const rest = "Content-Length: 4\r\n\r\nla|te"
	for name, c := range map[string]struct {
		answer string
		status int
		retry  string
		secure bool
	}{
		"500":                     {"HTTP/1.1 500 No\r\n" + rest, 500, unknown, false},
		"400 over TLS":            {"HTTP/1.1 400 No\r\n" + rest, 400, unknown, true},
		"an error of gRPC":        {"HTTP/1.1 200 OK\r\nContent-Type: application/grpc\r\nGrpc-Status: 13\r\n" + rest, 200, unknown, false},
		"408 in its body":         {"HTTP/1.1 408 No\r\n" + rest, 408, freed, false},
		"500 that says done":      {"HTTP/1.1 500 No\r\nHapax-Outcome: done\r\n" + rest, 500, stored, false},
		"200 that says otherwise": {"HTTP/1.1 200 OK\r\nHapax-Outcome: nothing-done\r\n" + rest, 200, freed, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := holdRequest(t, c.secure)
			before, after, _ := strings.Cut(c.answer, "|")
			fmt.Fprint(h.conn, receipt+before)
			h.end(t)
			fmt.Fprint(h.conn, after)
			(<-h.first).is(t, c.status, "late")
			body, err := io.ReadAll(h.unread)
			require.Empty(t, string(body))
			require.ErrorIs(t, err, syscall.ECONNRESET, "a handler must not take the end for an empty body")
			require.Contains(t, h.payWhenEnded("k").body, c.retry)
			if c.retry == unknown {
				h.requireReason(t, c.status)
			}
		})
	}
}

func TestAnErrorIsNotStoredIfTheLeaseStaysAway(t *testing.T) {
	t.Parallel()
	h := holdRequest(t, false)
	fmt.Fprint(h.conn, receipt+"HTTP/1.1 500 No\r\nConnection: close\r\nContent-Length: 4\r\n\r\nlate")
	(<-h.first).is(t, 500, "late")
	h.down.Store(false)
	require.Contains(t, h.payWhenEnded("k").body, "#outcome-unknown")
	h.requireReason(t, 500)
	h.logged(`held the request's body back`)
}

// In each answer, the service reads the body at the bar.
func TestABodyThatIsHeldBackLeavesWhenTheLeaseReturns(t *testing.T) {
	t.Parallel()
	const rest = "Connection: close\r\nContent-Length: 4\r\n\r\nlate" // nobody would answer a retry on this connection
	for name, c := range map[string]struct {
		answer string
		status int
		retry  string
	}{
		"after the head of a 200":  {"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nla|te", 200, "late"},
		"the service's own error":  {"|HTTP/1.1 500 No\r\n" + rest, 500, "late"},
		"a 408 that it has passed": {"|HTTP/1.1 408 No\r\n" + rest, 408, "#outcome-unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := holdRequest(t, false)
			before, after, _ := strings.Cut(c.answer, "|")
			fmt.Fprint(h.conn, receipt+before)
			h.end(t)
			_, err := io.ReadFull(h.unread, make([]byte, len("amount=1")))
			require.NoError(t, err)
			fmt.Fprint(h.conn, after)
			(<-h.first).is(t, c.status, "late")
			require.Contains(t, h.payWhenEnded("k").body, c.retry)
		})
	}
}

// The body is longer than the window, so a part of it is left when the lease ends.
func TestAnErrorOverHTTP2IsNotStoredIfTheBodyWasHeldBack(t *testing.T) {
	t.Parallel()
	arrived, lapsed := make(chan struct{}), make(chan struct{})
	s := unstartedService(t, func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-lapsed
		http.Error(w, "late", http.StatusInternalServerError)
	})
	s.Config.Protocols, s.Config.HTTP2 = new(http.Protocols), &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 10}
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	g := startOn(t, newStore(t), strings.Replace(s.URL, "http", "h2c", 1), oneRoute(shared+", lease: 1s, timeout: 5m, max-wait: 5m"))
	state := &outageState{}
	wrapStore(g.firstRoute(), func(store operation.Store) operation.Store { return outage{store, state} })
	pay := func() answer { return g.do("POST /pay", strings.Repeat("a", 900<<10), "Idempotency-Key: k") }
	first := g.inBackground(pay)
	<-arrived
	state.begin(t)
	close(lapsed)
	(<-first).is(t, 500, "late")
	require.Contains(t, g.whenEnded(pay).body, "#outcome-unknown")
}
