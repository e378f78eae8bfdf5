package guides

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const streamsPage = "gateway-streams.md"

// pageProgram is one of the page's programs, which uses an SDK.
type pageProgram struct {
	t       *testing.T
	text    string
	dir     string
	command []string // takes the program's text
}

var installSDKs = sync.OnceValues(func() ([]byte, error) {
	const script = `python3 -m venv "$0" && "$0/bin/python" -m pip install --quiet --no-compile "$@"`
	return exec.Command("sh", "-c", script, filepath.Join(harness.WorkDir, "sdks"),
		"openai==3.77.0", "anthropic==2.25.0", "sse-starlette==5.0.1", "uvicorn==0.59.0").CombinedOutput()
})

// pythonSDK returns the n-th program in Python.
func pythonSDK(t *testing.T, n int) pageProgram {
	t.Helper()
	testserver.Need(t, "python3")
	if out, err := installSDKs(); err != nil {
		t.Fatalf("pip install: %v\n%s", err, out)
	}
	python := filepath.Join(harness.WorkDir, "sdks", "bin", "python")
	return pageProgram{t, harness.GuideBlock(t, streamsPage, "python", n), t.TempDir(), []string{python, "-c"}}
}

// begin returns when the program has printed the first token. end returns the rest, and whether the program succeeded.
func (o pageProgram) begin(addr, key string) (_ *os.Process, end func() (rest string, ok bool)) {
	o.t.Helper()
	program := strings.NewReplacer("127.0.0.1:8080", addr, "message-7", key).Replace(o.text)
	cmd := exec.CommandContext(o.t.Context(), o.command[0], append(o.command[1:], program)...)
	cmd.Dir, cmd.Env, cmd.Stderr = o.dir, harness.CleanEnv("OPENAI_API_KEY=test", "ANTHROPIC_AUTH_TOKEN=test", "no_proxy=127.0.0.1"), &harness.LogBuffer{}
	out, err := cmd.StdoutPipe()
	harness.WantEqual(o.t, nil, errors.Join(err, cmd.Start()))
	if first, _ := io.ReadAll(io.LimitReader(out, 5)); string(first) != "Hello" {
		o.t.Fatalf("the program printed %q\n%s", first, cmd.Stderr)
	}
	return cmd.Process, func() (string, bool) {
		rest, _ := io.ReadAll(out)
		return string(rest), cmd.Wait() == nil
	}
}

func TestGuideForStreamsInPython(t *testing.T) {
	t.Parallel()
	followStreamsPage(t, pythonSDK(t, 0))
}

func TestGuideForStreamsInNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.WantEqual(t, nil, errors.Join(os.CopyFS(dir, os.DirFS("node/openai")), harness.LinkNodePackages(dir)))
	followStreamsPage(t, pageProgram{t, harness.GuideBlock(t, streamsPage, "js", 0), dir, []string{testserver.Need(t, "node"), "--input-type=module", "--eval"}})
}

// startStreamsPage starts a gateway with the page's configuration. Each pair of replacements must apply.
func startStreamsPage(t *testing.T, upstream string, replacements ...string) *harness.WebProgram {
	config := harness.GuideBlock(t, streamsPage, "yaml", 0, append(replacements, "http://127.0.0.1:3000", upstream)...)
	return harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", config))
}

func followStreamsPage(t *testing.T, sdk pageProgram) {
	m := harness.StartModel(t, nil)
	g := startStreamsPage(t, m.URL)
	want := func(key string, end func() (string, bool), wantRest string, wantOK bool) {
		t.Helper()
		if rest, ok := end(); rest != wantRest || ok != wantOK || m.Runs(key) != 1 {
			t.Errorf("%s: printed %q, succeeded: %v, after %d runs", key, rest, ok, m.Runs(key))
		}
	}
	_, end := sdk.begin(g.Addr, "plain")
	m.Finish("plain")
	want("plain", end, " world", true)

	client, end := sdk.begin(g.Addr, "killed")
	client.Kill()
	want("killed", end, "", false)
	m.Finish("killed")
	_, end = sdk.begin(g.Addr, "killed")
	want("killed", end, " world", true)

	client, end = sdk.begin(g.Addr, "joined")
	client.Kill()
	want("joined", end, "", false)
	_, end = sdk.begin(g.Addr, "joined")
	m.Finish("joined")
	want("joined", end, " world", true)

	_, end = sdk.begin(loseFirstResponse(t, g.Addr, func() { m.Finish("retried") }), "retried")
	want("retried", end, " world", true)

	_, end = sdk.begin(g.Addr, "broken")
	m.CloseClientConnections()
	want("broken", end, "", false)
}

// loseFirstResponse starts a proxy that answers 502 in place of the first response, and reports each later request.
func loseFirstResponse(t *testing.T, to string, retried func()) (addr string) {
	var lost atomic.Bool
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			body, _ := io.ReadAll(r.In.Body) // net/http closes it when the response begins, which can break a stream
			r.Out.Body = io.NopCloser(bytes.NewReader(body))
			if r.SetURL(&url.URL{Scheme: "http", Host: to}); lost.Load() {
				retried()
			}
		},
		ModifyResponse: func(*http.Response) error {
			if !lost.Swap(true) {
				return errors.New("the test drops this response")
			}
			return nil
		},
	})
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}
