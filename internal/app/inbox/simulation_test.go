package inbox_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/store/storetest"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// The simulation runs the real pacers and the real Pick. Only the clock, the service and the storage are made up.

// behaviour is what the service does with the events of a lane, or with all events in an outage.
type behaviour string

const (
	accepts   behaviour = "accepts"
	stumbles  behaviour = "stumbles" // at each event's first attempt
	fails     behaviour = "fails"
	throttles behaviour = "throttles"
	resets    behaviour = "resets"
	hangs     behaviour = "hangs"
	crashes   behaviour = "crashes"
	refuses   behaviour = "refuses" // the connection
	isSilent  behaviour = "is silent"

	// Only scenarios that a test has written use these.
	crashesLate behaviour = "crashes late" // after lateCrash
	isSlow      behaviour = "is slow"      // it accepts after slowAnswer
)

const (
	retryAfter  = 20 * time.Second
	restartTime = 2 * time.Second
	dialTimeout = 3 * time.Second
	lateCrash   = 3 * time.Second
	slowAnswer  = 8 * time.Second
	pollPause   = 250 * time.Millisecond
	// soon allows for a poll, a first retry, and the other good events.
	soon = 4 * time.Second
)

type scenario struct {
	inbox.Rules
	Gateways    int
	MaxWait     time.Duration
	Latency     time.Duration // of the service, besides some milliseconds
	Lanes       []behaviour
	Outage      behaviour
	From, Until time.Duration // of the outage
}

func (s scenario) count(b behaviour) (lanes int) {
	for _, lane := range s.Lanes {
		if lane == b {
			lanes++
		}
	}
	return lanes
}

type event struct {
	id                              string
	lane                            behaviour
	arrived, first, notBefore, done time.Duration
	requested                       time.Duration // by an operator, until the next attempt
	attempts                        int
	running                         bool
	state                           inbox.State
}

func (e *event) good() bool { return e.lane == accepts || e.lane == stumbles || e.lane == isSlow }

type gateway struct {
	*inbox.Pacer
	turn inbox.Turn
	next time.Duration
}

type call struct {
	by         *gateway
	d          inbox.Delivery
	began, end time.Duration
	result     inbox.Result
}

type step struct {
	at time.Duration
	do func()
}

type simulation struct {
	scenario
	*rand.Rand
	now      time.Duration
	store    *storetest.Memory
	gateways []*gateway
	steps    []step
	calls    []*call
	events   map[string]*event
	open     int
	starts   []time.Duration

	crashedUntil, downTime time.Duration
	retriesInOutage        int
	faults                 []string
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func (s *simulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.Int64N(d.Milliseconds())) * time.Millisecond
}

func (s *simulation) clock() time.Time { return time.Unix(1e9, 0).Add(s.now) }

func (s *simulation) demand(ok bool, format string, args ...any) {
	if !ok {
		s.faults = append(s.faults, fmt.Sprintf(format, args...))
	}
}

func newSimulation(seed uint64) *simulation {
	r := rand.New(rand.NewPCG(seed, 0))
	s := &simulation{Rand: r, store: storetest.NewMemory(), events: map[string]*event{}}
	s.Rules = inbox.Rules{RetryDelay: time.Second, RetryFor: time.Minute, Concurrency: oneOf(r, 1, 2, 4, 8, 16, 16, 16, 40), Interval: oneOf(r, 0, 0, 0, 10*time.Millisecond)}
	s.Gateways, s.MaxWait, s.Lanes = oneOf(r, 1, 1, 2, 3), 15*time.Second, []behaviour{accepts}
	kinds := []behaviour{accepts, stumbles, fails, throttles, resets, hangs, hangs, crashes}
	kinds = []behaviour{oneOf(r, kinds...), oneOf(r, kinds...), oneOf(r, kinds...)}
	for range oneOf(r, 1, 1, 2, 2, 3, 3, 5, 5, 8, 20) {
		s.Lanes = append(s.Lanes, oneOf(r, kinds...))
	}
	if s.Outage = oneOf(r, "", "", "", "", fails, throttles, resets, hangs, refuses, isSilent); s.Outage != "" {
		s.From = s.upTo(10 * time.Second)
		if s.Until = s.From + s.upTo(90*time.Second); s.Outage != refuses && s.Outage != isSilent { // these use none of retry-for
			s.RetryFor = time.Hour
		}
	}
	if s.count(crashes) > 0 { // each crash breaks the deliveries of good events too
		s.RetryFor = max(s.RetryFor, 3*time.Minute)
	}
	for range s.Gateways {
		s.gateways = append(s.gateways, &gateway{Pacer: inbox.NewPacer(s.Rules), next: s.upTo(pollPause)})
	}
	for lane, b := range s.Lanes {
		s.plan(lane, b)
	}
	slices.SortStableFunc(s.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return s
}

// plan gives a lane a burst of events, and some single ones.
func (s *simulation) plan(lane int, b behaviour) {
	burst, singles := s.IntN(1+120/len(s.Lanes)), s.IntN(5)
	if b == hangs {
		burst = s.IntN(1 + 4*s.Concurrency/len(s.Lanes))
	} else if b == crashes {
		burst, singles = s.IntN(2+5/s.count(crashes)), 0
	}
	burstAt := s.upTo(20 * time.Second)
	for i := range burst + singles {
		e := &event{id: fmt.Sprint(lane, "/", i), lane: b, arrived: burstAt, state: inbox.Waiting}
		if i >= burst {
			e.arrived = s.upTo(time.Minute)
		}
		s.events[e.id], s.open = e, s.open+1
		s.steps = append(s.steps, step{e.arrived, func() {
			s.store.Add(s.clock(), &inbox.Event{ID: e.id, Target: fmt.Sprint("/", lane/2), Type: fmt.Sprint(lane % 2)})
			oneOf(s.Rand, s.gateways...).next = s.now
		}})
		if i == 0 && (b == fails || b == throttles) {
			s.steps = append(s.steps, step{e.arrived + s.upTo(30*time.Second), func() { s.retry(e) }})
		}
	}
}

func (s *simulation) retry(e *event) {
	if e.state == inbox.Waiting && !e.running {
		e.requested, e.notBefore, e.first = s.now, 0, 0
		s.store.Retry(s.clock(), e.id)
	}
}

func (s *simulation) inOutage() bool { return s.From <= s.now && s.now < s.Until }

// serve returns what the service does with a request, and how long that takes.
func (s *simulation) serve(e *event) (r inbox.Result) {
	b := e.lane
	if s.now < s.crashedUntil {
		b = refuses
	} else if s.inOutage() {
		b = s.Outage
	}
	r = inbox.Result{Outcome: inbox.Failed, Attempt: inbox.Attempt{At: s.clock(), Took: s.Latency + time.Millisecond + s.upTo(10*time.Millisecond)}}
	switch {
	case b == accepts, b == stumbles && e.attempts > 0:
		r.Outcome, r.Attempt.Status = inbox.Accepted, http.StatusOK
	case b == fails, b == stumbles:
		r.Attempt.Status = oneOf(s.Rand, http.StatusBadRequest, http.StatusInternalServerError, http.StatusServiceUnavailable)
	case b == throttles:
		r.Attempt.Status, r.RetryAfter = http.StatusTooManyRequests, retryAfter
	case b == hangs:
		r.Attempt.Took = s.MaxWait
	case b == crashes:
		s.crash()
	case b == crashesLate:
		r.Attempt.Took = s.MaxWait
		s.at(s.now+lateCrash, s.crash)
	case b == isSlow:
		r.Outcome, r.Attempt.Status, r.Attempt.Took = inbox.Accepted, http.StatusOK, slowAnswer
	case b == refuses:
		r.Outcome = inbox.Unreachable
	case b == isSilent:
		r.Outcome, r.Attempt.Took = inbox.Unreachable, dialTimeout
	}
	return r
}

// crash breaks all deliveries, and the service refuses connections until it has restarted.
func (s *simulation) crash() {
	s.crashedUntil, s.downTime = s.now+restartTime, s.downTime+restartTime
	for _, c := range s.calls {
		if c.result.Outcome != inbox.Unreachable {
			c.end, c.result = s.now, inbox.Result{Outcome: inbox.Failed, Attempt: inbox.Attempt{At: c.result.Attempt.At, Took: s.now - c.began}}
		}
	}
}

func (s *simulation) at(when time.Duration, do func()) {
	s.steps = append(s.steps, step{when, do})
	slices.SortStableFunc(s.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
}

func (s *simulation) begin(g *gateway, d inbox.Delivery) {
	e := s.events[d.ID]
	s.demand(s.now >= e.notBefore, "%s comes %v before its Retry-After has passed", e.id, e.notBefore-s.now)
	if e.requested > 0 && s.Outage == "" && s.timely() {
		s.demand(s.now-e.requested <= s.waitForAPlace(), "5: the operator's retry of %s waits %v", e.id, s.now-e.requested)
	}
	r := s.serve(e)
	if e.running, e.requested = true, 0; r.Outcome != inbox.Unreachable {
		if d.Queue.IsRetry() && s.inOutage() {
			s.retriesInOutage++
		}
		e.attempts, e.first = e.attempts+1, cmp.Or(e.first, s.now, 1) // 0 means none
	}
	s.calls, s.starts = append(s.calls, &call{g, d, s.now, s.now + r.Attempt.Took, r}), append(s.starts, s.now)
	s.demand(len(s.calls) <= s.Concurrency, "4: %d deliveries run", len(s.calls))
	if tenth := len(s.starts) - 11; tenth >= 0 { // a turn may catch up 10 ms
		s.demand(s.now-s.starts[tenth] >= 10*s.Interval-10*time.Millisecond-time.Microsecond, "4: the rate is exceeded at %v", s.now)
	}
}

func (s *simulation) end(c *call) {
	e, report := s.events[c.d.ID], c.by.Report(s.clock(), c.d, c.result, s.Float64())
	c.by.turn.Reports, c.by.next = append(c.by.turn.Reports, report), s.now
	if e.running, e.state, e.notBefore = false, report.State, s.now+c.result.RetryAfter; e.state != inbox.Waiting {
		e.done, s.open = s.now, s.open-1
	}
}

// takeTurn does what a gateway's deliverer does.
func (s *simulation) takeTurn(g *gateway) {
	g.turn.Number++
	g.turn.Limits = g.Limits(s.clock())
	work := s.store.Exchange(s.clock(), g.turn)
	g.turn.Reports, g.next = nil, s.now+min(cmp.Or(g.Took(s.clock(), work), pollPause), pollPause)
	for _, d := range work.Deliveries {
		s.begin(g, d)
	}
}

// run ends when each event is delivered or dead. With a long retry-for, it waits only for the good ones.
func (s *simulation) run() {
	for s.open > 0 && s.now < time.Hour {
		for len(s.steps) > 0 && s.steps[0].at <= s.now {
			s.steps[0].do()
			s.steps = s.steps[1:]
		}
		s.calls = slices.DeleteFunc(s.calls, func(c *call) bool {
			if c.end <= s.now {
				s.end(c)
			}
			return c.end <= s.now
		})
		next := s.now + pollPause
		for _, g := range s.gateways {
			if g.next <= s.now {
				s.takeTurn(g)
			}
			next = min(next, g.next)
		}
		for _, c := range s.calls {
			next = min(next, c.end)
		}
		if len(s.steps) > 0 {
			next = min(next, s.steps[0].at)
		} else if s.RetryFor == time.Hour && next/time.Second > s.now/time.Second && !s.anyGoodWaits() {
			return
		}
		s.now = next
	}
}

func (s *simulation) anyGoodWaits() bool {
	for _, e := range s.events {
		if e.good() && e.state == inbox.Waiting {
			return true
		}
	}
	return false
}

// timely reports whether there is a promise about time. A crash stops good events too. With fewer than four places,
// hanging lanes take turns with the good ones for each event.
func (s *simulation) timely() bool {
	return s.count(crashes) == 0 && (s.Concurrency >= 4 || s.count(hangs) == 0)
}

// waitForAPlace is the promise for one attempt. One hanging lane leaves a place, if there are at least four. Lanes that
// are not yet known to hang get their turn like any other, in the quarter of the places that the known ones leave.
func (s *simulation) waitForAPlace() time.Duration {
	hanging := s.count(hangs)
	if hanging == 0 || hanging == 1 && s.Concurrency >= 4 {
		return soon
	}
	return soon + s.MaxWait*time.Duration(1+max(0, hanging-s.Concurrency)/max(1, s.Concurrency/4))
}

// recovery is the promise for the backlog of an outage.
func (s *simulation) recovery() time.Duration {
	const probePause = 5 * time.Second
	pause := probePause * time.Duration(1+len(s.Lanes)-s.count(accepts)-s.count(stumbles)) // a probe may hit each bad lane first
	if s.Outage == hangs {                                                                 // each lane looks as if it hung, and the retries of hung lanes have three eighths of the places
		pause += s.MaxWait * time.Duration(2*s.count(hangs)/max(1, s.Concurrency*3/8))
	}
	return pause + map[behaviour]time.Duration{hangs: s.MaxWait, throttles: retryAfter, isSilent: dialTimeout}[s.Outage]
}

func (s *simulation) check() {
	timely := s.timely()
	slowest := cmp.Or(min(time.Duration(s.count(hangs)), 1)*s.MaxWait, time.Second)
	for _, e := range s.events {
		switch limit := s.waitForAPlace(); {
		case e.good():
			s.demand(e.state == inbox.Delivered, "1: the good event %s is %s", e.id, e.state)
			if e.lane == stumbles {
				limit *= 2
			}
			if s.Outage == "" || e.done < s.From {
				s.demand(!timely || e.done-e.arrived <= limit, "1: %s (%s) waits %v", e.id, e.lane, e.done-e.arrived)
			} else {
				deadline := max(e.arrived, s.Until+s.recovery()) + 2*limit
				s.demand(!timely || e.done <= deadline, "2: %s (%s, %d attempts) arrives %v after the outage", e.id, e.lane, e.attempts, e.done-s.Until)
			}
		case s.RetryFor < time.Hour:
			// After retry-for, an event needs one more attempt, and all others may be before it.
			limit = s.RetryFor + retryAfter + s.Until + 4*s.downTime + 2*slowest*time.Duration(len(s.events))
			s.demand(e.state == inbox.Dead && e.done-e.first <= limit, "3: %s (%s) is %s after %v", e.id, e.lane, e.state, e.done-e.first)
			s.demand(e.state != inbox.Dead || e.done-e.first >= s.RetryFor-time.Second, "3: %s is dead after only %v", e.id, e.done-e.first)
		}
	}
	// Each lane has two queues of retries. Each may begin with a burst, and then gets one a second from each gateway.
	few := 2 * len(s.Lanes) * s.Gateways * (2*s.Concurrency + int((s.Until-s.From)/time.Second))
	s.demand(s.retriesInOutage <= few, "2: the failing service gets %d retries", s.retriesInOutage)
}

// TestSimulation checks the five promises of the package comment. A fault begins with the number of its promise.
func TestSimulation(t *testing.T) { simulate(t, 0, quickSeeds) }

// This is a test of its own, so that a deliberate break need not wait for it.
func TestSimulationWithMoreSeeds(t *testing.T) {
	simulate(t, quickSeeds, testsize.Of[uint64](4, 10_000))
}

const quickSeeds = 60

func simulate(t *testing.T, skip, seeds uint64) {
	const parts = 4
	first := testsize.Seed(t) + skip
	for part := range uint64(parts) {
		t.Run(fmt.Sprint(part), func(t *testing.T) {
			t.Parallel()
			for seed, failures := first+part, 0; seed < first+seeds && failures < 5; seed += parts {
				if !holds(t, seed) {
					failures++
				}
			}
		})
	}
}

// With these seeds, each try after an outage went to another queue of one hanging lane.
func TestAHangingLaneDoesNotProlongAnOutage(t *testing.T) {
	for _, seed := range []uint64{1798421609, 1798422443, 1798425289, 1798426857} {
		holds(t, seed)
	}
}

// With this seed, a lane's early retry expired while hanging retries had the places, and its event waited for two minutes.
func TestAnEarlyRetryWaitsForAPlace(t *testing.T) { holds(t, 1018093) }

// With this seed, a retry hung in the outage and timed out just after the service was back. That used up its lane's early retry.
func TestARetryFromTheOutageLeavesTheEarlyRetry(t *testing.T) { holds(t, 1799153530) }

func holds(t *testing.T, seed uint64) bool {
	s := newSimulation(seed)
	s.run()
	if s.check(); s.faults != nil {
		t.Errorf("HAPAX_SEED=%d: %s, and %d more: %+v", seed, slices.Min(s.faults), len(s.faults)-1, s.scenario)
	}
	return s.faults == nil
}
