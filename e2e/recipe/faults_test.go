package recipe

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

var (
	lost = (*testserver.Proxy).LoseReply
	late = (*testserver.Proxy).HoldReply
)

type speed int

const (
	quick speed = iota
	slow        // waits for an example's own timeouts, so it runs only at the full size
)

// faults is the table for all examples.
var faults = []struct {
	name  string
	speed speed
	run   func(*shop)
}{
	{"the store stays down", slow, storeStaysDown},
	{"the bank hangs", slow, bankChargesAnd(hang)},
	{"the reply to CLAIM is late", quick, replyToPayment(late, "CLAIM")},
	{"the reply to ACCEPT is late", slow, replyToPayment(late, "ACCEPT")},
	{"the reply to ABANDON is late", slow, replyToAbandon(late)},
	{"the reply to CLAIM is lost", quick, replyToPayment(lost, "CLAIM")},
	{"the reply to ACCEPT is lost", quick, replyToPayment(lost, "ACCEPT")},
	{"the reply to ABANDON is lost", quick, replyToAbandon(lost)},
	{"a restart", quick, restart(time.Second)},
	{"a restart that ends before the charge does", quick, unnoticedRestart},
	{"a long restart", slow, restart(30 * time.Second)},
	{"a planned failover", quick, plannedFailover},
	{"a killed leader", quick, killedLeader},
	{"errors of a failover", quick, errorsOfAFailover},
	{"a full store", quick, fullStore},
	{"ACCEPT fails for good", quick, acceptFailsForGood},
	{"the bank refuses", quick, bankRefuses},
	{"the bank redirects", quick, bankRedirects},
	{"the bank closes the connection", quick, bankChargesAnd(closeConnection)},
	{"the bank's receipt is cut off", quick, bankChargesAnd(cutReceipt)},
	{"the bank's chunked receipt is cut off", quick, bankChargesAnd(cutChunkedReceipt)},
	{"the bank's chunked receipt is whole", quick, wholeChunkedReceipt},
	{"the bank answers 500", quick, bankChargesAnd(giveReceipt(http.StatusInternalServerError, hit))},
	{"retries", quick, retries},
}

func runFaults(t *testing.T, e example, which speed) {
	for _, fault := range faults {
		if fault.speed != which {
			continue
		}
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			fault.run(newShop(t, e))
		})
	}
}

// replyFault arms the proxy for the next request with this word.
type replyFault func(proxy *testserver.Proxy, word string) (happened <-chan struct{})

func replyToPayment(fault replyFault, action string) func(*shop) {
	return func(s *shop) {
		happened := fault(s.behindAProxy(), action)
		r := s.pay(hit, paid, next)
		r.await(happened)
		r.wantReceipts(hit, paid, next)
		s.wantPaidOnce(hit, paid, next)
	}
}

func replyToAbandon(fault replyFault) func(*shop) {
	return func(s *shop) {
		happened := fault(s.behindAProxy(), "ABANDON")
		s.bankURL = closedPort(s.t)
		r := s.pay(hit, paid)
		r.await(happened)
		s.wantReleased(r)
	}
}

func bankRefuses(s *shop) {
	s.onOneServer()
	s.bankURL = closedPort(s.t)
	s.wantReleased(s.pay(hit, paid))
}

func closedPort(t *testing.T) (url string) { return "http://127.0.0.1:" + testserver.FreePort(t) }

// wantReleased checks a run that could not connect to the bank: when the bank is back, a retry pays.
func (s *shop) wantReleased(r *run) {
	s.t.Helper()
	r.want(false, "Nothing was charged", paid)
	s.bankURL = s.bank.url
	s.pay(hit).wantReceipts(hit)
	s.wantPaidOnce(hit, paid)
}

func restart(downtime time.Duration) func(*shop) {
	return func(s *shop) {
		s.onOneServer()
		r := s.payDuring(func() { s.server.Stop(syscall.SIGTERM) }, hit, paid, next)
		s.clock.Sleep(downtime)
		s.startAgain()
		r.wantReceipts(hit, paid, next)
		s.wantPaidOnce(hit, paid, next)
	}
}

// Here a client may reconnect by itself, and must then keep its user and its database.
func unnoticedRestart(s *shop) {
	s.onOneServer()
	s.payDuring(func() { s.server.Kill(); s.startAgain() }, hit, paid, next).wantReceipts(hit, paid, next)
	s.wantPaidOnce(hit, paid, next)
}

func storeStaysDown(s *shop) {
	s.onOneServer()
	s.payDuring(s.server.Kill, hit).want(true, "may be unsaved", hit)
	s.startAgain()
	s.wantHeld()
}

func plannedFailover(s *shop) {
	successor := s.onThreeNodes().Next().Next()
	s.payDuring(successor.Lead, hit, paid, next).wantReceipts(hit, paid, next)
	s.wantPaidOnce(hit, paid, next)
}

func killedLeader(s *shop) {
	leader := s.onThreeNodes()
	s.payDuring(leader.Kill, hit, paid, next).wantReceipts(hit, paid, next)
	s.wantPaidOnce(hit, paid, next)
}

// A real failover gives these errors only if a command comes at the right moment, so the proxy sends them.
func errorsOfAFailover(s *shop) {
	proxy := s.behindAProxy()
	var last <-chan struct{}
	for _, action := range []string{"CLAIM", "ACCEPT"} {
		for _, code := range []string{"READONLY", "LOADING", "CLUSTERDOWN", "NOREPLICAS"} {
			last = proxy.Answer(action, "-"+code+" try again\r\n")
		}
	}
	r := s.pay(hit, paid, next)
	r.await(last)
	r.wantReceipts(hit, paid, next)
	s.wantPaidOnce(hit, paid, next)
}

// The running order stores its receipt, a paid one gets its receipt, and a new one is not charged.
func fullStore(s *shop) {
	s.onOneServer()
	s.payDuring(func() { s.operator().Want("+OK", "CONFIG SET maxmemory 1") }, hit, next, paid).want(false, "OOM", hit, paid)
	s.wantCharges(0, next)
	s.operator().Want("+OK", "CONFIG SET maxmemory 0")
	s.pay(next).wantReceipts(next)
	s.wantPaidOnce(hit, paid, next)
}

func acceptFailsForGood(s *shop) {
	s.onOneServer()
	s.payDuring(func() { s.operator().Want("+OK", "ACL SETUSER app -dedup") }, hit).want(true, "may be unsaved.*NOPERM", hit)
	s.operator().Want("+OK", "ACL LOAD")
	s.wantHeld()
}

func bankChargesAnd(answer http.HandlerFunc) func(*shop) {
	return func(s *shop) {
		s.onOneServer()
		s.bank.answerNext(answer)
		s.pay(hit, paid, next).want(false, "Order hit: ", paid, next)
		s.wantHeld()
		s.wantPaidOnce(paid, next)
	}
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func closeConnection(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func cutReceipt(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "100")
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write([]byte("rece"))
}

func sendChunks(w http.ResponseWriter, chunks ...string) {
	w.WriteHeader(http.StatusCreated)
	for _, chunk := range chunks {
		_, _ = w.Write([]byte(chunk))
		w.(http.Flusher).Flush()
	}
}

func cutChunkedReceipt(w http.ResponseWriter, r *http.Request) {
	sendChunks(w, `{"receipt":`)
	closeConnection(w, r)
}

func wholeChunkedReceipt(s *shop) {
	s.onOneServer()
	s.bank.answerNext(func(w http.ResponseWriter, _ *http.Request) { sendChunks(w, `{"receipt":`, `42}`) })
	r := s.pay(hit, hit)
	<-r.done
	harness.WantEqual(s.t, strings.Repeat(`{"receipt":42}`+"\n", 2), r.receipts.String())
	s.wantCharges(1, hit)
}

// A client that follows this redirect reports "Connection refused", although the bank has charged.
func bankRedirects(s *shop) {
	bankChargesAnd(http.RedirectHandler(closedPort(s.t), http.StatusSeeOther).ServeHTTP)(s)
}

// A declined card is a result too. Another amount is another request.
func retries(s *shop) {
	s.onOneServer()
	s.bank.answerNext(giveReceipt(http.StatusPaymentRequired, hit))
	s.start(hit, "500", hit, "500", hit, "900").want(false, "conflict", hit, hit)
	s.wantPaidOnce(hit)
	s.start(next, "12.50").want(false, "Order next: ")
	s.wantCharges(0, next)

	// The examples agree on the fingerprint, so they can share keys, also with their earlier versions.
	const sha256OfTheRequest = "50b3ea83ee3d65e2e9ffda37a1ef9dcd76dd74c3a0a9fa8396740cfe679b49bb"
	w := s.operator()
	harness.WantText(s.t, "the record", w.Do("DEDUP", "hapax:pay:"+hit, "INFO", "WITHTOKENS"), sha256OfTheRequest)

	w.Want("1", "DEDUP hapax:pay:"+hit+" ERASE")
	s.pay(hit).want(false, "has no result")
	s.wantCharges(1, hit)
}
