package gateway

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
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

func startDownload(t *testing.T, url string) {
	t.Helper()
	res, err := http.Get(url + "/download")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
}

func TestGatewayReloadsItsFiles(t *testing.T) {
	t.Parallel()
	service, admin, secret := harness.NewCountingService(t), "127.0.0.1:"+testserver.FreePort(t), filepath.Join(t.TempDir(), "secret")
	harness.WriteText(t, secret, "an old secret")
	route := fmt.Sprintf("upstream: %q, webhook: github, inbox: false, secret-file: %q", service.URL, secret)
	file := harness.WriteRoutes(t, route)
	g, metrics := harness.StartGateway(t, "--config", file, "--admin", admin), "http://"+admin+"/metrics"
	harness.WantPost(t, g.URL(), "a", http.StatusUnauthorized)

	harness.WriteText(t, file, "routes: [")
	g.Signal(syscall.SIGHUP)
	g.AwaitLog("is not valid YAML")
	harness.WriteText(t, secret, harness.WebhookSecret)
	g.AwaitLog("a secret file has changed")
	harness.WantPost(t, g.URL(), "a", http.StatusOK)
	harness.WaitForPage(t, metrics, "hapax_gateway_config_reload_ok 0\n")

	harness.WriteText(t, file, "max-store-memory: 64MB\nroutes: [{"+route+"}]")
	g.Signal(syscall.SIGHUP)
	harness.WaitForPage(t, metrics, "hapax_gateway_config_reload_ok 1\n")
	harness.WaitForPage(t, metrics, "hapax_gateway_store_memory_max_bytes 6.7108864e+07\n")
}

func TestGatewayStartsBeforeItsStore(t *testing.T) {
	t.Parallel()
	service, port, admin := harness.NewCountingService(t), testserver.FreePort(t), "127.0.0.1:"+testserver.FreePort(t)
	args := func(password string) []string {
		return []string{"--upstream", service.URL, "--scope", "shared", "--store", "redis://:" + password + "@127.0.0.1:" + port}
	}
	g, wrong := harness.StartGateway(t, append(args("right"), "--admin", admin)...), harness.StartGateway(t, args("wrong")...)
	inbox := harness.StartGateway(t, "--upstream", service.URL, "--webhook", "github", "--secret-env", "SECRET", "--inbox", "--store", "redis://:right@127.0.0.1:"+port)
	harness.WaitForPage(t, "http://"+admin+"/healthz", "alive")
	harness.WaitForPage(t, "http://"+admin+"/readyz", "the store does not answer")
	harness.WaitForPage(t, "http://"+admin+"/readyz?exclude=store", "has not answered since the start")
	g.AwaitLog("connection refused")

	dir := t.TempDir()
	harness.LaunchAt(t, port, dir, nil, nil, []string{"--port", port, "--dir", dir, "--requirepass", "right", "--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"})
	harness.WaitForPage(t, "http://"+admin+"/readyz", "ready\n")
	harness.WantPost(t, g.URL(), "a", http.StatusOK)
	wrong.AwaitLog("WRONGPASS")
	if code := inbox.Wait(); code != 1 || !strings.Contains(inbox.Log.String(), "would evict events") {
		t.Errorf("with a store that is unfit for the inbox, the exit code is %d", code)
	}
	refused := exec.Command(harness.HapaxProgram(t), append([]string{"gateway", "--listen", "127.0.0.1:0"}, harness.WithService(args("wrong")...)...)...)
	if out, err := refused.CombinedOutput(); err == nil || !strings.Contains(string(out), "WRONGPASS") {
		t.Errorf("with a wrong password for a store that runs: %v\n%s", err, out)
	}
	if code := g.Stop(syscall.SIGINT); code != 0 {
		t.Errorf("exit code %d after SIGINT", code)
	}
}

func TestADownloadDoesNotKeepTheNextGatewayOut(t *testing.T) {
	t.Parallel()
	service := harness.NewCountingService(t)
	g := harness.StartGateway(t, "--upstream", service.URL, "--scope", "shared", "--stop-timeout", "1d", "--admin", "127.0.0.1:"+testserver.FreePort(t))
	harness.WantPost(t, g.URL(), "a", http.StatusOK)
	startDownload(t, g.URL())
	old := g.Server
	old.Signal(syscall.SIGTERM)
	old.AwaitLog("Stopping")
	g.Start()
	harness.WantPost(t, g.URL(), "a", http.StatusOK)
	if old.Ended() || service.RunsOf("a") != 1 {
		t.Errorf("the download has ended: %v. The request ran %d times", old.Ended(), service.RunsOf("a"))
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
	u.notices, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(harness.WorkDir, "notify"+testserver.FreePort(t))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.notices.Close() })
	return u
}

func (u *socketUnit) start(names string, args ...string) *harness.Server {
	s := &harness.Server{T: u.t, Addr: u.url, Log: &harness.LogBuffer{}, Done: make(chan struct{})}
	s.Cmd = exec.Command("sh", append([]string{"-c", `export LISTEN_PID=$$; exec "$0" gateway "$@"`, harness.HapaxProgram(u.t)}, args...)...)
	s.Cmd.Env = harness.CleanEnv("LISTEN_FDS=2", "LISTEN_FDNAMES="+names, "NOTIFY_SOCKET="+u.notices.LocalAddr().String())
	s.Cmd.Dir, s.Cmd.ExtraFiles, s.Cmd.Stdout, s.Cmd.Stderr = u.dir, u.files, s.Log, s.Log
	if err := s.Cmd.Start(); err != nil {
		u.t.Fatal(err)
	}
	go func() {
		s.Cmd.Wait()
		close(s.Done)
	}()
	u.t.Cleanup(s.Cleanup)
	u.expect("READY=1")
	return s
}

func (u *socketUnit) expect(start string) {
	u.t.Helper()
	buf := make([]byte, 1000)
	u.notices.SetReadDeadline(time.Now().Add(harness.WireTimeout))
	if n, err := u.notices.Read(buf); !strings.HasPrefix(string(buf[:n]), start) {
		u.t.Fatalf("systemd got %q, %v, want %q", buf[:n], err, start)
	}
}

func TestARestartUnderSystemdRefusesNoConnection(t *testing.T) {
	t.Parallel()
	service, unit := harness.NewCountingService(t), newSocketUnit(t)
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
				status, body := harness.Post(unit.url, name)
				if status == http.StatusServiceUnavailable { // it came too late for the store. That takes a stall of this test
					status, body = harness.Post(unit.url, name)
				}
				if answered.Add(1); body != "did "+name || service.RunsOf(name) != 1 {
					t.Errorf("%s got %d %s, and ran %d times", name, status, body, service.RunsOf(name))
				}
			}
		})
	}
	progress := func() {
		enough := answered.Load() + 20
		harness.WaitFor(t, func() bool { return answered.Load() >= enough || t.Failed() }, "the clients get no answers")
	}
	progress()
	g.Signal(syscall.SIGHUP)
	unit.expect("RELOADING=1\nMONOTONIC_USEC=")
	unit.expect("READY=1")
	startDownload(t, unit.url)
	if code := g.Stop(syscall.SIGTERM); code != 0 { // systemd starts the next gateway only now
		t.Errorf("exit code %d after SIGTERM", code)
	}
	unit.expect("STOPPING=1")
	unit.start("admin:hapax-gateway.socket", args...)
	harness.WaitForPage(t, unit.admin+"/readyz", "ready\n")
	progress()
}
