package gateway

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// echo answers with the request line, the headers and a hash of the body, and with the status in X-Status.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	status, _ := strconv.Atoi(cmp.Or(r.Header.Get("X-Status"), "200"))
	w.Header()["Location"], w.Header()["Set-Cookie"] = []string{"/next"}, []string{"a=1", "b=2"}
	w.WriteHeader(status)
	fmt.Fprintln(w, r.Method, r.RequestURI)
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		fmt.Fprintf(w, "%s: %q\n", strings.ToLower(name), r.Header[name])
	}
	fmt.Fprintf(w, "%x", sha256.Sum256(body))
}

// A starter starts a server for one test, and returns its address.
type starter func(t *testing.T) string

func goServer(handler http.HandlerFunc) starter {
	return func(t *testing.T) string {
		s := httptest.NewServer(handler)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
}

var goEcho = goServer(echo)

// webServer runs a command. ADDRESS, PORT, ORIGIN, DIR and HERE are replaced in it and in config, which becomes DIR/config.
func webServer(origin starter, config string, command ...string) starter {
	return func(t *testing.T) string {
		t.Helper()
		testserver.Need(t, command[0])
		port, dir, behind := testserver.FreePort(t), t.TempDir(), ""
		if origin != nil {
			behind = origin(t)
		}
		here, _ := filepath.Abs(".")
		names := strings.NewReplacer("ADDRESS", "127.0.0.1:"+port, "PORT", port, "ORIGIN", behind, "DIR", dir, "HERE", here)
		if err := os.WriteFile(filepath.Join(dir, "config"), []byte(names.Replace(config)), 0o600); err != nil {
			t.Fatal(err)
		}
		line := []string{"env", "PYTHONDONTWRITEBYTECODE=1", "HOME=" + dir}
		for _, word := range command {
			line = append(line, names.Replace(word))
		}
		p := harness.StartWebProgram(t, dir, port, line...)
		t.Cleanup(func() { p.Stop(syscall.SIGINT) }) // SIGKILL would leave its workers
		return p.Addr
	}
}

func nodeServer(name string, origin starter) starter {
	return func(t *testing.T) string {
		testserver.Need(t, "npm")
		dir, err := harness.NodeDir()
		if err != nil {
			t.Fatalf("npm install: %v", err)
		}
		return webServer(origin, "", "node", filepath.Join(dir, "gateway_echo.js"), name, "PORT", "ORIGIN")(t)
	}
}

func gunicornEcho(flags ...string) starter {
	return webServer(nil, "", append([]string{"gunicorn", "--bind", "ADDRESS", "--pythonpath", "HERE/python", "gateway_echo"}, flags...)...)
}

// pumaEcho runs the Ruby code of config first.
func pumaEcho(config string) starter {
	return webServer(nil, config, "puma", "--config", "DIR/config", "--bind", "tcp://ADDRESS", "HERE/ruby/gateway_echo.ru")
}

// testPython runs a module of VenvPython.
func testPython(args ...string) starter {
	return func(t *testing.T) string {
		python := harness.VenvPython(t)
		return webServer(nil, "", append([]string{python, "-m"}, args...)...)(t)
	}
}

func nginxBefore(origin starter, rules string) starter {
	return webServer(origin, `daemon off; master_process off; pid nginx.pid; events {}
		http {
			access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
			limit_req_zone $binary_remote_addr zone=clients:32k rate=1r/s;
			server { listen ADDRESS; `+rules+` location / { proxy_pass http://ORIGIN; } }
		}`, "nginx", "-p", "DIR", "-e", "stderr", "-c", "DIR/config")
}

func haproxyBefore(origin starter, rules string) starter {
	return webServer(origin, "global\n maxconn 100\ndefaults\n mode http\n timeout connect 1m\n timeout client 1m\n timeout server 1m\n"+
		"listen web\n bind ADDRESS\n server origin ORIGIN\n"+rules, "haproxy", "-db", "-f", "DIR/config")
}

const apacheConfig = `ServerName localhost
Listen ADDRESS
PidFile DIR/pid
ErrorLog DIR/errors
DefaultRuntimeDir DIR
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule proxy_module /usr/lib/apache2/modules/mod_proxy.so
LoadModule proxy_http_module /usr/lib/apache2/modules/mod_proxy_http.so
ProxyPass / http://ORIGIN/
`

// realServers has for each server what the gateway must take it for, as its log says.
var realServers = map[string]struct {
	start starter
	kind  string
}{
	"Go":                    {goEcho, "Go"},
	"Express":               {nodeServer("express", nil), "Node"},
	"Node without Date":     {nodeServer("dateless", nil), "Node"},
	"Fastify":               {nodeServer("fastify", nil), "Node"},
	"Hono's proxy":          {nodeServer("honoProxy", gunicornEcho()), "Node"},
	"Fastify's http-proxy":  {nodeServer("fastifyProxy", goEcho), "Node"},
	"http-proxy-middleware": {nodeServer("hookProxy", goEcho), "Node"},
	"gunicorn":              {gunicornEcho(), "gunicorn"},
	"gunicorn with threads": {testPython("gunicorn", "--threads", "2", "--no-control-socket", "--bind", "ADDRESS", "--pythonpath", "HERE/python", "gateway_echo"), "gunicorn"},
	"puma":                  {pumaEcho(""), "puma"},
	"uvicorn":               {testPython("uvicorn", "--port", "PORT", "--app-dir", "HERE/python", "gateway_echo:asgi"), `"another server"`},
	"uWSGI":                 {webServer(nil, "", "uwsgi_python3", "--http-socket", "ADDRESS", "--wsgi-file", "HERE/python/gateway_echo.py"), `"another server"`},
	"nginx":                 {nginxBefore(goEcho, ""), `"a proxy"`},
	"nginx as a firewall":   {nginxBefore(gunicornEcho(), "proxy_pass_header Server; if ($http_expect) { return 403; }"), `"a proxy"`},
	"HAProxy":               {haproxyBefore(gunicornEcho(), ""), "HAProxy"},
	"Varnish":               {webServer(goEcho, "", "varnishd", "-F", "-j", "none", "-n", "DIR/work", "-a", "ADDRESS", "-b", "ORIGIN", "-T", "none"), "Node"},
	"Caddy":                 {webServer(goEcho, "", "caddy", "reverse-proxy", "--from", "http://:PORT", "--to", "ORIGIN"), "Go"},
	"Apache":                {webServer(goEcho, apacheConfig, "apache2", "-X", "-f", "DIR/config"), `"a proxy"`},
}

type sampleRequest struct {
	target, body string
	header       http.Header
	chunked      bool
	waits        bool // for 100 Continue, before it sends the body
}

var jsonType = http.Header{"Content-Type": {"application/json"}}

func withStatus(status string) sampleRequest {
	return sampleRequest{body: "{}", header: http.Header{"Content-Type": {"application/json"}, "X-Status": {status}}}
}

var sampleRequests = map[string]sampleRequest{
	"JSON":         {body: `{"amount": 5, "name": "Zoë"}`, header: jsonType},
	"broken JSON":  {body: `{"amount": `, header: jsonType},
	"a form":       {body: "amount=5&a=%zz", header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}},
	"multipart":    {body: "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n\x00\xff\r\n--b--\r\n", header: http.Header{"Content-Type": {"multipart/form-data; boundary=b"}}},
	"no body":      {},
	"a large body": {body: `"` + strings.Repeat("x", 900_000) + `"`, header: jsonType},
	"chunks":       {body: "{}", header: jsonType, chunked: true},
	"Expect":       {body: "{}", header: http.Header{"Content-Type": {"application/json"}, "Expect": {"100-continue"}}},
	"odd headers": {header: http.Header{
		"X-Twice": {"a", "b"}, "X-Empty": {""}, "X_under": {"a"}, "X-Bytes": {"Zoë"}, "User-Agent": {""}, "Cookie": {"a=" + strings.Repeat("x", 2000)},
		"Authorization": {"Bearer a"}, "Origin": {"https://shop.example"},
	}},
	"escapes":       {target: "/a%2Fb/%7e%20%C3%BC;c=d"},
	"dots":          {target: "/a//b/../c/"},
	"no escapes":    {target: "/a|b/{c}/[d]/e^f"},
	"an odd query":  {target: "/pay?b=1;a=%zz&&b=2+3"},
	"a bare ?":      {target: "/pay?"},
	"no content":    withStatus("204"),
	"a redirect":    withStatus("303"),
	"a refusal":     withStatus("402"),
	"a fault":       withStatus("500"),
	"an own outage": withStatus("503"),
}

// ownLines are the headers that the gateway sets as the manual says, and those that differ between any two requests.
var ownLines = regexp.MustCompile(`(?im)^(via|x-forwarded-\w+|hapax-[\w-]+|connection|keep-alive|date|x-varnish):.*\n`)

// answerTo returns the status, headers and body of the answer as one text.
func answerTo(s sampleRequest, method, addr, key string) string {
	r, _ := http.NewRequest(method, "http://"+addr, strings.NewReader(s.body))
	r.URL.Opaque, r.Host, r.Close = cmp.Or(s.target, "/pay"), "shop.example", true
	maps.Copy(r.Header, s.header)
	r.Header["Idempotency-Key"], r.Header["Accept-Encoding"] = []string{key}, []string{"identity"}
	if s.chunked {
		r.ContentLength = -1
	}
	transport := harness.WebClient.Transport
	if s.waits {
		transport = &http.Transport{ExpectContinueTimeout: harness.WireTimeout}
	}
	res, err := transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	res.Header.Del("Content-Length") // the gateway's own headers are in the echo
	var text strings.Builder
	fmt.Fprintln(&text, res.StatusCode, err)
	_ = res.Header.Write(&text)
	return ownLines.ReplaceAllString(text.String()+string(body), "")
}

var expectLine = regexp.MustCompile(`(?m)^expect: .*\n`)

// undici gives a chunked body a length if all of it has arrived in time, so even two direct requests can differ.
var (
	usesUndici = map[string]bool{"Hono's proxy": true, "Fastify's http-proxy": true}
	lengthLine = regexp.MustCompile(`(?m)^content-length: .*\n`)
)

// The same request gets the same answer, directly and through the gateway (E5).
func TestGatewayChangesNoAnswer(t *testing.T) {
	t.Parallel()
	for name, server := range realServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := server.start(t)
			answerTo(sampleRequest{}, http.MethodGet, addr, "") // a slow start of its worker must not time out the greeting
			g := harness.StartGateway(t, "--upstream", "http://"+addr, "--scope", "shared", "--methods", "POST")
			for _, about := range slices.Sorted(maps.Keys(sampleRequests)) {
				for _, method := range []string{http.MethodPost, http.MethodPut} { // PUT passes
					sample, key := sampleRequests[about], rand.Text()
					got := answerTo(sample, method, g.Addr, key)
					if method == http.MethodPost { // the gateway answers the client's Expect, reads the whole body, and may have its own Expect
						sample.header, sample.chunked = sample.header.Clone(), false
						delete(sample.header, "Expect")
						if server.kind == "gunicorn" || server.kind == "puma" {
							got = expectLine.ReplaceAllString(got, "")
						}
					}
					// HAProxy 2.6 now and then drops the answer's body if a client with Expect does not wait. The gateway waits.
					sample.waits = name == "HAProxy"
					want := answerTo(sample, method, addr, key)
					if sample.chunked && usesUndici[name] {
						got, want = lengthLine.ReplaceAllString(got, ""), lengthLine.ReplaceAllString(want, "")
					}
					if got != want {
						t.Errorf("%s with %s: got\n%.1500s\n\nbut directly\n%.1500s", method, about, got, want)
					}
					if about == "JSON" && !strings.HasPrefix(want, "200") {
						t.Errorf("the server does not work: %s", want)
					}
				}
			}
			harness.WaitFor(t, func() bool { return strings.Contains(g.Log.String(), "server=") }, "the log names no server")
			if !strings.Contains(g.Log.String(), "server="+server.kind+"\n") {
				t.Errorf("the gateway does not take it for %s", server.kind)
			}
		})
	}
}

// Each limit allows these three payments, and nothing else. Each payment needs a new connection.
func TestGatewayUsesUpNoRateLimit(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	services := map[string]starter{
		"nginx":              nginxBefore(goEcho, "limit_req zone=clients;"),
		"HAProxy":            haproxyBefore(goEcho, " stick-table type ip size 10 expire 1h store http_req_cnt\n http-request track-sc0 src\n http-request deny if { sc_http_req_cnt(0) gt 3 }\n"),
		"express-rate-limit": nodeServer("limited", nil),
		"gunicorn":           gunicornEcho("--env", "LIMIT=3"),
		"puma":               pumaEcho(`ENV["LIMIT"] = "3"`),
		"Go": goServer(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) > 3 {
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}),
	}
	for name, start := range services {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := harness.StartGateway(t, "--upstream", "http://"+start(t), "--scope", "shared")
			for i := range 3 {
				time.Sleep(time.Duration(min(i, 1)) * 1100 * time.Millisecond) // longer than the gateway keeps a connection
				if status, body := harness.Post(g.URL(), fmt.Sprint(i)); status != http.StatusOK {
					t.Errorf("payment %d: %d %s", i, status, body)
				}
			}
			if name != "nginx" { // its limit depends on time
				if status, _ := harness.Post(g.URL(), "one more"); status == http.StatusOK {
					t.Error("the service has no limit")
				}
			}
		})
	}
}
