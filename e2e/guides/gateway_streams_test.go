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
	"sync/atomic"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const streamsPage = "gateway-streams.md"

// openAI runs one of the page's programs.
type openAI struct {
	t        *testing.T
	tag, dir string
	command  []string // takes the program's text
}

// begin returns when the program has printed the first token. end returns the rest, and whether the program succeeded.
func (o openAI) begin(addr, key string) (_ *os.Process, end func() (rest string, ok bool)) {
	o.t.Helper()
	program := harness.GuideBlock(o.t, streamsPage, o.tag, 0, "127.0.0.1:8080", addr, "message-7", key)
	cmd := exec.CommandContext(o.t.Context(), o.command[0], append(o.command[1:], program)...)
	cmd.Dir, cmd.Env, cmd.Stderr = o.dir, harness.CleanEnv("OPENAI_API_KEY=test", "no_proxy=127.0.0.1"), &harness.LogBuffer{}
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
	dir := t.TempDir()
	python := filepath.Join(dir, "bin", "python")
	harness.OutputOf(t, nil, testserver.Need(t, "python3"), "-m", "venv", dir)
	harness.OutputOf(t, nil, python, "-m", "pip", "install", "--quiet", "--no-compile", "openai==3.77.0")
	followStreamsPage(t, openAI{t, "python", dir, []string{python, "-c"}})
}

func TestGuideForStreamsInNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.WantEqual(t, nil, errors.Join(os.CopyFS(dir, os.DirFS("node/openai")), harness.LinkNodePackages(dir)))
	followStreamsPage(t, openAI{t, "js", dir, []string{testserver.Need(t, "node"), "--input-type=module", "--eval"}})
}

func followStreamsPage(t *testing.T, sdk openAI) {
	m := harness.StartModel(t, nil)
	config := harness.GuideBlock(t, streamsPage, "yaml", 0, "http://127.0.0.1:3000", m.URL)
	g := harness.StartGateway(t, "--config", harness.SaveFile(t, "gateway.yaml", config))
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
