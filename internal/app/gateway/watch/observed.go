package watch

import "time"

// Verdict says what a route with observe would have done with a request. It is a label in the metrics.
type Verdict string

const (
	Passed           Verdict = "passed"
	Refused          Verdict = "refused"
	First            Verdict = "first"
	RepeatAnswered   Verdict = "repeat-answered"   // the client had an answer, so it may have meant the repeat
	RepeatUnanswered Verdict = "repeat-unanswered" // the earlier request still runs, or its client got no answer
	Skipped          Verdict = "skipped"
)

// Verdicts lists them all.
var Verdicts = []Verdict{Passed, Refused, First, RepeatAnswered, RepeatUnanswered, Skipped}

// Observed is a request that a route with observe would have protected.
//
// Its entry stands for the record that the store would have. caller is the hash of Content, storedNano is when a client
// first had an answer, and keptUntilNano is 0 while the first request runs.
type Observed struct {
	Name      string // the same for all requests that would share a record
	Content   string // what a retry must have in common with the first request
	Retention time.Duration
	Arrived   time.Time
	Ended     time.Time // zero while the request runs
	Answered  bool      // it has ended, and its client has the service's answer
}

// Observe compares a request with the earlier ones, and remembers it. distance is the time between its arrival and that
// of the first one. Refused means that the first one had another content. If the request still runs, call EndObserved later.
func (w *Watch) Observe(o Observed) (verdict Verdict, distance time.Duration) {
	arrivedNano, tag, content := o.Arrived.UnixNano(), w.hash("observed", o.Name), w.hash(o.Content)
	w.table.update(tag, func(e *entry) {
		distance = time.Duration(arrivedNano - e.arrivedNano).Abs()
		switch {
		case e.tag == 0, e.keptUntilNano != 0 && e.keptUntilNano < arrivedNano:
			verdict, distance, *e = First, 0, entry{tag: tag, caller: content, arrivedNano: arrivedNano}
		case e.caller != content:
			verdict = Refused
			return
		// In the second case, a slow auth service has let a later request overtake this one.
		case e.storedNano != 0 && e.storedNano < arrivedNano, o.Answered && o.Ended.UnixNano() < e.arrivedNano:
			verdict = RepeatAnswered
		default:
			verdict = RepeatUnanswered
		}
		o.noteEnd(e)
	})
	return verdict, distance
}

// EndObserved notes the end of a request that Observe has seen running.
func (w *Watch) EndObserved(o Observed) {
	w.table.update(w.hash("observed", o.Name), func(e *entry) {
		if e.caller == w.hash(o.Content) {
			o.noteEnd(e)
		}
	})
}

// noteEnd lets only the first request begin the retention, because a replay does not extend it.
func (o Observed) noteEnd(e *entry) {
	if o.Ended.IsZero() {
		return
	}
	if e.arrivedNano == o.Arrived.UnixNano() {
		e.keptUntilNano = o.Ended.Add(o.Retention).UnixNano()
	}
	if o.Answered && e.storedNano == 0 {
		e.storedNano = o.Ended.UnixNano()
	}
}
