package watch

import (
	"net/http"
	"time"
)

// Attempt is a protected request that has reached the service, and may have taken effect. A replay is none, and
// neither is a request whose service has done nothing.
type Attempt struct {
	Request         *http.Request
	Caller, Key     string
	Account         [2]string // what the id has beside the caller and the key, such as Stripe's context and account
	ID, Fingerprint string
	Arrived, Sent   time.Time
	Result          Result
}

// Result is what the gateway knows about the effect of an attempt.
type Result int

const (
	Unknown     Result = iota // the service may or may not have done the work
	Stored                    // the service has accepted the request, and the store has its response
	NotRecorded               // the service has accepted the request, but the store has not confirmed its response
	Failed                    // the service's answer is an error, which retries get too
)

// Ended looks for an earlier run of the same request, and remembers this one.
func (rt *Route) Ended(a Attempt) {
	w, r := rt.watch, a.Request
	e := entry{caller: w.hash(a.Caller), id: parseID(a.ID), arrivedNano: a.Arrived.UnixNano()}
	if IsRandom(a.Key) {
		e.tag = w.hash("key", rt.Prefix, a.Fingerprint, a.Key, a.Account[0], a.Account[1])
	} else { // two tenants may both send payout-may, so only the same operation counts
		e.tag = w.hash("id", rt.Prefix, a.Fingerprint, a.ID)
	}
	if a.Result == Stored { // the last tenth allows for the store's clock, which may run faster
		e.storedNano, e.keptUntilNano = time.Now().UnixNano(), a.Arrived.Add(rt.Retention/10*9).UnixNano()
	}
	// An error is not remembered: an operator may reopen it, and a stranger can cause one.
	found, sentNano := w.table.swap(e, a.Result != Failed), a.Sent.UnixNano()
	switch {
	case found.same.storedNano <= sentNano && sentNano < found.same.keptUntilNano:
		rt.report(RecordLost, r.Method, r.URL.EscapedPath(), found.same, e)
	case found.same.tag != 0: // a second attempt after an unknown outcome, or after the retention
	case found.other.tag != 0 && a.Result != Failed:
		rt.report(OtherCaller, r.Method, r.URL.EscapedPath(), found.other, e)
	}
}
