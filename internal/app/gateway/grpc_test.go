package gateway

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichCallsOfConnectAndGRPCWebRunAgain(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		status, _ := strconv.Atoi(r.Header.Get("Status"))
		w.Header()["Content-Type"], w.Header()[outcomeHeader] = r.Header["Type"], r.Header["Say"]
		w.Header()["Grpc-Status"], w.Header()["Grpc-Message"] = r.Header["Code"], r.Header["Message"]
		w.WriteHeader(status)
		w.Write(body)
	})
	g := start(t, s, `routes:
  - {upstream: UPSTREAM, path: /plain, scope: shared}
  - {upstream: UPSTREAM, path: /freed, scope: shared, nothing-done-on: [429]}
  - {upstream: UPSTREAM, path: /unknown, scope: shared, unknown-on: [429]}
  - {upstream: UPSTREAM, path: /rules, scope: shared, grpc-rules: true}
  - {upstream: UPSTREAM, path: /lease, scope: shared, grpc-rules: true, mode: lease}
  - {upstream: UPSTREAM, path: /hook, `+github+`}`)
	exhausted := func(message string) string { return fmt.Sprintf(`{"code":"resource_exhausted","message":%q}`, message) }
	frame := func(flags byte, content string) string {
		return string(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(content)))) + content
	}
	grpc := func(message string) []string {
		return []string{"Status: 200", "Type: application/grpc", "Code: 8", "Message: " + message}
	}
	unary, web := []string{"Status: 429", "Type: application/json"}, []string{"Status: 200", "Type: application/grpc-web+proto"}
	tooLarge, limited := exhausted("message size 9 exceeds sendMaxBytes 8"), frame(0x80, "grpc-status: 8\r\ngrpc-message: 100%\r\n")
	for i, c := range []struct {
		path, body string
		headers    []string
		retry      string
	}{
		{"/plain", tooLarge, unary, "replayed"},
		{"/plain", exhausted("message size 9 is larger than configured writeMaxBytes 8"), unary, "replayed"},
		{"/plain", exhausted("message size 9 is larger than configured readMaxBytes 8"), unary, "runs"},
		{"/plain", exhausted("message size 9 is larger than configured max 8"), unary, "runs"},
		{"/plain", "message size 9 exceeds sendMaxBytes 8", unary, "runs"},
		{"/plain", tooLarge, append(unary, "Say: nothing-done"), "runs"},
		{"/freed", tooLarge, unary, "runs"},
		{"/unknown", tooLarge, unary, "refused"},
		{"/hook", tooLarge, unary, "runs"},
		{"/rules", exhausted("trying to send message larger than max (9 vs. 8)"), unary, "replayed"},
		{"/rules", exhausted("bandwidth exhausted"), unary, "refused"},
		{"/rules", exhausted("max buffer size (8) exceeded"), unary, "replayed"},
		{"/rules", exhausted("content length (8) exceeded"), unary, "runs"}, // Vanguard says that only of a request
		{"/plain", exhausted("max buffer size (8) exceeded"), unary, "runs"},
		{"/rules", `{"code":8,"message":"max buffer size (8) exceeded","details":[]}`, unary, "replayed"},
		{"/rules", `{"code":8,"message":"the quota is used up","details":[]}`, unary, "runs"},

		{"/plain", "", grpc("the quota is used up"), "runs"},
		{"/plain", "", grpc("cannot send the message:%0Ait is too large"), "replayed"},
		{"/plain", "", grpc("max buffer size (8) exceeded"), "replayed"},

		{"/plain", limited, web, "replayed"},
		{"/rules", limited, web, "runs"},
		{"/rules", frame(0x80, ""), append(web, "Code: 8"), "runs"},
		{"/rules", frame(0, ""), append(web, "Code: 8"), "replayed"},
		{"/rules", frame(0x80, "Grpc-Status:16"), web, "runs"},
		{"/rules", frame(0x80, "grpc-status: 8\r\ngrpc-message: message%20too%20large\r\n"), web, "replayed"},
		{"/rules", frame(0x80, "grpc-status: 8\r\ngrpc-message: too%20many%20pings\r\n"), web, "refused"},
		{"/rules", frame(0x80, "grpc-status: 8\r\ngrpc-message: max buffer size (8) exceeded\r\n"), web, "replayed"},
		{"/rules", frame(0x80, "grpc-status: 14\r\n"), web, "replayed"},
		{"/lease", frame(0x80, "grpc-status: 14\r\n"), web, "runs"},
		{"/rules", frame(0, "") + limited, web, "replayed"},
		{"/rules", limited + frame(0, ""), web, "replayed"},
		{"/rules", limited[:len(limited)-1], web, "replayed"},
		{"/rules", limited[:2], web, "replayed"},
		{"/rules", frame(0, "grpc-status: 8\r\n"), web, "replayed"},
		{"/rules", frame(0x80, "grpc-status: 8\r\ngrpc-status: 0\r\n"), web, "replayed"},
	} {
		key, got := fmt.Sprint("k", i), "refused"
		send := func() answer {
			return g.do("POST "+c.path, c.body, slices.Concat(c.headers, signed(key, c.body), []string{"Idempotency-Key: " + key})...)
		}
		s.runs.Store(0)
		require.Equal(t, c.body, send().body)
		if retry := g.whenEnded(send); s.runs.Load() == 2 {
			got = "runs"
		} else if retry.body == c.body {
			got = "replayed"
		}
		require.Equal(t, c.retry, got, "%q", c)
	}
}

func TestOnlyGRPCRulesGiveErrorsTheFormOfConnect(t *testing.T) {
	t.Parallel()
	g := start(t, newService(t, nil), `routes:
  - {upstream: UPSTREAM, path: /plain, scope: shared}
  - {upstream: UPSTREAM, path: /rules, scope: authorization, grpc-rules: true}`)
	g.do("POST /plain", "", "Connect-Protocol-Version: 1").is(t, 400, `{"type":`)
	require.Equal(t, "application/json", g.do("POST /rules", "", "Idempotency-Key: k").is(t, 401, `{"code":"unauthenticated"`).header.Get("Content-Type"))
	g.do("POST /rules", "", "Authorization: a", "Content-Type: application/connect+json").is(t, 200, `{"error":{"code":"invalid_argument"`)
}
