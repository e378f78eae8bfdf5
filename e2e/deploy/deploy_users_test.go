package deploy

import (
	"context"
	"errors"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	client "github.com/hapaxkv/hapax"
	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/httpidem"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestShippedUsersHaveNoPassword(t *testing.T) {
	t.Parallel()
	file := harness.SaveFile(t, "users.acl", string(harness.Read(t, harness.ShippedUsers))+"user test on >secret +@all\n")
	s := harness.Launch(t, t.TempDir(), "--aclfile", file)
	s.FirstReply("-NOAUTH")
	w := harness.Dial(t, s)
	w.Want("+OK", "AUTH test secret")
	users := w.Do("ACL", "LIST")
	if strings.Count(users, " #") != 1 || strings.Contains(users, "nopass") {
		t.Errorf("only the user test may have a login: %s", users)
	}
}

func TestShippedUsersOnOneNode(t *testing.T) {
	t.Parallel()
	s := harness.StartPaced(t, t.TempDir(), harness.WithShippedUsers(t)...)
	roles{t, "redis", s}.useAll()
	// StackExchange.Redis cannot connect without ECHO, and several Sentinel clients need ROLE.
	app := harness.Dial(t, s)
	app.Want("+OK", "AUTH app secret")
	app.Want(`"hello"`, "ECHO hello")
	harness.WantText(t, "ROLE", app.Do("ROLE"), "master")
	harness.Dial(t, s).Want("[]", "ACL LOG")
	roles{t, "redis", s}.useSupportsConsole(s)

	for user, commands := range map[string][]string{
		"gateway":  {"GET hapax:a", "DEDUP hapax:a INFO", "IDEM hapax:a INFO", "DEL httpidem:a", "CONFIG GET *", "CLUSTER FAILOVER"},
		"app":      {"GET hapax-inbox:a", "DEDUP other:a INFO", "SET hapax-gateways:a 1", "DEL hapax:a", "SENTINEL FAILOVER mymaster", "CLIENT TRACKING ON BCAST"},
		"operator": {"FLUSHALL"},
		"support":  {"GET session:a", "SET hapax-gateways:a 1", "SET hapax:a 1", "DELEX httpidem:a", "ZREM hapax-inbox:a b", "CONFIG GET *", "ACL LIST", "SHUTDOWN"},
		"monitor":  {"GET hapax:a", "DEDUP SCAN 0", "CONFIG GET *", "CLUSTER FAILOVER"},
	} {
		w := harness.Dial(t, s)
		w.Want("+OK", "AUTH "+user+" secret")
		for _, command := range commands {
			harness.WantText(t, user+": "+command, w.Do(strings.Fields(command)...), "NOPERM")
		}
	}
}

func TestShippedUsersOnThreeNodes(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.WithShippedUsers(t)...)
	r := roles{t, "redis+sentinel", c.Leader().Next().Server}
	r.useAll()
	wantNothingDenied(t, c.Nodes)
	r.useSupportsConsole(c.Nodes[0].Server, c.Nodes[1].Server, c.Nodes[2].Server)
}

func TestShippedUsersOnGroups(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1, 1}, harness.WithShippedUsers(t)...)
	r := roles{t, "redis+cluster", g.Nodes()[0].Server}
	r.tool("operator", "cluster").Want(0, "Moved 8192", "rebalance", "--yes")
	g.AwaitAll()
	r.useAll()
	wantNothingDenied(t, g.Nodes())
	r.useSupportsConsole(g.Nodes()[0].Server, g.Nodes()[1].Server)
}

func wantNothingDenied(t *testing.T, nodes []*harness.ClusterNode) {
	t.Helper()
	for _, n := range nodes {
		harness.Dial(t, n.Server).Want("[]", "ACL LOG")
	}
}

// roles uses each feature of Hapax as the user that is meant for it.
type roles struct {
	t      *testing.T
	scheme string
	node   *harness.Server
}

func (r roles) url(user string) string { return r.scheme + "://" + user + ":secret@" + r.node.Addr }

func (r roles) tool(user, name string) harness.Operator {
	o := harness.OperatorAt(r.t, r.url(user), "SECRET="+harness.WebhookSecret)
	o.Tool = name
	return o
}

func (r roles) useAll() {
	r.useGateway()
	r.useInbox()
	r.useGo()
	r.usePythonAndNode()
	r.useConsole()
	r.tool("monitor", "cluster").Want(0, r.node.Addr, "status")
}

func (r roles) useGateway() {
	t := r.t
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		switch {
		case request.URL.Path == "/reconcile":
			w.Header().Set("Hapax-Outcome", "done")
		case strings.HasPrefix(string(body), "decline"):
			w.Header().Set("Hapax-Outcome", "nothing-done")
		case strings.HasPrefix(string(body), "crash"):
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(service.Close)
	admin, route := "127.0.0.1:"+testserver.FreePort(t), "upstream: '"+service.URL+"', scope: authorization, service: shop, path: "
	g := harness.StartGateway(t, "--store", r.url("gateway"), "--admin", admin, "--config", harness.WriteRoutes(t,
		route+"/hold, status-path: /status", route+"/lease, mode: lease", route+"/strict, mode: strict",
		route+"/reconciled, reconcile: /reconcile, reconcile-after: 10ms"))
	for _, path := range []string{"/hold", "/lease", "/strict", "/reconciled"} {
		for _, key := range []string{"pay", "pay", "decline"} {
			status, _ := harness.Post(g.URL()+path, key+path[1:], "Authorization")
			harness.WantEqual(t, http.StatusOK, status)
		}
		harness.Post(g.URL()+path, "crash"+path[1:], "Authorization")
	}
	harness.WantEqual(t, http.StatusOK, harness.Exchange(http.MethodGet, g.URL()+"/status/payhold", "", http.Header{"Authorization": {"1"}}).Status)
	harness.WaitForPage(t, "http://"+admin+"/readyz", "ready")
	harness.WaitForPage(t, "http://"+admin+"/metrics", "store_memory_used_bytes")

	operator := r.tool("operator", "ops")
	var open []harness.Shown
	harness.WaitFor(t, func() bool {
		operator.JSON(&open, "list", "--label", "crashreconciled")
		return len(open) == 0
	}, "the reconciler is not asked in the background")
	harness.WaitFor(t, func() bool {
		operator.JSON(&open, "list", "--label", "crashhold")
		return len(open) == 1 && open[0].State == "unknown"
	}, "the outcome does not become unknown")
	operator.Want(0, "unknown", "show", open[0].Key)
	operator.Want(0, "", "find", "payhold")
	operator.Want(0, "", "resolve", open[0].Key, "--happened", "--status", "201", "--yes")
	operator.Want(0, "", "erase", open[0].Key, "--yes")
	operator.Want(0, "", "reopen", open[0].Key, "--yes")
}

func (r roles) useInbox() {
	s := harness.NewInboxSceneOn(r.t, r.url("gateway"), "path: /stripe, webhook: stripe, service: hooks, order-by: 'body:type'")
	s.Operator = r.tool("operator", "inbox")
	s.Send("/stripe", "--body", `{"id": "evt_1", "type": "paid"}`)
	s.Send("/stripe", "--body", `{"id": "evt_2", "type": "bug"}`)
	s.Reaches(0, 1, 1)
	s.Fix()
	s.Want(0, "", "retry", "evt_2", "--yes")
	s.Reaches(0, 0, 2)
	s.Want(0, "", "erase", "evt_1", "--yes")
	s.WantAccepted(2)
}

func (r roles) useGo() {
	t := r.t
	options := &redis.UniversalOptions{
		Addrs: []string{r.node.Addr}, IsClusterMode: r.scheme == "redis+cluster", ReadTimeout: harness.WireTimeout,
		Username: "app", Password: "secret", SentinelUsername: "app", SentinelPassword: "secret",
	}
	if r.scheme == "redis+sentinel" {
		options.MasterName = "mymaster"
	}
	rdb := redis.NewUniversalClient(options)
	defer rdb.Close()
	c := client.New(rdb)
	for key, failure := range map[string]error{"pay": nil, "fail": errors.New("no answer")} {
		work := func(context.Context, *client.Operation) (any, error) { return "ran", failure }
		_, err := c.Run(t.Context(), key, work, client.RunOptions{StoreTimeout: harness.WireTimeout})
		if !errors.Is(err, failure) {
			t.Errorf("%s: %v", key, err)
		}
	}

	consumer := &dedup.Consumer{Store: dedup.NewHapax(c, dedup.Options{Prefix: "dedup:"})}
	_, err := consumer.Handle(t.Context(), "message", audit.Record{}, func(context.Context, dedup.Claim) error { return nil })
	harness.WantEqual(t, nil, err)

	middleware, err := httpidem.New(httpidem.Lease(c), httpidem.Config{Scope: func(*http.Request) (string, error) { return "ann", nil }})
	harness.WantEqual(t, nil, err)
	api := httptest.NewServer(middleware(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	defer api.Close()
	status, _ := harness.Post(api.URL, "pay")
	harness.WantEqual(t, http.StatusOK, status)
}

func (r roles) usePythonAndNode() {
	t := r.t
	harness.OutputOf(t, []string{"PYTHONPATH=../clients/python/src"}, harness.VenvPython(t), "-B", "testdata/users.py", r.scheme, r.node.Port)
	command := harness.WithNodeLibrary(t, harness.SaveFile(t, "users.js", string(harness.Read(t, "testdata/users.js"))))
	harness.OutputOf(t, nil, append(command, r.scheme, r.node.Port)...)
}

func (r roles) useConsole() {
	console := harness.StartConsole(r.t, nil, "--store", r.url("operator"))
	cookies, _ := cookiejar.New(nil)
	for _, page := range []string{console.Link, console.Base + "/operations", console.Base + "/inbox"} {
		response, err := (&http.Client{Jar: cookies}).Get(page)
		harness.WantEqual(r.t, nil, err)
		response.Body.Close()
		harness.WantEqual(r.t, http.StatusOK, response.StatusCode)
	}
}

// useSupportsConsole reads what the other roles have left.
func (r roles) useSupportsConsole(nodes ...*harness.Server) {
	console := harness.StartConsole(r.t, nil, "--read-only", "--store", r.url("support"))
	follow := func(page, path string, texts ...string) {
		link := regexp.MustCompile(`href="(` + path + `\?[^"]+)"`).FindStringSubmatch(page)[1]
		console.Await(r.t, html.UnescapeString(link), texts...)
	}
	console.Await(r.t, "/", "Up for")
	for _, key := range []string{"payhold", "paylease", "paystrict"} {
		follow(console.Await(r.t, "/operations?since=1w&find="+key, "done · 200", ", as of"), "/operations/show", "200 OK")
	}
	console.Await(r.t, "/operations", " open, as of")
	console.Await(r.t, "/operations?find=evt_2", "/inbox/event", ", as of")
	console.Await(r.t, "/inbox?state=dead", "Delivered")
	follow(console.Await(r.t, "/inbox?state=delivered&type=bug", "evt_2"), "/inbox/event", "Stripe-Signature")
	r.tool("support", "ops").Want(3, "no record shows this caller", "find", "--caller", "nobody")

	// The search also tries its text as the key of a record, which this user may not read.
	guess := regexp.MustCompile(`^"(pay(hold|lease|strict)|evt_2)`)
	for _, node := range nodes {
		for _, denied := range strings.Split(harness.Dial(r.t, node).Do("ACL", "LOG", "1000"), `"object" `)[1:] {
			if !guess.MatchString(denied) {
				r.t.Errorf("support lacks the permission for %s", denied)
			}
		}
	}
}
