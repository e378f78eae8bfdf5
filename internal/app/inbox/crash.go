package inbox

import (
	"cmp"
	"slices"
	"time"
)

// This file finds the queues whose deliveries crash the service.

const (
	// fewestBlames is how many crashes make a suspect. One crash can have any cause.
	fewestBlames = 2
	// mostSuspects bounds the wait for the suspects' turn. With more of them, the service probably fails by itself.
	mostSuspects = 32
)

// miss records that the service was unreachable. That is not held against the queue, however long it took.
//
// Any earlier delivery without an answer may have crashed the service. Most of them only happened to run at that
// moment, so one crash is tolerated. The other queues get an answer sooner or later, which resets their counts, while
// the count of the queue that causes the crashes grows.
func (h *health) miss(now time.Time, d Delivery) {
	h.tolerated = 1
	for _, q := range h.queues {
		if q.unanswered {
			q.unanswered, q.crashes, q.blamed = false, min(q.crashes+1, mostCrashes), q.blamed+1
		}
	}
	h.queue(now, d.Queue).hung = false
	if h.failingSince.IsZero() {
		h.failingSince = now
	}
}

// comesLast reports whether q still waits for the queues with fewer crashes.
func (h *health) comesLast(now time.Time, q *queueHealth) bool {
	return q.crashes > h.tolerated && now.Sub(h.lastDown) < time.Duration(q.crashes-1)*min(h.probePause(), longestDownPause)
}

// suspectsAside returns the suspects that get no place in the next turn. A suspect is a queue of retries whose last
// delivery, and an earlier one, came before a crash.
//
// The cause of a crash and its victims have the same count, so their wait ends at the same moment. If they then ran
// together, a victim would never get the answer that clears it. So the suspects take turns.
func (h *health) suspectsAside(now time.Time) (suspects []Queue) {
	for name, q := range h.queues {
		if name.IsRetry() && q.blamed >= fewestBlames && !q.unanswered {
			suspects = append(suspects, name)
		}
	}
	if len(suspects) > mostSuspects {
		return nil
	}
	var hanging []Queue // their turn is over
	for run, seen := range h.runs {
		if slices.Contains(suspects, run.Queue) {
			if now.Sub(seen.since) < h.queues[run.Queue].turnTime() {
				return suspects
			}
			hanging = append(hanging, run.Queue)
		}
	}
	slices.SortFunc(suspects, func(a, b Queue) int {
		return cmp.Or(h.queues[a].offered-h.queues[b].offered, cmp.Compare(a, b))
	})
	for i, name := range suspects {
		if q := h.queues[name]; !h.comesLast(now, q) && !slices.Contains(hanging, name) {
			h.ticks++
			q.offered = h.ticks
			return slices.Delete(suspects, i, i+1)
		}
	}
	return suspects
}

// turnTime returns how long a suspect's delivery runs without the other suspects: 2 s, doubled for each further crash,
// up to 16 s. The limit keeps a handler that hangs from holding up the others. It grows, because an event can crash the
// service late, and would then hit the next suspect each time.
func (q *queueHealth) turnTime() time.Duration {
	const firstTurn, mostDoublings = 2 * time.Second, 3
	return firstTurn << min(q.blamed-fewestBlames, mostDoublings)
}
