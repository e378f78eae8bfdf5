package httpidem

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

var errStore = fmt.Errorf("%w: the store is down", operation.ErrRefused)

// faulty is a backend in memory whose calls fail as the test says.
type faulty struct {
	operation.Store
	mode     operation.Mode
	beginErr error

	mu          sync.Mutex
	completes   int               // number of complete calls
	complete    func(n int) error // called before the nth complete, counted from 1; an error prevents it
	releaseFrom time.Time         // earlier releases fail
	renewErr    error
}

func newFaulty(b Backend) *faulty {
	return &faulty{Store: b.parts().store, mode: b.parts().mode}
}

func (f *faulty) parts() *backend {
	return &backend{mode: f.mode, records: f, store: f}
}

func (f *faulty) Claim(ctx context.Context, q *operation.Request, a operation.Attempt) (operation.Record, error) {
	if f.beginErr != nil {
		return operation.Record{}, f.beginErr
	}
	return f.Store.Claim(ctx, q, a)
}

func (f *faulty) Complete(ctx context.Context, q *operation.Request, own operation.Record, response []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.completes++; f.complete != nil {
		if err := f.complete(f.completes); err != nil {
			return err
		}
	}
	return f.Store.Complete(ctx, q, own, response)
}

func (f *faulty) Release(ctx context.Context, q *operation.Request, own operation.Record) error {
	if time.Now().Before(f.releaseFrom) {
		return errStore
	}
	return f.Store.Release(ctx, q, own)
}

func (f *faulty) Renew(ctx context.Context, q *operation.Request, own operation.Record, lease time.Duration) error {
	if f.renewErr != nil {
		return f.renewErr
	}
	return f.Store.Renew(ctx, q, own, lease)
}

// wrapIn puts the middleware around h and records its events.
func wrapIn(t testing.TB, b Backend, c Config, h http.HandlerFunc) (http.Handler, *observed) {
	t.Helper()
	events := &observed{}
	c.Observe = events.add
	c.SharedScope = c.Scope == nil
	once, err := New(b, patient(c))
	require.NoError(t, err)
	return once(h), events
}

// observed collects the events until take is called.
type observed struct {
	mu     sync.Mutex
	events []Event
}

func (o *observed) add(_ *http.Request, e Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, e)
}

func (o *observed) first() Event {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.events[0]
}

func (o *observed) take() []Outcome {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := []Outcome{}
	for _, e := range o.events {
		out = append(out, e.Outcome)
	}
	o.events = nil
	return out
}

func TestStoreDownFailsClosed(t *testing.T) {
	for what, test := range map[string]struct {
		err      error
		failOpen bool
		runs     bool
	}{
		"unreached":                       {operation.ErrUnreached, false, false},
		"unreached, fail open":            {errors.Join(operation.ErrUnreached, errStore), true, true},
		"asked, no answer":                {errStore, false, false},
		"asked, no answer, and fail open": {errStore, true, false},
	} {
		t.Run(what, func(t *testing.T) {
			f := newFaulty(Memory())
			f.beginErr = test.err
			ran := false
			h, events := wrapIn(t, f, Config{FailOpen: test.failOpen}, func(w http.ResponseWriter, r *http.Request) {
				ran = true
				body, _ := io.ReadAll(r.Body)
				w.Write(body)
			})
			got := send(h, post("k", "a"))
			assert.Equal(t, test.runs, ran)
			if test.runs {
				wantReply(t, got, 200, "a", false)
				assert.Equal(t, []Outcome{Unprotected}, events.take())
				return
			}
			wantProblem(t, httpop.StoreUnavailable, got)
			assert.ErrorIs(t, events.first().Err, test.err)
			assert.Equal(t, []Outcome{Unavailable}, events.take())
		})
	}
}

// If another request was seen to run the operation, FailOpen does not run it again when the
// store becomes unreachable.
func TestStoreGoesWhileWaiting(t *testing.T) {
	f := newFaulty(answering(operation.Running, nil))
	b := afterClaim(f, func() { f.beginErr = operation.ErrUnreached })
	h, events := wrapIn(t, b, Config{FailOpen: true, Wait: time.Minute}, says(200, "never"))
	wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
	assert.Equal(t, []Outcome{Unavailable}, events.take())
}

func TestUnrecorded(t *testing.T) {
	for what, test := range map[string]struct {
		c      Config
		status int // status that the handler sends
		sent   bool
	}{
		"refused":                             {Config{}, 200, false},
		"sent with SendUnrecorded":            {Config{SendUnrecorded: true}, 200, true},
		"sent with FailOpen":                  {Config{FailOpen: true}, 200, true},
		"a status that is not stored":         {Config{}, 500, false},
		"too large":                           {Config{MaxResponse: 3}, 200, false},
		"too large, even with SendUnrecorded": {Config{MaxResponse: 3, SendUnrecorded: true}, 200, false},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFaulty(Memory())
				f.complete = func(int) error { return errStore }
				test.c.StoreTimeout, test.c.Retention = 3*time.Second, time.Minute
				h, events := wrapIn(t, f, test.c, says(test.status, "done"))
				begun := time.Now()
				got := send(h, post("k", "a"))
				assert.InDelta(t, test.c.StoreTimeout, time.Since(begun), float64(time.Second))
				if test.sent {
					wantReply(t, got, test.status, "done", false)
				} else {
					wantProblem(t, httpop.NotRecorded, got)
				}
				assert.Equal(t, []Outcome{Unrecorded}, events.take())
				wantProblem(t, httpop.InProgress, send(h, post("k", "a")))
				time.Sleep(2 * time.Minute) // until the middleware gives up recording it
				synctest.Wait()
				assert.Greater(t, f.completes, 3)
			})
		})
	}
}

// A release that fails is repeated. Otherwise a 429 would end as an unknown outcome in hold mode.
func TestReleaseFails(t *testing.T) {
	for _, b := range []Backend{MemoryHold(), MemoryLease()} {
		synctest.Test(t, func(t *testing.T) {
			f := newFaulty(b)
			f.releaseFrom = time.Now().Add(2 * operation.DefaultLease)
			h, events := wrapIn(t, f, Config{}, says(429, "later"))
			wantReply(t, send(h, post("k", "a")), 429, "later", false)
			assert.ErrorIs(t, events.first().Err, errStore)
			wantProblem(t, httpop.InProgress, send(h, post("k", "a")))
			time.Sleep(time.Until(f.releaseFrom) + 2*time.Second)
			wantReply(t, send(h, post("k", "a")), 429, "later", false)
			assert.Equal(t, []Outcome{Released, InProgress, Released}, events.take())
		})
	}
}

// A record that cannot be read never counts as missing: the operation does not run.
func TestUnreadableRecord(t *testing.T) {
	h, events := wrapIn(t, answering(operation.Done, []byte("damaged")), Config{FailOpen: true}, says(200, "never"))
	wantProblem(t, httpop.StoreUnavailable, send(h, post("k", "a")))
	assert.ErrorIs(t, events.first().Err, stored.ErrMalformed)

	h, _ = wrapIn(t, answering(operation.Done, nil), Config{}, says(200, "never"))
	assert.Equal(t, whyUnreplayed(stored.Forgotten), wantProblem(t, httpop.NotReplayable, send(h, post("k", "a"))).Detail)
}

// Renewals fail, and another request takes over. Then the context of the first handler is
// cancelled, and its response is not sent.
func TestLeaseIsLost(t *testing.T) {
	for what, renewErr := range map[string]error{"at once": ErrOwnershipLost, "by silence": errStore} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const lease = 12 * time.Second
				b := MemoryLease()
				f := newFaulty(b)
				f.renewErr = renewErr
				second, _ := wrapIn(t, b, Config{Lease: lease}, says(200, "second"))
				begun := time.Now()
				h, events := wrapIn(t, f, Config{Lease: lease}, func(w http.ResponseWriter, r *http.Request) {
					<-r.Context().Done()
					assert.ErrorIs(t, context.Cause(r.Context()), ErrOwnershipLost)
					if renewErr == errStore {
						assert.Equal(t, lease, time.Since(begun), "not before another could take over, and not after")
					} else {
						assert.Equal(t, lease/3, time.Since(begun))
						time.Sleep(lease)
					}
					wantReply(t, send(second, post("k", "a")), 200, "second", false)
					io.WriteString(w, "first")
				})
				wantProblem(t, httpop.OwnershipLost, send(h, post("k", "a")))
				assert.Equal(t, []Outcome{Lost}, events.take())
				wantReply(t, send(h, post("k", "a")), 200, "second", true)
			})
		})
	}
}

// A handler returns 503 after another one has taken over and succeeded. The 503 would tell the
// client that nothing was done, so it is not sent.
func TestLostAndNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := MemoryLease()
		f := newFaulty(b)
		f.renewErr = errStore
		second, _ := wrapIn(t, b, Config{}, says(201, "paid"))
		h, events := wrapIn(t, f, Config{}, func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			wantReply(t, send(second, post("k", "a")), 201, "paid", false)
			http.Error(w, "not paid", http.StatusServiceUnavailable)
		})
		wantProblem(t, httpop.OwnershipLost, send(h, post("k", "a")))
		assert.Equal(t, []Outcome{Lost}, events.take())
	})
}

// A handler runs for longer than its record is kept. Its client must not be sent to a repeat that
// runs the operation again.
func TestStrictOutlivesRetention(t *testing.T) {
	for name, test := range map[string]struct {
		other   string // the body of a request that another instance gets meanwhile
		first   func(*testing.T, *http.Response)
		repeat  func(*testing.T, *http.Response)
		outcome Outcome
	}{
		"alone":               {"", isReply("first", false), isReply("first", true), Ran},
		"the same request":    {"a", isProblem(httpop.OwnershipLost), isReply("other", true), Lost},
		"a different request": {"b", isReply("first", false), isProblem(httpop.KeyReused), Lost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, c := Strict(calmNetwork(t).client()), Config{Retention: time.Minute}
				other, _ := wrapIn(t, b, c, says(200, "other"))
				var h http.Handler
				h, events := wrapIn(t, b, c, func(w http.ResponseWriter, r *http.Request) {
					<-r.Context().Done()
					assert.ErrorIs(t, context.Cause(r.Context()), ErrOwnershipLost)
					time.Sleep(time.Second)
					wantProblem(t, httpop.InProgress, send(h, post("k", "a")))
					if test.other != "" {
						wantReply(t, send(other, post("k", test.other)), 200, "other", false)
					}
					io.WriteString(w, "first")
				})
				test.first(t, send(h, post("k", "a")))
				assert.Equal(t, []Outcome{InProgress, test.outcome}, events.take())
				test.repeat(t, send(h, post("k", "a")))
			})
		})
	}
}

func isReply(body string, replayed bool) func(*testing.T, *http.Response) {
	return func(t *testing.T, got *http.Response) { wantReply(t, got, 200, body, replayed) }
}

func isProblem(p httpop.Problem) func(*testing.T, *http.Response) {
	return func(t *testing.T, got *http.Response) { wantProblem(t, p, got) }
}

func TestMaxRun(t *testing.T) {
	for _, b := range []Backend{Memory(), MemoryLease()} {
		synctest.Test(t, func(t *testing.T) {
			h, _ := wrapIn(t, b, Config{MaxRun: time.Minute}, func(w http.ResponseWriter, r *http.Request) {
				<-r.Context().Done()
				assert.ErrorIs(t, context.Cause(r.Context()), context.DeadlineExceeded)
				io.WriteString(w, "half")
			})
			wantReply(t, send(h, post("k", "a")), 200, "half", false)
		})
	}
}
