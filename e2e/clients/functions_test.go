package clients

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// libraryOf returns a library with one function, which has the name of the library.
func libraryOf(name, result string) string {
	return "#!lua name=" + name + "\nredis.register_function{function_name = '" + name +
		"', flags = {'no-writes'}, callback = function() return " + result + " end}"
}

// go-redis understands all replies. A server without a log keeps libraries in its snapshot.
func TestFunctionsWithGoRedis(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	s := harness.Start(t, dir, "--appendonly", "no")
	c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout})
	defer c.Close()
	harness.WantEqual(t, "seven", c.FunctionLoad(ctx, libraryOf("seven", "7")).Val())
	payload := c.FunctionDump(ctx).Val()
	harness.WantEqual(t, nil, c.FunctionDelete(ctx, "seven").Err())
	harness.WantEqual(t, nil, c.FunctionRestore(ctx, payload).Err())
	harness.WantEqual(t, nil, c.Save(ctx).Err())
	s.Kill()
	for tool, want := range map[string]string{"check": "1 function library", "stat": "1 function library", "dump": `library name="seven"`} {
		code, output := harness.Hapax(t, nil, tool, dir)
		if code != 0 || !strings.Contains(output, want) {
			t.Errorf("%s ends with %d: %s", tool, code, output)
		}
	}

	s = harness.Start(t, dir, "--appendonly", "no")
	for _, protocol := range []int{2, 3} {
		c := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: harness.WireTimeout, Protocol: protocol})
		defer c.Close()
		harness.WantEqual(t, []redis.Engine{{Language: "LUA", LibrariesCount: 1, FunctionsCount: 1}}, c.FunctionStats(ctx).Val().Engines)
		harness.WantEqual(t, []redis.Library{{
			Name: "seven", Engine: "LUA", Code: libraryOf("seven", "7"),
			Functions: []redis.Function{{Name: "seven", Flags: []string{"no-writes"}}},
		}}, c.FunctionList(ctx, redis.FunctionListQuery{WithCode: true}).Val())
		harness.WantEqual(t, int64(7), c.FCallRO(ctx, "seven", nil).Val())
	}
}

// Each node has the libraries that were acknowledged, and no others.
func TestFunctionsInACluster(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	everywhere := func(name, want string) {
		t.Helper()
		for _, n := range c.Nodes {
			harness.WaitFor(t, func() bool { return strings.Contains(n.Ask("FCALL_RO", name, "0"), want) }, "a node has another function "+name)
		}
	}
	former := c.Leader()
	var others []*harness.ClusterNode
	for _, n := range c.Nodes {
		if n != former {
			others = append(others, n)
		}
	}
	former.Ask("FUNCTION", "LOAD", libraryOf("f", "'first'"))
	everywhere("f", "first")
	harness.WantEqual(t, "-READONLY You can't write against a read only replica.", others[0].Ask("FUNCTION", "FLUSH"))

	// A leader that is alone stores a library, which the next leader never gets.
	others[0].Kill()
	others[1].Kill()
	harness.WantEqual(t, false, strings.Contains(former.Ask("FUNCTION", "LOAD", libraryOf("lost", "1")), "lost"))
	former.Signal(syscall.SIGSTOP)
	others[0].Launch()
	others[1].Launch()
	c.Leader().Ask("FUNCTION", "LOAD", "REPLACE", libraryOf("f", "'second'"))
	former.Signal(syscall.SIGCONT)
	everywhere("f", "second")
	everywhere("lost", "Function not found")

	// A node that has lost its disk gets a snapshot.
	former.Kill()
	harness.WantEqual(t, "+OK", c.Leader().Ask("SAVE"))
	harness.WantEqual(t, nil, os.RemoveAll(former.Dir))
	former.Launch()
	everywhere("f", "second")
}
