package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// A client is told the ports that it can use: those for TLS if it uses TLS.
func TestClusterTellsTLSPorts(t *testing.T) {
	t.Parallel()
	program := testserver.Need(t, "redis-cli")
	for slots, requests := range map[string][]string{
		"yes": {"GET k", "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS"},
		"no":  {"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL SENTINELS mymaster", "ROLE", "INFO replication"},
	} {
		certs, places, secure := newCertificates(t), loopback(t), map[string]*tlsServer{}
		for i, p := range places {
			secure[p.clientPort] = &tlsServer{tlsPort: testserver.FreePort(t), certs: certs.certs}
			places[i].args = secure[p.clientPort].flags()
		}
		leader := newClusterAt(t, places, "--cluster-enabled", slots).leader()
		other := leader.next()
		overTLS, plain := secure[other.clientPort].withCert(), []string{"-p", other.clientPort}
		for _, request := range requests {
			for port, way := range map[string][]string{secure[leader.clientPort].tlsPort: overTLS, leader.clientPort: plain} {
				out, _ := exec.Command(program, append(way, strings.Fields(request)...)...).CombinedOutput()
				if !strings.Contains(string(out), port) {
					t.Errorf("%s %s lacks port %s: %s", way, request, port, out)
				}
			}
		}
		if slots == "no" {
			next := listen(t, append(overTLS, "SUBSCRIBE", "+switch-master")...)
			for _, want := range []string{"subscribe", `\+switch-master`, "1"} {
				next(want)
			}
			other.lead()
			next("message")
			next(`\+switch-master`)
			next("mymaster 127.0.0.1 " + secure[leader.clientPort].tlsPort + " 127.0.0.1 " + secure[other.clientPort].tlsPort)
		}
	}
}

// A read adds a record to the shared log only with cluster-reads quorum.
func TestClusterReadsSetting(t *testing.T) {
	t.Parallel()
	w := dial(t, onlyNode(t, t.TempDir()))
	waitFor(t, func() bool { return leads(w.Conn) }, "the node does not lead")
	for mode, want := range map[string]int64{"quorum": 1, "lease": 0} {
		w.want("+OK", "CONFIG SET cluster-reads "+mode)
		before := w.infoInt("master_repl_offset")
		const reads = 500 // far more than the marks, of which there is one each second
		for range reads {
			w.want("nil", "GET missing")
		}
		if got := w.infoInt("master_repl_offset") - before; got/reads != want {
			t.Errorf("%s: %d reads added %d records, want %d for each", mode, reads, got, want)
		}
	}
}

// A node that does not sync could forget what it has told the others.
func TestNodeKeepsSyncing(t *testing.T) {
	t.Parallel()
	s := onlyNode(t, t.TempDir())
	if got := askOn(dial(t, s), "CONFIG", "SET", "appendfsync", "no"); !strings.Contains(got, "needs appendfsync always") {
		t.Errorf("CONFIG SET appendfsync no: %s", got)
	}
}

// Clients of a Redis Cluster cannot select a database.
func TestNodeWarnsOfOtherDatabases(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	alone := start(t, dir)
	w := dial(t, alone)
	w.want("+OK", "SET reached 1")
	w.want("+OK", "SELECT 7")
	w.want("+OK", "MSET a 1 b 2")
	alone.kill()
	s := onlyNode(t, dir, "--cluster-enabled", "yes")
	waitFor(t, func() bool { return strings.Contains(s.log.String(), "clients cannot reach database 7 (keys: 2)") }, "no warning")
	if strings.Contains(s.log.String(), "reach database 0") {
		t.Error("a warning about database 0")
	}
}

// A script keeps the leader from writing marks. The others must not go on showing keys that have expired.
func TestNoReadsWithAnOldMark(t *testing.T) {
	t.Parallel()
	leader := newCluster(t).leader()
	other := leader.next()
	waitFor(t, func() bool { return other.ask("EXISTS", "written") == "1" }, "the node answers no reads")
	script := dial(t, leader.server)
	go askOn(script, "EVAL", "while true do end", "0")
	waitFor(t, func() bool { return strings.HasPrefix(other.ask("EXISTS", "written"), "-MASTERDOWN") }, "the node goes on reading")
	if got := leader.ask("SCRIPT", "KILL"); got != "+OK" {
		t.Fatalf("SCRIPT KILL: %s", got)
	}
	waitFor(t, func() bool { return other.ask("EXISTS", "written") == "1" }, "the node answers no reads again")
}

// onlyNode starts a cluster of one node.
func onlyNode(t *testing.T, dir string, args ...string) *server {
	port, bus := testserver.FreePort(t), testserver.FreePort(t)
	s := launchOn(t, pace.New(t), port, dir, nil, nil, append(args, "--port", port, "--cluster-port", bus, "--cluster-nodes", "127.0.0.1:"+port+"@"+bus))
	s.ready()
	return s
}
