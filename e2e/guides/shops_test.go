package guides

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// This file has what the tests of Vendure and PocketBase share.

// The ways in which clients reach a shop.
const (
	directly  = "directly"
	observed  = "observed"
	protected = "protected"
)

// entrance is the address at which clients reach a shop.
type entrance struct {
	t       *testing.T
	way     string
	url     string
	gateway *harness.WebProgram // nil if they come directly
	metrics string              // its URL
}

// enter puts a gateway with these routes in front of a shop, unless way is directly.
func enter(t *testing.T, way, routes string, shop *harness.WebProgram) *entrance {
	if way == directly {
		return &entrance{t: t, way: way, url: shop.URL()}
	}
	routes = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).ReplaceAllString(routes, shop.URL())
	routes = strings.ReplaceAll(routes, "retention: 1m", "retention: 1h") // the test must not depend on its speed
	if way == observed {
		routes = strings.ReplaceAll(routes, "    methods:", "    observe: true\n    methods:")
	}
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g := harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", routes), "--admin", admin, "--stop-delay", "0s")
	harness.WantEqual(t, way == observed, strings.Contains(g.Log.String(), "the route protects nothing"))
	return &entrance{t, way, g.URL(), g, "http://" + admin + "/metrics"}
}

// in returns the entrance for a subtest.
func (e entrance) in(t *testing.T) *entrance {
	e.t = t
	return &e
}

// runsOfTwo returns how often a request and its retry run.
func (e *entrance) runsOfTwo() int {
	if e.way == protected {
		return 1
	}
	return 2
}

// sum adds up the gateway's series that match a pattern.
func (e *entrance) sum(pattern string) (sum int) {
	if e.gateway == nil {
		return 0
	}
	page := harness.Exchange(http.MethodGet, e.metrics, "", nil).Body
	for _, series := range regexp.MustCompile(`(?m)^hapax_gateway_`+pattern+`.* (\d+)$`).FindAllStringSubmatch(page, -1) {
		n, _ := strconv.Atoi(series[1])
		sum += n
	}
	return sum
}

// expectVerdicts returns a function that waits for n more verdicts with this beginning, if the shop is observed.
func (e *entrance) expectVerdicts(verdict string, n int) (await func()) {
	count := func() int { return e.sum(`observed_requests_total.*verdict="` + verdict) }
	want := count() + n
	return func() {
		e.t.Helper()
		if e.way == observed {
			harness.WaitFor(e.t, func() bool { return count() >= want }, "the gateway has not observed "+verdict)
			harness.WantEqual(e.t, want, count())
		}
	}
}

// shopRequest has a token unless it is from a guest.
type shopRequest struct {
	method, path, token, contentType, body string
}

type shopAnswer struct {
	status int // 0 without an answer
	header http.Header
	body   string
}

func jsonRequest(path, token string, body any) shopRequest {
	text, _ := json.Marshal(body) // the tests send only maps and texts
	return shopRequest{http.MethodPost, path, token, "application/json", string(text)}
}

// uploadRequest takes the names and values of fields. The last is a file. As in a browser, each has a new boundary.
func uploadRequest(path, token string, fields ...string) shopRequest {
	var body bytes.Buffer
	form, last := multipart.NewWriter(&body), len(fields)-2
	for i := 0; i < last; i += 2 {
		_ = form.WriteField(fields[i], fields[i+1]) // a buffer cannot fail
	}
	file, _ := form.CreatePart(textproto.MIMEHeader{
		"Content-Disposition": {multipart.FileContentDisposition(fields[last], "manual.pdf")}, "Content-Type": {"application/pdf"},
	})
	_, _ = io.WriteString(file, fields[last+1])
	_ = form.Close()
	return shopRequest{http.MethodPost, path, token, form.FormDataContentType(), body.String()}
}

func pdfOf(sizeBytes int) string { return "%PDF-1.4\n" + strings.Repeat("x", sizeBytes) }

func (e *entrance) try(ctx context.Context, s shopRequest) shopAnswer {
	r, _ := http.NewRequestWithContext(ctx, s.method, e.url+s.path, strings.NewReader(s.body))
	if r.Header.Set("Content-Type", s.contentType); s.token != "" {
		r.Header.Set("Authorization", "Bearer "+s.token)
	}
	res, err := harness.WebClient.Do(r)
	if err != nil {
		return shopAnswer{body: err.Error()}
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return shopAnswer{body: err.Error()}
	}
	return shopAnswer{res.StatusCode, res.Header, string(body)}
}

// send fails the test unless the answer has the status 200.
func (e *entrance) send(s shopRequest) shopAnswer {
	e.t.Helper()
	a := e.try(e.t.Context(), s)
	if a.status != http.StatusOK {
		e.t.Fatalf("%s %s got %d %s", s.method, s.path, a.status, a.body)
	}
	return a
}

func (e *entrance) start(ctx context.Context, s shopRequest) <-chan shopAnswer {
	done := make(chan shopAnswer, 1)
	go func() { done <- e.try(ctx, s) }()
	return done
}

// field returns the first text or number with this name in the answer's JSON.
func (a shopAnswer) field(t *testing.T, name string) string {
	t.Helper()
	found := regexp.MustCompile(`"` + name + `":"?([^",}]+)`).FindStringSubmatch(a.body)
	if found == nil {
		t.Fatalf("the answer has no %s: %d %s", name, a.status, a.body)
	}
	return found[1]
}
