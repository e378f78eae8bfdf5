package inbox

import (
	"net/http"
	"time"
)

// Rules are the settings of a route that say when its events are delivered.
type Rules struct {
	RetryDelay, RetryFor time.Duration
	Concurrency          int
	Interval             time.Duration // between two deliveries; 0 for none
}

// Outcome is what came of an event's turn. The words are in the log and the metrics.
type Outcome string

const (
	Accepted    Outcome = "accepted"
	Duplicate   Outcome = "duplicate"   // the service had accepted it before
	Failed      Outcome = "failed"      // the service got it, and has not accepted it
	Unreachable Outcome = "unreachable" // the service did not get it
	Blocked     Outcome = "blocked"     // it cannot be sent: an earlier outcome is unknown, or the event is damaged
	InProgress  Outcome = "in-progress" // another attempt has its operation
	Stalled     Outcome = "stalled"     // the store did not grant the operation, or the gateway is stopping
)

// Result is the end of an event's turn.
type Result struct {
	Outcome    Outcome
	Attempt    Attempt       // zero if no request was made
	Problem    string        // if no request was made
	RetryAfter time.Duration // from the service's answer
}

// Pacer decides how many events a worker takes, and when a failed one comes again. It reads no clock.
//
// Each gateway finds out by itself that the service is down. They need not agree, because the store
// compares each one's limit with the deliveries of all.
type Pacer struct {
	rules    Rules
	window   int // deliveries at a time. After an outage, each success adds one
	newTaken int // since the last retry

	unreachable bool           // by the last request
	suspicion   map[string]int // by the ids of the events that have failed since the last success
	probe       string         // the id of the event that was taken during an outage
	probes      int            // that have failed in this outage
	notBefore   time.Time
}

const (
	longestDelay        = 10 * time.Minute
	longestBlockedDelay = time.Minute // an operator may resolve the outcome at any time
	longestProbePause   = 5 * time.Second
	shortPause          = time.Second
	newPerRetry         = 3
)

// NewPacer returns a pacer that takes the service for healthy.
func NewPacer(r Rules) *Pacer {
	return &Pacer{rules: r, window: r.Concurrency, suspicion: map[string]int{}}
}

// SetRules changes the rules, and keeps what is known about the service.
func (p *Pacer) SetRules(r Rules) {
	if p.window == p.rules.Concurrency && !p.Down() {
		p.window = r.Concurrency
	}
	p.rules, p.window = r, min(p.window, r.Concurrency)
}

// outage is the suspicion from which the service counts as down.
const outage = 30

// suspicionOf says how strongly a failure suggests an outage. An event counts once, so it can never make
// an outage alone. A 4xx says that the service runs, and a 500 of a retry is no news.
func suspicionOf(d Delivery, status int) int {
	switch status {
	case 0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return outage / 5
	}
	if status >= http.StatusInternalServerError && !d.Retry {
		return 1
	}
	return 0
}

// Down reports whether the service counts as down.
func (p *Pacer) Down() bool {
	sum := 0
	for _, weight := range p.suspicion {
		sum += weight
	}
	return p.unreachable || sum >= outage
}

// Limits returns those of the next turn. If they allow no event, wait says for how long.
func (p *Pacer) Limits(now time.Time) (l Limits, wait time.Duration) {
	l = Limits{Running: p.window, RetriesFirst: p.newTaken / newPerRetry, Interval: p.rules.Interval, Down: p.Down()}
	if l.Down { // if the oldest events are all bad ones, only a newer one can show that the service is well
		l.Running, l.Newest = 1, !p.unreachable && p.probes%2 == 1
	}
	if wait = max(0, p.notBefore.Sub(now)); wait > 0 {
		l.Running = 0
	}
	l.Retries = max(1, l.Running*3/4) // slow retries leave places for new events
	return l, wait
}

// Took notes an event that a turn has got.
func (p *Pacer) Took(d Delivery) {
	if d.Retry {
		p.newTaken = max(0, p.newTaken-newPerRetry)
	} else {
		p.newTaken = min(p.newTaken+1, max(newPerRetry, p.window))
	}
	if p.Down() {
		p.probe = d.ID
	}
}

// Report decides what becomes of an event. jitter is a random number from 0 to 1.
func (p *Pacer) Report(now time.Time, d Delivery, r Result, jitter float64) Report {
	report := Report{ID: d.ID, Turn: d.Turn, State: Waiting, Progress: d.Progress}
	progress := &report.Progress
	if !r.Attempt.At.IsZero() {
		*progress = progress.With(r.Attempt)
		p.observe(now, d, r)
	}
	progress.Problem = cut(r.Problem, MaxAnswerBytes)
	delay := p.backoff(progress.Failures, jitter)
	switch r.Outcome {
	case Accepted, Duplicate:
		report.State = Delivered
	case Unreachable: // it keeps its place, so the backlog stays in order
	case Stalled:
		p.notBefore = now.Add(shortPause)
	case InProgress:
		report.Delay = min(p.rules.RetryDelay, shortPause)
	case Blocked:
		p.charge(&report, min(delay, longestBlockedDelay), Result{})
	default:
		if report.Delay = max(delay, min(r.RetryAfter, p.rules.RetryFor)); !p.Down() {
			p.charge(&report, delay, r)
		}
	}
	return report
}

// charge counts a failure against retry-for. Only attempts and the delays between them use up that time, so an outage,
// a pause or a long queue uses none.
func (p *Pacer) charge(report *Report, delay time.Duration, r Result) {
	progress := &report.Progress
	progress.Failures, progress.Spent = progress.Failures+1, progress.Spent+r.Attempt.Took
	if left := p.rules.RetryFor - progress.Spent; left >= time.Millisecond { // the store keeps whole milliseconds
		report.Delay = max(min(delay, left), min(r.RetryAfter, p.rules.RetryFor))
		progress.Spent += report.Delay
	} else {
		report.State, report.Delay = Dead, 0
	}
}

// backoff doubles the delay with each failure, and adds up to a quarter.
func (p *Pacer) backoff(failures int, jitter float64) time.Duration {
	const mostDoublings = 20
	delay := min(p.rules.RetryDelay, longestDelay) << min(failures, mostDoublings)
	delay = max(min(delay, longestDelay*4/5), p.rules.RetryDelay)
	return delay + time.Duration(jitter*float64(delay/4))
}

// observe follows the health of the service after a request.
func (p *Pacer) observe(now time.Time, d Delivery, r Result) {
	wasDown := p.Down()
	p.unreachable = r.Outcome == Unreachable
	if weight := suspicionOf(d, r.Attempt.Status); r.Outcome == Accepted {
		clear(p.suspicion)
		p.window = min(p.window+1, p.rules.Concurrency)
	} else if r.Outcome == Failed && weight > 0 && !p.Down() {
		p.suspicion[d.ID] = weight
	}
	switch {
	case !p.Down():
		if wasDown {
			p.probe, p.probes, p.notBefore = "", 0, time.Time{}
		}
		return
	case d.ID == p.probe:
		p.probes++
	}
	const mostDoublings = 10
	pause := min(min(p.rules.RetryDelay, shortPause)<<min(p.probes, mostDoublings), longestProbePause)
	if !d.Retry { // otherwise the answer may concern only this event
		pause = max(pause, min(r.RetryAfter, longestDelay))
	}
	if p.window = 1; now.Add(pause).After(p.notBefore) {
		p.notBefore = now.Add(pause)
	}
}
