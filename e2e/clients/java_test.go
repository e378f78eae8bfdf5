package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Jedis, Lettuce, Redisson and Spring Data Redis count at their defaults.

// quickJVM turns off the optimizing compiler, which costs a short program more processor time than it saves.
const quickJVM = "-XX:TieredStopAtLevel=1"

// javaClassPath compiles java/Failover.java, and returns the class path that runs it.
var javaClassPath = sync.OnceValues(func() (string, error) {
	classes, list := filepath.Join(harness.WorkDir, "classes"), filepath.Join(harness.WorkDir, "classpath")
	maven := exec.Command("mvn", "-q", "-B", "-f", "java/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+list)
	maven.Env = append(os.Environ(), "MAVEN_OPTS="+quickJVM+" "+os.Getenv("MAVEN_OPTS"))
	out, err := maven.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("mvn: %w\n%s", err, out)
	}
	jars, err := os.ReadFile(list)
	if err != nil {
		return "", err
	}
	out, err = exec.Command("javac", "-J"+quickJVM, "-proc:none", "-cp", string(jars), "-d", classes, "java/Failover.java").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return classes + string(os.PathListSeparator) + string(jars), nil
})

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
	classPath, err := javaClassPath()
	if err != nil {
		t.Fatal(err)
	}
	f := &followers{t: t, longestMilli: map[string]int64{}, excused: javaExcuses(kind)}
	t.Cleanup(f.end)
	f.planned("the start", func() {
		f.program(".", testserver.Need(t, "java"), append([]string{quickJVM, "-XX:+UseSerialGC", "-cp", classPath, "Failover", kind}, ports...))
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
	f := startJava(t, "slots", clientPorts(g.All[0])...)
	f.planned("a join and a move of one half", func() {
		g.Add(3)
		g.Spread()
	})
	second := g.All[1]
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
