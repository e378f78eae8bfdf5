package inbox

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const day = 24 * time.Hour

// driven is a pacer with the default rules.
type driven struct {
	*Pacer
	now time.Time
}

func newDriven() *driven {
	return &driven{NewPacer(Rules{RetryDelay: time.Second, RetryFor: 3 * day, Concurrency: 16}), time.Unix(1e9, 0)}
}

// try delivers an event. The status -1 stands for a refused connection, and 0 for no answer.
func (p *driven) try(d *Delivery, status int, retryAfter time.Duration) Report {
	r := Result{Outcome: Failed, Attempt: Attempt{At: p.now, Status: max(status, 0)}, RetryAfter: retryAfter}
	if status == http.StatusOK {
		r.Outcome = Accepted
	} else if status < 0 {
		r.Outcome = Unreachable
	}
	report := p.Report(p.now, *d, r, 1)
	if d.Progress = report.Progress; report.Delay > 0 {
		d.Queue = report.Queue
	}
	return report
}

func fresh(id int) *Delivery { return &Delivery{ID: fmt.Sprint(id), Queue: NewQueue("1")} }

// untilDead returns the delays of an event that always fails.
func (p *driven) untilDead(t *testing.T, d *Delivery, status int) (delays []time.Duration, sum time.Duration) {
	for r := p.try(d, status, 0); r.State != Dead; r = p.try(d, status, 0) {
		require.False(t, p.Down())
		delays, sum = append(delays, r.Delay), sum+r.Delay
	}
	return delays, sum
}

func TestOneBadEventIsRetriedForDaysAndIsNoOutage(t *testing.T) {
	for _, status := range []int{0, http.StatusNotFound, http.StatusInternalServerError, http.StatusServiceUnavailable} {
		p, d := newDriven(), fresh(0)
		delays, sum := p.untilDead(t, d, status)
		require.Equal(t, []time.Duration{1250 * time.Millisecond, 2500 * time.Millisecond, 5 * time.Second}, delays[:3])
		require.Equal(t, 10*time.Minute, delays[100])
		require.Equal(t, 3*day, sum)
		require.Len(t, d.Progress.Attempts, MaxAttempts)
		require.Equal(t, 16, p.Limits(p.now).Running)

		d.Progress = d.Progress.AfterRetry(Dead, p.now)
		again, _ := p.untilDead(t, d, status)
		require.Equal(t, delays, again, "a retried dead letter has all attempts again")
	}
}

func TestAnUnreachableServiceGetsOneEventAtATimeAndUsesNoTime(t *testing.T) {
	p, d, pauses := newDriven(), fresh(0), []time.Duration{}
	p.try(d, -1, 0)
	for range 5 {
		require.Zero(t, p.Limits(p.now).Running)
		pause := p.Took(p.now, Work{})
		p.now, pauses = p.now.Add(pause), append(pauses, pause/time.Second)
		l := p.Limits(p.now)
		require.True(t, l.Down && l.Running > 0)
		p.Took(p.now, Work{Deliveries: []Delivery{*d}})
		r := p.try(d, -1, 0)
		require.True(t, r.State == Waiting && r.Delay == 0 && r.Progress.Spent == 0)
	}
	require.Equal(t, []time.Duration{1, 2, 4, 5, 5}, pauses)
	p.try(d, http.StatusBadGateway, 0)
	l := p.Limits(p.now)
	require.True(t, !l.Down && l.Running == 16, "any answer ends the outage")
}

func TestRetryForCountsTheTimeInWhichTheRouteDelivers(t *testing.T) {
	p := newDriven()
	for second := range 100 { // of these, 30 are paused, and in 20 the store is down
		if p.now = p.now.Add(time.Second); second < 60 || second >= 80 {
			p.Took(p.now, Work{Paused: second >= 10 && second < 40})
		}
	}
	for late, want := range map[time.Duration]time.Duration{day: 47 * time.Second, 5 * time.Second: 5 * time.Second, -time.Minute: -time.Minute} {
		r := p.try(&Delivery{Late: late, Progress: Progress{Failures: 1, Spent: time.Hour}}, http.StatusBadGateway, 0)
		require.Equal(t, want, r.Progress.Spent-time.Hour-r.Delay)
	}
}

func TestABadEventDoesNotProlongAnOutage(t *testing.T) {
	p, d := newDriven(), fresh(0)
	p.try(d, -1, 0)
	_, sum := p.untilDead(t, d, http.StatusServiceUnavailable)
	require.Equal(t, 3*day, sum)
}

func TestRetryAfter(t *testing.T) {
	p, d := newDriven(), fresh(0)
	require.Equal(t, time.Hour, p.try(d, http.StatusTooManyRequests, time.Hour).Delay)
	require.Equal(t, 3*day, p.try(d, http.StatusTooManyRequests, 1000*day).Delay)
	require.Equal(t, TimedQueue(d.lane()), d.Queue)
}

func TestWithoutARequest(t *testing.T) {
	p, d := newDriven(), Delivery{Progress: Progress{Failures: 50}}
	timed := TimedQueue(d.lane())
	r := p.Report(p.now, d, Result{Outcome: Blocked, Problem: "unknown"}, 0)
	require.Equal(t, Report{State: Waiting, Queue: timed, Delay: time.Minute, Progress: Progress{Failures: 51, Spent: time.Minute, Problem: "unknown"}}, r)
	r = p.Report(p.now, d, Result{Outcome: Blocked, Foreign: true}, 0)
	require.Equal(t, Report{State: Waiting, Queue: PlainRetry, Delay: time.Minute, Progress: d.Progress}, r)
	require.Equal(t, Report{State: Waiting, Queue: timed, Delay: time.Second, Progress: d.Progress}, p.Report(p.now, d, Result{Outcome: InProgress}, 0))
	r = p.Report(p.now, d, Result{Outcome: Stalled, Isolated: true}, 0)
	require.Equal(t, Report{State: Waiting, Queue: timed, Delay: 30 * time.Second, Progress: d.Progress}, r)
	require.Equal(t, 16, p.Limits(p.now).Running, "the other events go on")
	require.Equal(t, Report{State: Waiting, Queue: timed, Progress: d.Progress}, p.Report(p.now, d, Result{Outcome: Stalled}, 0))
	require.True(t, p.Took(p.now, Work{}) == time.Second && !p.Down())
}

func TestTheQueueOfARetryIsHungIfTheDeliveryBeforeWasSlow(t *testing.T) {
	lane := Delivery{}.lane()
	for from, to := range map[Queue]Queue{NewQueue(lane): TimedQueue(lane), TimedQueue(lane): RetryQueue(lane)} {
		p, d := newDriven(), Delivery{ID: "1", Queue: from}
		isHung := func() bool {
			return slices.ContainsFunc(p.Limits(p.now).Rules, func(r QueueRule) bool { return r.Queue == to && r.Hung })
		}
		watch := func(turn int64, taken ...Delivery) {
			running := []Run{{ID: d.ID, Turn: turn, Queue: from}}
			p.Took(p.now, Work{Running: running, Deliveries: taken})
			p.now = p.now.Add(hangTime)
			p.Took(p.now, Work{Running: running})
		}
		watch(1, d)
		require.False(t, isHung(), "the gateway's own delivery may still succeed")
		watch(2)
		require.True(t, isHung(), "another gateway does not tell how its delivery ends")
		if from.IsRetry() {
			d.Progress.Failures = 1
		}
		p.try(&d, http.StatusInternalServerError, 0)
		require.False(t, isHung(), "an event that has failed fast does not wait with the hanging ones")
	}
}

func TestSuspectsOfCrashesTakeTurns(t *testing.T) {
	a, b := RetryQueue("1"), RetryQueue("2")
	p := newDriven()
	crash := func() {
		for _, queue := range []Queue{a, b} {
			p.try(&Delivery{Queue: queue, Progress: Progress{Failures: 2}}, 0, 0)
		}
		p.try(fresh(0), -1, 0)
		p.try(fresh(0), http.StatusOK, 0)
		p.now = p.now.Add(time.Minute)
	}
	withAPlace := func() (queues []Queue) {
		places := newPlaces(p.Limits(p.now), nil)
		return slices.DeleteFunc([]Queue{a, b}, func(q Queue) bool { return !places.allow(q) })
	}
	crash()
	require.Equal(t, []Queue{a, b}, withAPlace(), "one crash can have any cause")
	crash()
	require.Equal(t, [][]Queue{{a}, {b}, {a}}, [][]Queue{withAPlace(), withAPlace(), withAPlace()})
	p.Took(p.now, Work{Running: []Run{{ID: "1", Queue: a}}})
	require.Empty(t, withAPlace(), "a suspect runs")
	p.try(&Delivery{ID: "1", Queue: a}, http.StatusOK, 0)
	require.Equal(t, []Queue{a, b}, withAPlace(), "an answer clears a queue")
}
