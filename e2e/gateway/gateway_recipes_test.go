//go:build integration

package gateway

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const recipesPage = "proxies.md"

// startProxy starts a proxy on a port, in front of two servers. It waits for a response for timeoutMilli.
type startProxy func(t *testing.T, port string, servers [2]string, timeoutMilli int) *harness.WebProgram

var proxyRecipes = map[string]startProxy{
	"nginx": func(t *testing.T, port string, servers [2]string, timeoutMilli int) *harness.WebProgram {
		// In one process, so that SIGKILL leaves no worker. A request with X-Limit may come once a minute.
		file := harness.SaveFile(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
			http {
				access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
				limit_req_zone $http_x_limit zone=limit:32k rate=1r/m; limit_req zone=limit;
				proxy_read_timeout %dms;
				%s
			}`, timeoutMilli, proxyRecipe(t, "nginx", port, servers)))
		dir := filepath.Dir(file)
		return harness.StartWebProgram(t, dir, port, testserver.Need(t, "nginx"), "-p", dir, "-e", "stderr", "-c", file)
	},
	"haproxy": func(t *testing.T, port string, servers [2]string, timeoutMilli int) *harness.WebProgram {
		// The recipe must override an errorfile, because Debian's configuration has them.
		page := harness.SaveFile(t, "503.http", "HTTP/1.0 503 Service Unavailable\r\nConnection: close\r\n\r\n")
		file := harness.SaveFile(t, "haproxy.cfg", fmt.Sprintf("global\n maxconn 100\ndefaults\n mode http\n errorfile 503 %s\n"+
			" timeout connect 1m\n timeout client 1m\n timeout server %d\n%s", page, timeoutMilli, proxyRecipe(t, "haproxy", port, servers)))
		return harness.StartWebProgram(t, filepath.Dir(file), port, testserver.Need(t, "haproxy"), "-db", "-f", file)
	},
}

func proxyRecipe(t *testing.T, tag, port string, servers [2]string) string {
	return harness.GuideBlock(t, recipesPage, tag, 0, ":8000", ":"+port, "10.0.0.1:3000", servers[0], "10.0.0.2:3000", servers[1])
}

// proxiedService is a gateway, a proxy and two servers. The path of a request says how the servers fail.
type proxiedService struct {
	t              *testing.T
	gateway, proxy *harness.WebProgram
	addrs          [2]string
	servers        [2]*http.Server
	mu             sync.Mutex
	runs           map[string]int // by key, of all requests but the reconciler's
}

func (s *proxiedService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodOptions {
		return
	}
	if r.URL.Path == "/reconcile" { // as it was written for a release: it does not repeat the id
		w.Header().Set("Hapax-Outcome", "done")
		fmt.Fprint(w, "from the reconciler")
		return
	}
	io.Copy(io.Discard, r.Body)
	s.mu.Lock()
	s.runs[r.Header.Get("Idempotency-Key")]++
	s.mu.Unlock()
	switch r.URL.Path {
	case "/crash":
		panic(http.ErrAbortHandler)
	case "/crash-for-good":
		s.stopServers()
	case "/crash-in-the-body":
		fmt.Fprint(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	case "/hang":
		<-s.t.Context().Done()
	case "/own-503":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "/own-502":
		w.WriteHeader(http.StatusBadGateway)
	}
	fmt.Fprint(w, "from the service")
}

func (s *proxiedService) startServers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, addr := range s.addrs {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			s.t.Fatal(err)
		}
		s.servers[i] = &http.Server{Handler: s}
		go s.servers[i].Serve(l)
	}
}

func (s *proxiedService) stopServers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, server := range s.servers {
		server.Close()
	}
}

func (s *proxiedService) send(method, path, key string, header ...string) (answer harness.WebAnswer, runs int) {
	h := http.Header{"Idempotency-Key": {key}}
	for _, name := range header {
		h.Set(name, "1")
	}
	harness.WaitFor(s.t, func() bool {
		answer = harness.Exchange(method, s.gateway.URL()+path, "amount=5", h)
		return !strings.Contains(answer.Body, "#in-progress")
	}, "the first request does not end")
	s.mu.Lock()
	defer s.mu.Unlock()
	return answer, s.runs[key]
}

// wantUnknown checks that a request fails, reaches the servers at most once, and leaves an unknown outcome.
func (s *proxiedService) wantUnknown(method, path string) {
	s.t.Helper()
	first, _ := s.send(method, path, "a")
	if retry, runs := s.send(method, path, "a"); first.Status < 500 || !strings.Contains(retry.Body, "#outcome-unknown") || runs > 1 {
		s.t.Errorf("got %v, then %v, after %d runs", first, retry, runs)
	}
}

// wantFree checks that a request has not run, and that its retry does.
func (s *proxiedService) wantFree(key string, first harness.WebAnswer, runsBefore int) {
	s.t.Helper()
	if retry, runs := s.send(http.MethodPost, "/", key); first.Status < 500 || runsBefore != 0 || retry.Status != http.StatusOK || runs != 1 {
		s.t.Errorf("got %v after %d runs, then %v after %d runs", first, runsBefore, retry, runs)
	}
}

var proxyFailures = map[string]func(s *proxiedService){
	"a crash in a POST":       func(s *proxiedService) { s.wantUnknown(http.MethodPost, "/crash") },
	"a crash in a PUT":        func(s *proxiedService) { s.wantUnknown(http.MethodPut, "/crash") },
	"a crash in the response": func(s *proxiedService) { s.wantUnknown(http.MethodPost, "/crash-in-the-body") },
	"a timeout":               func(s *proxiedService) { s.wantUnknown(http.MethodPut, "/hang") },
	"a crash after a success": func(s *proxiedService) {
		s.send(http.MethodPost, "/", "first")
		s.send(http.MethodPost, "/", "second")
		s.wantUnknown(http.MethodPost, "/crash")
	},
	"the servers have stopped": func(s *proxiedService) {
		s.send(http.MethodPost, "/", "first")
		s.stopServers()
		answer, runs := s.send(http.MethodPost, "/", "a")
		s.startServers()
		s.proxy.Kill() // nginx would avoid the failed servers for 10 seconds
		s.proxy.Start()
		s.wantFree("a", answer, runs)
	},
	"errors of the service": func(s *proxiedService) {
		for path, status := range map[string]int{"/own-502": http.StatusBadGateway, "/own-503": http.StatusServiceUnavailable} {
			for range 2 {
				if answer, runs := s.send(http.MethodPost, path, path); answer != (harness.WebAnswer{Status: status, Body: "from the service"}) || runs != 1 {
					s.t.Errorf("%s: got %v after %d runs", path, answer, runs)
				}
			}
		}
	},
}

// startProxiedService takes more settings of the route, each after a comma.
func startProxiedService(t *testing.T, proxy startProxy, timeoutMilli int, settings string) *proxiedService {
	s := &proxiedService{t: t, runs: map[string]int{}}
	s.addrs = [2]string{"127.0.0.1:" + testserver.FreePort(t), "127.0.0.1:" + testserver.FreePort(t)}
	s.startServers()
	t.Cleanup(s.stopServers)
	s.proxy = proxy(t, testserver.FreePort(t), s.addrs, timeoutMilli)
	routes := harness.WriteRoutes(t, fmt.Sprintf("upstream: %q, scope: shared, methods: [POST, PUT]", s.proxy.URL())+settings)
	s.gateway = harness.StartGateway(t, "--config", routes, "--store", harness.StartPaced(t, t.TempDir()).Addr)
	return s
}

const (
	patientMilli   = 60_000
	impatientMilli = 300 // for a service that never answers, so any value gives the same result
)

func TestProxyRecipes(t *testing.T) {
	t.Parallel()
	for proxy, start := range proxyRecipes {
		for name, check := range proxyFailures {
			t.Run(proxy+"/"+name, func(t *testing.T) {
				t.Parallel()
				timeoutMilli := patientMilli
				if name == "a timeout" {
					timeoutMilli = impatientMilli
				}
				check(startProxiedService(t, start, timeoutMilli, ""))
			})
		}
	}
	t.Run("nginx/a rate limit", func(t *testing.T) {
		t.Parallel()
		s := startProxiedService(t, proxyRecipes["nginx"], patientMilli, "")
		s.send(http.MethodPost, "/", "first", "X-Limit")
		answer, runs := s.send(http.MethodPost, "/", "a", "X-Limit")
		s.wantFree("a", answer, runs)
	})
}

// The service pays, crashes and stays down. The proxy answers each question with nothing-done, about the question.
func TestReconcilerBehindAProxy(t *testing.T) {
	t.Parallel()
	for proxy, start := range proxyRecipes {
		t.Run(proxy, func(t *testing.T) {
			t.Parallel()
			s := startProxiedService(t, start, patientMilli, ", reconcile: /reconcile, reconcile-after: 10ms")
			s.send(http.MethodPost, "/crash-for-good", "a")
			harness.WaitFor(t, func() bool { return strings.Contains(s.gateway.Log.String(), "has probably not reached") }, "the proxy does not answer for the reconciler")
			s.proxy.Kill() // nginx would avoid the failed servers for 10 seconds
			s.startServers()
			s.proxy.Start()
			var retry harness.WebAnswer
			var runs int
			harness.WaitFor(t, func() bool {
				retry, runs = s.send(http.MethodPost, "/crash-for-good", "a")
				return retry.Status != http.StatusConflict
			}, "the reconciler is not asked again")
			if retry.Body != "from the reconciler" || runs != 1 {
				t.Errorf("the retry got %v after %d runs", retry, runs)
			}
		})
	}
}

// varnishWith has the default settings, but for the timeout and this VCL. It uses only the first server.
func varnishWith(vcl string) startProxy {
	return func(t *testing.T, port string, servers [2]string, timeoutMilli int) *harness.WebProgram {
		file := harness.SaveFile(t, "shop.vcl", fmt.Sprintf("vcl 4.1;\nbackend shop { .host = %q; }\n%s", servers[0], vcl))
		dir := t.TempDir()
		p := harness.StartWebProgram(t, dir, port, testserver.Need(t, "varnishd"), "-F", "-j", "none", "-n", dir, "-T", "none", "-s", "malloc,8m",
			"-a", "127.0.0.1:"+port, "-f", file, "-p", fmt.Sprint("first_byte_timeout=", float64(timeoutMilli)/1000))
		t.Cleanup(func() { p.Stop(syscall.SIGTERM) }) // so that its worker ends too
		return p
	}
}

// Varnish answers 503 with Retry-After, although it has sent the request.
func TestGatewayBeforeVarnish(t *testing.T) {
	t.Parallel()
	s := startProxiedService(t, varnishWith(""), impatientMilli, "")
	for _, path := range []string{"/hang", "/crash"} {
		first, _ := s.send(http.MethodPost, path, path)
		if retry, runs := s.send(http.MethodPost, path, path); first.Status != http.StatusServiceUnavailable || !strings.Contains(retry.Body, "#outcome-unknown") || runs > 1 {
			t.Errorf("%s: got %v, then %v, after %d runs", path, first, retry, runs)
		}
	}
	s.gateway.AwaitLog("shows a proxy")
}

func startCaddy(t *testing.T, port string, servers [2]string, _ int) *harness.WebProgram {
	file, dir := harness.SaveFile(t, "Caddyfile", "{\nadmin off\n}\n"+harness.GuideBlock(t, recipesPage, "caddyfile", 0, ":8000", ":"+port, "10.0.0.1:3000", servers[0])), t.TempDir()
	return harness.StartWebProgram(t, dir, port, "env", "HOME="+dir, testserver.Need(t, "caddy"), "run", "--config", file)
}

// Without their recipes, these proxies send the second request twice.
func TestRecipesAgainstReusedConnections(t *testing.T) {
	t.Parallel()
	for _, proxy := range []startProxy{varnishWith(harness.GuideBlock(t, recipesPage, "vcl", 0)), startCaddy} {
		s := startProxiedService(t, proxy, patientMilli, "")
		s.send(http.MethodPost, "/", "first")
		harness.Exchange(http.MethodPost, s.gateway.URL()+"/crash", "", http.Header{"Idempotency-Key": {"empty"}})
		if _, runs := s.send(http.MethodPost, "/crash", "empty"); runs != 1 {
			t.Errorf("%d runs", runs)
		}
		s.wantUnknown(http.MethodPost, "/crash")
	}
}

// Whichever path Fastify gives to a protected handler, a retry must not run it again.
func TestFastifyWithEmptyParameters(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", "ignoreTrailingSlash: true, ignoreDuplicateSlashes: true, caseSensitive: false"} {
		port, source := testserver.FreePort(t), withBlock(t, "testdata/fastify.js", `const app = Fastify({ routerOptions: { `+options+` } });
			for (const path of ['/t/:a/:b', '/u/:a/pay']) app.post(path, async ({ body }) => (appendFileSync('effects', body + '\n'), 'paid'));`)
		service := harness.StartWebProgram(t, t.TempDir(), port, "env", "NODE_PATH="+harness.NodeModules(t), "node", source, port)
		route := fmt.Sprintf("upstream: %q, ", service.URL())
		g := harness.StartGateway(t, "--config", harness.WriteRoutes(t, route+"pass: true", route+"path: '/t/{a}/{b}', scope: shared", route+"path: '/u/{a}/pay', scope: shared"))
		send := func(to *harness.WebProgram, path, body string) {
			harness.Exchange(http.MethodPost, to.URL()+path, body, http.Header{"Idempotency-Key": {body}, "Content-Type": {"text/plain"}})
		}
		for _, path := range []string{"/t/a/b", "/t/a/", "/t/a/?q", "/T/a/", "/%74/a/", "/t/a", "/t/", "/t//", "/t//b", "/t/a//", "/t///", "/u//pay", "/u/pay", "/u/a/pay/"} {
			send(g, path, path)
			if send(g, path, path); service.Effects()[path] > 1 {
				t.Errorf("with the options {%s}, %s has run twice", options, path)
			}
		}
		if send(service, "/t/a/", "direct"); service.Effects()["/t/a/b"] != 1 || options == "" && service.Effects()["direct"] != 1 {
			t.Errorf("Fastify should take /t/a/b, and by default /t/a/, but has run %v", service.Effects())
		}
	}
}

// A request arrives while Fastify shuts down, and its retry after the restart.
func TestFastifyRecipe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setup        string
		status, runs int
	}{
		"the recipe":  {harness.GuideBlock(t, recipesPage, "js", 0), http.StatusOK, 1},
		"the default": {"const app = Fastify();", http.StatusServiceUnavailable, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port, source := testserver.FreePort(t), withBlock(t, "testdata/fastify.js", c.setup)
			service := harness.StartWebProgram(t, t.TempDir(), port, "env", "NODE_PATH="+harness.NodeModules(t), "node", source, port)
			g := harness.StartGateway(t, "--upstream", service.URL(), "--scope", "shared")
			header := http.Header{"Idempotency-Key": {"a"}, "Content-Type": {"text/plain"}}
			service.Cmd.Process.Signal(syscall.SIGTERM)
			service.AwaitLog("closing")
			first := harness.Exchange(http.MethodPost, g.URL(), "a", header)
			service.Stop(syscall.SIGUSR2)
			service.Start()
			retry := harness.Exchange(http.MethodPost, g.URL(), "a", header)
			if runs := service.Effects()["a"]; first.Status != c.status || retry != first || runs != c.runs {
				t.Errorf("got %v, then %v, after %d runs", first, retry, runs)
			}
		})
	}
}

// A load balancer gives up on the first request while the service still works on it. The client's own retry gets that answer.
func TestClientRecipes(t *testing.T) {
	t.Parallel()
	for name, command := range map[string]func(t *testing.T, addr string) []string{
		"curl": func(t *testing.T, addr string) []string {
			testserver.Need(t, "curl")
			return []string{"sh", "-c", harness.GuideBlock(t, recipesPage, "sh", 1, "127.0.0.1:8080", addr)}
		},
		"got": func(t *testing.T, addr string) []string {
			got := filepath.Join(harness.NodeModules(t), "got/dist/source/index.js")
			call := harness.GuideBlock(t, recipesPage, "js", 1, "127.0.0.1:8080", addr)
			return []string{"node", harness.SaveFile(t, "pay.mjs", fmt.Sprintf("import got from %q;\n%sconsole.log(body);", got, call))}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := harness.OutputOf(t, []string{"no_proxy=127.0.0.1"}, command(t, startImpatientBalancer(t))...); got != "payment 1" {
				t.Errorf("the client got %s", got)
			}
		})
	}
}

// startImpatientBalancer returns the address of a proxy in front of a gateway with the recipe's wait. It answers 504 as
// soon as the service has the first request. The service answers only after a retry has come.
func startImpatientBalancer(t *testing.T) string {
	begun, giveUp := context.WithCancel(t.Context())
	retried, finish := context.WithCancel(t.Context())
	var payments, tries atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			io.Copy(io.Discard, r.Body)
			payment := payments.Add(1)
			giveUp()
			<-retried.Done()
			fmt.Fprint(w, "payment ", payment)
		}
	}))
	t.Cleanup(service.Close)
	g := startGuideGateway(t, recipesPage, service.Listener.Addr().String())
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: g.Addr})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusGatewayTimeout) }
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tries.Add(1) == 1 {
			r = r.WithContext(begun)
		} else {
			time.AfterFunc(300*time.Millisecond, finish) // time for a gateway that does not wait to answer 409
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(balancer.Close)
	return balancer.Listener.Addr().String()
}
