//go:build integration && linux && amd64

package architectures

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// asker sends a command, and returns the reply.
type asker func(args ...string) string

// samples write a key of each type, and read it. KEY stands for its name.
var samples = []struct{ write, read string }{
	{"SET KEY value PXAT 4102444800000", "PEXPIRETIME KEY"},
	{"SETRANGE KEY 200000 end", "BITCOUNT KEY"},
	{"INCRBYFLOAT KEY 0.1", "GET KEY"},
	{"HSET KEY f v", "HGETALL KEY"},
	{"RPUSH KEY a b c", "LRANGE KEY 0 -1"},
	{"SADD KEY 1 2 three", "SMISMEMBER KEY 1 three four"},
	{"ZADD KEY 0.1 a -inf b 1e300 c", "ZRANGE KEY 0 -1 WITHSCORES"},
	{"GEOADD KEY 13.361389 38.115556 a 15.087269 37.502669 b", "GEODIST KEY a b"},
	{"PFADD KEY a b c", "PFCOUNT KEY"},
	{"XADD KEY 1-1 f v", "XRANGE KEY - +"},
	{"IDEM KEY BEGIN fingerprint owner 3600000", "IDEM KEY BEGIN another retry 3600000"},
}

// store writes the samples and a completed operation under a prefix. It returns a check that they are there.
func store(t *testing.T, ask asker, prefix string) (isIn func(asker)) {
	t.Helper()
	command := func(text string, i int) []string {
		return strings.Fields(strings.ReplaceAll(text, "KEY", fmt.Sprint(prefix, i)))
	}
	var want []string
	for i, s := range samples {
		if reply := ask(command(s.write, i)...); reply == "" || strings.HasPrefix(reply, "-") {
			t.Fatalf("%s: %q", s.write, reply)
		}
		want = append(want, ask(command(s.read, i)...))
	}
	result := "charged for " + prefix
	ask("IDEM", prefix, "BEGIN", "fingerprint", "owner", "3600000")
	harness.WantEqual(t, "1", ask("IDEM", prefix, "COMPLETE", "fingerprint", "owner", result))
	return func(ask asker) {
		t.Helper()
		for i, s := range samples {
			harness.WantEqual(t, want[i], ask(command(s.read, i)...))
		}
		harness.WantText(t, "a retry", ask("IDEM", prefix, "BEGIN", "fingerprint", "retry", "3600000"), "completed", result)
	}
}

func TestAStoreAndItsBackupOpen(t *testing.T) {
	t.Parallel()
	inBothDirections(t, func(t *testing.T, writer, reader program) {
		dir, backup, restored := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "data")
		server := writer.serve(t, dir, "--results-on-disk-after", "0")
		w := harness.Dial(t, server.Server)
		earlyIsIn := store(t, w.Do, "snapshot")
		harness.WaitFor(t, func() bool { return w.InfoInt("results_on_disk") > 0 }, "the result stays in memory")
		w.Do("BGREWRITEAOF")
		harness.WaitFor(t, func() bool { return w.InfoInt("aof_rewrites") > 0 && w.InfoInt("aof_rewrite_in_progress") == 0 }, "no checkpoint")
		lateIsIn := store(t, w.Do, "log")
		harness.OutputOf(t, nil, writer.with("server", "backup", dir, backup)...)
		server.Kill()

		harness.OutputOf(t, nil, reader.with("server", "restore", backup, "--dir", restored, "--resume")...)
		for _, dir := range []string{dir, restored} {
			harness.OutputOf(t, nil, reader.with("server", "check", dir)...)
			w := harness.Dial(t, reader.serve(t, dir).Server)
			earlyIsIn(w.Do)
			lateIsIn(w.Do)
		}
	})
}

func TestARetryThroughTheOtherGatewayIsReplayed(t *testing.T) {
	t.Parallel()
	const payment = `{"amount": 0.1, "large": [1e19, 9223372036854775808, -1e300], "small": 5e-324, "name": "Zoë"}`
	inBothDirections(t, func(t *testing.T, writer, reader program) {
		dir, service := t.TempDir(), harness.NewCountingService(t)
		start := func(p program) *harness.WebProgram {
			port := testserver.FreePort(t)
			return harness.StartWebProgram(t, dir, port, p.with("gateway", "--listen", "127.0.0.1:"+port, "--upstream", service.URL, "--scope", "shared")...)
		}
		pay := func(gateway *harness.WebProgram, body string) harness.WebAnswer {
			return harness.Exchange(http.MethodPost, gateway.URL()+"/pay", body, http.Header{"Idempotency-Key": {"order-7"}, "Content-Type": {"application/json"}})
		}
		first := start(writer)
		harness.WantEqual(t, "did "+payment, pay(first, payment).Body)
		first.Kill()

		second := start(reader)
		harness.WantEqual(t, "did "+payment, pay(second, payment).Body)
		harness.WantEqual(t, http.StatusUnprocessableEntity, pay(second, strings.Replace(payment, "0.1", "0.2", 1)).Status)
		harness.WantEqual(t, 1, service.RunsOf(payment))
	})
}

// A node of each architecture loses its files, fetches them from a leader of the other, and then leads.
func TestAClusterHasBoth(t *testing.T) {
	t.Parallel()
	places := harness.Loopback(t)
	// The harness names its own server after this command, and the shell drops that word.
	places[0].Run = []string{"sh", "-c", `shift; exec $0 server "$@"`, strings.Join(arm64(t), " ")}
	c := harness.NewClusterOn(t, nil, places, "--results-on-disk-after", "0", "--cluster-node-timeout", "10000")
	emulated, native := c.Nodes[0], c.Nodes[1]
	harness.WantText(t, "INFO", emulated.Ask("INFO", "server"), "arm64")

	var checks []func(asker)
	for i, pair := range [][2]*harness.ClusterNode{{emulated, native}, {native, emulated}} {
		leader, follower := pair[0], pair[1]
		leader.Lead()
		checks = append(checks, store(t, leader.Ask, fmt.Sprint("fetched", i, "-")))
		follower.Wipe()
		follower.Launch()
		follower.AwaitKey("written")
		c.AwaitAll()
		checks = append(checks, store(t, leader.Ask, fmt.Sprint("replicated", i, "-")))
		follower.Lead()
		for _, isIn := range checks {
			isIn(follower.Ask)
		}
	}
}
