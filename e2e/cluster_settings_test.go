package e2e

import (
	"os/exec"
	"strings"
	"testing"
)

// A client is told the ports that it can use: those for TLS if it uses TLS.
func TestClusterTellsTLSPorts(t *testing.T) {
	t.Parallel()
	program := need(t, "redis-cli", requireOracle)
	for slots, requests := range map[string][]string{
		"yes": {"GET k", "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS"},
		"no":  {"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "SENTINEL SENTINELS mymaster", "ROLE", "INFO replication"},
	} {
		certs, places, secure := newCertificates(t), loopback(t), map[string]*tlsServer{}
		for i, p := range places {
			secure[p.clientPort] = &tlsServer{tlsPort: lastingPort(t), certs: certs.certs}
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
			waitFor(t, func() bool { return other.ask("CLUSTER", "FAILOVER") == "+OK" }, "no failover")
			next("message")
			next(`\+switch-master`)
			next("mymaster 127.0.0.1 " + secure[leader.clientPort].tlsPort + " 127.0.0.1 " + secure[other.clientPort].tlsPort)
		}
	}
}

// A read adds a record to the shared log only with cluster-reads quorum.
func TestClusterReadsSetting(t *testing.T) {
	t.Parallel()
	w := dial(t, onlyNode(t))
	waitFor(t, func() bool { return leads(w.Conn) }, "the node does not lead")
	for mode, want := range map[string]int64{"quorum": 1, "lease": 0} {
		w.want("+OK", "CONFIG SET cluster-reads "+mode)
		before := w.infoInt("master_repl_offset")
		w.want("nil", "GET missing")
		if got := w.infoInt("master_repl_offset") - before; got != want {
			t.Errorf("%s: a read added %d records, want %d", mode, got, want)
		}
	}
}

// A node that does not sync could forget what it has told the others.
func TestNodeKeepsSyncing(t *testing.T) {
	t.Parallel()
	s := onlyNode(t)
	if got := askOn(dial(t, s), "CONFIG", "SET", "appendfsync", "no"); !strings.Contains(got, "needs appendfsync always") {
		t.Errorf("CONFIG SET appendfsync no: %s", got)
	}
}

// onlyNode starts a cluster of one node.
func onlyNode(t *testing.T) *server {
	port, bus := lastingPort(t), lastingPort(t)
	s := launchAt(t, port, t.TempDir(), nil, nil, []string{"--port", port, "--cluster-port", bus, "--cluster-nodes", "127.0.0.1:" + port + "@" + bus})
	s.ready()
	return s
}
