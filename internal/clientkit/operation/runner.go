package operation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// MaxBacklogBytes is the size of the backlog at which a Runner refuses new operations. Each group of a cluster has
	// its own backlog.
	MaxBacklogBytes = 64 << 20
	// CallBytes is what a call in the backlog counts besides its result, mostly for its goroutine.
	CallBytes = 16 << 10
)

// ErrBacklog is the reason for Unavailable while the backlog is full.
var ErrBacklog = errors.New("no operation begins while so many earlier ones wait for the store")

// Runner runs the operations of one store in a process. It is safe from any goroutine, and its zero value is ready.
//
// Its backlog has the calls that it still repeats after their callers have left. It drops none of them,
// because a retry would then run the work again. A full backlog refuses new work instead.
type Runner struct {
	// GroupOf names the group of the store that has a key, as leader.GroupOf does. Set it before the first use, or leave it nil.
	GroupOf func(key string) string

	mu           sync.Mutex
	open         map[string]*Operation // by key, those whose machines guard it
	backlogBytes map[string]int        // by group, so that one that is down stops no other one (E6)
	backlogErr   error                 // the last one
	active       int                   // operations that claim, work or are in the backlog
	notes        int                   // that are on their way to the store
	idle         chan struct{}         // is closed when active and notes are 0; nil if nobody waits

	goroutines sync.WaitGroup
	life       context.Context // ends with Close; nil until a goroutine needs it
	end        context.CancelFunc
	closed     bool
	lostKeys   []string // of the calls in the backlog that Close has given up
}

// ErrClosed is the reason for Unavailable after Close.
var ErrClosed = errors.New("the client is closed")

// Close refuses new operations, and ends each wait for an owner. Each call in the background is tried once more, and Close waits for that.
func (r *Runner) Close() error {
	r.mu.Lock()
	r.closed = true
	if r.end != nil {
		r.end()
	}
	r.mu.Unlock()
	r.goroutines.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lostKeys) > 0 {
		return unsettled(r.lostKeys, r.backlogErr)
	}
	return nil
}

func (r *Runner) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// hold makes Close wait until r.goroutines.Done is called, and returns a context that ends with Close. After Close, it returns nil.
func (r *Runner) hold() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil
	}
	if r.life == nil {
		r.life, r.end = context.WithCancel(context.Background())
	}
	r.goroutines.Add(1)
	return r.life
}

func (r *Runner) noteLoss(o *Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.machine.InBacklog() {
		r.lostKeys = append(r.lostKeys, o.request.Key)
	}
}

// Begin claims an operation. If the outcome is Run, call Keep, do the work, and call End. The end of ctx
// stops a wait, but no call: the store could grant a claim that nobody takes.
func (r *Runner) Begin(ctx context.Context, q *Request) *Operation {
	terms := q.Terms
	terms.Reconciles = q.Reconcile != nil
	var group string
	if r.GroupOf != nil {
		group = r.GroupOf(q.Key)
	}
	for waitEnd := time.Now().Add(terms.Wait); ; {
		if refused := r.enter(ctx, q, group, &terms.Wait); refused != nil {
			return refused
		}
		o := &Operation{runner: r, request: q, group: group, values: context.WithoutCancel(ctx), machine: NewMachine(terms, time.Now())}
		if q.Waiter != "" {
			o.machine.Resume(time.Now())
		}
		for next := o.begin(ctx); next != nil; next = o.begin(ctx) {
			o = next
		}
		if o.Outcome != Run || r.guard(o) {
			return o
		}
		// A slow claim has taken over from work that runs here, or has overtaken the reply to its release.
		_, _ = o.End(NeverBegan, nil)
		again := *q
		again.Waiter, q = "", &again // that attempt is used up
		terms.Wait = time.Until(waitEnd)
		if terms.Wait <= 0 {
			return &Operation{Outcome: InProgress, Known: true}
		}
	}
}

// Guards reports whether the operation with this key runs here, or its result waits for the store.
func (r *Runner) Guards(key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.open[key] != nil
}

// Drain waits until no work runs, and the backlog is empty. It also waits for notes that are being sent, but an unsent
// note causes no error.
func (r *Runner) Drain(ctx context.Context) error {
	r.mu.Lock()
	if r.active+r.notes > 0 && r.idle == nil {
		r.idle = make(chan struct{})
	}
	idle := r.idle
	r.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active == 0 {
		return nil
	}
	return context.Cause(ctx)
}

// DrainOrName is Drain with an error for a log: it names the keys whose work still runs, or whose result is not stored.
func (r *Runner) DrainOrName(ctx context.Context) error {
	err := r.Drain(ctx)
	if err == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return unsettled(slices.Collect(maps.Keys(r.open)), err)
}

func unsettled(keys []string, cause error) error {
	slices.Sort(keys)
	return errors.Join(fmt.Errorf("the store has not learned how these operations end: %q", keys), cause)
}

// enter decides whether an attempt may go to the store, and otherwise returns its answer. While another attempt of this
// process has the key, it waits here, and subtracts that time from wait.
func (r *Runner) enter(ctx context.Context, q *Request, group string, wait *time.Duration) (refused *Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	woken := false
	for here := r.open[q.Key]; here != nil; here = r.open[q.Key] {
		if here.request.Fingerprint != q.Fingerprint {
			return &Operation{Outcome: KeyReused, Known: true}
		}
		if *wait <= 0 || ctx.Err() != nil || woken {
			return &Operation{Outcome: InProgress, Known: true}
		}
		if here.unguarded == nil {
			here.unguarded = make(chan struct{})
		}
		began, unguarded := time.Now(), here.unguarded
		r.mu.Unlock()
		select {
		case <-unguarded:
		case <-ctx.Done():
		case <-q.Wake:
			woken = true
		case <-time.After(*wait):
		}
		r.mu.Lock()
		*wait -= time.Since(began)
	}
	if r.closed {
		return &Operation{Outcome: Unavailable, Err: ErrClosed}
	}
	if r.backlogBytes[group] >= MaxBacklogBytes {
		return &Operation{Outcome: Unavailable, Err: errors.Join(ErrBacklog, r.backlogErr)}
	}
	r.active++
	return nil
}

// admit counts an attempt as active without the checks of enter. It is for the replacement of one that has passed them.
func (r *Runner) admit() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active++
}

func (r *Runner) guard(o *Operation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil {
		r.open = map[string]*Operation{}
	}
	if r.open[o.request.Key] == nil {
		r.open[o.request.Key] = o
	}
	return r.open[o.request.Key] == o
}

// account updates the guarded keys and the backlog from the machine of an operation whose caller has left.
func (r *Runner) account(o *Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !o.machine.Guards() && r.open[o.request.Key] == o {
		delete(r.open, o.request.Key)
		if o.unguarded != nil {
			close(o.unguarded)
		}
	}
	if o.backlogBytes > 0 || !o.detached {
		r.active--
	}
	if o.backlogBytes > 0 {
		r.backlogBytes[o.group] -= o.backlogBytes
	}
	o.backlogBytes, o.detached = 0, true
	if o.machine.InBacklog() {
		o.backlogBytes = CallBytes + len(o.result)
		r.active++
		if r.backlogBytes == nil {
			r.backlogBytes = map[string]int{}
		}
		r.backlogBytes[o.group] += o.backlogBytes
		if o.lastErr != nil {
			r.backlogErr = o.lastErr
		}
	}
	r.wakeIfIdle()
}

func (r *Runner) countNotes(change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes += change
	r.wakeIfIdle()
}

func (r *Runner) wakeIfIdle() {
	if r.active+r.notes == 0 && r.idle != nil {
		close(r.idle)
		r.idle = nil
	}
}
