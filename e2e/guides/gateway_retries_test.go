package guides

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// sdksDir returns the copy of node/sdks. Its programs also find the packages of NodeDir.
var sdksDir = sync.OnceValues(func() (string, error) {
	dir, err := harness.NodeDir()
	if err != nil {
		return "", err
	}
	dir = filepath.Join(dir, "sdks")
	return dir, harness.LinkNodePackages(dir)
})

// Each client pays twice with a route that does not fit it, and the gateway notices. With the runbook's cure, it pays once.
func TestTheGatewayNoticesTheMissedRetriesOfSDKs(t *testing.T) {
	t.Parallel()
	const byHeader, byLogin = ", scope: authorization", ", scope: 'auth:SERVICE/whoami'"
	const unchecked = byHeader + ", other-credentials: run"
	const stripe, paypal, boto3 = "path: /v1/charges, profile: stripe", "path: /v2, key-header: PayPal-Request-Id", "methods: [POST], key-from: 'form:ClientToken'"
	for _, c := range []struct{ name, client, wrong, right, cause, warning string }{
		{"Stripe with a rotated key", "stripe", stripe + unchecked, stripe + byLogin, "other-caller", ""},
		{"PayPal with a new token", "paypal", paypal + unchecked, paypal + byLogin, "other-caller", ""},
		{"Formance with a new JWT", "formance", "path: /api" + unchecked, "path: /api" + byLogin, "other-caller", ""},
		{"boto3 with a new signature", "boto3", boto3 + unchecked, boto3 + byLogin, "other-caller", ""},
		{"a batch of tRPC", "trpc", "path: /trpc/pay" + byHeader, "path: /trpc" + byHeader, "unprotected", "No route protects this POST"},
		{"a 308", "post", "path: /payments" + byHeader, "path: /v2/payments" + byHeader, "unprotected", "No route protects this POST"},
		{"a PATCH", "patch", "path: /payments, methods: [POST]" + byHeader, "path: /payments" + byHeader, "unprotected", "No route protects this PATCH"},
	} {
		t.Run(c.name+" pays twice", func(t *testing.T) {
			t.Parallel()
			harness.ExpectWatchWarnings(t)
			charges, g, metrics := payWithALostAnswer(t, c.client, c.wrong)
			harness.WantEqual(t, 2, charges)
			harness.WantEqual(t, c.cause+" 1", missedRetriesIn(metrics))
			harness.WaitFor(t, func() bool { return strings.Contains(g.Log.String(), "cause="+c.cause) }, "the log has no missed retry")
			harness.WantText(t, "the log", g.Log.String(), c.warning)
		})
		t.Run(c.name+" pays once", func(t *testing.T) {
			t.Parallel()
			routes := []string{c.right}
			if c.client == "post" { // the old path stays protected
				routes = append(routes, c.wrong)
			}
			charges, _, metrics := payWithALostAnswer(t, c.client, routes...)
			harness.WantEqual(t, 1, charges)
			harness.WantEqual(t, "", missedRetriesIn(metrics))
		})
		if route, ok := strings.CutSuffix(c.wrong, unchecked); ok {
			t.Run(c.name+" is refused by default", func(t *testing.T) {
				t.Parallel()
				charges, g, metrics := payWithALostAnswer(t, c.client, route+byHeader)
				harness.WantEqual(t, 1, charges)
				harness.WantEqual(t, "", missedRetriesIn(metrics))
				g.AwaitLog("has come with other credentials")
			})
		}
	}
}

// payWithALostAnswer runs a client against a gateway that has these routes, and one with pass for the rest.
func payWithALostAnswer(t *testing.T, client string, routes ...string) (charges int, g *harness.WebProgram, metrics string) {
	api := &paymentAPI{}
	service := httptest.NewServer(api)
	t.Cleanup(service.Close)
	routes = append(routes, "pass: true")
	for i, route := range routes {
		routes[i] = strings.ReplaceAll("upstream: 'SERVICE', "+route, "SERVICE", service.URL)
	}
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g = harness.StartGateway(t, "--admin", admin, "--config", harness.WriteRoutes(t, routes...))
	port := startLossyProxy(t, g)
	if client == "boto3" {
		harness.OutputOf(t, []string{"AWS_EC2_METADATA_DISABLED=true"}, harness.VenvPython(t), "python/gateway_boto3.py", port)
	} else {
		harness.WithNodePackages(t, sdksDir, "pay.js", &harness.WebProgram{Server: &harness.Server{Port: port}}, client)
	}
	return int(api.charges.Load()), g, harness.Exchange(http.MethodGet, "http://"+admin+"/metrics", "", nil).Body
}

// startLossyProxy answers 502 in place of the first charge's response, as a load balancer does after a timeout.
func startLossyProxy(t *testing.T, g *harness.WebProgram) (port string) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.Addr})
	proxy.Transport = harness.WebClient.Transport
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	var lost atomic.Bool
	proxy.ModifyResponse = func(res *http.Response) error {
		if res.Header["Charge"] == nil || lost.Swap(true) {
			return nil
		}
		time.Sleep(time.Second) // a signature of AWS has the time in whole seconds
		return io.ErrUnexpectedEOF
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return front.URL[strings.LastIndexByte(front.URL, ':')+1:]
}

// paymentAPI has one customer, and charges it for each request.
type paymentAPI struct{ charges, tokens atomic.Int64 }

func (api *paymentAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "application/json")
	switch path := r.URL.Path; {
	case path == "/whoami":
		w.Header().Set("Hapax-Caller", "shop")
	case r.Method == http.MethodOptions: // the gateway's probe
	case path == "/v1/oauth2/token":
		fmt.Fprintf(w, `{"access_token":"A21AA%d","token_type":"Bearer","expires_in":32400}`, api.tokens.Add(1))
	case path == "/oauth/token":
		claims := fmt.Appendf(nil, `{"sub":"shop","jti":"%d","exp":%d}`, api.tokens.Add(1), time.Now().Unix()+30)
		fmt.Fprintf(w, `{"access_token":"eyJhbGciOiJIUzI1NiJ9.%s.c2ln","token_type":"Bearer","expires_in":30}`, base64.RawURLEncoding.EncodeToString(claims))
	case path == "/payments" && r.Method == http.MethodPost:
		http.Redirect(w, r, "/v2/payments", http.StatusPermanentRedirect)
	default:
		w.Header().Set("Charge", fmt.Sprint(api.charges.Add(1)))
		answerCharge(w, path)
	}
}

func answerCharge(w http.ResponseWriter, path string) {
	switch {
	case path == "/":
		fmt.Fprint(w, "<RunInstancesResponse/>")
	case strings.HasPrefix(path, "/api/wallets/"):
		w.WriteHeader(http.StatusNoContent)
	case strings.HasPrefix(path, "/trpc/"):
		fmt.Fprint(w, `[{"result":{"data":"paid"}},{"result":{"data":"tracked"}}]`)
	default:
		fmt.Fprint(w, `{"id":"1"}`)
	}
}

// missedRetriesIn returns the counts that are not 0, as in "other-caller 1".
func missedRetriesIn(metrics string) string {
	var counts []string
	for line := range strings.SplitSeq(metrics, "\n") {
		if rest, ok := strings.CutPrefix(line, `hapax_gateway_missed_retries_total{cause="`); ok && !strings.HasSuffix(line, " 0") {
			cause, _, _ := strings.Cut(rest, `"`)
			counts = append(counts, cause+line[strings.LastIndexByte(line, ' '):])
		}
	}
	return strings.Join(counts, ", ")
}
