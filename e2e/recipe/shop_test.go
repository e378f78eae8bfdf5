package recipe

import (
	"context"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The orders of a run. The fault meets the first one. The others show whether the connection is sound afterwards.
const (
	hit  = "hit"
	paid = "paid" // it is paid before the test begins
	next = "next"
)

// shop is an example with its bank and its store.
type shop struct {
	t       *testing.T
	example example
	bank    *bank
	bankURL string // what the example is told
	addr    string // where the example finds the store

	// A standalone server has these, and three nodes have cluster.
	clock   *pace.Clock
	server  *harness.Server
	cluster *harness.Cluster
}

func newShop(t *testing.T, e example) *shop {
	b := startBank(t)
	return &shop{t: t, example: e, bank: b, bankURL: b.url}
}

func (s *shop) onOneServer() {
	s.clock = pace.New(s.t)
	s.server = harness.StartOn(s.t, s.clock, s.t.TempDir(), append(harness.WithShippedUsers(s.t), "--dedup-grace-period", "0")...)
	s.addr = s.server.Addr
	s.recordPaid()
}

func (s *shop) behindAProxy() *testserver.Proxy {
	s.onOneServer()
	proxy := testserver.StartProxy(s.t, s.addr)
	s.addr = proxy.Addr
	return proxy
}

// onThreeNodes gives the example the leader-port of a follower, as a load balancer would.
func (s *shop) onThreeNodes() (leader *harness.ClusterNode) {
	s.cluster = harness.NewLeaderPortCluster(s.t, harness.LeaderPort, harness.WithShippedUsers(s.t)...)
	leader = s.cluster.Leader()
	s.addr = "127.0.0.1:" + leader.Next().PortOf("--leader-port")
	s.recordPaid()
	return leader
}

// recordPaid stores the order paid, which is quicker than starting an example.
func (s *shop) recordPaid() {
	s.bank.charge(paid)
	w, key := s.operator(), "hapax:pay:"+paid
	token := claimToken.FindString(w.Do("DEDUP", key, "CLAIM", "60000", "HOLD"))
	w.Want("1", "DEDUP "+key+" ACCEPT "+token+" RESULT "+receiptOf(paid)+" RETAIN 2592000000")
}

// startAgain starts the standalone server with its port and its data.
func (s *shop) startAgain() {
	old := s.server
	s.server = harness.LaunchOn(s.t, s.clock, old.Port, old.Cmd.Dir, nil, nil, old.Cmd.Args[1:])
	s.server.Ready()
}

// operator returns a connection to database 2.
func (s *shop) operator() *harness.Wire {
	server := s.server
	if s.cluster != nil {
		server = s.cluster.Leader().Server
	}
	w := harness.Dial(s.t, server)
	w.Want("+OK", "AUTH operator secret")
	w.Want("+OK", "SELECT 2")
	return w
}

// run is one process of an example.
type run struct {
	t                  *testing.T
	receipts, problems harness.LogBuffer // its stdout and its stderr
	done               chan struct{}
	err                error // set before done is closed
}

// pay starts a process that pays 500 cents for each order, on one connection.
func (s *shop) pay(orders ...string) *run {
	var args []string
	for _, order := range orders {
		args = append(args, order, "500")
	}
	return s.start(args...)
}

func (s *shop) start(args ...string) *run {
	// No example waits for longer than 90 s, so this only ends one that hangs.
	ctx, cancel := context.WithTimeout(s.t.Context(), 90*time.Second+2*harness.WireTimeout)
	r := &run{t: s.t, done: make(chan struct{})}
	cmd := exec.CommandContext(ctx, "env", slices.Concat(s.example(s.addr), args)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = harness.CleanEnv("BANK_URL="+s.bankURL), &r.receipts, &r.problems
	go func() {
		defer cancel()
		r.err = cmd.Run()
		close(r.done)
	}()
	s.t.Cleanup(func() { <-r.done })
	return r
}

// payDuring is pay, with a fault after the bank has charged the order hit, and before it answers.
func (s *shop) payDuring(fault func(), orders ...string) *run {
	s.t.Helper()
	charged, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	s.bank.answerNext(func(w http.ResponseWriter, r *http.Request) {
		close(charged)
		<-resume
		giveReceipt(http.StatusCreated, hit)(w, r)
	})
	r := s.pay(orders...)
	r.await(charged)
	fault()
	return r
}

// await fails if the process ends without this event.
func (r *run) await(event <-chan struct{}) {
	r.t.Helper()
	select {
	case <-event:
	case <-r.done:
		select {
		case <-event:
		default:
			r.t.Fatalf("the example has ended before the fault: %v\n%s", r.err, &r.problems)
		}
	}
}

// wantReceipts waits for a process that succeeds with exactly these receipts, and without a warning.
func (r *run) wantReceipts(orders ...string) {
	r.t.Helper()
	r.want(true, "", orders...)
	if strings.Contains(r.problems.String(), "unsaved") {
		r.t.Fatalf("a warning, although all is well: %s", &r.problems)
	}
}

// want waits for the process. Its stderr must match the pattern, and its stdout must be exactly these receipts.
func (r *run) want(success bool, pattern string, orders ...string) {
	r.t.Helper()
	<-r.done
	var receipts strings.Builder
	for _, order := range orders {
		receipts.WriteString(receiptOf(order) + "\n")
	}
	if (r.err == nil) != success || r.receipts.String() != receipts.String() || !regexp.MustCompile(pattern).MatchString(r.problems.String()) {
		r.t.Fatalf("got %v, the receipts %q and the problems %q\nwant success %t, %q and %s",
			r.err, &r.receipts, &r.problems, success, &receipts, pattern)
	}
}

func (s *shop) wantCharges(n int, order string) {
	s.t.Helper()
	if got := s.bank.chargesOf(order); got != n {
		s.t.Fatalf("the order %s has %d charges, want %d", order, got, n)
	}
}

// wantPaidOnce checks that each order has one charge, and that database 2 keeps its receipt for 30 days.
func (s *shop) wantPaidOnce(orders ...string) {
	s.t.Helper()
	w := s.operator()
	for _, order := range orders {
		s.wantCharges(1, order)
		info := w.Do("DEDUP", "hapax:pay:"+order, "INFO", "WITHTOKENS")
		harness.WantText(s.t, "the record of "+order, info, `"accepted"`, `"retain_ms" 2592000000`, `"`+receiptOf(order)+`"`)
	}
}

var claimToken = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// wantHeld checks that the order hit has one charge, and that no retry pays it again, also after its lease.
func (s *shop) wantHeld() {
	s.t.Helper()
	s.pay(hit).want(false, "inflight|unknown")
	w, key := s.operator(), "hapax:pay:"+hit
	info := w.Do("DEDUP", key, "INFO", "WITHTOKENS")
	harness.WantText(s.t, "the claim", info, `"retain_ms" 2592000000`)
	_, afterName, _ := strings.Cut(info, `"token"`)
	w.Want("1", "DEDUP "+key+" RENEW "+claimToken.FindString(afterName)+" 1")
	harness.WaitFor(s.t, func() bool { return strings.Contains(w.Do("DEDUP", key, "INFO"), `"unknown"`) }, "the outcome does not become unknown")
	s.pay(hit).want(false, "unknown")
	s.wantCharges(1, hit)
}
