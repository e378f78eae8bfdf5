package gateway

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// In these tests the service has paid, and something between it and the gateway has lost its answer.

func wantUnknownOutcome(t *testing.T, url, name string) {
	t.Helper()
	var body string
	harness.WaitFor(t, func() bool {
		_, body = harness.Post(url, name)
		return !strings.Contains(body, "#in-progress")
	}, "the first request does not end")
	harness.WantText(t, "the retry", body, "#outcome-unknown")
}

func TestALostReceiptRunsNoHandlerTwice(t *testing.T) {
	t.Parallel()
	s := startGunicorn(t, "--threads", "4") // its handler pays before it reads the body
	defer s.Stop(syscall.SIGINT)
	s.AwaitLog("Booting worker")
	harness.Exchange(http.MethodGet, s.URL(), "", nil) // a slow start must not time out the greeting
	var lost atomic.Bool
	lossy := startTap(t, "tcp", s.Addr, func(sent string) (_ <-chan struct{}, pass bool) {
		if !strings.HasPrefix(sent, "POST ") || lost.Swap(true) {
			return nil, true
		}
		if c, err := net.Dial("tcp", s.Addr); err == nil {
			defer c.Close()
			io.WriteString(c, sent)
			c.(*net.TCPConn).CloseWrite()
			io.Copy(io.Discard, c)
		}
		return nil, false
	})
	g := harness.StartGateway(t, "--upstream", "http://"+lossy, "--scope", "shared")
	harness.WantPost(t, g.URL(), "a", http.StatusBadGateway)
	wantUnknownOutcome(t, g.URL(), "a")
	harness.WantEqual(t, 1, s.Effects()["a"])
	g.AwaitLog("set upstream-receipt: true")
}

func TestATimeoutOfNginxReachesTheOperator(t *testing.T) {
	t.Parallel()
	var runs atomic.Int64
	slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			runs.Add(1)
			<-t.Context().Done()
		}
	}))
	t.Cleanup(slow.Close)
	nginx := nginxBefore(func(*testing.T) string { return slow.Listener.Addr().String() }, "proxy_read_timeout 300ms;")(t)
	admin := "127.0.0.1:" + testserver.FreePort(t)
	metrics := "http://" + admin + "/metrics"
	g := harness.StartGateway(t, "--upstream", "http://"+nginx, "--scope", "shared", "--unknown-retention", "2d", "--admin", admin)
	const timeLeft = "\nhapax_gateway_store_unknown_min_ttl_seconds "
	harness.WaitForPage(t, metrics, timeLeft+"+Inf")

	harness.WantPost(t, g.URL(), "a", http.StatusGatewayTimeout)
	wantUnknownOutcome(t, g.URL(), "a")
	harness.WaitForCount(t, runs.Load, 1, "the service has not got the request")
	harness.WantEqual(t, int64(1), runs.Load())
	harness.WaitForPage(t, metrics, "\nhapax_gateway_store_unknown_operations 1\n")
	value := regexp.MustCompile(timeLeft + `(\S+)`).FindStringSubmatch(harness.Exchange(http.MethodGet, metrics, "", nil).Body)
	if seconds, _ := strconv.ParseFloat(value[1], 64); seconds < 24*3600 || seconds > 3*24*3600 {
		t.Errorf("of two days, %v s are left", seconds)
	}
}
