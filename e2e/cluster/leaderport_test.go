package cluster

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// awaitBlocked waits until so many clients of the leader wait in a command.
func awaitBlocked(w *harness.Wire, clients int64) {
	w.T.Helper()
	harness.WaitFor(w.T, func() bool { return w.InfoInt("blocked_clients") == clients }, "the number of waiting clients stays wrong")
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
			certs := harness.NewCertificates(t)
			c := harness.NewLeaderPortCluster(t, []string{"--leader-port", "--tls-leader-port"},
				slices.Concat(args, certs.Flags()[2:], []string{"--audit-file", "audit.jsonl"})...)
			leader := c.Leader()
			for _, n := range []*harness.ClusterNode{leader, leader.Next()} {
				for _, connect := range []func() *harness.Wire{n.ToLeader, func() *harness.Wire { return n.ToLeaderWithTLS(certs, "client") }} {
					showsTheRealClient(t, connect, leader)
					waitsAndListens(connect)
					answersAfterHalfClose(t, connect(), 1<<20)
				}
				for _, save := range []string{"SAVE", "BGSAVE"} {
					if got := harness.AskOn(n.ToLeader().Conn, save); !strings.Contains(got, "No snapshot was taken") {
						t.Errorf("%s gets %s, and its client would copy an old file", save, got)
					}
				}
				if got := harness.AskOn(n.ToLeaderWithTLS(certs, "").Conn, "PING"); got != "" {
					t.Errorf("a client without a certificate gets %s", got)
				}
			}
			answersAfterHalfClose(t, leader.Next().ToLeader(), 40<<20)
			keepsClientsApart(t, leader.Next())
		})
	}
}

func showsTheRealClient(t *testing.T, connect func() *harness.Wire, leader *harness.ClusterNode) {
	t.Helper()
	w, operator := connect(), harness.Dial(t, leader.Server)
	addr := w.LocalAddr().String()
	operator.Want("+OK", "ACL SETUSER payments on >secret ~order:* +idem +ping")
	harness.WantText(t, "a wrong login", w.Do("AUTH", "payments", "guess"), "WRONGPASS")
	w.Want("+OK", "AUTH payments secret")
	harness.WantText(t, "IDEM", w.Do("IDEM", "order:"+addr, "BEGIN", "digest", "owner", "60000"), "acquired")
	harness.WantText(t, "a forbidden command", w.Do("GET", "order:1"), "NOPERM")
	ends := "addr=" + addr + " laddr=" + w.RemoteAddr().String() + " "
	operator.Send(harness.Encode("CLIENT", "LIST"))
	harness.WantText(t, "CLIENT LIST", string(operator.Reply().Text), ends)
	harness.WantText(t, "ACL LOG", operator.Do("ACL", "LOG", "1"), ends)
	harness.WaitFor(t, func() bool { return bytes.Contains(harness.Read(t, leader.AuditFile()), []byte(`:"`+addr+`"`)) }, "the audit file lacks the client")
	// A connection to another port can come from the same address.
	operator.Want("1", "CLIENT KILL ADDR "+addr+" LADDR "+w.RemoteAddr().String())
	w.Closed()
}

func waitsAndListens(connect func() *harness.Wire) {
	subscriber, worker, gone, w := connect(), connect(), connect(), connect()
	subscriber.Want(`["subscribe" "news" 1]`, "SUBSCRIBE news")
	gone.Send(harness.Encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	gone.Close()
	awaitBlocked(w, 0)
	worker.Send(harness.Encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	w.Want("1", "RPUSH jobs first")
	w.Want("1", "PUBLISH news text")
	harness.WantText(w.T, "BLPOP", worker.Reply().String(), `["jobs" "first"]`)
	harness.WantText(w.T, "the subscriber", subscriber.Reply().String(), `["message" "news" "text"]`)
	subscriber.Want(`["unsubscribe" "news" 0]`, "UNSUBSCRIBE")
}

// answersAfterHalfClose sends a pipeline of this size, and ends its input. It gets every reply.
func answersAfterHalfClose(t *testing.T, w *harness.Wire, sizeBytes int) {
	t.Helper()
	var requests, want []byte
	for i := 0; len(requests) < sizeBytes; i++ {
		request := harness.Encode("ECHO", strings.Repeat(string(rune('a'+i%26)), 1+i*i%20000))
		requests, want = append(requests, request...), append(want, request[len("*2\r\n$4\r\nECHO\r\n"):]...)
	}
	go func() { // an error shows in the replies
		w.Write(append(requests, harness.Encode("SET", "last", "1")...))
		w.Conn.(interface{ CloseWrite() error }).CloseWrite()
	}()
	if got := w.Closed(); got != string(want)+"+OK\r\n" {
		t.Errorf("the replies differ: %d bytes, want %d", len(got), len(want)+5)
	}
}

// keepsClientsApart lets more clients talk at once than one system call serves. Some requests overfill a socket.
func keepsClientsApart(t *testing.T, n *harness.ClusterNode) {
	var all sync.WaitGroup
	for client := range 50 {
		w := n.ToLeader()
		w.SetDeadline(time.Now().Add(harness.WireTimeout))
		all.Go(func() {
			for i := range 20 {
				text := fmt.Sprintf("request %d of client %d;", i, client)
				if client%25 == 0 && i == 10 {
					text = strings.Repeat(text, 250_000)
				}
				w.Write(harness.Encode("ECHO", text)) // an error shows in the reply
				if got, err := transcript.ReadReply(w.R); err != nil || string(got.Text) != text {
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
	for name, end := range map[string]func(*harness.ClusterNode){
		"SIGKILL":  func(n *harness.ClusterNode) { n.Kill() },
		"SIGSTOP":  func(n *harness.ClusterNode) { n.Signal(syscall.SIGSTOP) },
		"SIGTERM":  func(n *harness.ClusterNode) { n.Signal(syscall.SIGTERM) },
		"FAILOVER": func(n *harness.ClusterNode) { n.Ask("FAILOVER") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader := harness.NewLeaderPortCluster(t, harness.LeaderPort).Leader()
			through := leader.Next()
			idle, worker, subscriber := through.ToLeader(), through.ToLeader(), through.ToLeader()
			clients := []*harness.Wire{idle, worker, subscriber}
			if name == "FAILOVER" {
				own := leader.ToLeader()
				own.Want("+PONG", "PING")
				clients = append(clients, own)
			}
			idle.Want("1", "INCR count")
			subscriber.Want(`["subscribe" "news" 1]`, "SUBSCRIBE news")
			worker.Send(harness.Encode("BLPOP", "jobs", "0"))
			awaitBlocked(idle, 1)

			began := time.Now()
			end(leader)
			for i, w := range clients {
				if said := w.Closed(); said != "" {
					t.Errorf("client %d gets %q", i, said)
				}
			}
			// If the first election ends in a tie, the client is refused after three timeouts.
			got := through.ToLeader().Do("INCR", "count")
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
	through := harness.NewLeaderPortCluster(t, harness.LeaderPort).Leader().Next()
	waiting, payments, mixed, idle, plain := through.ToLeader(), through.ToLeader(), through.ToLeader(), through.ToLeader(), through.ToLeader()
	for _, w := range []*harness.Wire{payments, mixed, idle} {
		w.Do("IDEM", "order", "BEGIN", "digest", "owner", "600000")
	}
	waiting.Send(harness.Encode("IDEM", "order", "AWAIT", "digest", "600000"))
	awaitBlocked(plain, 1)
	plain.Send(harness.Encode("FAILOVER"))
	plain.Closed()
	payments.Send(harness.Encode("IDEM", "next", "BEGIN", "digest", "owner", "600000"))
	harness.WantText(t, "BEGIN", payments.Closed(), "-READONLY")
	harness.WantText(t, "AWAIT", waiting.Closed(), "-READONLY")
	mixed.Send(harness.Encode("SET", "a", "1"))
	if said := mixed.Closed() + idle.Closed(); said != "" {
		t.Errorf("the former leader answers %q", said)
	}
}

// A client that stays behind a silent node takes no job with it. Without a majority, clients learn why they fail.
func TestLeaderPortWithoutOtherNodes(t *testing.T) {
	t.Parallel()
	leader := harness.NewLeaderPortCluster(t, harness.LeaderPort).Leader()
	w := leader.ToLeader()
	leader.Next().ToLeader().Send(harness.Encode("BLPOP", "jobs", "0"))
	awaitBlocked(w, 1)
	leader.Next().Signal(syscall.SIGSTOP)
	awaitBlocked(w, 0)
	w.Want("1", "RPUSH jobs first")
	w.Want("1", "LLEN jobs")

	leader.Next().Next().Kill()
	w.Closed()
	late := leader.ToLeader()
	late.Send(harness.Encode("SET", "a", "1"))
	harness.WantText(t, "the refusal", late.Closed(), "-LOADING leader-port has no leader: no node leads")
}

// maxclients counts on the leader, and on the node that passes clients on.
func TestLeaderPortMaxClients(t *testing.T) {
	t.Parallel()
	leader := harness.NewLeaderPortCluster(t, harness.LeaderPort).Leader()
	through := leader.Next()
	// A relayed connection keeps its place until both of its ends are closed, and INFO does not show that.
	admitted := func() (next *harness.Wire) {
		harness.WaitFor(t, func() bool {
			next = through.ToLeader()
			served := harness.AskOn(next.Conn, "PING") == "+PONG"
			if !served {
				next.Close()
			}
			return served
		}, "the place of a closed connection stays taken")
		return next
	}
	for _, n := range []*harness.ClusterNode{leader, through} {
		operator := harness.Dial(t, n.Server)
		harness.WaitFor(t, func() bool { return operator.InfoInt("connected_clients") == 1 }, "earlier clients stay")
		operator.Want("+OK", "CONFIG SET maxclients 2")
		first := admitted()
		harness.WantText(t, "one client too many", through.ToLeader().Closed(), "-ERR max number of clients reached")
		first.Close()
		admitted().Close()
		operator.Want("+OK", "CONFIG SET maxclients 100")
	}
}

// Without tls-cluster, the bytes of a TLS client cross the network between the nodes encrypted. With it, those of
// all clients do.
func TestLeaderPortKeepsEncryption(t *testing.T) {
	t.Parallel()
	for _, tlsCluster := range []string{"no", "yes"} {
		t.Run("tls-cluster "+tlsCluster, func(t *testing.T) {
			t.Parallel()
			certs, places := harness.NewCertificates(t), harness.Loopback(t)
			var seen harness.LogBuffer
			for i := range places {
				own := testserver.FreePort(t)
				tap(t, places[i].BusPort, own, &seen)
				places[i].Args = []string{"--cluster-port", own, "--leader-port", testserver.FreePort(t), "--tls-leader-port", testserver.FreePort(t)}
			}
			through := harness.NewClusterAt(t, places, append(certs.Flags()[2:], "--tls-cluster", tlsCluster)...).Leader().Next()
			through.ToLeader().Want(`"of-a-plain-client"`, "ECHO of-a-plain-client")
			through.ToLeaderWithTLS(certs, "client").Want(`"of-a-TLS-client"`, "ECHO of-a-TLS-client")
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
	s := harness.Start(t, t.TempDir(), "--leader-port", port)
	harness.Dial(t, &harness.Server{Addr: "127.0.0.1:" + port}).Want("+OK", "SET a 1")
	harness.Dial(t, s).Want(`"1"`, "GET a")
}
