package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// countingService counts how often each body has arrived. A GET of /download does not end until the test does.
type countingService struct {
	*httptest.Server
	mu   sync.Mutex
	runs map[string]int
}

func newCountingService(t *testing.T) *countingService {
	s := &countingService{runs: map[string]int{}}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); r.Method {
		case http.MethodGet:
			w.(http.Flusher).Flush()
			<-t.Context().Done()
		case http.MethodPost:
			s.mu.Lock()
			s.runs[string(body)]++
			s.mu.Unlock()
			time.Sleep(20 * time.Millisecond) // so that each fault meets requests that run
			fmt.Fprintf(w, "did %s", body)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *countingService) runsOf(body string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[body]
}

func startDownload(t *testing.T, url string) {
	t.Helper()
	res, err := http.Get(url + "/download")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
}

func (s *server) signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

func wantPost(t *testing.T, url, name string, want int) {
	t.Helper()
	if status, body := post(url, name); status != want {
		t.Fatalf("%s got %d %s, want %d", name, status, body, want)
	}
}

func writeText(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestGatewayReloadsItsFiles(t *testing.T) {
	t.Parallel()
	service, admin, secret := newCountingService(t), "127.0.0.1:"+testserver.FreePort(t), filepath.Join(t.TempDir(), "secret")
	writeText(t, secret, "an old secret")
	route := fmt.Sprintf("upstream: %q, webhook: github, secret-file: %q", service.URL, secret)
	file := writeRoutes(t, route)
	g, metrics := startGateway(t, "--config", file, "--admin", admin), "http://"+admin+"/metrics"
	wantPost(t, g.url(), "a", http.StatusUnauthorized)

	writeText(t, file, "routes: [")
	g.signal(syscall.SIGHUP)
	g.awaitLog("is not valid YAML")
	writeText(t, secret, webhookSecret)
	g.awaitLog("a secret file has changed")
	wantPost(t, g.url(), "a", http.StatusOK)
	waitForPage(t, metrics, "hapax_gateway_config_reload_ok 0\n")

	writeText(t, file, "max-store-memory: 64MB\nroutes: [{"+route+"}]")
	g.signal(syscall.SIGHUP)
	waitForPage(t, metrics, "hapax_gateway_config_reload_ok 1\n")
	waitForPage(t, metrics, "hapax_gateway_store_memory_max_bytes 6.7108864e+07\n")
}

func TestGatewayStartsBeforeItsStore(t *testing.T) {
	t.Parallel()
	service, port, admin := newCountingService(t), testserver.FreePort(t), "127.0.0.1:"+testserver.FreePort(t)
	args := func(password string) []string {
		return []string{"--upstream", service.URL, "--scope", "shared", "--store", "redis://:" + password + "@127.0.0.1:" + port}
	}
	g, wrong := startGateway(t, append(args("right"), "--admin", admin)...), startGateway(t, args("wrong")...)
	inbox := startGateway(t, "--upstream", service.URL, "--webhook", "github", "--secret-env", "SECRET", "--inbox", "--store", "redis://:right@127.0.0.1:"+port)
	waitForPage(t, "http://"+admin+"/healthz", "alive")
	waitForPage(t, "http://"+admin+"/readyz", "the store does not answer")
	waitForPage(t, "http://"+admin+"/readyz?exclude=store", "has not answered since the start")
	g.awaitLog("connection refused")

	dir := t.TempDir()
	launchAt(t, port, dir, nil, nil, []string{"--port", port, "--dir", dir, "--requirepass", "right", "--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"})
	waitForPage(t, "http://"+admin+"/readyz", "ready\n")
	wantPost(t, g.url(), "a", http.StatusOK)
	wrong.awaitLog("WRONGPASS")
	if code := inbox.wait(); code != 1 || !strings.Contains(inbox.log.String(), "would evict events") {
		t.Errorf("with a store that is unfit for the inbox, the exit code is %d", code)
	}
	refused := exec.Command(hapaxProgram(t), append([]string{"gateway", "--listen", "127.0.0.1:0"}, args("wrong")...)...)
	if out, err := refused.CombinedOutput(); err == nil || !strings.Contains(string(out), "WRONGPASS") {
		t.Errorf("with a wrong password for a store that runs: %v\n%s", err, out)
	}
	if code := g.stop(syscall.SIGINT); code != 0 {
		t.Errorf("exit code %d after SIGINT", code)
	}
}

func TestADownloadDoesNotKeepTheNextGatewayOut(t *testing.T) {
	t.Parallel()
	service := newCountingService(t)
	g := startGateway(t, "--upstream", service.URL, "--scope", "shared", "--stop-timeout", "1d", "--admin", "127.0.0.1:"+testserver.FreePort(t))
	wantPost(t, g.url(), "a", http.StatusOK)
	startDownload(t, g.url())
	old := g.server
	old.signal(syscall.SIGTERM)
	old.awaitLog("Stopping")
	g.start()
	wantPost(t, g.url(), "a", http.StatusOK)
	if old.ended() || service.runsOf("a") != 1 {
		t.Errorf("the download has ended: %v. The request ran %d times", old.ended(), service.runsOf("a"))
	}
}

// socketUnit does what systemd does: it holds the sockets, and passes them to each gateway.
type socketUnit struct {
	t          *testing.T
	dir        string
	files      []*os.File
	admin, url string
	notices    *net.UnixConn
}

func newSocketUnit(t *testing.T) *socketUnit {
	u := &socketUnit{t: t, dir: t.TempDir()}
	for _, url := range []*string{&u.admin, &u.url} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		f, err := l.(*net.TCPListener).File()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		*url, u.files = "http://"+l.Addr().String(), append(u.files, f)
	}
	var err error
	if u.notices, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(workDir, "notify"+testserver.FreePort(t))}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.notices.Close() })
	return u
}

func (u *socketUnit) start(names string, args ...string) *server {
	s := &server{t: u.t, addr: u.url, log: &logBuffer{}, done: make(chan struct{})}
	s.cmd = exec.Command("sh", append([]string{"-c", `export LISTEN_PID=$$; exec "$0" gateway "$@"`, hapaxProgram(u.t)}, args...)...)
	s.cmd.Env = cleanEnv("LISTEN_FDS=2", "LISTEN_FDNAMES="+names, "NOTIFY_SOCKET="+u.notices.LocalAddr().String())
	s.cmd.Dir, s.cmd.ExtraFiles, s.cmd.Stdout, s.cmd.Stderr = u.dir, u.files, s.log, s.log
	if err := s.cmd.Start(); err != nil {
		u.t.Fatal(err)
	}
	go func() {
		s.cmd.Wait()
		close(s.done)
	}()
	u.t.Cleanup(s.cleanup)
	u.expect("READY=1")
	return s
}

func (u *socketUnit) expect(start string) {
	u.t.Helper()
	buf := make([]byte, 1000)
	u.notices.SetReadDeadline(time.Now().Add(wireTimeout))
	if n, err := u.notices.Read(buf); !strings.HasPrefix(string(buf[:n]), start) {
		u.t.Fatalf("systemd got %q, %v, want %q", buf[:n], err, start)
	}
}

func TestARestartUnderSystemdRefusesNoConnection(t *testing.T) {
	t.Parallel()
	service, unit := newCountingService(t), newSocketUnit(t)
	args := []string{"--upstream", service.URL, "--scope", "shared", "--stop-timeout", "1d"}
	g := unit.start("admin:gateway", args...)
	var clients sync.WaitGroup
	var answered atomic.Int64
	var stop atomic.Bool
	defer clients.Wait()
	defer stop.Store(true)
	for client := range 4 {
		clients.Go(func() {
			for n := 0; !stop.Load() && !t.Failed(); n++ {
				name := fmt.Sprint(client, "-", n)
				status, body := post(unit.url, name)
				if status == http.StatusServiceUnavailable { // it came too late for the store. That takes a stall of this test
					status, body = post(unit.url, name)
				}
				if answered.Add(1); body != "did "+name || service.runsOf(name) != 1 {
					t.Errorf("%s got %d %s, and ran %d times", name, status, body, service.runsOf(name))
				}
			}
		})
	}
	progress := func() {
		enough := answered.Load() + 20
		waitFor(t, func() bool { return answered.Load() >= enough || t.Failed() }, "the clients get no answers")
	}
	progress()
	g.signal(syscall.SIGHUP)
	unit.expect("RELOADING=1\nMONOTONIC_USEC=")
	unit.expect("READY=1")
	startDownload(t, unit.url)
	if code := g.stop(syscall.SIGTERM); code != 0 { // systemd starts the next gateway only now
		t.Errorf("exit code %d after SIGTERM", code)
	}
	unit.expect("STOPPING=1")
	unit.start("admin:hapax-gateway.socket", args...)
	waitForPage(t, unit.admin+"/readyz", "ready\n")
	progress()
}
