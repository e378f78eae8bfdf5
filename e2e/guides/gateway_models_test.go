package guides

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// startWithFormat starts the page's gateway for an API.
func startWithFormat(t *testing.T, upstream string, a api) *harness.WebProgram {
	return startStreamsPage(t, upstream, "stream-format: openai", "stream-format: "+a.format)
}

func event(kind, fields string) string {
	return fmt.Sprintf("event: %s\ndata: {\"type\":%q%s}\n\n", kind, kind, fields)
}

// api is the form in which a provider streams.
type api struct {
	format, contentType, opening string
	token                        func(textAsJSON string) string
	endings                      []string
}

var apis = map[string]api{
	"OpenAI's chat completions": {
		"openai", "text/event-stream", "",
		func(text string) string {
			return `data: {"choices":[{"index":0,"delta":{"content":` + text + "}}]}\n\n"
		},
		[]string{"data: [DONE]\n\n"},
	},
	"OpenAI's Responses": {
		"openai", "text/event-stream", event("response.created", `,"response":{}`),
		func(text string) string { return event("response.output_text.delta", `,"delta":`+text) },
		[]string{event("response.completed", `,"response":{}`), event("response.incomplete", `,"response":{}`), event("response.failed", `,"response":{}`)},
	},
	"Anthropic's messages": {
		"anthropic", "text/event-stream",
		event("message_start", `,"message":{"id":"m","type":"message","role":"assistant","model":"m","content":[],"usage":{"input_tokens":1,"output_tokens":1}}`) +
			event("content_block_start", `,"index":0,"content_block":{"type":"text","text":""}`) + event("ping", ""),
		func(text string) string {
			return event("content_block_delta", `,"index":0,"delta":{"type":"text_delta","text":`+text+"}")
		},
		[]string{event("content_block_stop", `,"index":0`) + event("message_stop", "")},
	},
	"Ollama": {
		"ollama", "application/x-ndjson", "",
		func(text string) string {
			return `{"message":{"content":` + text + `,"tool_calls":[{"function":{"arguments":{"done":true,"task":7}}}]},"done":false}` + "\n"
		},
		[]string{
			`{"response":"","done":true,"done_reason":"stop","context":[` + strings.Repeat("1,", 9000) + "1]}\n",
			`{"message":{"content":""},"done_reason":"length","done":true,"total_duration":1}` + "\n",
		},
	},
}

// Each model is asked to recite all endings, and its service then ends the stream with or without a real one.
func TestTheFormatsMatchEachEndingAndNoText(t *testing.T) {
	t.Parallel()
	recital := "\n"
	for _, a := range apis {
		recital += strings.Join(a.endings, "\r")
	}
	text, _ := json.Marshal(recital)
	for name, a := range apis {
		echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ending, _ := io.ReadAll(r.Body)
			w.Header().Set("Content-Type", a.contentType)
			io.WriteString(w, a.opening+a.token(`"data: [DONE]"`)+a.token(`"\"done\":true,\"done_reason\""`)+a.token(string(text))+string(ending))
		}))
		t.Cleanup(echo.Close)
		g := startWithFormat(t, echo.URL, a)
		for i, ending := range append(a.endings, "") {
			got := harness.Exchange(http.MethodPost, g.URL(), ending, http.Header{"Idempotency-Key": {fmt.Sprint(i)}, "Authorization": {"Bearer a"}})
			if (got.Status == http.StatusOK) != (ending != "") {
				t.Errorf("%s with the ending %.50q: got %d %.200s", name, ending, got.Status, got.Body)
			}
		}
	}
}

func TestSDKsAgainstTheirOwnForms(t *testing.T) {
	t.Parallel()
	responses := pythonSDK(t, 0)
	responses.text = `from openai import OpenAI
client = OpenAI(base_url="http://127.0.0.1:8080/v1")
for event in client.responses.create(model="m", input="x" * 1_400_000, stream=True, extra_headers={"Idempotency-Key": "message-7"}):
    print(getattr(event, "delta", ""), end="", flush=True)`
	for name, sdk := range map[string]pageProgram{"OpenAI's Responses": responses, "Anthropic's messages": pythonSDK(t, 1)} {
		a, endings := apis[name], make(chan string, 1)
		var posts atomic.Int64
		model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if io.Copy(io.Discard, r.Body); !strings.HasPrefix(r.URL.Path, "/v1/") {
				return
			}
			if posts.Add(1) == 1 {
				http.Error(w, "overloaded", 529)
				return
			}
			w.Header().Set("Content-Type", a.contentType)
			io.WriteString(w, a.opening+a.token(`"Hello"`))
			w.(http.Flusher).Flush()
			select {
			case ending := <-endings:
				io.WriteString(w, a.token(`" world"`)+ending)
			case <-t.Context().Done():
			}
		}))
		t.Cleanup(model.Close)
		g := startWithFormat(t, model.URL, a)
		for key, ending := range map[string]string{"whole": a.endings[0], "half": ""} {
			_, first := sdk.begin(g.Addr, key)
			_, follower := sdk.begin(g.Addr, key)
			endings <- ending
			for _, end := range []func() (string, bool){first, follower} {
				if rest, ok := end(); rest != " world" || ok != (ending != "") {
					t.Errorf("%s, %s: printed %q, succeeded: %v", name, key, rest, ok)
				}
			}
		}
		harness.WantEqual(t, int64(3), posts.Load())
	}
}

func TestSSEStarletteEndsHalfAStreamNormallyAtSIGTERM(t *testing.T) {
	t.Parallel()
	sdk := pythonSDK(t, 0)
	source, _ := filepath.Abs("python/gateway_sse.py")
	port := testserver.FreePort(t)
	service := harness.StartWebProgram(t, t.TempDir(), port, sdk.command[0], source, port)
	with, without := startStreamsPage(t, service.URL()), startStreamsPage(t, service.URL(), "stream-format: openai", "stream-format: http")
	_, checked := sdk.begin(with.Addr, "k")
	_, unchecked := sdk.begin(without.Addr, "k")
	service.Signal(syscall.SIGTERM)
	if _, ok := unchecked(); !ok {
		t.Error("sse-starlette now breaks its streams off, so the page is out of date")
	}
	if _, ok := checked(); ok {
		t.Error("the SDK has taken half a stream for whole")
	}
	with.AwaitLog("no line matches stream-end")
	retry := sdk
	retry.text = "print(end='Hello', flush=True)\ntry:\n    exec('''" + sdk.text + "''')\nexcept Exception as error:\n    print(error)"
	_, end := retry.begin(with.Addr, "k")
	rest, _ := end()
	harness.WantText(t, "the retry", rest, "409")
	with.AwaitLog("status=409 outcome=unknown")
}
