package conformance

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/audit"
	"github.com/hapaxkv/hapax/conformance/testdb"
	"github.com/hapaxkv/hapax/dedup"
)

var seeds = flag.Uint64("seeds", 200, "random runs of TestRandom; a tenth of them on SQLite")

const (
	randomLease     = 10 * time.Second
	randomRetention = 2 * randomLease
)

var randomKeys = []string{"a", "b", "c"}

// A few messages are delivered again and again. Requests and answers get lost or arrive late.
// Handlers fail, panic, run longer than their lease, and ignore their context. Everything uses
// the clock of a synctest bubble, even the database. A seed repeats the run, except for the
// order of events at the same instant.
func TestRandom(t *testing.T) {
	o := dedup.Options{Lease: randomLease, Retention: randomRetention}
	run := func(name string, seeds uint64, open func(t *testing.T) renewable) {
		for seed := range seeds {
			t.Run(fmt.Sprintf("%s/%d", name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { newWorld(t, seed, open(t)).run() })
			})
		}
	}
	run("memory", *seeds, func(*testing.T) renewable { return dedup.NewMemory(o) })
	run("sqlite", *seeds/10, func(t *testing.T) renewable {
		db := sql.OpenDB(testdb.Bubble{})
		db.SetMaxOpenConns(1) // the database is in the memory of this connection
		t.Cleanup(func() { _ = db.Close() })
		o := o
		o.Table = "hapax_dedup"
		s := dedup.NewSQL(db, dedup.SQLite, o)
		must(t, s.CreateTable(t.Context()))
		return s
	})
}

type renewable interface {
	dedup.Store
	dedup.Renewer
	dedup.Leaser
}

// world has the consumer, the store and the sink, and everything that is known about each
// message.
type world struct {
	*testing.T
	renewable
	evidence *audit.Memory
	consumer dedup.Consumer

	calls, panics atomic.Int64

	mu       sync.Mutex
	random   *rand.Rand
	calm     bool // nothing fails from now on
	messages map[string]*message
}

type message struct {
	running   map[int64]context.Context // contexts of the running handlers, by fence
	fence     int64                     // fence of the last handler that began
	succeeded bool                      // a handler has succeeded
	accepted  time.Time                 // when the handler began whose success was accepted last
}

func newWorld(t *testing.T, seed uint64, store renewable) *world {
	w := &world{
		T: t, renewable: store, evidence: audit.NewMemory(),
		random: rand.New(rand.NewPCG(seed, 0)), messages: map[string]*message{},
	}
	w.consumer.Store, w.consumer.Audit, w.consumer.SettleTimeout = w, w, randomLease/3
	w.consumer.Log = slog.New(slog.DiscardHandler)
	for _, key := range randomKeys {
		w.messages[key] = &message{running: map[int64]context.Context{}}
	}
	return w
}

func (w *world) run() {
	var deliveries sync.WaitGroup
	for i := range 90 {
		at := w.upTo(60 * randomLease)
		deliveries.Go(func() {
			time.Sleep(at)
			w.deliver(randomKeys[i%3])
		})
	}
	deliveries.Wait()
	time.Sleep(4 * randomLease) // every late request has arrived, and every lease has ended
	w.mu.Lock()
	w.calm = true
	w.mu.Unlock()
	for _, key := range randomKeys {
		w.deliver(key)
		if c, err := w.renewable.Claim(w.Context(), key); err != nil || c.State != dedup.Duplicate {
			w.Errorf("in the end %s is %v, %v", key, c.State, err)
		}
	}
	s := w.consumer.Stats()
	if s.Claimed != s.Accepted+s.Abandoned+s.Lost+s.Uncertain || s.Panics != w.panics.Load() ||
		s.Claimed+s.Duplicates+s.InFlight+s.ClaimErrors != w.calls.Load() {
		w.Errorf("%d calls, %d panics: %+v", w.calls.Load(), w.panics.Load(), s)
	}
	time.Sleep(4 * randomLease) // the test fails if a goroutine is left after this
}

// deliver gives the message to the consumer. It uses a new goroutine, because the handler may
// end it.
func (w *world) deliver(key string) {
	var call sync.WaitGroup
	defer call.Wait()
	call.Go(func() {
		defer func() { _ = recover() }()
		ctx, cancel := context.WithTimeout(w.Context(), randomLease+w.upTo(10*randomLease))
		defer cancel()
		w.calls.Add(1)
		var began time.Time
		outcome, err := w.consumer.Handle(ctx, key, audit.Record{}, func(ctx context.Context, c dedup.Claim) error {
			began = time.Now()
			return w.handle(ctx, key, c)
		})
		if outcome.Done() {
			w.done(key, outcome, began, err)
		}
	})
}

func (w *world) handle(ctx context.Context, key string, c dedup.Claim) error {
	time.Sleep(time.Millisecond) // SQL times are in milliseconds, so a lease may end up to one early
	w.begin(ctx, key, c.Fence)
	defer w.end(key, c.Fence)
	dedup.RecordFrom(ctx).Detail = strconv.FormatInt(c.Fence, 10)
	time.Sleep(w.upTo(randomLease))
	switch w.fault(12) {
	case 1:
		return errors.New("the handler failed")
	case 2:
		w.panics.Add(1)
		panic("handler")
	case 3:
		w.panics.Add(1)
		runtime.Goexit()
	case 4, 5: // it ignores its context
		time.Sleep(w.upTo(8 * randomLease))
	case 6, 7:
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(w.upTo(8 * randomLease)):
		}
	case 8: // it accepts within its own transaction, and may fail afterwards
		w.succeed(key)
		if err := w.renewable.Accept(ctx, key, c.Token); err != nil {
			return err
		}
		time.Sleep(w.upTo(randomLease))
		return ctx.Err()
	}
	w.succeed(key)
	return nil
}

func (w *world) begin(ctx context.Context, key string, fence int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.messages[key]
	for other, ctx := range m.running {
		if ctx.Err() == nil {
			w.Errorf("%s runs under claim %d beside %d, which was not told to stop", key, fence, other)
		}
	}
	if fence <= m.fence {
		w.Errorf("%s: fence %d follows %d", key, fence, m.fence)
	}
	if time.Since(m.accepted) < randomRetention {
		w.Errorf("%s runs %v after it was accepted", key, time.Since(m.accepted))
	}
	m.running[fence], m.fence = ctx, fence
}

func (w *world) end(key string, fence int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.messages[key].running, fence)
}

func (w *world) succeed(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages[key].succeeded = true
}

// done checks a message that the queue would now forget.
func (w *world) done(key string, outcome dedup.Outcome, began time.Time, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.messages[key]
	if !m.succeeded {
		w.Errorf("%s is %v, and no handler has succeeded", key, outcome)
	}
	if outcome == dedup.OutcomeDuplicate {
		return
	}
	if began.Sub(m.accepted).Abs() < randomRetention {
		w.Errorf("%s was accepted twice", key)
	}
	if began.After(m.accepted) { // the answer to an earlier accept may arrive later
		m.accepted = began
	}
	evident := false
	for _, r := range w.evidence.Records() {
		evident = evident || r.Key == key && r.Detail == strconv.FormatInt(r.Fence, 10)
	}
	if err == nil && !evident {
		w.Errorf("%s was accepted without evidence", key)
	}
}

func (w *world) upTo(d time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Duration(w.random.Int64N(int64(d)))
}

// fault returns a number below n, and 0 after the faults have ended.
func (w *world) fault(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calm {
		return 0
	}
	return w.random.IntN(n)
}

var errDown = errors.New("the backend is down")

// request makes a request to the store or the sink. It may lose or delay the request or its
// answer.
func request[A any](ctx context.Context, w *world, do func(context.Context) (A, error)) (answer A, err error) {
	time.Sleep(w.upTo(randomLease / 100))
	switch w.fault(12) {
	case 1:
		return answer, errDown
	case 2: // the answer is lost
		_, _ = do(ctx)
		return answer, errDown
	case 3: // the request arrives after the sender has given up
		late := w.upTo(2 * randomLease)
		go func() {
			time.Sleep(late)
			_, _ = do(context.WithoutCancel(ctx))
		}()
		<-ctx.Done()
		return answer, ctx.Err()
	case 4: // the request takes long, and the sender waits longer than ctx allows
		time.Sleep(w.upTo(2 * randomLease))
		return do(context.WithoutCancel(ctx))
	case 5: // the answer takes long
		defer func() { time.Sleep(w.upTo(2 * randomLease)) }()
	}
	return do(ctx)
}

func (w *world) Claim(ctx context.Context, key string) (dedup.Claim, error) {
	return request(ctx, w, func(ctx context.Context) (dedup.Claim, error) { return w.renewable.Claim(ctx, key) })
}

func (w *world) send(ctx context.Context, do func(context.Context) error) error {
	_, err := request(ctx, w, func(ctx context.Context) (struct{}, error) { return struct{}{}, do(ctx) })
	return err
}

func (w *world) Accept(ctx context.Context, key, token string) error {
	return w.send(ctx, func(ctx context.Context) error { return w.renewable.Accept(ctx, key, token) })
}

func (w *world) Abandon(ctx context.Context, key, token string) error {
	return w.send(ctx, func(ctx context.Context) error { return w.renewable.Abandon(ctx, key, token) })
}

func (w *world) Renew(ctx context.Context, key, token string) error {
	return w.send(ctx, func(ctx context.Context) error { return w.renewable.Renew(ctx, key, token) })
}

func (w *world) Durability() audit.Durability { return audit.Durable }

func (w *world) Record(ctx context.Context, r *audit.Record) error {
	if w.fault(30) == 1 {
		w.panics.Add(1)
		panic("sink")
	}
	sent := r.Clone()
	return w.send(ctx, func(ctx context.Context) error { return w.evidence.Record(ctx, sent) })
}
