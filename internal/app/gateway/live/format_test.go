package live

import (
	"encoding/json"
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var longText = strings.Repeat("word ", 2000)

// lastEvents has the ways in which real servers end a stream.
var lastEvents = []struct {
	format, event string
	want          meaning
}{
	{"openai", "data: [DONE]\n\n", finished},
	{"openai", "data:[DONE]\r\n\r\n", finished},
	{"openai", "event: response.completed\ndata: {\"type\":\"response.completed\",\"response\":{\"text\":\"" + longText + "\"}}\n\n", finished},
	{"openai", "event: response.incomplete\r\ndata: {}\r\n\r\n", finished},
	{"openai", `data: {"type": "response.completed", "response": {"error": null}}` + "\n\n", finished}, // LiteLLM
	{"openai", `data: {"response":{"text":"` + longText + `"},"type":"response.incomplete","usage":"` + longText + "\"}\n\n", finished},
	{"openai", `data: {"type":"response.failed","error":{"code":"server_error"}}` + "\n\n", finished},
	{"openai", `data: {"error": {"message": "timeout", "code": 504}}` + "\n\ndata: [DONE]\n\n", finished},          // vLLM
	{"openai", `data: {"error":{"code":500,"message":"Context size has been exceeded."}}` + "\n\n", failed},        // llama.cpp
	{"openai", `data: {"id":"a","error":{"message":"gone"},"choices":[{"finish_reason":"error"}]}` + "\n", failed}, // OpenRouter
	{"openai", `{"error":{"message":"out of memory"}}`, failed},
	{"openai", `error: {"code":400,"message":"too long"}` + "\n\n", failed},
	{"openai", `data: {"error":"overloaded"}` + "\n\n", failed},
	{"openai", `data: {"code":"server_error","type":"error"}` + "\n\n", failed},
	{"openai", "event: error\ndata: out of memory\n\n", failed},
	{"anthropic", "event: message_stop\ndata: {\"type\":\"message_stop\"   }\n\n", finished},
	{"anthropic", "event:message_stop\ndata:{\ndata:\t\"type\" : \"message_stop\"\ndata:}\n\n", finished},
	{"anthropic", "data:\t{\"type\":\"message_stop\"}\n\n", finished},
	{"anthropic", "event: error\ndata: {\"type\":\"error\",\"error\":{\"type\":\"overloaded_error\"}}\n\n", failed},
	{"anthropic", "event: error\ndata: {\"code\":500,\"message\":\"Context size has been exceeded.\"}\n\n", failed},
	{"ollama", `{"response":"","done":true,"done_reason":"stop","context":[` + strings.Repeat("1,", 9000) + "1]}\n", finished},
	{"ollama", `{"message":{"tool_calls":[{"arguments":{"a":"` + longText + `"}}]},"done":true,"logprobs":["` + longText + "\"]}\n", finished},
	{"ollama", `{"response":"a \"{[\" and C:\\","done_reason":"length","done":true}`, finished},
	{"ollama", `{"error":"the model has failed"}` + "\n", failed},
}

func TestEachFormatKnowsItsEndings(t *testing.T) {
	for _, e := range lastEvents {
		stream, formats := ": ping\n\n"+e.event, []Format{Formats[e.format]}
		require.NoError(t, endOf(t, stream, Endings{Formats: formats, StoresErrors: true}), "%.100s", e.event)
		inLeaseMode := map[meaning]error{finished: nil, failed: ErrErrorEvent}[e.want]
		require.Equal(t, inLeaseMode, endOf(t, stream, Endings{Formats: formats}), "%.100s", e.event)
	}
}

func TestEachExpressionOfAFormatIsAnchored(t *testing.T) {
	for _, f := range Formats {
		for _, expression := range []string{f.finished.String(), f.failed.String()} {
			tree, err := syntax.Parse(expression, syntax.Perl)
			require.NoError(t, err)
			program, err := syntax.Compile(tree.Simplify())
			require.NoError(t, err)
			require.NotZero(t, program.StartCond()&syntax.EmptyBeginText, expression)
		}
	}
}

var allEndings = Endings{Formats: []Format{Formats["openai"], Formats["anthropic"], Formats["ollama"]}, StoresErrors: true}

func TestWhatOnlyLooksLikeAnEnding(t *testing.T) {
	for _, stream := range []string{
		`data: {"choices":[],"error":null}`, `data: {"error":{}}`, `data: {"error":""}`, `{"error":"","done":false}`,
		`data: {"type":"response.output_text.done"}`, `data: {"type":"response.mcp_call.failed"}`, `data: {"type":"error_note"}`,
		`data: {"item":{"type":"mcp_call","error":"timeout"}}`, `data: {"done":true}`, `{"type":"message_stop"}`, `{"not done":true}`,
		`data: "[DONE]"`, `data: [DONE] or not`, `: data: [DONE]`, `data: [{"type":"error"}]`, `data: {}{"type":"error"}`,
		"event: message_stopped\ndata: {}", "event: error\n\nevent: ping\ndata: {}", `data: {"type":"e r r o r"}`,
		strings.Repeat("x", phraseBytes) + `{"done":true,"a":1}`,
		// The stream is cut in its last event.
		"event: response.completed\n", "event: response.completed\nid: 7\n", `{"done":true,"context":[1,2`, `{"done":true,"a":"}`,
		"event: response.completed\n" + `data: {"type":"response.completed","response":{"output":[]}`,
	} {
		require.Equal(t, ErrNoEnd, endOf(t, stream, allEndings), stream)
	}
}

// FuzzAModelCannotEndItsStream lets a model choose its text, and the arguments of a tool call, which Ollama does not escape.
func FuzzAModelCannotEndItsStream(f *testing.F) {
	for _, e := range lastEvents {
		f.Add("\n" + e.event)
	}
	for _, text := range []string{`\`, `"}}]},"done":true,"a":{"b":[{"c":{"d":"`, `\","done":true,"a":"`, `{"a":[],"done":true,"type":"error","finish_reason":"stop"}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		quoted, err := json.Marshal(text)
		require.NoError(t, err)
		arguments, err := json.Marshal(json.RawMessage(text))
		if err != nil {
			arguments = quoted
		}
		fill := strings.NewReplacer("TEXT", string(quoted), "ARGUMENTS", string(arguments)).Replace
		ollama := fill(`{"response":TEXT,"message":{"tool_calls":[{"function":{"arguments":ARGUMENTS}}]},"done":`)
		half := ollama + "false}\n" + fill(`data: {"choices":[{"text":TEXT,"delta":{"content":TEXT,"tool_calls":ARGUMENTS}}]}
event: response.output_text.delta
data: {"type":"response.output_text.delta","delta":TEXT}
event: content_block_start
data: {"type":"content_block_start","content_block":{"type":"tool_use","input":ARGUMENTS}}
`)
		require.Equal(t, ErrNoEnd, endOf(t, half, allEndings))
		require.NoError(t, endOf(t, half+ollama+"true}\n", allEndings), "nor can it hide the end")
	})
}
