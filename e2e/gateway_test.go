package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// webProgram is a gateway or a service. It keeps its port when it starts again.
type webProgram struct {
	*server
	command []string
	dir     string
}

const webhookSecret = "whsec_c2VjcmV0"

func startWebProgram(t *testing.T, dir, port string, command ...string) *webProgram {
	t.Helper()
	p := &webProgram{server: &server{t: t, port: port, addr: "127.0.0.1:" + port}, command: command, dir: dir}
	p.start()
	return p
}

func (p *webProgram) launch() {
	p.t.Helper()
	s := &server{t: p.t, port: p.port, addr: p.addr, log: &logBuffer{}, done: make(chan struct{})}
	s.cmd = exec.Command(p.command[0], p.command[1:]...)
	s.cmd.Dir, s.cmd.Env, s.cmd.Stdout, s.cmd.Stderr = p.dir, cleanEnv("SECRET="+webhookSecret), s.log, s.log
	if err := s.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		s.cmd.Wait()
		close(s.done)
	}()
	p.server = s
	p.t.Cleanup(s.cleanup)
}

var servesAt = regexp.MustCompile(`(Ready|Listening)(",")? ?url`)

// start returns when the port accepts connections. A gateway with an inbox opens it before its store, so its log must tell.
func (p *webProgram) start() {
	p.t.Helper()
	p.launch()
	s, isGateway := p.server, strings.Contains(strings.Join(p.command, " "), " gateway ")
	waitFor(p.t, func() bool {
		c, err := net.Dial("tcp", s.addr)
		if err == nil {
			c.Close()
		} else if s.ended() {
			p.t.Fatalf("%s has ended", p.command[0])
		}
		return err == nil && (!isGateway || s.ended() || servesAt.MatchString(s.log.String()))
	}, "the program does not listen")
}

func hapaxProgram(t *testing.T) string {
	t.Helper()
	bin, err := toolsBinary()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

func startGateway(t *testing.T, args ...string) *webProgram {
	t.Helper()
	bin, port := hapaxProgram(t), testserver.FreePort(t)
	return startWebProgram(t, t.TempDir(), port, append([]string{bin, "gateway", "--listen", "127.0.0.1:" + port}, args...)...)
}

// startService runs a service in "node" or "python3" that notes each request's body in a file.
func startService(t *testing.T, language string) *webProgram {
	t.Helper()
	source := "node/gateway_service.js"
	if language == "python3" {
		source = "python/gateway_service.py"
	}
	source, _ = filepath.Abs(source)
	port := testserver.FreePort(t)
	return startWebProgram(t, t.TempDir(), port, testserver.Need(t, language), source, port, "effects")
}

func (p *webProgram) url() string { return "http://" + p.addr }

// effects returns how often a service has run each body.
func (p *webProgram) effects() map[string]int {
	text, _ := os.ReadFile(filepath.Join(p.dir, "effects")) // there may be none yet
	runs := map[string]int{}
	for line := range strings.Lines(string(text)) {
		runs[strings.TrimSpace(line)]++
	}
	return runs
}

var webClient = &http.Client{Timeout: wireTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// post sends name as the key, as the id of a webhook of GitHub, and as the body. The status is 0 without an answer.
func post(url, name string, flags ...string) (status int, body string) {
	r, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(name))
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write([]byte(name))
	r.Header = http.Header{"Idempotency-Key": {name}, "X-Github-Delivery": {name}, "X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))}}
	for _, flag := range flags {
		r.Header.Set(flag, "1")
	}
	res, err := webClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(text)
}

func writeRoutes(t *testing.T, routes ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := os.WriteFile(file, []byte("routes:\n- {"+strings.Join(routes, "}\n- {")+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestGatewayWithItsOwnStore(t *testing.T) {
	t.Parallel()
	service := startService(t, "python3")
	g := startGateway(t, "--upstream", service.url(), "--scope", "shared")
	_, first := post(g.url(), "a")
	g.kill()
	g.start()
	if status, again := post(g.url(), "a"); status != 200 || again != first || service.effects()["a"] != 1 {
		t.Errorf("after SIGKILL: %d %s, at first %s", status, again, first)
	}

	data := filepath.Join(g.dir, "data")
	if info, err := os.Stat(filepath.Join(data, "hapax.sock")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket: %v, %v", info, err)
	}
	for dir, want := range map[string]string{"data": "in use by another server", strings.Repeat("d", 100): "Give --dir a shorter path"} {
		second := exec.Command(g.command[0], append(slices.Clone(g.command[1:]), "--dir", dir, "--stop-timeout", "10ms")...) // it waits less for the lock
		second.Dir, second.Env = g.dir, cleanEnv()
		if out, err := second.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("a second gateway in %s: %v\n%s", dir, err, out)
		}
	}
	if code := g.stop(syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}

	g = startGateway(t, "--upstream", service.url(), "--scope", "shared", "--prefix", "httpidem:", "--store", start(t, data).addr)
	if _, again := post(g.url(), "a"); again != first {
		t.Errorf("with hapax-server in the same directory: %s, at first %s", again, first)
	}
}

func waitForPage(t *testing.T, url, part string) {
	t.Helper()
	waitFor(t, func() bool {
		res, err := webClient.Get(url)
		if err != nil {
			return false
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return strings.Contains(string(text), part)
	}, url+" does not say "+part)
}

func TestGatewayWithAFullStore(t *testing.T) {
	t.Parallel()
	service := startService(t, "python3")
	admin := "127.0.0.1:" + testserver.FreePort(t)
	g := startGateway(t, "--upstream", service.url(), "--scope", "shared", "--max-store-memory", "1", "--new-keys", "off", "--admin", admin)
	waitForPage(t, "http://"+admin+"/readyz", "the store is full")
	waitForPage(t, "http://"+admin+"/metrics", "hapax_gateway_store_memory_max_bytes 1\n")
	refused := ""
	for i := 0; refused == "" && i < 10; i++ {
		if status, _ := post(g.url(), fmt.Sprint(i)); status == http.StatusServiceUnavailable {
			refused = fmt.Sprint(i)
		}
	}
	if refused == "" || service.effects()[refused] != 0 {
		t.Errorf("%q was refused, and these ran: %v", refused, service.effects())
	}
}

func TestGatewayChecksItsConfiguration(t *testing.T) {
	t.Parallel()
	compose, err := os.ReadFile("../deploy/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(compose), `"gateway"]`+"\n    command: [")
	line, _, _ = strings.Cut(line, "]")
	for want, args := range map[string][]string{
		"the configuration is valid":      strings.Split(strings.ReplaceAll(line, `"`, ""), ", "),
		"gateway.yaml:2: mode must be on": {"--config", writeRoutes(t, "upstream: 'http://a', scope: shared, mode: once")},
		"--scope belongs to a route":      {"--config", writeRoutes(t, "upstream: 'http://a', pass: true"), "--scope", "shared"},
	} {
		out, err := exec.Command(hapaxProgram(t), append([]string{"gateway", "--check-config"}, args...)...).CombinedOutput()
		if !strings.Contains(string(out), want) || (err == nil) != strings.HasSuffix(want, "valid") {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}

// withNodePackages runs a program of the directory node against a gateway.
func withNodePackages(t *testing.T, installed func() (string, error), program string, g *webProgram, args ...string) {
	t.Helper()
	testserver.Need(t, "npm")
	dir, err := installed()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	cmd := exec.Command("node", append([]string{program, g.port}, args...)...)
	cmd.Dir, cmd.Env = dir, cleanEnv("SECRET="+webhookSecret)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestGatewayWithStripesLibrary(t *testing.T) {
	t.Parallel()
	service := startService(t, "node")
	withNodePackages(t, nodeDir, "gateway_stripe.js", startGateway(t, "--upstream", service.url(), "--scope", "authorization", "--profile", "stripe"))
	if runs := service.effects(); !maps.Equal(runs, map[string]int{"amount=1": 1, "amount=2": 1}) {
		t.Errorf("these ran: %v", runs)
	}
}
