package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// newLeaderPortCluster starts a cluster whose nodes each have a port of their own for each of these flags.
func newLeaderPortCluster(t *testing.T, portFlags []string, args ...string) *cluster {
	t.Helper()
	places := loopback(t)
	for i := range places {
		for _, flag := range portFlags {
			places[i].args = append(places[i].args, flag, testserver.FreePort(t))
		}
	}
	return newClusterAt(t, places, args...)
}

var leaderPort = []string{"--leader-port"}

// portOf returns the value of one of the node's own flags.
func (n *clusterNode) portOf(flag string) string { return n.args[slices.Index(n.args, flag)+1] }

// toLeader connects to the node's leader-port.
func (n *clusterNode) toLeader() *wire {
	n.c.t.Helper()
	return dial(n.c.t, &server{addr: "127.0.0.1:" + n.portOf("--leader-port")})
}

func wantText(t *testing.T, what, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("%s lacks %q: %s", what, part, got)
		}
	}
}

// awaitBlocked waits until so many clients of the leader wait in a command.
func awaitBlocked(w *wire, clients int64) {
	w.t.Helper()
	waitFor(w.t, func() bool { return w.infoInt("blocked_clients") == clients }, "the number of waiting clients stays wrong")
}

// A client of leader-port notices no difference to a client of the leader, however its bytes get there.
func TestLeaderPortServes(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"plain nodes":              {"--cluster-secret", "of this test"},
		"TLS between nodes":        {"--tls-cluster", "yes"},
		"goroutine per connection": {"--io-backend", "goroutine"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			certs := newCertificates(t)
			c := newLeaderPortCluster(t, []string{"--leader-port", "--tls-leader-port"},
				slices.Concat(args, certs.flags()[2:], []string{"--audit-file", "audit.jsonl"})...)
			leader := c.leader()
			for _, n := range []*clusterNode{leader, leader.next()} {
				for _, connect := range []func() *wire{n.toLeader, func() *wire { return n.toLeaderWithTLS(certs, "client") }} {
					showsTheRealClient(t, connect, leader)
					waitsAndListens(connect)
					answersAfterHalfClose(t, connect(), 1<<20)
				}
				for _, save := range []string{"SAVE", "BGSAVE"} {
					if got := askOn(n.toLeader().Conn, save); !strings.Contains(got, "No snapshot was taken") {
						t.Errorf("%s gets %s, and its client would copy an old file", save, got)
					}
				}
				if got := askOn(n.toLeaderWithTLS(certs, "").Conn, "PING"); got != "" {
					t.Errorf("a client without a certificate gets %s", got)
				}
			}
			answersAfterHalfClose(t, leader.next().toLeader(), 40<<20)
			keepsClientsApart(t, leader.next())
		})
	}
}

// toLeaderWithTLS connects to the node's tls-leader-port, with the certificate of this name or with none.
func (n *clusterNode) toLeaderWithTLS(certs *tlsServer, name string) *wire {
	t := n.c.t
	t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(read(t, certs.path("ca.crt")))
	if name != "" {
		pair, err := tls.LoadX509KeyPair(certs.path(name+".crt"), certs.path(name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	conn := tls.Client(dial(t, &server{addr: "127.0.0.1:" + n.portOf("--tls-leader-port")}).Conn, config)
	return &wire{t, conn, bufio.NewReader(conn)}
}

func showsTheRealClient(t *testing.T, connect func() *wire, leader *clusterNode) {
	t.Helper()
	w, operator := connect(), dial(t, leader.server)
	addr := w.LocalAddr().String()
	operator.want("+OK", "ACL SETUSER payments on >secret ~order:* +idem +ping")
	wantText(t, "a wrong login", w.do("AUTH", "payments", "guess"), "WRONGPASS")
	w.want("+OK", "AUTH payments secret")
	wantText(t, "IDEM", w.do("IDEM", "order:"+addr, "BEGIN", "digest", "owner", "60000"), "acquired")
	wantText(t, "a forbidden command", w.do("GET", "order:1"), "NOPERM")
	ends := "addr=" + addr + " laddr=" + w.RemoteAddr().String() + " "
	operator.send(encode("CLIENT", "LIST"))
	wantText(t, "CLIENT LIST", string(operator.reply().Text), ends)
	wantText(t, "ACL LOG", operator.do("ACL", "LOG", "1"), ends)
	waitFor(t, func() bool { return bytes.Contains(read(t, leader.auditFile()), []byte(`:"`+addr+`"`)) }, "the audit file lacks the client")
	// A connection to another port can come from the same address.
	operator.want("1", "CLIENT KILL ADDR "+addr+" LADDR "+w.RemoteAddr().String())
	w.closed()
}

func waitsAndListens(connect func() *wire) {
	subscriber, worker, gone, w := connect(), connect(), connect(), connect()
	subscriber.want(`["subscribe" "news" 1]`, "SUBSCRIBE news")
	gone.send(encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	gone.Close()
	awaitBlocked(w, 0)
	worker.send(encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	w.want("1", "RPUSH jobs first")
	w.want("1", "PUBLISH news text")
	wantText(w.t, "BLPOP", worker.reply().String(), `["jobs" "first"]`)
	wantText(w.t, "the subscriber", subscriber.reply().String(), `["message" "news" "text"]`)
	subscriber.want(`["unsubscribe" "news" 0]`, "UNSUBSCRIBE")
}

// answersAfterHalfClose sends a pipeline of this size, and ends its input. It gets every reply.
func answersAfterHalfClose(t *testing.T, w *wire, sizeBytes int) {
	t.Helper()
	var requests, want []byte
	for i := 0; len(requests) < sizeBytes; i++ {
		request := encode("ECHO", strings.Repeat(string(rune('a'+i%26)), 1+i*i%20000))
		requests, want = append(requests, request...), append(want, request[len("*2\r\n$4\r\nECHO\r\n"):]...)
	}
	go func() { // an error shows in the replies
		w.Write(append(requests, encode("SET", "last", "1")...))
		w.Conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	if got := w.closed(); got != string(want)+"+OK\r\n" {
		t.Errorf("the replies differ: %d bytes, want %d", len(got), len(want)+5)
	}
}

// keepsClientsApart lets more clients talk at once than one system call serves. Some requests overfill a socket.
func keepsClientsApart(t *testing.T, n *clusterNode) {
	var all sync.WaitGroup
	for client := range 50 {
		w := n.toLeader()
		w.SetDeadline(time.Now().Add(wireTimeout))
		all.Go(func() {
			for i := range 20 {
				text := fmt.Sprintf("request %d of client %d;", i, client)
				if client%25 == 0 && i == 10 {
					text = strings.Repeat(text, 250_000)
				}
				w.Write(encode("ECHO", text)) // an error shows in the reply
				if got, err := transcript.ReadReply(w.r); err != nil || string(got.Text) != text {
					t.Errorf("%.40s gets %.40s, %v", text, got.Text, err)
					return
				}
			}
		})
	}
	all.Wait()
}

// Whatever ends a leader, the connections through other nodes close without an error reply. The first new
// connection waits for the next leader.
func TestLeaderPortFollowsTheLeader(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*clusterNode){
		"SIGKILL":  func(n *clusterNode) { n.kill() },
		"SIGSTOP":  func(n *clusterNode) { n.signal(syscall.SIGSTOP) },
		"SIGTERM":  func(n *clusterNode) { n.signal(syscall.SIGTERM) },
		"FAILOVER": func(n *clusterNode) { n.ask("FAILOVER") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader := newLeaderPortCluster(t, leaderPort).leader()
			through := leader.next()
			idle, worker, subscriber := through.toLeader(), through.toLeader(), through.toLeader()
			clients := []*wire{idle, worker, subscriber}
			if name == "FAILOVER" {
				own := leader.toLeader()
				own.want("+PONG", "PING")
				clients = append(clients, own)
			}
			idle.want("1", "INCR count")
			subscriber.want(`["subscribe" "news" 1]`, "SUBSCRIBE news")
			worker.send(encode("BLPOP", "jobs", "0"))
			awaitBlocked(idle, 1)

			began := time.Now()
			end(leader)
			for i, w := range clients {
				if said := w.closed(); said != "" {
					t.Errorf("client %d gets %q", i, said)
				}
			}
			// If the first election ends in a tie, the client is refused after three timeouts.
			got := through.toLeader().do("INCR", "count")
			if refused := strings.HasPrefix(got, "-LOADING") && time.Since(began) >= 3*time.Second; got != "2" && !refused {
				t.Errorf("INCR on a new connection: %s", got)
			}
			t.Logf("%s: the client writes again after %d ms", name, time.Since(began).Milliseconds())
		})
	}
}

// Package hapax cannot repeat a request whose reply is lost. So at a planned change, IDEM gets a reply that says that
// nothing was done. Other connections close at once, before their pool uses them again.
func TestLeaderPortTellsIdemOfAPlannedChange(t *testing.T) {
	t.Parallel()
	through := newLeaderPortCluster(t, leaderPort).leader().next()
	waiting, payments, mixed, idle, plain := through.toLeader(), through.toLeader(), through.toLeader(), through.toLeader(), through.toLeader()
	for _, w := range []*wire{payments, mixed, idle} {
		w.do("IDEM", "order", "BEGIN", "digest", "owner", "600000")
	}
	waiting.send(encode("IDEM", "order", "AWAIT", "digest", "600000"))
	awaitBlocked(plain, 1)
	plain.send(encode("FAILOVER"))
	plain.closed()
	payments.send(encode("IDEM", "next", "BEGIN", "digest", "owner", "600000"))
	wantText(t, "BEGIN", payments.closed(), "-READONLY")
	wantText(t, "AWAIT", waiting.closed(), "-READONLY")
	mixed.send(encode("SET", "a", "1"))
	if said := mixed.closed() + idle.closed(); said != "" {
		t.Errorf("the former leader answers %q", said)
	}
}

// A client that stays behind a silent node takes no job with it. Without a majority, clients learn why they fail.
func TestLeaderPortWithoutOtherNodes(t *testing.T) {
	t.Parallel()
	leader := newLeaderPortCluster(t, leaderPort).leader()
	w := leader.toLeader()
	leader.next().toLeader().send(encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	leader.next().signal(syscall.SIGSTOP)
	awaitBlocked(w, 0)
	w.want("1", "RPUSH jobs first")
	w.want("1", "LLEN jobs")

	leader.next().next().kill()
	w.closed()
	late := leader.toLeader()
	late.send(encode("SET", "a", "1"))
	wantText(t, "the refusal", late.closed(), "-LOADING leader-port has no leader: no node leads")
}

// maxclients counts on the leader, and on the node that passes clients on.
func TestLeaderPortMaxClients(t *testing.T) {
	t.Parallel()
	leader := newLeaderPortCluster(t, leaderPort).leader()
	through := leader.next()
	for _, n := range []*clusterNode{leader, through} {
		operator := dial(t, n.server)
		waitFor(t, func() bool { return operator.infoInt("connected_clients") == 1 }, "earlier clients stay")
		operator.want("+OK", "CONFIG SET maxclients 2")
		first := through.toLeader()
		first.want("+PONG", "PING")
		wantText(t, "one client too many", through.toLeader().closed(), "-ERR max number of clients reached")
		first.Close()
		waitFor(t, func() bool {
			next := through.toLeader()
			defer next.Close()
			return askOn(next.Conn, "PING") == "+PONG"
		}, "the place of a closed connection stays taken")
		operator.want("+OK", "CONFIG SET maxclients 100")
	}
}

// Without tls-cluster, the bytes of a TLS client cross the network between the nodes encrypted. With it, those of
// all clients do.
func TestLeaderPortKeepsEncryption(t *testing.T) {
	t.Parallel()
	for _, tlsCluster := range []string{"no", "yes"} {
		t.Run("tls-cluster "+tlsCluster, func(t *testing.T) {
			t.Parallel()
			certs, places := newCertificates(t), loopback(t)
			var seen logBuffer
			for i := range places {
				own := testserver.FreePort(t)
				tap(t, places[i].busPort, own, &seen)
				places[i].args = []string{"--cluster-port", own, "--leader-port", testserver.FreePort(t), "--tls-leader-port", testserver.FreePort(t)}
			}
			through := newClusterAt(t, places, append(certs.flags()[2:], "--tls-cluster", tlsCluster)...).leader().next()
			through.toLeader().want(`"of-a-plain-client"`, "ECHO of-a-plain-client")
			through.toLeaderWithTLS(certs, "client").want(`"of-a-TLS-client"`, "ECHO of-a-TLS-client")
			plain, secure := strings.Contains(seen.String(), "of-a-plain-client"), strings.Contains(seen.String(), "of-a-TLS-client")
			if secure || plain != (tlsCluster == "no") {
				t.Errorf("readable between the nodes: a plain client %v, a TLS client %v", plain, secure)
			}
		})
	}
}

// tap passes the connections of one port on to another one, and writes their bytes to seen.
func tap(t *testing.T, port, to string, seen io.Writer) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		io.Copy(to, io.TeeReader(from, seen))
		to.Close()
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial("tcp", "127.0.0.1:"+to); err != nil {
				in.Close()
			} else {
				go pass(in, out)
				go pass(out, in)
			}
		}
	}()
}

// One configuration fits a cluster and a standalone server.
func TestLeaderPortAlone(t *testing.T) {
	t.Parallel()
	port := testserver.FreePort(t)
	s := start(t, t.TempDir(), "--leader-port", port)
	dial(t, &server{addr: "127.0.0.1:" + port}).want("+OK", "SET a 1")
	dial(t, s).want(`"1"`, "GET a")
}
