package guides

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// connectPair is a service and a client of one library.
type connectPair struct {
	url  string
	runs func(key string) int
	call func(gateway, protocol, method, key, order string) (replyOrError string)
}

func startConnectES(t *testing.T, version string) connectPair {
	dir := filepath.Dir(harness.SaveFile(t, "package.json", fmt.Sprintf(`{"dependencies": {"@connectrpc/connect": %q, "@connectrpc/connect-node": %[1]q}}`, version)))
	err := os.WriteFile(filepath.Join(dir, "main.mjs"), harness.Read(t, "node/gateway_connect.mjs"), 0o600)
	if err := errors.Join(err, harness.LinkNodePackages(dir)); err != nil {
		t.Fatal(err)
	}
	port := testserver.FreePort(t)
	p := harness.StartWebProgram(t, dir, port, testserver.Need(t, "node"), "main.mjs", port)
	return connectPair{p.URL(), func(key string) int { return p.Effects()[key] }, func(gateway, protocol, method, key, order string) string {
		query := url.Values{"url": {gateway}, "protocol": {protocol}, "method": {method}, "key": {key}, "order": {order}}
		return harness.Exchange(http.MethodGet, p.URL()+"/call?"+query.Encode(), "", http.Header{}).Body
	}}
}

type connectText = wrapperspb.StringValue

func startConnectGo(t *testing.T) connectPair {
	var mu sync.Mutex
	runs := map[string]int{}
	count := func(key string, more int) int {
		mu.Lock()
		defer mu.Unlock()
		runs[key] += more
		return runs[key]
	}
	pay := func(ctx context.Context, r *connect.Request[connectText]) (*connect.Response[connectText], error) {
		count(r.Header().Get("Idempotency-Key"), 1)
		asked := slices.DeleteFunc([]string{"connect-timeout-ms", "connect-accept-encoding"}, func(name string) bool { return r.Header().Get(name) == "" })
		res := connect.NewResponse(wrapperspb.String(fmt.Sprint("paid ", asked)))
		switch order := r.Msg.Value; {
		case strings.HasPrefix(order, "refuse "):
			return nil, connect.NewError(connect.CodeResourceExhausted, errors.New(order))
		case order == "unclear":
			res.Header().Set("Hapax-Outcome", "unknown")
		case order == "hang":
			<-ctx.Done()
		case order == "huge":
			res.Msg.Value = strings.Repeat("x", 2000)
		}
		return res, nil
	}
	watch := func(ctx context.Context, r *connect.Request[connectText], stream *connect.ServerStream[connectText]) error {
		res, err := pay(ctx, r)
		if err != nil {
			return err
		}
		return stream.Send(res.Msg)
	}
	mux := http.NewServeMux()
	mux.Handle("/shop.Shop/Pay", connect.NewUnaryHandler("/shop.Shop/Pay", pay, connect.WithSendMaxBytes(1000)))
	mux.Handle("/shop.Shop/Watch", connect.NewServerStreamHandler("/shop.Shop/Watch", watch))
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return connectPair{s.URL, func(key string) int { return count(key, 0) }, callWithConnectGo}
}

func callWithConnectGo(gateway, protocol, method, key, order string) (replyOrError string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	options := map[string][]connect.ClientOption{"web": {connect.WithGRPCWeb()}}[protocol]
	client, r := connect.NewClient[connectText, connectText](harness.WebClient, gateway+"/shop.Shop/"+method, options...), connect.NewRequest(wrapperspb.String(order))
	r.Header().Set("Idempotency-Key", key)
	if method == "Pay" {
		res, err := client.CallUnary(ctx, r)
		if err != nil {
			return err.Error()
		}
		return res.Msg.Value
	}
	stream, err := client.CallServerStream(ctx, r)
	if err != nil {
		return err.Error()
	}
	defer stream.Close()
	for stream.Receive() {
		replyOrError += stream.Msg().Value
	}
	return fmt.Sprint(replyOrError, stream.Err())
}

func TestGatewayWithConnect(t *testing.T) {
	t.Parallel()
	t.Run("connect-go", func(t *testing.T) { tryConnect(t, startConnectGo(t)) })
	for _, version := range []string{"1.0.0", "2.4.2"} {
		t.Run("connect-es "+version, func(t *testing.T) { tryConnect(t, startConnectES(t, version)) })
	}
}

// Connect's Python client gzips each request. Before Python 3.14, gzip's header has the time.
func TestRetriesOfConnectInPython(t *testing.T) {
	t.Parallel()
	dir, p := t.TempDir(), startConnectGo(t)
	python := filepath.Join(dir, "bin", "python")
	harness.OutputOf(t, nil, testserver.Need(t, "python3"), "-m", "venv", dir)
	harness.OutputOf(t, nil, python, "-m", "pip", "install", "--quiet", "--no-compile", "connectrpc==0.13.0")
	for rules, retry := range map[string]string{"true": "paid", "false": "refused"} {
		gateway := harness.StartGateway(t, "--upstream", p.url, "--scope", "shared", "--grpc-rules="+rules)
		printed := harness.OutputOf(t, nil, python, "-B", "python/gateway_connect.py", gateway.URL(), rules)
		for _, call := range []string{"CONNECT-Pay", "CONNECT-Watch", "GRPC_WEB-Pay", "GRPC_WEB-Watch"} {
			harness.WantText(t, "grpc-rules: "+rules, printed, call+": paid, "+retry+", refused")
			harness.WantEqual(t, 1, p.runs(rules+"-"+call))
		}
		conflicts := func() int { return strings.Count(gateway.Log.String(), "outcome=conflict") }
		harness.WaitFor(t, func() bool { return conflicts() == strings.Count(printed, "refused") }, "a refusal is not key-reused")
	}
}

func tryConnect(t *testing.T, p connectPair) {
	start := func(flags ...string) string {
		return harness.StartGateway(t, append(flags, "--upstream", p.url, "--scope", "shared")...).URL()
	}
	plain, rules, hasty := start(), start("--grpc-rules"), start("--grpc-rules", "--timeout", "20ms", "--max-wait", "1h")
	live := start("--grpc-rules", "--stream", "--stream-format", "http")
	const tooLarge, limited, stuck = "resource_exhausted: message size", "resource_exhausted: refuse", "failed_precondition: "
	for i, c := range []struct {
		gateway, protocol, method, order string
		first, retry                     string
		runs                             int
	}{
		{plain, "connect", "Pay", "huge", tooLarge, tooLarge, 1},
		{plain, "connect", "Pay", "refuse this message for its size", limited, limited, 2},
		{plain, "connect", "Watch", "book", "paid [connect-timeout-ms connect-accept-encoding]", "paid", 1},
		{rules, "connect", "Pay", "book", "paid []", "paid []", 1},
		{rules, "connect", "Watch", "book", "paid []", "paid []", 1},
		{rules, "connect", "Pay", "huge", tooLarge, tooLarge, 1},
		{rules, "connect", "Pay", "refuse for now", limited, limited, 2},
		{rules, "connect", "Watch", "refuse for now", limited, limited, 1},
		{rules, "connect", "Pay", "refuse too many pings", limited, stuck, 1},
		{rules, "connect", "Pay", "unclear", "paid", stuck, 1},
		{live, "connect", "Watch", "book", "paid []", "paid []", 1},
		{live, "web", "Pay", "refuse for now", limited, limited, 2},
		{rules, "web", "Pay", "book", "paid", "paid", 1},
		{rules, "web", "Pay", "huge", tooLarge, tooLarge, 1},
		{rules, "web", "Pay", "refuse for now", limited, limited, 2},
		{rules, "web", "Pay", "refuse too many pings", limited, stuck, 1},
	} {
		key, retry := fmt.Sprint("k", i), ""
		first := p.call(c.gateway, c.protocol, c.method, key, c.order)
		harness.WaitFor(t, func() bool {
			retry = p.call(c.gateway, c.protocol, c.method, key, c.order)
			return !strings.Contains(retry, "#in-progress")
		}, "the call does not end")
		if !strings.HasPrefix(first, c.first) || !strings.HasPrefix(retry, c.retry) || p.runs(key) != c.runs {
			t.Errorf("%+v: got %q, then %q, and %d runs", c, first, retry, p.runs(key))
		}
	}
	for _, protocol := range []string{"connect", "web"} {
		for _, method := range []string{"Pay", "Watch"} {
			key := protocol + method
			harness.WantText(t, key, p.call(hasty, protocol, method, key, "hang"), "unavailable: ", "#still-running")
			harness.WaitFor(t, func() bool { return p.runs(key) > 0 }, "the call does not begin")
			harness.WantText(t, key, p.call(hasty, protocol, method, key, "hang"), "unavailable: ", "#in-progress")
			harness.WantText(t, key, p.call(hasty, protocol, method, key, "other"), "invalid_argument: ", "#key-reused")
		}
	}
}
