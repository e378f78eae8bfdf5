package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/httpidem"
)

// toolsBinary builds the program hapax once.
var toolsBinary = sync.OnceValues(func() (string, error) { return buildProgram("tools/hapax", "./cmd/hapax") })

// operator runs hapax ops with these environment variables, which name the store.
type operator struct {
	t    *testing.T
	env  []string
	tool string // instead of ops
}

func operatorAt(t *testing.T, url string, env ...string) operator {
	return operator{t: t, env: append(env, "HAPAX_STORE="+url)}
}

func (o operator) command(args ...string) *exec.Cmd {
	o.t.Helper()
	bin, err := toolsBinary()
	if err != nil {
		o.t.Fatal(err)
	}
	cmd := exec.CommandContext(o.t.Context(), bin, append([]string{cmp.Or(o.tool, "ops")}, args...)...)
	cmd.Dir, cmd.Env = o.t.TempDir(), cleanEnv(o.env...)
	return cmd
}

// want runs a command, and checks its exit code and that it prints text. No output may control a terminal.
func (o operator) want(code int, text string, args ...string) string {
	o.t.Helper()
	cmd := o.command(args...)
	bytes, _ := cmd.CombinedOutput()
	out := string(bytes)
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(out, text) {
		o.t.Fatalf("hapax ops %q: want exit code %d and %q, got %d:\n%s", args, code, text, cmd.ProcessState.ExitCode(), out)
	}
	if !utf8.ValidString(out) || strings.ContainsFunc(out, func(r rune) bool { return !unicode.IsGraphic(r) && r != '\n' && r != '\t' }) {
		o.t.Fatalf("hapax ops %q prints control characters: %q", args, out)
	}
	return out
}

// runbook returns the code blocks of the page that have this tag.
func runbook(t *testing.T, tag string) []block {
	t.Helper()
	page, err := os.ReadFile("../docs/operating/stuck.md")
	if err != nil {
		t.Fatal(err)
	}
	return fencedBlocks(string(page), tag)
}

// addOnCall adds the user that the runbook describes.
func addOnCall(t *testing.T, s *server) {
	t.Helper()
	dial(t, s).want("+OK", "ACL SETUSER"+strings.TrimPrefix(strings.TrimSpace(runbook(t, "text")[0].text), "user"))
}

// shown is what --json prints.
type shown struct {
	Key, Mode, State, Label, Version, Fence, Result string
	Response                                        struct {
		Status int
		Body   string
	}
}

func (o operator) json(into any, args ...string) {
	o.t.Helper()
	cmd := o.command(append(args, "--json")...)
	if out, err := cmd.Output(); err != nil || json.Unmarshal(out, into) != nil {
		o.t.Fatalf("hapax ops %q: %v: %s", args, err, out)
	}
}

// open waits until only the leases of these keys run, and returns the open operations.
func (o operator) open(alive ...string) (list []shown) {
	o.t.Helper()
	waitFor(o.t, func() bool {
		o.json(&list, "list")
		return !slices.ContainsFunc(list, func(s shown) bool { return s.State == "running" && !slices.Contains(alive, s.Key) })
	}, "a lease does not end")
	return list
}

// shop is an HTTP API for payments behind the real middleware.
type shop struct {
	t       *testing.T
	addr    string
	backend func(*client.Client) httpidem.Backend
	config  httpidem.Config
}

func newShop(t *testing.T, addr string, backend func(*client.Client) httpidem.Backend) *shop {
	scope := func(*http.Request) (string, error) { return "acct_17", nil }
	return &shop{t, addr, backend, httpidem.Config{Scope: scope, Lease: 300 * time.Millisecond}}
}

// serve sends a request to a new instance of the API.
func (s *shop) serve(key string, handler func(http.ResponseWriter, *redis.Client)) *httptest.ResponseRecorder {
	rdb := redis.NewClient(&redis.Options{Addr: s.addr, ContextTimeoutEnabled: true})
	defer rdb.Close()
	middleware, err := httpidem.New(s.backend(client.New(rdb)), s.config)
	if err != nil {
		s.t.Error(err)
		return nil
	}
	r, w := httptest.NewRequest("POST", "/payments", strings.NewReader(`{"cents":500}`)), httptest.NewRecorder()
	r.Header.Set("Idempotency-Key", key)
	middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { handler(w, rdb) })).ServeHTTP(w, r)
	return w
}

// die begins a payment in an instance that never reaches the store again.
func (s *shop) die(key string) {
	s.t.Helper()
	dead := make(chan bool, 2)
	go func() {
		s.serve(key, func(_ http.ResponseWriter, rdb *redis.Client) {
			rdb.Close()
			dead <- true
			<-s.t.Context().Done()
		})
		dead <- false
	}()
	if !<-dead {
		s.t.Fatalf("the payment %s did not begin", key)
	}
}

// wantAnswer sends the payment again. If it runs, the answer is "200 ran".
func (s *shop) wantAnswer(key, want string) http.Header {
	s.t.Helper()
	w := s.serve(key, func(w http.ResponseWriter, _ *redis.Client) { io.WriteString(w, "ran") })
	if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, want) {
		s.t.Fatalf("a repeat of %s gets %s, want %s", key, got, want)
	}
	return w.Header()
}

func ofCustomer(command, key string, more ...string) []string {
	return append([]string{command, "--caller", "acct_17", "--idempotency-key", key}, more...)
}

// resolveBothWays ends two stuck payments, and checks what their repeats get.
func resolveBothWays(o operator, s *shop, state string) {
	o.t.Helper()
	s.die("made")
	s.die("lost")
	list := o.open()
	if len(list) != 2 || list[0].State != state || !strings.Contains(list[0].Label, "acct_17") {
		o.t.Fatalf("want two operations that are %s, with labels: %+v", state, list)
	}
	o.want(0, "Resolved", ofCustomer("resolve", "made", "--happened", "--status", "201", "-H", "Location: /p/9", "--body", `{"id":9}`, "--owner-is-dead", "--yes")...)
	if h := s.wantAnswer("made", `201 {"id":9}`); h.Get("Location") != "/p/9" || h.Get("Content-Type") != "application/json" {
		o.t.Errorf("the replay has the headers %v", h)
	}
	o.want(0, "| 201 Created\n  | Content-Type: application/json\n  | Location: /p/9\n  |\n  | {\n  |   \"id\": 9\n", ofCustomer("show", `"made"`)...)
	o.want(0, "RUNS THE OPERATION AGAIN", ofCustomer("resolve", "lost", "--did-not-happen", "--owner-is-dead", "--yes")...)
	s.wantAnswer("lost", "200 ran")
	o.want(4, "not open", ofCustomer("resolve", "lost", "--did-not-happen", "--yes")...)
	o.want(0, "No open operations", "list")

	o.want(2, "say --yes", ofCustomer("reopen", "made")...)
	s.wantAnswer("made", "201")
	o.want(0, "HAPPENS TWICE", ofCustomer("reopen", "made", "--yes")...)
	s.wantAnswer("made", "200 ran")
}

func TestOpsResolvesInEveryMode(t *testing.T) {
	t.Parallel()
	for state, backend := range map[string]func(*client.Client) httpidem.Backend{
		"pending": httpidem.Strict, "unknown": httpidem.Hold, "lapsed": httpidem.Lease,
	} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			s := startPaced(t, t.TempDir())
			resolveBothWays(operatorAt(t, "redis://"+s.addr), newShop(t, s.addr, backend), state)
		})
	}
}

func TestOpsOnThreeNodes(t *testing.T) {
	t.Parallel()
	for scheme, enabled := range map[string]string{"redis+sentinel://": "no", "redis+cluster://": "yes"} {
		t.Run(scheme[6:len(scheme)-3], func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, "--cluster-enabled", enabled)
			leader := c.leader()
			follower := leader.next()
			for _, n := range c.nodes {
				addOnCall(t, n.server)
			}
			o := operatorAt(t, scheme+"oncall:a-long-password@"+follower.addr+","+leader.addr+","+follower.next().addr)
			shop := newShop(t, leader.addr, httpidem.Hold)
			resolveBothWays(o, shop, "unknown")

			const key = "httpidem:other"
			leader.ask("IDEM", key, "BEGIN", "f", "o", "600000")
			waitFor(t, func() bool { return follower.ask("DBSIZE") == leader.ask("DBSIZE") }, "the follower lacks keys")
			operatorAt(t, follower.addr).want(1, "all nodes with "+scheme, "resolve", key, "--happened", "--owner-is-dead", "--yes")
			follower.lead()
			leader.kill()
			o.want(0, "Resolved", "resolve", key, "--happened", "--result", "paid", "--owner-is-dead", "--yes")
			if got := c.ask("IDEM", key, "BEGIN", "f", "o2", "600000"); !strings.Contains(got, "paid") {
				t.Errorf("a repeat gets %s", got)
			}
		})
	}
}

func TestOpsConnects(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "ops") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "hapax.sock")
	s := startTLS(t, "--unixsocket", socket)
	admin := dial(t, s.server)
	admin.do("IDEM", "order:1", "BEGIN", "f", "o", "600000")
	admin.want("+OK", "CONFIG SET requirepass s3cret")
	want := func(code int, text string, o operator, args ...string) {
		t.Helper()
		if out := o.want(code, text, append([]string{"list"}, args...)...); strings.Contains(out, "s3cret") {
			t.Errorf("the password is printed:\n%s", out)
		}
	}
	const password = "HAPAX_STORE_PASSWORD=s3cret"
	secure, ca := "rediss://:s3cret@127.0.0.1:"+s.tlsPort, "?ca="+s.path("ca.crt")
	want(0, "order:1", operatorAt(t, secure+ca+"&cert="+s.path("client.crt")+"&key="+s.path("client.key")))
	want(1, "client certificate", operatorAt(t, secure+ca))
	want(1, "?ca=FILE", operatorAt(t, secure))
	want(1, "rediss", operatorAt(t, "redis://:s3cret@127.0.0.1:"+s.tlsPort))
	want(0, "order:1", operatorAt(t, "unix://"+socket, password))
	want(0, "order:1", operatorAt(t, "no URL://", password), "--dir", dir)
	want(0, "order:1", operatorAt(t, "no URL://", password), "--store", s.addr)
	want(0, "No open", operatorAt(t, "redis://"+s.addr+"/1", password))
	want(1, "No server or gateway listens", operator{t: t}, "--dir", t.TempDir())
	want(1, "needs a password", operatorAt(t, s.addr))
	want(1, "WRONGPASS", operatorAt(t, "redis://:s3cret2@"+s.addr))
	want(2, "://***@", operatorAt(t, s.addr), "redis://:s3cret@"+s.addr)
	want(0, "--store URL", operatorAt(t, "redis://:s3cret@"+s.addr), "--help")

	cmd := operator{t: t, env: []string{password}}.command("list")
	if err := os.Symlink(dir, filepath.Join(cmd.Dir, "data")); err != nil {
		t.Fatal(err)
	}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "Using the store at data/hapax.sock") {
		t.Errorf("without a store: %v: %s", err, out)
	}
}

func TestOpsNamesTheRuleThatIsMissing(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), "--idem-protect", "yes")
	admin := dial(t, s)
	admin.do("IDEM", "k", "BEGIN", "f", "o", "600000")
	admin.want("+OK", "ACL SETUSER ann on >pw ~k +idem +dedup")
	o := operatorAt(t, "redis://ann:pw@"+s.addr)
	again := []string{"resolve", "k", "--did-not-happen", "--owner-is-dead", "--yes"}
	o.want(0, "running (strict mode has no lease", "show", "k")
	o.want(1, "%R~*", "list")
	admin.want("+OK", "ACL SETUSER ann %R~*")
	o.want(0, "running  strict", "list")
	o.want(0, `"state": "pending"`, "list", "--json")
	o.want(1, "+@transaction", again...)
	admin.want("+OK", "ACL SETUSER ann +get +@transaction")
	o.want(1, "'delex' command", again...)
	admin.want("+OK", "ACL SETUSER ann +delex")
	o.want(1, "needs the rules: +delex skip-idem-protect", again...)
	admin.want("1", "EXISTS k")
	admin.want("+OK", "ACL SETUSER ann skip-idem-protect")
	o.want(0, "Resolved", again...)
	admin.want("0", "EXISTS k")
}

func TestOpsFindsKeysPerRouteAndWithAPrefix(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir())
	o, shop := operatorAt(t, s.addr), newShop(t, s.addr, httpidem.Hold)
	shop.config.PerRoute, shop.config.KeyPrefix = true, "shop:"
	shop.config.Route = func(r *http.Request) string { return r.URL.Path }
	shop.wantAnswer("k", "200 ran")
	o.want(3, "--prefix, --method and --route: if the service has its own prefix", ofCustomer("show", "k")...)
	var got shown
	if o.json(&got, ofCustomer("show", "k", "--prefix", "shop:", "--method", "post", "--route", "/payments")...); got.Response.Body != "ran" {
		t.Errorf("got %+v", got)
	}
	shop.config = httpidem.Config{SharedScope: true}
	shop.wantAnswer("k", "200 ran")
	o.want(0, "| ran", "show", "--shared", "--idempotency-key", "k")
}

func TestOpsRefuses(t *testing.T) {
	t.Parallel()
	s := startPaced(t, t.TempDir())
	o, w := operatorAt(t, s.addr), dial(t, s)
	w.do("IDEM", "young", "BEGIN", "f", "o", "600000")
	w.do("DEDUP", "alive", "CLAIM", "600000", "HOLD")
	w.do("DEDUP", "k", "CLAIM", "1", "HOLD")
	w.do("SET", "string", "x")
	before := w.do("MGET", "young", "alive", "k")
	o.want(4, "--owner-is-dead", "resolve", "young", "--did-not-happen", "--yes")
	o.want(4, "its lease runs", "resolve", "alive", "--did-not-happen", "--owner-is-dead", "--yes")
	o.want(4, "has changed", "resolve", "k", "--did-not-happen", "--if-version", "0", "--yes")
	o.want(3, "no record has the key", "resolve", "none", "--did-not-happen", "--yes")
	o.want(3, "the whole key with its prefix", "show", "none")
	o.want(3, "with --scope authorization", "show", "--caller", "alice", "--idempotency-key", "none")
	o.want(4, "only an operation that is done", "reopen", "k", "--yes")
	o.want(4, "its lease runs", "resolve-many", "--match", "*", "--state", "running", "--did-not-happen", "--yes")
	o.want(3, "no operation is selected", "resolve-many", "--route", "/none", "--did-not-happen", "--yes")
	o.open("alive")
	o.want(0, "1 of 1: The claim will be released", "resolve-many", "--match", "*", "--did-not-happen", "--dry-run", "--yes")
	o.want(3, "something else", "show", "string")
	for text, args := range map[string]string{
		"say --yes":             "resolve k --did-not-happen",
		"either":                "resolve k --yes --happened=false",
		"has no response":       "resolve k --yes --did-not-happen --status 200",
		"needs --status":        "resolve k --yes --happened --body x",
		"not that of an HTTP":   "resolve k --yes --happened --status 200",
		"no such file":          "resolve k --yes --happened --result-file none",
		"must not be empty":     "resolve k --yes --happened --if-version=",
		"twice":                 "show k --caller c",
		"name the operation":    "show --idempotency-key k",
		"ops list --label":      "show --idempotency-key k",
		"select the operation":  "resolve-many --did-not-happen --yes",
		"--label must not be":   "resolve-many --label= --did-not-happen --yes",
		"no terminal to ask":    "resolve-many --match * --did-not-happen",
		"leave out --route":     "resolve-many --file - --route /a",
		"no line has the names": "resolve-many --file - --yes",
		"with a zone":           "list --since 2027-01-15T08:00",
		"unknown command":       "lsit",
		"must not be neg":       "list --older -1s",
	} {
		o.want(2, text, strings.Fields(args)...)
	}
	if after := w.do("MGET", "young", "alive", "k"); after != before {
		t.Errorf("records have changed: %s, before: %s", after, before)
	}
	var seen shown
	o.json(&seen, "show", "k")
	cmd := o.command("resolve", "k", "--happened", "--result-file", "-", "--if-version", seen.Version, "--yes")
	cmd.Stdin = strings.NewReader("from a pipe")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	o.want(0, "| from a pipe", "show", "k")
	request := "httpidem:{" + strings.Repeat("0", 64) + "}"
	w.do("IDEM", request, "BEGIN", "f", "o", "600000")
	o.want(2, "Give --status", "resolve", request, "--happened", "--owner-is-dead", "--yes")
}

func TestOpsResolvesAFileInPart(t *testing.T) {
	t.Parallel()
	s := startPaced(t, t.TempDir())
	o, w, file := operatorAt(t, s.addr), dial(t, s), filepath.Join(t.TempDir(), "decisions.csv")
	w.do("DEDUP", "soon", "CLAIM", "1", "HOLD", "RETAIN", "86400000")
	w.do("DEDUP", "late", "CLAIM", "1", "HOLD", "RETAIN", "2592000000")
	w.do("SET", "late\xffreconciler", `{"at_ms":1798000000000,"fence":`+o.open()[1].Fence+`,"said":"unsure","detail":"404\u001b[2J\nState: done"}`)
	o.want(0, "it does not know.\n  | 404\\x1b[2J\\nState: done\n", "show", "late")
	o.want(0, "forgets 1 stuck operation within 5 days. A retry then runs the operation again.\nResolve soon before", "list")
	if err := os.WriteFile(file, []byte("key,outcome\nsoon,happened\nnone,happened\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := o.want(6, "Resolved 1 of 2 operations.", "resolve-many", "--file", file, "--yes"); !strings.Contains(out, "Not resolved: line 3, none: there is no such") {
		t.Errorf("the failure is not named:\n%s", out)
	}
	if out := o.want(0, "late", "list"); strings.Contains(out, "Warning") {
		t.Errorf("it warns 30 days before:\n%s", out)
	}
}

func TestOpsKeepsUsersTextAwayFromTheTerminal(t *testing.T) {
	t.Parallel()
	s := startPaced(t, t.TempDir())
	o := operatorAt(t, s.addr)
	const text = "\x1b]0;x\a\u009b2J\u202e\r\nState: done"
	rdb := redis.NewClient(&redis.Options{Addr: s.addr})
	defer rdb.Close()
	if _, err := client.New(rdb).DedupClaimWith(context.Background(), "\x00\xff"+text, time.Millisecond, client.ClaimOptions{Label: "\x9b" + text}); err != nil {
		t.Fatal(err)
	}
	found := o.open()[0]
	if found.Label != "\ufffd"+text {
		t.Errorf("the label is %q", found.Label)
	}
	o.want(0, `\x9b\x1b]0;x\a\u009b2J\u202e\r\nState: done`, "list")
	o.want(0, `\u009b2J\u202e`, "list", "--json")
	o.want(0, "Resolved", "resolve", found.Key, "--happened", "--result", text, "--yes")
	o.want(0, "\\r\n  | State: done", "show", found.Key)
	o.want(0, `"result": "\u001b`, "show", found.Key, "--json")
	o.want(3, `\x1b`, "show", text)
	o.want(2, `\x1b`, "show", "--"+text)
}
