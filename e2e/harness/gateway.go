package harness

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// WebProgram is a gateway or a service. It keeps its port when it starts again.
type WebProgram struct {
	*Server
	Command []string
	Dir     string
}

const WebhookSecret = "whsec_c2VjcmV0"

func StartWebProgram(t *testing.T, dir, port string, command ...string) *WebProgram {
	t.Helper()
	p := &WebProgram{Server: &Server{T: t, Port: port, Addr: "127.0.0.1:" + port}, Command: command, Dir: dir}
	p.Start()
	return p
}

func (p *WebProgram) Launch() {
	p.T.Helper()
	s := &Server{T: p.T, Port: p.Port, Addr: p.Addr, Log: &LogBuffer{}, Done: make(chan struct{})}
	s.Cmd = exec.Command(p.Command[0], p.Command[1:]...)
	s.Cmd.Dir, s.Cmd.Env, s.Cmd.Stdout, s.Cmd.Stderr = p.Dir, CleanEnv("SECRET="+WebhookSecret), s.Log, s.Log
	if err := s.Cmd.Start(); err != nil {
		p.T.Fatal(err)
	}
	go func() {
		s.Cmd.Wait()
		close(s.Done)
	}()
	p.Server = s
	p.T.Cleanup(s.Cleanup)
}

var servesAt = regexp.MustCompile(`(Ready|Listening)(",")? ?url`)

// Start returns when the port accepts connections. A gateway with an inbox opens it before its store, so its log must tell.
func (p *WebProgram) Start() {
	p.T.Helper()
	p.Launch()
	s, isGateway := p.Server, strings.Contains(strings.Join(p.Command, " "), " gateway ")
	WaitForWork(p.T, s.StartupCPUSeconds, func() bool {
		c, err := net.Dial("tcp", s.Addr)
		if err == nil {
			c.Close()
		} else if s.Ended() {
			p.T.Fatalf("%s has ended", p.Command[0])
		}
		return err == nil && (!isGateway || s.Ended() || servesAt.MatchString(s.Log.String()))
	}, "the program does not listen")
}

func HapaxProgram(t *testing.T) string {
	t.Helper()
	bin, err := ToolsBinary()
	if err != nil {
		t.Fatal(err)
	}
	return bin
}

// ServiceName is the setting service of the gateways on a shared store, unless their test names another.
const ServiceName = "shop"

// WithService adds the flag that a gateway with --store needs. A later --service, or a route's own name, wins.
func WithService(args ...string) []string {
	if !slices.Contains(args, "--store") {
		return args
	}
	return append([]string{"--service", ServiceName}, args...)
}

func StartGateway(t *testing.T, args ...string) *WebProgram {
	t.Helper()
	bin, port := HapaxProgram(t), testserver.FreePort(t)
	return StartWebProgram(t, t.TempDir(), port, append([]string{bin, "gateway", "--listen", "127.0.0.1:" + port}, WithService(args...)...)...)
}

// StartService runs a service in "node" or "python3" that notes each request's body in a file.
func StartService(t *testing.T, language string) *WebProgram {
	t.Helper()
	source := "node/gateway_service.js"
	if language == "python3" {
		source = "python/gateway_service.py"
	}
	source, _ = filepath.Abs(source)
	port := testserver.FreePort(t)
	return StartWebProgram(t, t.TempDir(), port, testserver.Need(t, language), source, port, "effects")
}

func (p *WebProgram) URL() string { return "http://" + p.Addr }

// Effects returns how often a service has run each body.
func (p *WebProgram) Effects() map[string]int {
	text, _ := os.ReadFile(filepath.Join(p.Dir, "effects")) // there may be none yet
	runs := map[string]int{}
	for line := range strings.Lines(string(text)) {
		runs[strings.TrimSpace(line)]++
	}
	return runs
}

var WebClient = &http.Client{Timeout: WireTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

// Post sends name as the key, as the id of a webhook of GitHub, and as the body. The status is 0 without an answer.
func Post(url, name string, flags ...string) (status int, body string) {
	r, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(name))
	mac := hmac.New(sha256.New, []byte(WebhookSecret))
	mac.Write([]byte(name))
	r.Header = http.Header{"Idempotency-Key": {name}, "X-Github-Delivery": {name}, "X-Hub-Signature-256": {fmt.Sprintf("sha256=%x", mac.Sum(nil))}}
	for _, flag := range flags {
		r.Header.Set(flag, "1")
	}
	res, err := WebClient.Do(r)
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

func WriteRoutes(t *testing.T, routes ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := os.WriteFile(file, []byte("routes:\n- {"+strings.Join(routes, "}\n- {")+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func WaitForPage(t *testing.T, url, part string) {
	t.Helper()
	WaitFor(t, func() bool {
		res, err := WebClient.Get(url)
		if err != nil {
			return false
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return strings.Contains(string(text), part)
	}, url+" does not say "+part)
}

// WithNodePackages runs a program of the directory node against a gateway.
func WithNodePackages(t *testing.T, installed func() (string, error), program string, g *WebProgram, args ...string) {
	t.Helper()
	testserver.Need(t, "npm")
	dir, err := installed()
	if err != nil {
		t.Fatalf("npm install: %v", err)
	}
	cmd := exec.Command("node", append([]string{program, g.Port}, args...)...)
	cmd.Dir, cmd.Env = dir, CleanEnv("SECRET="+WebhookSecret)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

const ValidConfiguration = "the configuration is valid\n"

// WebAnswer is a response. The status is 0 if no whole one came.
type WebAnswer struct {
	Status        int
	Outcome, Body string
}

func Exchange(method, url, body string, header http.Header) WebAnswer {
	r, _ := http.NewRequest(method, url, strings.NewReader(body))
	r.Header = header
	res, err := WebClient.Do(r)
	if err != nil {
		return WebAnswer{Body: err.Error()}
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return WebAnswer{Body: err.Error()}
	}
	return WebAnswer{res.StatusCode, res.Header.Get("Hapax-Outcome"), string(text)}
}

func WantPost(t *testing.T, url, name string, want int) {
	t.Helper()
	if status, body := Post(url, name); status != want {
		t.Fatalf("%s got %d %s, want %d", name, status, body, want)
	}
}
