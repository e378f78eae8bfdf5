package gateway

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// slowPayments delays a payment by its amount in milliseconds. PostgreSQL goes on with it after the service
// has died, so some attempts are still alive when the reconciler is asked.
const slowPayments = `
	CREATE INDEX ON payments (account);
	CREATE FUNCTION slow() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(NEW.amount / 1000.0); RETURN NEW; END' LANGUAGE plpgsql;
	CREATE TRIGGER slow BEFORE INSERT ON payments FOR EACH ROW EXECUTE FUNCTION slow()`

// order is one payment. Its account is also its key.
type order struct {
	account string
	amount  int
}

// shopLoad is the clients of the guide's service, behind a gateway.
type shopLoad struct {
	t         *testing.T
	url       string
	clients   sync.WaitGroup
	stop      atomic.Bool
	paid      atomic.Int64
	answers   sync.Map // by order, the body that came with 201
	abandoned sync.Map // the orders that were not retried after a failure
}

func (l *shopLoad) send(path string, o order) harness.WebAnswer {
	header := http.Header{"Idempotency-Key": {o.account}, "Authorization": {"Bearer client"}}
	return harness.Exchange(http.MethodPost, l.url+path, fmt.Sprintf(`{"account":%q,"amount":%d}`, o.account, o.amount), header)
}

func (l *shopLoad) try(o order) bool {
	answer := l.send("/payments", o)
	if answer.Status != http.StatusCreated {
		return false
	}
	if first, _ := l.answers.LoadOrStore(o, answer.Body); first != answer.Body {
		l.t.Errorf("%v got %s and %s", o, first, answer.Body)
	}
	l.paid.Add(1)
	return true
}

func (l *shopLoad) retry(o order) {
	if !harness.RetryThroughFaults(l.t, &l.stop, func() bool { return l.try(o) }) {
		l.t.Errorf("%v does not end: %v", o, l.send("/payments", o))
	}
}

func (l *shopLoad) client(name int, random *rand.Rand) {
	for n := 0; !l.stop.Load(); n++ {
		o, retries := order{account: fmt.Sprintf("pay-%d-%d", name, n)}, random.IntN(4) > 0
		if random.IntN(10) == 0 {
			o.amount = random.IntN(600)
		}
		if retries {
			l.retry(o)
		} else if !l.try(o) {
			l.abandoned.Store(o, true)
		}
	}
}

func (l *shopLoad) finish() {
	l.stop.Store(true)
	l.clients.Wait()
}

// endTurns saves 45 seconds: a gateway that is killed while it asks about an operation keeps its turn for that long.
func endTurns(t *testing.T, store *harness.Server) {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: store.Addr, ReadTimeout: harness.WireTimeout})
	defer rdb.Close()
	keys, err := rdb.Keys(t.Context(), "*:asked:*").Result()
	if err == nil && len(keys) > 0 {
		err = rdb.Del(t.Context(), keys...).Err()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The guide's service and its gateway are killed under load. Each payment is made once, and no person has to decide.
func TestReconcilerWithRandomKills(t *testing.T) {
	t.Parallel()
	seed, l, store := testsize.Seed(t), newLedger(t), harness.StartPaced(t, t.TempDir())
	l.exec(slowPayments)
	service := l.startShop()
	g := startGuideGateway(t, "reconcilers.md", service.Addr, "--store", store.Addr, "--lease", "200ms", "--reconcile-after", "10ms")
	load := &shopLoad{t: t, url: g.URL()}
	defer load.finish()
	for i := range 8 {
		load.clients.Go(func() { load.client(i, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	random := rand.New(rand.NewPCG(seed, 8))
	for range testsize.Of(15, 50) {
		enough := load.paid.Load() + 1 + random.Int64N(20)
		harness.WaitForCount(t, load.paid.Load, enough, "no payments succeed")
		victims := [][]*harness.WebProgram{{service}, {g}, {service, g}}[random.IntN(3)]
		for _, p := range victims {
			p.Kill()
		}
		for _, p := range victims {
			p.Start()
		}
	}
	load.finish()
	endTurns(t, store)

	// No client sends requests now, so only the gateway's own questions can end the abandoned operations.
	open := math.MaxInt
	harness.WaitForWork(t, func() int64 { return -int64(open) }, func() bool {
		open = len(harness.OperatorAt(t, store.Addr).Open())
		return open == 0
	}, "outcomes stay unknown")
	abandoned, blocked := 0, l.count("attempts WHERE response IS NULL")
	for o := range load.abandoned.Range {
		abandoned++
		load.clients.Go(func() { load.retry(o.(order)) })
	}
	load.finish()
	harness.WaitFor(t, func() bool {
		return l.count("pg_stat_activity WHERE query LIKE 'SELECT pay%' AND state = 'active'") == 0
	}, "a late attempt does not end")

	orders := 0
	for o, body := range load.answers.Range {
		if orders++; !l.paidOnce(o.(order).account, body.(string)) {
			t.Errorf("%v got %s, and has %d payments", o, body, l.count("payments WHERE account = $1", o.(order).account))
		}
	}
	t.Logf("%d orders, %d of them abandoned; the reconciler has blocked %d attempts", orders, abandoned, blocked)
	if payments := l.count("payments"); payments != orders || abandoned == 0 || blocked == 0 {
		t.Errorf("%d payments: want one for each order, and some abandoned orders and blocked attempts", payments)
	}
	if answer := load.send("/reconcile", order{account: "direct"}); !strings.Contains(answer.Body, "#no-route") {
		t.Errorf("a client that calls the reconciler gets %v", answer)
	}
}
