package httpidem

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// randomKind is a backend for TestRandom. It runs in a synctest bubble, with a network that
// fails at random.
type randomKind struct {
	in   operation.Mode
	open func(*testing.T, *dice) Backend
}

var randomKinds = map[string]randomKind{
	"Memory":      {operation.Strict, func(*testing.T, *dice) Backend { return Memory() }},
	"MemoryLease": {operation.Lease, func(*testing.T, *dice) Backend { return MemoryLease() }},
	"Strict":      {operation.Strict, func(t *testing.T, d *dice) Backend { return Strict(newNetwork(t, d).client()) }},
	"MemoryHold":  {operation.Hold, func(*testing.T, *dice) Backend { return MemoryHold() }},
	"Hold":        {operation.Hold, func(t *testing.T, d *dice) Backend { return Hold(newNetwork(t, d).client()) }},
	"Lease":       {operation.Lease, func(t *testing.T, d *dice) Backend { return Lease(newNetwork(t, d).client()) }},
}

// Clients repeat operations, sometimes with another payload, and disconnect. Handlers succeed,
// fail, panic and hang. The network to the store loses, delays and refuses requests. The
// promises of the mode always hold, and no operation stays in progress forever.
func TestRandom(t *testing.T) {
	for name, kind := range randomKinds {
		for seed := range testsize.Of[uint64](3, 10) {
			t.Run(fmt.Sprintf("%s/%d", name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { // fails if a goroutine is left
					w := newWitness(t, seed, kind.in)
					w.run(kind.open(t, w.dice))
				})
			})
		}
	}
}

// dice is a random source for all goroutines.
type dice struct {
	mu   sync.Mutex
	rnd  *rand.Rand
	calm bool // nothing goes wrong from now on
}

func (d *dice) below(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rnd.IntN(n)
}

// fate returns which of n things happens, or -1 after calmDown.
func (d *dice) fate(n int) int {
	fate := d.below(n)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.calm {
		return -1
	}
	return fate
}

func (d *dice) calmDown() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calm = true
}

func (d *dice) upTo(most time.Duration) time.Duration { return time.Duration(1 + d.below(int(most))) }

// witness records what every handler does and what every client gets, and checks it.
type witness struct {
	*testing.T
	*dice
	in operation.Mode

	mu  sync.Mutex
	ops map[string]*history // by key
}

// history is what is known about an operation.
type history struct {
	payload string            // payload of the first run
	runs    int               // number of runs
	fence   int64             // fence of the last run
	running []context.Context // contexts of the handlers that run now
	undone  bool              // the last run has said that it did nothing
	aborted bool              // the last run has ended without a whole response
	answer  string            // the response that a client got, if it must stay the same
}

func newWitness(t *testing.T, seed uint64, in operation.Mode) *witness {
	d := &dice{rnd: rand.New(rand.NewPCG(seed, 0))}
	return &witness{T: t, dice: d, in: in, ops: map[string]*history{}}
}

func (w *witness) run(b Backend) {
	h := w.instance(b)
	w.clients(0, h)
	w.ending(h)
	time.Sleep(operation.MaxRetention + time.Hour)
	clear(w.ops)
	for key := range keys {
		assert.Equal(w, 201, w.send(w.Context(), h, strconv.Itoa(key), "c").StatusCode, "operation %d is not forgotten", key)
	}
}

// instance returns the service as one process would run it.
func (w *witness) instance(b Backend) http.Handler {
	h, _ := wrapIn(w, b, Config{
		Lease: 10 * time.Second, StoreTimeout: 3 * time.Second, Wait: time.Second, MaxResponse: 100, Streaming: true,
	}, w.handle)
	return h
}

// keys is the number of operations in one call of clients.
var keys = testsize.Of(8, 30)

// clients sends requests to random instances.
func (w *witness) clients(firstKey int, instances ...http.Handler) {
	var clients sync.WaitGroup
	for range 8 {
		clients.Go(func() {
			for i := range 2 * keys { // several requests in a row have the same key
				ctx, leave := context.WithTimeout(w.Context(), w.upTo(time.Minute))
				h := instances[w.below(len(instances))]
				w.send(ctx, h, strconv.Itoa(max(0, firstKey+i/2-w.below(4))), "aaaab"[w.below(5):][:1])
				leave()
				time.Sleep(w.upTo(3 * time.Second))
			}
		})
	}
	clients.Wait()
}

// ending checks that no operation is still in progress after the faults have ended.
func (w *witness) ending(h http.Handler) {
	w.calmDown()
	w.send(w.Context(), h, "calm", "a") // after an outage, a SQL store waits from its first answer on
	time.Sleep(2 * time.Minute)
	w.send(w.Context(), h, "after-the-faults", "a")
	time.Sleep(10 * time.Second) // the grace period begins with the store's first answer
	for key, op := range w.ops {
		failed := w.in == operation.Hold && op.aborted
		got := w.send(w.Context(), h, key, op.payload)
		// A late copy of a claim can renew the lease of a failed owner. The retry then waits for what earlier clients have
		// left of the grace period, and may still get 409: see "After two dead owners" in docs/internals/commands.md. The
		// next retry must get the outcome at once, which it would not if the lease had merely lasted too long.
		if failed && got.Header.Get("Retry-After") != "" && got.StatusCode == 409 {
			w.Logf("operation %s was held back", key)
			began := time.Now()
			got = w.send(w.Context(), h, key, op.payload)
			assert.Less(w, time.Since(began), 100*time.Millisecond, "operation %s is held back twice", key)
		}
		body := bodyOf(w, got)
		assert.Empty(w, got.Header.Get("Retry-After"), "operation %s has no end: %s", key, body)
		unknown := strings.Contains(body, httpop.OutcomeUnknown.Name)
		assert.Equal(w, failed, unknown, "operation %s has an unknown outcome", key)
	}
}

func (w *witness) handle(rw http.ResponseWriter, r *http.Request) {
	key, ctx := r.Header.Get(KeyHeader), r.Context()
	payload, err := io.ReadAll(r.Body)
	require.NoError(w, err)
	text := w.begins(ctx, key, string(payload))
	defer w.ends(ctx, key)
	status := 201
	time.Sleep(w.upTo(5 * time.Second))
	switch w.fate(14) {
	case 0:
		w.note(key, func(op *history) { op.aborted = true })
		panic(http.ErrAbortHandler)
	case 1:
		status = 503
	case 2:
		w.note(key, func(op *history) { op.undone = true })
		status = 429
	case 3:
		status = 422
	case 4:
		text += strings.Repeat(".", 100) // over MaxResponse
	case 5:
		w.note(key, func(op *history) { op.aborted = true })
		rw.Header().Set("Content-Length", "99") // more than is written
	case 6:
		defer time.Sleep(w.upTo(time.Minute)) // the first byte is sent, and then the handler continues
		defer http.NewResponseController(rw).Flush()
	case 7:
		time.Sleep(w.upTo(time.Minute)) // ignores its context
	case 8:
		select {
		case <-ctx.Done():
			status = 500
		case <-time.After(time.Minute):
		}
	case 9:
		w.note(key, func(op *history) { op.undone = true })
		NothingDone(ctx)
		status = 504
	case 10:
		w.note(key, func(op *history) { op.aborted = true })
		OutcomeUnknown(ctx)
		status = 502
	}
	rw.WriteHeader(status)
	io.WriteString(rw, text)
}

// begins checks that the handler may run, and returns the text for its response.
func (w *witness) begins(ctx context.Context, key, payload string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	op := w.ops[key]
	if op == nil {
		op = &history{payload: payload}
		w.ops[key] = op
	}
	assert.Equal(w, op.payload, payload, "operation %s runs for another payload", key)
	assert.Empty(w, op.answer, "operation %s runs again after its answer", key)
	assert.False(w, w.in == operation.Strict && op.runs > 0, "operation %s runs again", key)
	assert.False(w, w.in == operation.Hold && op.runs > 0 && !op.undone, "operation %s runs again after its effect", key)
	op.undone = false
	for _, other := range op.running {
		assert.ErrorIs(w, context.Cause(other), ErrOwnershipLost, "operation %s runs twice at a time", key)
	}
	o, _ := FromContext(ctx)
	assert.True(w, w.in == operation.Strict || o.Fence > op.fence, "operation %s has fence %d after %d", key, o.Fence, op.fence)
	op.fence = o.Fence
	op.runs++
	op.running = append(op.running, ctx)
	return fmt.Sprintf("%s %s %d", key, payload, op.runs)
}

func (w *witness) note(key string, change func(*history)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(w.ops[key])
}

func (w *witness) ends(ctx context.Context, key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	op := w.ops[key]
	op.running = slices.DeleteFunc(op.running, func(c context.Context) bool { return c == ctx })
}

// send sends a request. If the response must stay the same, it checks that every client gets
// the same one.
func (w *witness) send(ctx context.Context, h http.Handler, key, payload string) *http.Response {
	out := httptest.NewRecorder()
	func() {
		defer func() { _ = recover() }() // net/http does this too
		h.ServeHTTP(out, post(key, payload).WithContext(ctx))
	}()
	got, body := out.Result(), out.Body.String()
	cut := body == "" || got.ContentLength >= 0 && got.ContentLength != int64(len(body))
	told := got.StatusCode == 502 || got.StatusCode == 504 // the handler has kept it from being stored
	if cut || told || !httpop.IETF.Stores(w.in, got.StatusCode) || got.Header.Get("Content-Type") == "application/problem+json" {
		return got
	}
	assert.True(w, strings.HasPrefix(body, key+" "+payload+" "), "operation %s with %s answers %s", key, payload, body)
	w.mu.Lock()
	defer w.mu.Unlock()
	op, answer := w.ops[key], got.Status+" "+body
	if op.answer == "" {
		op.answer = answer
	}
	assert.Equal(w, op.answer, answer)
	return got
}
