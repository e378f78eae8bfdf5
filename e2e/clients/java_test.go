package clients

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Jedis, Lettuce, Redisson and Spring Data Redis count at their defaults.

// javaExcuses matches the errors that are no fault of the server.
func javaExcuses(kind string) *regexp.Regexp {
	excuses := []string{`Timeout|timed out|deadline exceeded|slaves were synced`} // a slow machine can exceed the default timeouts
	if kind != "standalone" {
		// Redisson polls for changes. Its retries can run out first, and it then closes connections that calls still use.
		excuses = append(excuses, `Redis(Readonly|NodeNotFound|Wait)Exception|RedisClient is shutdown`)
	}
	if kind == "sentinel" {
		// A former leader answers READONLY and closes the connection. Jedis retries no request in this mode, and it puts
		// that connection back into its pool, where the next request finds it closed.
		excuses = append(excuses, `JedisDataException: READONLY|JedisConnectionException`)
	}
	return regexp.MustCompile(strings.Join(excuses, "|"))
}

// startJava returns when all clients count.
func startJava(t *testing.T, kind string, ports ...string) *followers {
	t.Helper()
	testserver.Need(t, "mvn")
	classPath, err := harness.JavaClassPath()
	if err != nil {
		t.Fatal(err)
	}
	f := &followers{t: t, longestMilli: map[string]int64{}, excused: javaExcuses(kind)}
	t.Cleanup(f.end)
	f.planned("the start", func() {
		f.program(".", testserver.Need(t, "java"), append([]string{harness.QuickJVM, "-XX:+UseSerialGC", "-cp", classPath, "Failover", kind}, ports...))
	})
	return f
}

func clientPorts(c *harness.Cluster) (ports []string) {
	for _, n := range c.Nodes {
		ports = append(ports, n.ClientPort)
	}
	return ports
}

func TestJavaClientsOfAStandaloneServer(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir())
	startJava(t, "standalone", s.Port).check(func(key string) string { return harness.Dial(t, s).Do("GET", key) })
}

func TestJavaClientsOfSentinel(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	f := startJava(t, "sentinel", clientPorts(c)...)
	f.planned("a failover", c.Leader().Next().Lead)
	c.Leader().Kill()
	f.awaitMore()
	f.report("SIGKILL")
	f.check(func(key string) string { return c.Ask("GET", key) })
}

func TestJavaClientsOfACluster(t *testing.T) {
	t.Parallel()
	g := harness.NewGroups(t, []int{1})
	g.All[0].Want("+OK", "SET", "early", "1")
	second := g.Expect(3)
	f := startJava(t, "slots", clientPorts(g.All[0])...)
	f.planned("a join and a move of one half", func() {
		g.Join(second)
		g.Spread()
	})
	f.planned("a move of the other half", func() { g.Move(0, 16383, second) })
	f.planned("a failover", second.Leader().Next().Lead)
	get := func(key string) string { return second.Ask("GET", key) }
	f.check(get)

	f.givenUp = []string{"Lettuce", "Spring"} // at their defaults they keep waiting for a dead node, also with Redis
	second.Leader().Kill()
	f.awaitMore()
	f.report("SIGKILL")
	f.check(get)
}
