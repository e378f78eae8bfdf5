package gateway

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const wholeStream = harness.FirstEvent + harness.LastEvents

func startStreaming(t *testing.T, m *harness.Model, flags ...string) *harness.WebProgram {
	return harness.StartGateway(t, append([]string{"--upstream", m.URL, "--scope", "shared", "--stream", "--stream-format", "http", "--lease", "10m", "--wait", "0s"}, flags...)...)
}

func openStream(t *testing.T, g *harness.WebProgram, key string) harness.Stream {
	t.Helper()
	s := harness.OpenStream(t, harness.WebClient, g.URL(), key)
	harness.WantEqual(t, http.StatusOK, s.StatusCode)
	return s
}

// wantRetry checks what a retry gets once its operation has ended, and how often the model has run it.
func wantRetry(t *testing.T, m *harness.Model, g *harness.WebProgram, key, want string, runs int) {
	t.Helper()
	var status int
	var body string
	harness.WaitFor(t, func() bool {
		status, body = harness.Post(g.URL(), key)
		return ended(status, body)
	}, key+" does not end")
	harness.WantText(t, key, body, want)
	harness.WantEqual(t, runs, m.Runs(key))
}

func TestStreamsThroughFailures(t *testing.T) {
	t.Parallel()
	t.Run("Hapax", func(t *testing.T) {
		t.Parallel()
		store := testserver.StartPaced(t)
		streamThroughFailures(t, store.Addr, func() { endLeases(t, &harness.Server{Addr: store.Addr}) }, store.Kill, store.Restart)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		pg := testserver.StartPostgres(t)
		streamThroughFailures(t, pg.URL(), func() { endLeasesInTable(t, pg) }, pg.Crash, func() { pg.Start(t) })
	})
}

func streamThroughFailures(t *testing.T, store string, endLeases, killStore, startStore func()) {
	m := harness.StartModel(t, nil)
	g, other := startStreaming(t, m, "--store", store), startStreaming(t, m, "--store", store)

	openStream(t, g, "client").Body.Close()
	m.Finish("client")
	wantRetry(t, m, other, "client", wholeStream, 1)

	s := openStream(t, g, "service")
	m.CloseClientConnections()
	s.WantBreak()
	wantRetry(t, m, other, "service", "outcome-unknown", 1)

	s = openStream(t, g, "gateway")
	g.Kill()
	s.WantBreak()
	g.Start()

	leaseMode, successor := []string{"--store", store, "--mode", "lease", "--prefix", "leased:"}, harness.StartModel(t, nil)
	s = openStream(t, startStreaming(t, m, leaseMode...), "lease")
	endLeases()
	successor.Finish("lease")
	wantRetry(t, successor, startStreaming(t, successor, leaseMode...), "lease", wholeStream, 1)
	m.Finish("lease")
	s.WantBreak()
	wantRetry(t, m, other, "gateway", "outcome-unknown", 1)

	s = openStream(t, g, "store")
	killStore()
	m.Finish("store")
	s.WantBreak()
	startStore()
	wantRetry(t, m, other, "store", wholeStream, 1)
}

func TestAStopWaitsForStreamsUntilItsTimeout(t *testing.T) {
	t.Parallel()
	m := harness.StartModel(t, nil)
	for timeout, want := range map[string]string{"1h": wholeStream, "10ms": "outcome-unknown"} {
		g := startStreaming(t, m, "--stop-timeout", timeout)
		s := openStream(t, g, timeout)
		g.Signal(syscall.SIGTERM)
		if g.AwaitLog("Stopping"); want == wholeStream {
			m.Finish(timeout)
			s.WantEnd()
		} else {
			s.WantBreak()
		}
		g.Wait()
		g.Start()
		wantRetry(t, m, g, timeout, want, 1)
	}
}

func TestStreamsOverTLS(t *testing.T) {
	t.Parallel()
	certs := harness.NewCertificates(t)
	cert, key := certs.Path("server.crt"), certs.Path("server.key")
	pair, err := tls.LoadX509KeyPair(cert, key)
	harness.WantEqual(t, nil, err)
	for _, behind := range []string{"http/1.1", "h2"} {
		m := harness.StartModel(t, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{behind}})
		g := startStreaming(t, m, "--tls-cert", cert, "--tls-key", key, "--upstream-ca", certs.Path("ca.crt"))
		for _, version := range []int{1, 2} {
			trust := &tls.Config{RootCAs: m.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
			client := &http.Client{Timeout: harness.WireTimeout, Transport: &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: version == 2}}
			name := fmt.Sprint("HTTP", version)
			for range 2 {
				s := harness.OpenStream(t, client, "https://"+g.Addr, name)
				harness.WantEqual(t, version, s.ProtoMajor)
				m.Finish(name)
				s.WantEnd()
			}
			harness.WantEqual(t, 1, m.Runs(name))
			s := harness.OpenStream(t, client, "https://"+g.Addr, name+"-dies")
			m.CloseClientConnections()
			s.WantBreak()
		}
	}
}

func TestStreamsBetweenTwoNginx(t *testing.T) {
	t.Parallel()
	m, behind, front, plain := harness.StartModel(t, nil), testserver.FreePort(t), testserver.FreePort(t), testserver.FreePort(t)
	g := harness.StartGateway(t, "--upstream", "http://127.0.0.1:"+behind, "--scope", "shared", "--stream", "--stream-format", "http")
	recipe, dir := harness.GuideBlock(t, "gateway-streams.md", "nginx", 0, "8080", g.Port), t.TempDir()
	file := harness.SaveFile(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
		http {
			access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
			gzip on; gzip_types *;
			server { listen 127.0.0.1:%s; location / { proxy_pass %s; proxy_buffering off; proxy_http_version 1.1; } }
			server { listen 127.0.0.1:%s; %s }
			server { listen 127.0.0.1:%s; %s }
		}`, behind, m.URL, plain, strings.Replace(recipe, "version 1.1", "version 1.0", 1), front, recipe))
	nginx := harness.StartWebProgram(t, dir, front, testserver.Need(t, "nginx"), "-p", dir, "-e", "stderr", "-c", file)
	s := openStream(t, nginx, "k")
	m.Finish("k")
	s.WantEnd()
	wantRetry(t, m, nginx, "k", wholeStream, 1)

	s = openStream(t, nginx, "dies")
	m.CloseClientConnections()
	s.WantBreak()

	m.Finish("old")
	harness.OpenStream(t, harness.WebClient, "http://127.0.0.1:"+plain, "old").WantEnd()
	g.AwaitLog("set proxy_http_version 1.1")
}

func TestNginxSendsARetryToTheGatewayOfItsStream(t *testing.T) {
	t.Parallel()
	m, store, port, dir := harness.StartModel(t, nil), testserver.StartPaced(t), testserver.FreePort(t), t.TempDir()
	one, two := startStreaming(t, m, "--store", store.Addr, "--stream-join"), startStreaming(t, m, "--store", store.Addr, "--stream-join")
	file := harness.SaveFile(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
		http {
			access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
			%s
			server { listen 127.0.0.1:%s; %s }
		}`, harness.GuideBlock(t, "gateway-streams.md", "nginx", 1, "10.0.0.1:8080", one.Addr, "10.0.0.2:8080", two.Addr),
		port, harness.GuideBlock(t, "gateway-streams.md", "nginx", 0, "127.0.0.1:8080", "gateways")))
	nginx := harness.StartWebProgram(t, dir, port, testserver.Need(t, "nginx"), "-p", dir, "-e", "stderr", "-c", file)
	for i := range 60 {
		key := fmt.Sprint("key-", i)
		openStream(t, nginx, key).Body.Close()
		retry := openStream(t, nginx, key)
		m.Finish(key)
		retry.WantEnd()
		harness.WantEqual(t, 1, m.Runs(key))
	}
	one.AwaitLog("outcome=joined")
	two.AwaitLog("outcome=joined")

	first := openStream(t, one, "elsewhere")
	harness.WantPost(t, two.URL(), "elsewhere", http.StatusConflict)
	m.Finish("elsewhere")
	first.WantEnd()
}
