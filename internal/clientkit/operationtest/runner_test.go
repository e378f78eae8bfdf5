package operationtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax"
	. "github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// stores make a store in a synctest bubble, and a function that loses its records.
var stores = map[string]func(*testing.T) (store func() Store, lose func()){
	"memory": func(*testing.T) (func() Store, func()) {
		m := new(Memory)
		return func() Store { return m }, func() { m = new(Memory) }
	},
	"server": func(t *testing.T) (func() Store, func()) {
		time.Sleep(time.Until(time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC))) // fences count from 2026
		server := testserver.StartSteered(t)
		rdb := redis.NewClient(&redis.Options{
			Addr: "127.0.0.1:0", Protocol: 2, PoolSize: 1000, // smaller values use locks and timers outside of the bubble
			Dialer: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() {
					exchange, end := server.NewSession()
					defer end()
					for buf := make([]byte, 4096); ; {
						n, err := far.Read(buf)
						if err != nil {
							return
						}
						far.Write(exchange(buf[:n]))
					}
				}()
				return near, nil
			},
		})
		t.Cleanup(func() { rdb.Close(); synctest.Wait() })
		store := StoreOf(hapax.New(rdb))
		return func() Store { return store }, func() { require.NoError(t, rdb.FlushAll(t.Context()).Err()) }
	},
}

// A Runner plays each scenario on real stores, which must give the replies that the scenario claims.
func TestScenariosOnStores(t *testing.T) {
	for name, open := range stores {
		t.Run(name, func(t *testing.T) {
			playScenarios(t, open, func(s *scenario) bool { return name != "memory" || !s.withGrace })
		})
	}
}

func playScenarios(t *testing.T, open func(*testing.T) (func() Store, func()), applies func(*scenario) bool) {
	eachScenario(t, func(t *testing.T, s *scenario) {
		if !applies(s) {
			return
		}
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			p := &play{T: t, terms: s.terms(), calls: make(chan *pending), outcomes: make(chan Outcome, 1), over: make(chan struct{})}
			p.store, p.lose = open(t)
			p.zero = time.Now()
			defer func() { close(p.over); time.Sleep(time.Minute) }()
			for i, st := range s.Steps {
				p.where = fmt.Sprint("step ", i)
				p.step(st)
			}
		})
	})
}

// play is the Store of the runner. It holds each call until the scenario says what becomes of it.
type play struct {
	*testing.T
	terms    Terms
	store    func() Store
	lose     func()
	zero     time.Time
	where    string
	runner   Runner
	op       *Operation
	rival    Record
	late     *pending
	calls    chan *pending
	outcomes chan Outcome
	over     chan struct{}
}

type pending struct {
	step   Step
	at     time.Time
	do     func(context.Context, *Request) (Record, error)
	got    Record
	answer chan error
}

func (p *play) request(store Store) *Request {
	return &Request{Terms: p.terms, Store: store, Key: "k", Fingerprint: "f", Label: "label"}
}

func (p *play) hold(step Step, do func(context.Context, *Request) (Record, error)) (Record, error) {
	c := &pending{step: step, at: time.Now(), do: do, answer: make(chan error)}
	select {
	case p.calls <- c:
		err := <-c.answer
		return c.got, err
	case <-p.over:
		return Record{}, ErrBroken
	}
}

func (p *play) change(step Step, do func(context.Context, *Request) error) error {
	_, err := p.hold(step, func(ctx context.Context, q *Request) (Record, error) {
		return Record{Kind: OK}, do(ctx, q)
	})
	return err
}

func (p *play) Claim(_ context.Context, _ *Request, a Attempt) (Record, error) {
	return p.hold(Claim, func(ctx context.Context, q *Request) (Record, error) { return q.Store.Claim(ctx, q, a) })
}

func (p *play) Look(_ context.Context, _ *Request, a Attempt) (Record, error) {
	return p.hold(Look, func(ctx context.Context, q *Request) (Record, error) { return q.Store.Look(ctx, q, a) })
}

func (p *play) Renew(_ context.Context, _ *Request, own Record, lease time.Duration) error {
	step := Renew
	if lease == 0 {
		step = Fail
	}
	return p.change(step, func(ctx context.Context, q *Request) error { return q.Store.Renew(ctx, q, own, lease) })
}

func (p *play) Complete(_ context.Context, _ *Request, own Record, result []byte) error {
	return p.change(Complete, func(ctx context.Context, q *Request) error { return own.Complete(ctx, q, result) })
}

func (p *play) Release(_ context.Context, _ *Request, own Record) error {
	return p.change(Release, func(ctx context.Context, q *Request) error { return q.Store.Release(ctx, q, own) })
}

func (p *play) Resolve(_ context.Context, _ *Request, seen Record, v Verdict) error {
	return p.change(Resolve, func(ctx context.Context, q *Request) error { return q.Store.Resolve(ctx, q, seen, v) })
}

func (*play) SetNote(context.Context, string, []byte, time.Duration) {}

func (p *play) reconcile(context.Context, Record) Verdict {
	got, _ := p.hold(Ask, nil)
	return Verdict{Kind: got.Kind, Result: []byte("reconciled")}
}

func (p *play) step(st step) {
	if st.Call == "" {
		time.Sleep(time.Until(p.zero.Add(st.At.duration())))
	}
	switch {
	case st.Begin:
		q := p.request(p)
		if p.terms.Reconciles {
			q.Reconcile = p.reconcile
		}
		go func() {
			p.op = p.runner.Begin(p.Context(), q)
			if p.op.Outcome == Run {
				p.op.Keep(func(error) {})
			}
			p.outcomes <- p.op.Outcome
		}()
	case st.End != "":
		go func() {
			outcome, _ := p.op.End(st.End, map[Ending][]byte{Finished: []byte("result")}[st.End])
			p.outcomes <- outcome
		}()
	case st.Outcome != "":
		require.Equal(p, st.Outcome, <-p.outcomes, p.where)
	case st.Call != "":
		for at := p.call(st); at < st.Until; at = p.call(st) {
		}
	case st.Meanwhile != "":
		require.NoError(p, p.meanwhile(st.Meanwhile), p.where)
	case st.State != "":
		got, err := p.store().Look(p.Context(), p.request(p.store()), Attempt{})
		require.NoError(p, err)
		require.Equal(p, st.State, got.Kind, p.where)
	case st.Guards != nil:
		synctest.Wait()
		other, ended := p.request(new(Memory)), canceled()
		other.Fingerprint = "another"
		require.Equal(p, *st.Guards, p.runner.Begin(ended, other).Outcome == KeyReused, p.where)
	case st.Backlog != nil:
		synctest.Wait()
		require.Equal(p, *st.Backlog, p.runner.Drain(canceled()) != nil, p.where)
	}
}

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

var failures = map[Kind]error{NoReply: ErrNoReply, Refused: ErrRefused, Broken: ErrBroken}

// call answers the next call of the runner, and returns when it was made.
func (p *play) call(st step) milli {
	c := <-p.calls
	at := milli(c.at.Sub(p.zero).Milliseconds())
	require.Equal(p, st.Call, c.step, p.where)
	require.True(p, at >= st.At && at <= max(st.At, st.Until), "%s is at %d", p.where, at)
	err := failures[st.Reply]
	switch {
	case st.Call == Ask:
		c.got.Kind = st.Reply
	case st.Late:
		p.late = c
	case st.Arrives:
		_, _ = c.do(p.Context(), p.request(p.store()))
	case err == nil:
		c.got, err = c.do(p.Context(), p.request(p.store()))
		if err != nil {
			c.got.Kind = KindOf(err)
		}
		require.Equal(p, st.Reply, c.got.Kind, "%s: %v", p.where, err)
		if st.Call == Look && (st.Reply == Running || st.Reply == Unknown) {
			require.Equal(p, st.Mine, c.got.Mine, p.where)
		}
	}
	time.Sleep(st.Took.duration())
	c.answer <- err
	return at
}

func (p *play) meanwhile(what string) (err error) {
	ctx, store := p.Context(), p.store()
	q := p.request(store)
	current, _ := store.Look(ctx, q, Attempt{})
	switch what {
	case "other-request-claims":
		q.Fingerprint = "another"
		fallthrough
	case "rival-claims":
		p.rival, err = store.Claim(ctx, q, Attempt{ID: hapax.NewToken()})
		if p.rival.Kind != Granted {
			return fmt.Errorf("the rival gets %q: %w", p.rival.Kind, err)
		}
	case "rival-takes-over":
		dead := *q
		dead.Lease, q.GraceLimit = time.Millisecond, time.Millisecond
		_, err = store.Claim(ctx, &dead, Attempt{ID: hapax.NewToken()})
		for id := hapax.NewToken(); err == nil && p.rival.Kind != Granted; {
			time.Sleep(2 * time.Millisecond)
			p.rival, err = store.Claim(ctx, q, Attempt{ID: id})
		}
	case "rival-waits":
		if got, err := store.Claim(ctx, q, Attempt{ID: hapax.NewToken()}); got.Kind != Lapsed {
			return fmt.Errorf("the second rival gets %q: %w", got.Kind, err)
		}
	case "rival-renews":
		return store.Renew(ctx, q, p.rival, q.Lease)
	case "rival-completes":
		return store.Complete(ctx, q, p.rival, []byte("of the rival"))
	case "rival-releases":
		return store.Release(ctx, q, p.rival)
	case "operator-completes":
		return store.Complete(ctx, q, current, []byte("of the operator"))
	case "operator-releases":
		return store.Release(ctx, q, current)
	case "late-call-arrives":
		_, err = p.late.do(ctx, q)
	case "record-lost":
		p.lose()
	default:
		return errors.New("unknown event " + what)
	}
	return err
}

// away is a store that takes no result until a time.
type away struct {
	Memory
	until time.Time
}

func (a *away) Complete(ctx context.Context, q *Request, own Record, result []byte) error {
	if time.Now().Before(a.until) {
		return ErrUnreached
	}
	return a.Memory.Complete(ctx, q, own, result)
}

func newRequest(t *testing.T, store Store, key string, terms Terms) *Request {
	require.NoError(t, terms.Normal())
	return &Request{Terms: terms, Store: store, Key: key}
}

func TestAFullBacklogRefusesNewWorkAndDropsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Runner
		store, result := &away{until: time.Now().Add(time.Hour)}, make([]byte, 4<<20)
		const results = MaxBacklogBytes / (4 << 20)
		for i := range results {
			outcome, _ := r.Begin(t.Context(), newRequest(t, store, strconv.Itoa(i), Terms{})).End(Finished, result)
			require.Equal(t, NotRecorded, outcome)
		}
		refused := r.Begin(t.Context(), newRequest(t, store, "new", Terms{}))
		require.ErrorIs(t, refused.Err, ErrBacklog)
		require.True(t, Unreached(refused.Err))
		require.NoError(t, r.Drain(t.Context()))
		for i := range results {
			require.Equal(t, Replay, r.Begin(t.Context(), newRequest(t, store, strconv.Itoa(i), Terms{})).Outcome)
		}
	})
}

// The store has lost the record, so only the process can know that the work runs.
func TestAProcessDoesNotRunAKeyTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Runner
		first, empty := newRequest(t, new(Memory), "k", Terms{}), new(Memory)
		op := r.Begin(t.Context(), first)
		require.Equal(t, InProgress, r.Begin(t.Context(), newRequest(t, empty, "k", Terms{Wait: time.Second})).Outcome)
		first.Store = empty
		time.AfterFunc(time.Second, func() { op.End(Finished, []byte("first")) })
		began := time.Now()
		require.Equal(t, "first", string(r.Begin(t.Context(), newRequest(t, empty, "k", Terms{Wait: time.Hour})).Result))
		require.Less(t, time.Since(began), 2*time.Second)
	})
}

// silent is a store whose renewals hang, whatever their context says.
type silent struct {
	Memory
	over chan struct{}
}

func (s *silent) Renew(context.Context, *Request, Record, time.Duration) error {
	<-s.over
	return nil
}

func TestARenewalThatHangsDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, lost, began := &silent{over: make(chan struct{})}, make(chan error), time.Now()
		defer close(store.over)
		op := new(Runner).Begin(t.Context(), newRequest(t, store, "k", Terms{Mode: Lease}))
		op.Keep(func(err error) { lost <- err })
		require.NoError(t, <-lost)
		outcome, _ := op.End(Finished, []byte("late"))
		require.Equal(t, Recorded, outcome)
		require.Equal(t, DefaultLease, time.Since(began))
	})
}

func TestRetriesDoNotPileUpAtAReconciler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Runner
		q := newRequest(t, new(Memory), "k", Terms{})
		r.Begin(t.Context(), q).End(Aborted, nil)
		time.Sleep(time.Hour)
		q.Reconcile = func(context.Context, Record) Verdict {
			require.Equal(t, InProgress, r.Begin(t.Context(), q).Outcome)
			return Verdict{Kind: Done, Result: []byte("found")}
		}
		for range 2 {
			require.Equal(t, Replay, r.Begin(t.Context(), q).Outcome)
		}
	})
}
