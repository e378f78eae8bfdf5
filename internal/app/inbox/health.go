package inbox

import (
	"cmp"
	"slices"
	"time"
)

// health is what one gateway has seen of the queues of a route. It makes the rules for them:
//
//   - A queue whose deliveries succeed may have nearly all places.
//   - Queues whose deliveries hang leave places for the others.
//   - If as many lanes hang as there are places, the next unknown one will probably hang too. Some places are then kept for proven queues.
//   - A queue whose retries fail gets one at a time, with a pause. Each success pays for two more, which need not be due.
//   - Queues whose deliveries crash the service come last after an outage. Those that are suspects take turns.
//   - While nothing succeeds, one retry is taken early now and then. After an outage, each queue gets one.
//   - That includes the queues that this gateway has forgotten or has never seen, for as long as such retries succeed.
type health struct {
	rules     Rules
	queues    map[Queue]*queueHealth
	runs      map[Run]sighting
	successes int
	ticks     int
	crowded   time.Time // until then, the queues that succeed need the places
	lastHang  time.Time // when a turn last found a delivery that hangs

	lastDown  time.Time
	tolerated int // a queue with more crashes than this waits while others have work, until the service has been up for a while

	failingSince time.Time // the first failure of a new event since the last success
	lastProbe    time.Time
	lastFailure  time.Time // of a new event
	recovery     recovery
}

// recovery is the time in which the backlog of an outage is retried early. It belongs to the whole route, because a
// backlog can have more lanes than a gateway remembers, and a lane can wait long for its turn.
type recovery struct {
	credit int       // how many more early retries may fail. Each one that succeeds pays for two
	until  time.Time // it ends then, unless another retry succeeds
}

func (r recovery) lasts(now time.Time) bool { return r.credit > 0 && now.Before(r.until) }

// sighting is what a gateway knows about a delivery that runs.
type sighting struct {
	since time.Time // when it was first seen
	own   bool      // this gateway will learn its outcome
	hangs bool      // it has marked its queue as hung
}

type queueHealth struct {
	touched, listed time.Time
	served          int  // the value of health.ticks when a delivery last began
	hung            bool // the last delivery took long, and is not known to have succeeded
	succeeded       time.Time
	success         int  // the value of health.successes then
	unanswered      bool // the last delivery, since the service was last unreachable
	crashes         int  // how often the service was unreachable after such a delivery, since the last answer
	blamed          int  // as crashes, but without the suspicion that events have brought along

	// For retries:
	offered     int  // the value of health.ticks when it last had the turn of the suspects
	failed      bool // the last one
	restUntil   time.Time
	credit      int // how many may fail before it rests
	creditUntil time.Time

	// For a RetryQueue:
	failingSince time.Time // as in health, for its lane
	probed       time.Time
	revived      time.Time
	revivals     int // since its last success
}

const (
	hangTime           = time.Second
	trustTime          = time.Second
	memoryTime         = time.Hour // for a queue without a delivery or a retry
	mostCrashes        = 6
	mostRecoveryCredit = 100  // bounds the useless retries, if many lanes still fail after an outage
	mostQueues         = 1000 // bounds the memory, and the size of a turn
)

func newHealth(r Rules) health {
	// The previous gateway may have stopped during an outage, so the first success counts as a recovery.
	return health{rules: r, queues: map[Queue]*queueHealth{}, runs: map[Run]sighting{}, failingSince: time.Unix(0, 0)}
}

// probePause returns the shortest pause between two early retries. Failures must also last this long to count as an
// outage, because after a shorter one all retries are due soon anyway.
func (h *health) probePause() time.Duration { return 5 * h.rules.RetryDelay }

func (h *health) queue(now time.Time, name Queue) *queueHealth {
	q := h.queues[name]
	if q == nil {
		if len(h.queues) >= mostQueues {
			h.forget()
		}
		h.ticks++
		q = &queueHealth{served: h.ticks}
		h.queues[name] = q
	}
	q.touched = now
	return q
}

// forget drops half of the queues. It keeps the hung ones if it can, because it takes max-wait to find them again.
// It also keeps the queue of the last probe, which may still wait for its turn.
func (h *health) forget() {
	names := make([]Queue, 0, len(h.queues))
	for name := range h.queues {
		names = append(names, name)
	}
	worth := func(name Queue) time.Time {
		if q := h.queues[name]; !q.hung && (q.credit == 0 || !q.probed.Equal(h.lastProbe)) {
			return q.touched
		}
		return h.queues[name].touched.Add(time.Hour)
	}
	slices.SortFunc(names, func(a, b Queue) int { return cmp.Or(worth(a).Compare(worth(b)), cmp.Compare(a, b)) })
	for _, name := range names[:len(names)/2] {
		delete(h.queues, name)
	}
}

// trusts reports whether q has had one of the latest successes, and recently. At most Concurrency queues are trusted,
// because no more can deliver at once.
func (h *health) trusts(now time.Time, q *queueHealth) bool {
	return q.success > 0 && h.successes-q.success < h.rules.Concurrency && now.Sub(q.succeeded) < trustTime
}

func (h *health) limits(now time.Time) Limits {
	places := h.rules.Concurrency
	l := Limits{Running: places, Retries: max(1, places/2), Hung: max(1, places*3/4), Share: places, Interval: h.rules.Interval}
	if h.recovery.lasts(now) {
		l.Early = 1
	}
	if now.Before(h.crowded) {
		l.Hung, l.Share = max(1, places/4), max(1, places/8)
	}
	if spare := max(1, places/8); places >= fewestForASpare && h.hungLanes() >= places {
		l.Unproven, l.Hung = places-spare, min(l.Hung, places*3/4-spare)
		h.queue(now, Requested) // so that it gets a rule
	}
	type hungRule struct {
		QueueRule
		served int
	}
	var hung []hungRule
	aside := h.suspectsAside(now)
	forgetBefore := now.Add(-memoryTime)
	for name, q := range h.queues {
		rule := h.ruleFor(now, name, q, l)
		if slices.Contains(aside, name) {
			rule.Most = 0
		}
		switch {
		case q.touched.Before(forgetBefore):
			delete(h.queues, name)
		case rule.Hung:
			hung = append(hung, hungRule{rule, q.served})
		case rule != l.defaultRule(name):
			l.Rules = append(l.Rules, rule)
		}
	}
	slices.SortFunc(hung, func(a, b hungRule) int { return a.served - b.served })
	for _, rule := range hung {
		l.Rules = append(l.Rules, rule.QueueRule)
	}
	return l
}

func (h *health) hungLanes() (lanes int) {
	for name, q := range h.queues {
		if q.hung && !name.IsRetry() {
			lanes++
		}
	}
	return lanes
}

func (h *health) ruleFor(now time.Time, name Queue, q *queueHealth, l Limits) QueueRule {
	// While deliveries hang or a backlog drains, any queue may wait long for a place, and so keeps its credit.
	if q.credit > 0 && !q.hung && l.Early == 0 && now.After(q.creditUntil) && now.Sub(h.lastHang) > h.creditTime() {
		q.credit = 0
	}
	rule := l.defaultRule(name)
	rule.Hung = q.hung
	rule.Proven = l.Unproven > 0 && !q.hung && (q.success > 0 || name == Requested)
	if (q.credit > 0 || q.failed) && name.MayBeEarly() {
		rule.Early = q.credit
	}
	switch {
	case name != Requested && h.comesLast(now, q):
		rule.Most = 0
	case q.failed && q.credit == 0 && now.Before(q.restUntil):
		rule.Most = 0
	case q.failed && q.credit <= 1:
		rule.Most = 1
	case h.trusts(now, q):
		rule.Most, rule.Trusted, rule.Hung = l.Running, true, false
	}
	return rule
}

// see updates the queues from the running deliveries that a turn has found. Those include the deliveries of other
// gateways, so all learn of a hung queue at once. Only the gateway that runs a delivery learns its outcome, so the
// others assume that the event will hang again as a retry. Otherwise each gateway would have to find that out for each
// queue, and hanging retries would take all the places for retries.
func (h *health) see(now time.Time, w Work) {
	runs, trusted := make(map[Run]sighting, len(w.Running)), 0
	for _, run := range w.Running {
		q := h.queue(now, run.Queue)
		seen, known := h.runs[run]
		if !known {
			h.ticks++
			own := slices.ContainsFunc(w.Deliveries, func(d Delivery) bool { return d.ID == run.ID })
			seen, q.served = sighting{since: now, own: own}, h.ticks
		} else if !seen.hangs && now.Sub(seen.since) >= hangTime {
			seen.hangs, q.hung = true, true
			if !seen.own {
				h.queue(now, run.Queue.afterHang()).hung = true
			}
		}
		if seen.hangs {
			h.lastHang = now
		}
		runs[run] = seen
		if h.trusts(now, q) {
			trusted++
		}
	}
	h.runs = runs
	if trusted > max(1, h.rules.Concurrency/4) {
		h.crowded = now.Add(trustTime)
	}
	for _, name := range w.RetryQueues {
		h.queue(now, name).listed = now
	}
}

// probe lets one queue have an early retry, if it is time for that. Without new events that fail, the pause grows,
// because a quiet route with a bad event looks the same as an outage.
func (h *health) probe(now time.Time) (granted bool) {
	if h.lastProbe.IsZero() {
		h.lastProbe, h.lastFailure = now, now
	} else if h.failingSince.IsZero() {
		h.lastProbe = now
	}
	if now.Sub(h.lastProbe) < min(max(h.probePause(), now.Sub(h.lastFailure)/20), 12*h.probePause()) {
		return false
	}
	var next Queue
	for name, q := range h.queues {
		if q.listed.After(h.lastProbe) && name.MayBeEarly() &&
			(next == "" || cmp.Or(q.probed.Compare(h.queues[next].probed), cmp.Compare(name, next)) < 0) {
			next = name
		}
	}
	h.lastProbe = now
	if next != "" {
		h.queues[next].probed = now
		h.grant(now, h.queues[next], 1)
	}
	return next != ""
}

func (h *health) grant(now time.Time, q *queueHealth, credit int) {
	q.credit, q.creditUntil = max(q.credit, credit), now.Add(h.creditTime())
}

// creditTime is how long unused credit lasts.
func (h *health) creditTime() time.Duration { return max(h.probePause(), 2*hangTime) }

// revive gives a queue early retries after an outage. Until the queue succeeds, the pause between revivals doubles,
// because its events may have caused the outage.
func (h *health) revive(now time.Time, q *queueHealth, credit int) {
	const mostDoublings = 7
	if q.revivals == 0 || now.Sub(q.revived) >= h.probePause()<<min(q.revivals, mostDoublings) {
		q.revived, q.revivals = now, q.revivals+1
		h.grant(now, q, credit)
	}
}

// endsOutage reports whether the failures that began at *since have lasted long enough to be an outage. It clears
// *since.
func (h *health) endsOutage(now time.Time, since *time.Time) bool {
	lasted := !since.IsZero() && now.Sub(*since) >= h.probePause()
	*since = time.Time{}
	return lasted
}

func (h *health) succeed(now time.Time, d Delivery) {
	h.successes++
	q := h.queue(now, d.Queue)
	q.unanswered, q.crashes, q.blamed = false, 0, 0
	q.hung, q.failed, q.succeeded, q.success, q.revivals = false, false, now, h.successes, 0
	if d.Queue.IsRetry() {
		h.grant(now, q, min(q.credit+2, 2*h.rules.Concurrency))
	}
	if d.Queue.MayBeEarly() && h.recovery.lasts(now) {
		h.recovery = recovery{min(h.recovery.credit+2, mostRecoveryCredit), now.Add(h.creditTime())}
	}
	lane := d.lane()
	retries, timed := h.queues[RetryQueue(lane)], h.queues[TimedQueue(lane)]
	recovered := retries != nil && h.endsOutage(now, &retries.failingSince)
	for _, own := range []*queueHealth{retries, timed} {
		if own != nil {
			own.restUntil, own.hung = time.Time{}, own.hung && !recovered
		}
	}
	if recovered {
		h.revive(now, retries, h.rules.Concurrency)
	}
	if h.endsOutage(now, &h.failingSince) {
		h.recovery = recovery{mostRecoveryCredit, now.Add(h.creditTime())}
		for _, other := range h.queues {
			if other != retries || !recovered {
				h.revive(now, other, 1)
			}
		}
	}
}

// fail records a delivery that reached the service and failed. report says what becomes of its event.
func (h *health) fail(now time.Time, d Delivery, a Attempt, report Report) {
	q := h.queue(now, d.Queue)
	q.unanswered = a.Status == 0
	if !q.unanswered {
		q.crashes, q.blamed = 0, 0
	} else if report.State == Waiting { // the event takes the suspicion along, with this delivery counted
		next := h.queue(now, report.Queue)
		next.crashes = max(next.crashes, min(q.crashes+1, mostCrashes))
	}
	q.hung = a.Took >= hangTime
	if report.State == Waiting { // this also corrects what see has assumed
		h.queue(now, report.Queue).hung = q.hung
	}
	if d.Late < 0 {
		h.recovery.credit--
	}
	if d.Queue.IsRetry() {
		q.failed = true
		if began := now.Add(-a.Took); !began.Before(q.revived) { // an attempt from the outage says nothing about the recovery
			q.credit = max(0, q.credit-1)
		}
		if report.State == Waiting { // a dead letter causes no more load
			q.restUntil = now.Add(min(h.rules.RetryDelay, shortPause))
		}
		return
	}
	for _, since := range []*time.Time{&h.failingSince, &h.queue(now, RetryQueue(d.lane())).failingSince} {
		if since.IsZero() {
			*since = now
		}
	}
	h.lastFailure = now
}
