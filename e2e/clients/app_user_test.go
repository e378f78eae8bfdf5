package clients

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestEachClientPaysAsApp connects each Redis client at its defaults, as the shipped user app, in each mode that it
// has. A client claims and accepts the keys hapax:NAME:{a} and hapax:NAME:{b}, which are in different groups.
func TestEachClientPaysAsApp(t *testing.T) {
	t.Parallel()
	all := harness.Modes
	clients := []struct {
		name  string
		modes []string
		pay   payer
	}{
		{"go-redis", all, payWithGoRedis},
		{"rueidis", all, payWithRueidis},
		{"redigo", []string{"standalone"}, payWithRedigo},
		{"redis-cli", []string{"standalone", "cluster"}, payWithCLI},
		{"redis-py", all, payWithPython},
		{"redis.asyncio", all, payWithPython},
		{"ioredis", all, payWithNode},
		{"node-redis", all, payWithNode},
		{"glide", []string{"standalone", "cluster"}, payWithNode},
		{"Jedis", all, payWithJava},
		{"Lettuce", all, payWithJava},
		{"Redisson", all, payWithJava},
		{"Spring", all, payWithJava},
		{"redis-rb", all, payWithRuby},
		{"phpredis", all, payWithPHP},
		{"Predis", all, payWithPHP},
	}
	for _, mode := range all {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			node, admins := harness.StartForApp(t, mode)
			for _, c := range clients {
				if !slices.Contains(c.modes, mode) {
					continue
				}
				t.Run(c.name, func(t *testing.T) {
					defer wantNothingDenied(t, admins, probes[c.name])
					p := payment{t, c.name, mode, node, []string{"hapax:" + c.name + ":{a}", "hapax:" + c.name + ":{b}"}}
					c.pay(p)
					for _, key := range p.keys {
						accepted := func(w *harness.Wire) bool { return strings.Contains(w.Do("DEDUP", key, "INFO"), `"accepted"`) }
						if !slices.ContainsFunc(admins, accepted) {
							t.Errorf("%s is not accepted", key)
						}
					}
				})
			}
		})
	}
}

// probes are the commands with which a client looks for features that a payment does not need.
var probes = map[string][]string{"Redisson": {"eval", "pubsub|numpat", "pubsub|shardnumsub"}}

var deniedObject = regexp.MustCompile(`"object" "([^"]*)"`)

// wantNothingDenied also finds a client that goes on after a refusal, but could then miss a failover.
func wantNothingDenied(t *testing.T, admins []*harness.Wire, except []string) {
	for _, w := range admins {
		for _, denied := range deniedObject.FindAllStringSubmatch(w.Do("ACL", "LOG"), -1) {
			if !slices.Contains(except, denied[1]) {
				t.Errorf("%s is denied", denied[1])
			}
		}
		w.Do("ACL", "LOG", "RESET")
	}
}

// payment is what one client must do.
type payment struct {
	t            *testing.T
	client, mode string
	node         *harness.Server
	keys         []string
}

type payer func(payment)

var anyToken = regexp.MustCompile(`[0-9a-f]{32}`)

// with pays through a function that sends DEDUP.
func (p payment) with(dedup func(key string, words ...string) (reply any, err error)) {
	for _, key := range p.keys {
		claim, err := dedup(key, "CLAIM", "60000", "HOLD")
		harness.WantEqual(p.t, nil, err)
		_, err = dedup(key, "ACCEPT", anyToken.FindString(fmt.Sprintf("%s", claim)))
		harness.WantEqual(p.t, nil, err)
	}
}

// run pays through a program, whose arguments are CLIENT MODE PORT KEY...
func (p payment) run(command ...string) {
	harness.OutputOf(p.t, nil, slices.Concat(command, []string{p.client, p.mode, p.node.Port}, p.keys)...)
}

func arguments(key string, words []string) []any {
	all := []any{key}
	for _, word := range words {
		all = append(all, word)
	}
	return all
}

func payWithGoRedis(p payment) {
	options := &redis.UniversalOptions{
		Addrs: []string{p.node.Addr}, IsClusterMode: p.mode == "cluster", ReadTimeout: harness.WireTimeout,
		Username: "app", Password: "secret", SentinelUsername: "app", SentinelPassword: "secret",
	}
	if p.mode == "sentinel" {
		options.MasterName = "mymaster"
	}
	rdb := redis.NewUniversalClient(options)
	defer rdb.Close()
	p.with(func(key string, words ...string) (any, error) {
		return rdb.Do(p.t.Context(), append([]any{"dedup"}, arguments(key, words)...)...).Result()
	})
}

func payWithRueidis(p payment) {
	options := rueidis.ClientOption{InitAddress: []string{p.node.Addr}, Username: "app", Password: "secret"}
	options.DisableCache = true // as acl.md says, because app may not send CLIENT TRACKING
	options.Dialer.Timeout = harness.WireTimeout
	if p.mode == "sentinel" {
		options.Sentinel = rueidis.SentinelOption{MasterSet: "mymaster", Username: "app", Password: "secret", Dialer: options.Dialer}
	}
	r, err := rueidis.NewClient(options)
	harness.WantEqual(p.t, nil, err)
	defer r.Close()
	p.with(func(key string, words ...string) (any, error) {
		return r.Do(p.t.Context(), r.B().Arbitrary("DEDUP").Keys(key).Args(words...).Build()).ToAny()
	})
}

func payWithRedigo(p payment) {
	c, err := redigo.Dial("tcp", p.node.Addr, redigo.DialUsername("app"), redigo.DialPassword("secret"))
	harness.WantEqual(p.t, nil, err)
	defer c.Close()
	p.with(func(key string, words ...string) (any, error) { return c.Do("DEDUP", arguments(key, words)...) })
}

func payWithCLI(p payment) {
	cli := []string{testserver.Need(p.t, "redis-cli"), "-c", "-e", "-u", "redis://app:secret@" + p.node.Addr, "DEDUP"}
	p.with(func(key string, words ...string) (any, error) {
		return harness.OutputOf(p.t, nil, slices.Concat(cli, []string{key}, words)...), nil
	})
}

func payWithPython(p payment) { p.run(harness.VenvPython(p.t), "-B", "python/pay_as_app.py") }

func payWithNode(p payment) {
	p.run("env", "NODE_PATH="+harness.NodeModules(p.t), "node", "node/pay_as_app.js")
}

func payWithJava(p payment) {
	testserver.Need(p.t, "mvn")
	classPath, err := harness.JavaClassPath()
	harness.WantEqual(p.t, nil, err)
	p.run(testserver.Need(p.t, "java"), harness.QuickJVM, "-XX:+UseSerialGC", "-cp", classPath, "PayAsApp")
}

func payWithRuby(p payment) { p.run(testserver.Need(p.t, "ruby"), "ruby/pay_as_app.rb") }

func payWithPHP(p payment) {
	fromThePage := harness.GuideBlock(p.t, "without-a-library.md", "php", 0)
	p.run("env", "SET_COMMAND_HANDLER="+fromThePage, testserver.Need(p.t, "php"), "php/pay_as_app.php")
}
