//go:build llama

package gateway

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const (
	chatPath   = "/v1/chat/completions"
	shortChat  = `{"stream":true,"max_tokens":3,"messages":[{"role":"user","content":"hi"}]}`
	llamaSlots = 4
)

// launchLlama returns when llama.cpp listens, which is before it has loaded its model. Its slots share a context of 512 tokens.
func launchLlama(t *testing.T, model string) *harness.WebProgram {
	port := testserver.FreePort(t)
	return harness.StartWebProgram(t, t.TempDir(), port, testserver.Need(t, "llama-server"), "--model", model, "--host", "127.0.0.1", "--port", port,
		"--chat-template", "chatml", "--ctx-size", "512", "--parallel", fmt.Sprint(llamaSlots), "--kv-unified", "--threads", "1")
}

func awaitModel(t *testing.T, llama *harness.WebProgram) (url string) {
	harness.WaitForPage(t, llama.URL()+"/health", `"ok"`)
	return llama.URL()
}

func startLlama(t *testing.T) (url string) { return awaitModel(t, launchLlama(t, saveTinyModel(t))) }

func startBeforeLlama(t *testing.T, llama string, flags ...string) *harness.WebProgram {
	return harness.StartGateway(t, append([]string{"--upstream", llama, "--scope", "authorization", "--lease", "10m", "--timeout", "10m"}, flags...)...)
}

// generate returns a stream. llama.cpp gives each generation a random id, so only a replay has the same bytes.
func generate(g *harness.WebProgram, path, request, key string) harness.WebAnswer {
	return harness.Exchange(http.MethodPost, g.URL()+path, request, http.Header{"Idempotency-Key": {key}, "Authorization": {"Bearer a"}})
}

func TestLlamaStreamsAndReplaysEachAPI(t *testing.T) {
	t.Parallel()
	llama := startLlama(t)
	for _, api := range []struct{ format, path, request, lastEvent string }{
		{"openai", chatPath, shortChat, "data: [DONE]"},
		{"openai", "/v1/responses", `{"stream":true,"max_output_tokens":3,"input":"hi"}`, "event: response.completed"},
		{"anthropic", "/v1/messages", shortChat, "event: message_stop"},
	} {
		g := startBeforeLlama(t, llama, "--stream", "--stream-format", api.format)
		first := generate(g, api.path, api.request, "k")
		harness.WantText(t, api.path, first.Body, `" word"`)
		harness.WantText(t, api.path, first.Body, api.lastEvent)
		harness.WantEqual(t, first.Body, generate(g, api.path, api.request, "k").Body)
		if generate(g, api.path, api.request, "other").Body == first.Body {
			t.Errorf("%s: two generations are the same, so a second run would look like a replay", api.path)
		}
	}
}

func TestLlamaExceedsItsContext(t *testing.T) {
	t.Parallel()
	// One answer would stop at the limit. Two fill their shared context first, and llama.cpp ends with an error event.
	const endless = `{"stream":true,"n":2,"messages":[{"role":"user","content":"hi"}]}`
	llama := startLlama(t)

	hold := startBeforeLlama(t, llama, "--stream", "--stream-format", "openai")
	first := generate(hold, chatPath, endless, "k")
	harness.WantEqual(t, http.StatusOK, first.Status)
	harness.WantText(t, "the stream", first.Body, "Context size has been exceeded")
	harness.WantEqual(t, first.Body, generate(hold, chatPath, endless, "k").Body)

	lease := startBeforeLlama(t, llama, "--stream", "--stream-format", "openai", "--mode", "lease")
	for range 2 { // a replay would end normally
		harness.WantEqual(t, harness.WebAnswer{Body: "unexpected EOF"}, generate(lease, chatPath, endless, "k"))
	}
	lease.AwaitLog("an error event, which lease mode does not store")
}

func TestLlamaWhileItLoads(t *testing.T) {
	t.Parallel()
	model := filepath.Join(t.TempDir(), "model.gguf")
	harness.WantEqual(t, nil, syscall.Mkfifo(model, 0o600)) // nobody writes to it, so the load never ends
	llama := launchLlama(t, model)
	byDefault, advised := startBeforeLlama(t, llama.URL(), "--stream", "--stream-format", "http"), startBeforeLlama(t, llama.URL(), "--stream", "--stream-format", "http", "--nothing-done-on", "503")
	for _, g := range []*harness.WebProgram{byDefault, advised} {
		harness.WantText(t, "the first answer", generate(g, chatPath, shortChat, "k").Body, "Loading model")
	}
	llama.Kill()
	harness.WantEqual(t, nil, os.Rename(saveTinyModel(t), model))
	llama.Start()
	awaitModel(t, llama)
	harness.WantText(t, "the retry by default", generate(byDefault, chatPath, shortChat, "k").Body, "Loading model")
	harness.WantText(t, "the retry as the manual advises", generate(advised, chatPath, shortChat, "k").Body, "data: [DONE]")
}

// llama.cpp announces keep-alive, and closes its connection after each stream.
func TestLlamaBlocksNoKeyWithStreamsBackToBack(t *testing.T) {
	llama := startLlama(t)
	for name, flags := range map[string][]string{"streamed": {"--stream", "--stream-format", "openai"}, "buffered": nil} {
		g := startBeforeLlama(t, llama, flags...)
		var clients sync.WaitGroup
		for client := range llamaSlots {
			clients.Go(func() {
				for i := range 400 {
					if got := generate(g, chatPath, shortChat, fmt.Sprint(client, "-", i)); !strings.Contains(got.Body, "data: [DONE]") {
						t.Errorf("%s, request %d: got %d %.300s", name, i, got.Status, got.Body)
					}
				}
			})
		}
		clients.Wait()
	}
}
