package gateway

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

const (
	payingClients = 8
)

// restarts is how often a test disturbs its service. Each time, the service is in the middle of payments.
var restarts = testsize.Of(1, 3)

// ledgerService is a real server with an application that notes each payment, and can hold back its answers.
type ledgerService struct {
	*harness.WebProgram
	atOnce   int    // how many payments it runs at a time, at least
	stopping string // in its log, when a graceful stop has begun

	gatewayFlags []string
}

func startLedger(t *testing.T, atOnce int, stopping string, command ...string) *ledgerService {
	t.Helper()
	port := testserver.FreePort(t)
	here, _ := filepath.Abs(".")
	for i := range command {
		command[i] = strings.NewReplacer("ADDRESS", "127.0.0.1:"+port, "HERE", here).Replace(command[i])
	}
	return &ledgerService{WebProgram: harness.StartWebProgram(t, t.TempDir(), port, command...), atOnce: atOnce, stopping: stopping}
}

func startGunicorn(t *testing.T, flags ...string) *ledgerService {
	command := []string{"env", "PYTHONDONTWRITEBYTECODE=1", testserver.Need(t, "gunicorn"), "--bind", "ADDRESS", "--pythonpath", "HERE/python"}
	return startLedger(t, 1, "Handling signal: term", append(append(command, flags...), "gateway_ledger")...)
}

func startPuma(t *testing.T) *ledgerService {
	return startLedger(t, 1, "Gracefully stopping", testserver.Need(t, "puma"), "--bind", "tcp://ADDRESS", "HERE/ruby/gateway_ledger.ru")
}

var ledgerBinary = sync.OnceValues(func() (string, error) {
	bin := filepath.Join(harness.WorkDir, "ledger")
	return bin, testserver.Build(".", bin, "./ledger")
})

func startGoLedger(t *testing.T) *ledgerService {
	bin, err := ledgerBinary()
	if err != nil {
		t.Fatal(err)
	}
	return startLedger(t, payingClients, "stopping", bin, "ADDRESS")
}

func startNodeLedger(t *testing.T) *ledgerService {
	return startLedger(t, payingClients, "stopping", testserver.Need(t, "node"), "HERE/node/gateway_ledger.js", "ADDRESS")
}

// awaitMore returns a function that waits until the log has text n more times than now.
func (s *ledgerService) awaitMore(text string, n int) func() {
	want := strings.Count(s.Log.String(), text) + n
	return func() {
		s.T.Helper()
		harness.WaitFor(s.T, func() bool { return strings.Count(s.Log.String(), text) >= want }, "the service does not print "+text)
	}
}

// whileBusy calls f while payments run. The others wait in the server's queues.
func (s *ledgerService) whileBusy(f func()) {
	s.T.Helper()
	file, busy := filepath.Join(s.Dir, "hold"), s.awaitMore("holding", s.atOnce)
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		s.T.Fatal(err)
	}
	defer os.Remove(file)
	busy()
	f()
}

func (s *ledgerService) signalWhileBusy(sig syscall.Signal) {
	s.T.Helper()
	s.whileBusy(func() {
		begun := s.awaitMore(s.stopping, 1)
		if err := s.Cmd.Process.Signal(sig); err != nil {
			s.T.Fatal(err)
		}
		begun()
	})
}

func (s *ledgerService) restart(down time.Duration) {
	s.T.Helper()
	s.signalWhileBusy(syscall.SIGTERM)
	s.Wait()
	time.Sleep(down)
	s.Start()
}

// payThrough lets clients pay through a gateway while disturb is called some times. Each client retries a payment
// until it is paid or blocked. No payment may run twice. payThrough returns how many are blocked, and how many of
// those have never begun.
func (s *ledgerService) payThrough(url string, times int, disturb func()) (blocked, neverBegun int) {
	t := s.T
	t.Helper()
	defer func() { s.Stop(syscall.SIGINT) }() // SIGKILL would leave its workers
	g := harness.StartGateway(t, append([]string{"--upstream", url, "--scope", "shared"}, s.gatewayFlags...)...)
	var (
		clients  sync.WaitGroup
		stop     atomic.Bool
		paid     atomic.Int64
		statuses sync.Map
	)
	for client := range payingClients {
		clients.Go(func() {
			for n := 0; !stop.Load(); n++ {
				name := fmt.Sprint(client, "-", n)
				status := payUntilEnded(t, &stop, g.URL(), name)
				if statuses.Store(name, status); status == http.StatusOK {
					paid.Add(1)
				}
			}
		})
	}
	func() {
		defer clients.Wait()
		defer stop.Store(true)
		for i := 0; i <= times; i++ {
			if i > 0 {
				disturb()
			}
			enough := paid.Load() + 60
			harness.WaitForCount(t, paid.Load, enough, "no payments succeed")
		}
	}()
	runs := s.Effects()
	for name, status := range statuses.Range {
		n := runs[name.(string)]
		if n > 1 || n == 0 && status == http.StatusOK {
			t.Errorf("%s has the status %d, and ran %d times", name, status, n)
		}
		if status != http.StatusOK {
			blocked++
			neverBegun += 1 - min(n, 1)
		}
	}
	for line := range strings.Lines(g.Log.String()) {
		if strings.Contains(line, "outcome=aborted") || strings.Contains(line, "The service ") {
			t.Log(strings.TrimSpace(line))
		}
	}
	t.Logf("%d paid, %d blocked, %d of them never begun", paid.Load(), blocked, neverBegun)
	return blocked, neverBegun
}

func payUntilEnded(t *testing.T, faultsEnded *atomic.Bool, url, name string) (status int) {
	body := ""
	if !harness.RetryThroughFaults(t, faultsEnded, func() bool {
		status, body = harness.Post(url, name)
		return ended(status, body)
	}) {
		t.Errorf("%s does not end", name)
	} else if status == http.StatusOK && body != name {
		t.Errorf("%s got the answer %q", name, body)
	}
	return status
}

func (s *ledgerService) blocksNothing(url string, times int, disturb func()) {
	s.T.Helper()
	if _, neverBegun := s.payThrough(url, times, disturb); neverBegun > 0 {
		s.T.Errorf("%d payments are blocked that have never begun", neverBegun)
	}
}

func TestGatewayBlocksNothingInARestart(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) *ledgerService{
		"gunicorn":              func(t *testing.T) *ledgerService { return startGunicorn(t) },
		"gunicorn with threads": func(t *testing.T) *ledgerService { return startGunicorn(t, "--threads", "4") },
		"puma":                  startPuma,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.blocksNothing(s.URL(), restarts, func() { s.restart(0) })
		})
	}
}

func TestGatewayBlocksNothingInARestartOfGunicornOnASocket(t *testing.T) {
	t.Parallel()
	socket := "unix:" + filepath.Join(harness.WorkDir, "gunicorn.sock")
	s := startGunicorn(t, "--bind", socket) // its port shows when it is up
	s.blocksNothing(socket, 3, func() { s.restart(0) })
}

// A worker with threads drops the connections that it has accepted, while the port stays open. So the service is never down.
func TestGatewayBlocksNothingWhileGunicornReplacesItsWorker(t *testing.T) {
	t.Parallel()
	recycling := []string{"--threads", "4", "--max-requests", "50"}
	t.Run("with upstream-receipt", func(t *testing.T) {
		t.Parallel()
		s := startGunicorn(t, recycling...)
		s.gatewayFlags = []string{"--upstream-receipt"}
		s.blocksNothing(s.URL(), 5, func() {})
	})
	t.Run("on a socket", func(t *testing.T) {
		t.Parallel()
		socket := "unix:" + filepath.Join(testserver.SocketDir(t), "s")
		startGunicorn(t, append(recycling, "--bind", socket)...).blocksNothing(socket, 5, func() {})
	})
}

// No payment is held here, so that Node finds connections idle and closes them.
func TestGatewayBlocksNothingInARestartOfNode(t *testing.T) {
	t.Parallel()
	s := startNodeLedger(t)
	s.blocksNothing(s.URL(), 3, func() {
		s.Stop(syscall.SIGTERM)
		s.Start()
	})
}

// uWSGI closes each connection without saying so, and sends no receipts. Its reload keeps the listen queue.
func TestGatewayBlocksNothingInAReloadOfUWSGI(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "uwsgi_python3")
	s := startLedger(t, 1, "gracefully killing workers", testserver.Need(t, "uwsgi"), "--plugin", "python3", "--master",
		"--http-socket", "ADDRESS", "--wsgi-file", "HERE/python/gateway_ledger.py")
	s.blocksNothing(s.URL(), restarts, func() {
		back := s.awaitMore("spawned uWSGI worker", 1)
		s.signalWhileBusy(syscall.SIGHUP)
		back()
	})
}

// A forwarder accepts connections while its service is down.
func TestGatewayBlocksNothingBehindAForwarder(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) *ledgerService{
		"gunicorn": func(t *testing.T) *ledgerService { return startGunicorn(t) }, "Go": startGoLedger, "Node": startNodeLedger,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			socat, port := testserver.Need(t, "socat"), testserver.FreePort(t)
			s := start(t)
			forwarder := harness.StartWebProgram(t, s.Dir, port, socat, "TCP-LISTEN:"+port+",bind=127.0.0.1,reuseaddr,fork,backlog=128", "TCP:"+s.Addr)
			s.blocksNothing(forwarder.URL(), 1, func() { s.restart(3 * time.Second) })
		})
	}
}

// Node sends receipts, and gets Expect only if the user asks for it. gunicorn gets none if the user says so.
func TestGatewayFollowsTheChoiceOfReceipts(t *testing.T) {
	t.Parallel()
	for choice, start := range map[string]starter{"true": nodeServer("express", nil), "false": gunicornEcho()} {
		t.Run(choice, func(t *testing.T) {
			t.Parallel()
			addr := start(t)
			harness.Post("http://"+addr, "a") // a slow start must not time out the greeting
			g := harness.StartGateway(t, "--upstream", "http://"+addr, "--scope", "shared", "--upstream-receipt="+choice)
			if status, body := harness.Post(g.URL(), "a"); status != http.StatusOK || expectLine.MatchString(body) != (choice == "true") {
				t.Errorf("%d %s", status, body)
			}
		})
	}
}

// Go sends 100 only when the handler reads the body. So each killed payment has run, and has no receipt.
func TestGatewayDoesNotTrustTheReceiptsOfGo(t *testing.T) {
	t.Parallel()
	s := startGoLedger(t)
	blocked, _ := s.payThrough(s.URL(), restarts, func() {
		s.whileBusy(s.Kill)
		s.Start()
	})
	if blocked < restarts*payingClients {
		t.Errorf("only %d payments are blocked", blocked)
	}
}
