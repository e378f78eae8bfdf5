package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

// This file restarts a service of services_test.go under load, on the clock of a bubble.

// The schedule counts in gaps, which are the pauses of a client between its requests.
const (
	drainsAtGap, endsAtGap, backAtGap, lastGap = 20, 30, 40, 70

	workTime   = 40 * time.Millisecond // of a payment that runs
	answerTime = time.Millisecond      // of any other answer
	offGrid    = 333 * time.Microsecond
)

// restart is one way to restart a service.
type restart struct {
	forwarder bool // it accepts connections while the service is down, and closes them when a request has arrived
	kill      bool
}

// tally is what the clients have got.
type tally struct{ secondRuns, blocked, served int }

// process is one life of the service.
type process struct {
	behaviour
	draining, ended bool
	busy            map[net.Conn]bool // has each connection that it has read from
}

// deployment is a service in a restart.
type deployment struct {
	service
	restart

	mu        sync.Mutex
	old, next *process // next is nil until the service is back
	accepted  []net.Conn
	runs      map[string]int
	tally     tally
}

func (r restart) run(t *testing.T, s service) tally {
	d := &deployment{service: s, restart: r, runs: map[string]int{}, old: newProcess(s.start)}
	inBubble(t, d.handle, func(_ *testing.T, f *fake) {
		if s.oneThread {
			f.thread = make(chan struct{}, 1)
		}
		d.watchDials(f)
		var all sync.WaitGroup
		end := time.Now().Add(lastGap * s.gap)
		for i := range s.clients {
			all.Go(func() { d.client(f.once, i, end) })
		}
		d.replace(f)
		all.Wait()
	})
	for _, n := range d.runs {
		d.tally.secondRuns += n - 1
	}
	return d.tally
}

func newProcess(start func() behaviour) *process {
	return &process{behaviour: start(), busy: map[net.Conn]bool{}}
}

func (d *deployment) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *deployment) watchDials(f *fake) {
	dial := f.once.options.Dial
	f.once.options.Dial = func(ctx context.Context) (c net.Conn, err error) {
		d.locked(func() {
			if c, err = dial(ctx); err == nil {
				d.accepted = append(d.accepted, *f.newest.Load())
			}
		})
		return c, err
	}
}

// replace follows the schedule.
func (d *deployment) replace(f *fake) {
	time.Sleep(drainsAtGap*d.gap + offGrid)
	d.locked(func() { d.old.draining = d.drains != nil && !d.kill })
	time.Sleep((endsAtGap - drainsAtGap) * d.gap)
	f.down.Store(!d.forwarder)
	d.locked(func() {
		d.old.ended = true
		for _, c := range d.accepted {
			busy, known := d.old.busy[c]
			if inListenQueue := !known && !d.forwarder; inListenQueue || known && (d.kill || !busy && d.leftOpen == nil) {
				_ = c.Close()
			}
		}
	})
	if !d.swift {
		time.Sleep((backAtGap - endsAtGap) * d.gap)
	}
	start := d.start
	if d.successor != nil {
		start = d.successor
	}
	d.locked(func() { d.next = newProcess(start) })
	f.down.Store(false)
}

// client retries a payment whose key was released, and gives up one whose outcome is unknown.
func (d *deployment) client(o *Once, number int, end time.Time) {
	time.Sleep(d.gap * time.Duration(number) / time.Duration(d.clients))
	for payment := 0; time.Now().Before(end); time.Sleep(d.gap) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		c := newCall(ctx, o, "a")
		c.Request.Header.Set("Idempotency-Key", fmt.Sprint(number, "/", payment))
		_, err := drive(c, granted{})
		cancel()
		switch {
		case errors.Is(err, errNotBegun):
			continue
		case err != nil:
			d.locked(func() { d.tally.blocked++ })
		case c.Response.StatusCode == http.StatusServiceUnavailable, c.Response.StatusCode == http.StatusTooManyRequests:
			continue
		case c.Response.StatusCode == http.StatusOK:
			d.locked(func() { d.tally.served++ })
		}
		payment++
	}
}

// handle is the behaviour of the address.
func (d *deployment) handle(_ *fake, c net.Conn, r *http.Request) (staysOpen bool) {
	p, b := d.assign(c, r)
	if p == nil {
		return b(new(fake), c, r)
	}
	own, out := new(fake), &answerer{Conn: c, deployment: d, process: p}
	out.ran = func() bool { return own.runs.Load() > 0 }
	staysOpen = b(own, out, r)
	d.locked(func() {
		if p.busy[c] = false; out.ran() {
			d.runs[r.Header.Get("Idempotency-Key")]++
		}
		staysOpen = staysOpen && !p.ended
	})
	return staysOpen
}

// assign returns the process that gets a request, or nil, and what happens to the request.
func (d *deployment) assign(c net.Conn, r *http.Request) (*process, behaviour) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.old
	switch _, known := p.busy[c]; {
	case !p.ended:
	case known && d.leftOpen != nil:
		return nil, d.leftOpen
	case known, d.next == nil:
		return nil, closing
	default:
		p = d.next
	}
	if p.busy[c] = true; p.draining && !isGreeting(r) && d.drains(r) {
		return p, refusing(http.StatusServiceUnavailable)
	}
	return p, p.behaviour
}

// answerer lets a response take time. A process that has ended meanwhile announces its close, or has been killed.
type answerer struct {
	net.Conn
	deployment *deployment
	process    *process
	ran        func() bool
}

func (a *answerer) Write(response []byte) (int, error) {
	if string(response) == receipt {
		return a.Conn.Write(response)
	}
	if a.ran() {
		time.Sleep(workTime)
	} else {
		time.Sleep(answerTime)
	}
	a.deployment.locked(func() {
		if a.process.ended {
			response = bytes.Replace(response, []byte("\r\n"), []byte("\r\nConnection: close\r\n"), 1)
		}
	})
	return a.Conn.Write(response)
}
