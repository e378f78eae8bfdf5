package ops

import "time"

var meanings = map[State]string{
	Pending:  "strict mode has no lease, so its worker may be alive or dead",
	Running:  "its worker holds a lease, or the store has just restarted",
	Unknown:  "its lease has ended; retries are refused until it is resolved",
	Lapsed:   "its lease has ended; the next request runs it again",
	Done:     "retries do not run",
	Released: "nothing was done; the next request runs it",
	Missing:  "it has no record; the next request runs it",
}

// Meaning explains the state to a person.
func (s State) Meaning() string { return meanings[s] }

// Meaning explains the operation's state to a person. Lease mode also releases an attempt that has failed halfway.
func (o Operation) Meaning() string {
	if o.State == Released && o.Mode == Lease {
		return "an attempt may have taken effect; the next request runs it again"
	}
	return o.State.Meaning()
}

// String returns the name that people read. Only JSON has the released name of Pending.
func (s State) String() string {
	if s == Pending {
		return string(Running)
	}
	return string(s)
}

// Milestone says what the operation did Age ago: "Began" or "Ended". It is empty for a completed record of IDEM, which
// has no time. The Age of such a record counts from the last use of its key, and a person would take it for the payment's.
func (o Operation) Milestone() string {
	switch {
	case o.State.Open(), o.IsRow:
		return "Began"
	case o.IsIdem, o.State == Missing:
		return ""
	}
	return "Ended"
}

// WarningPeriod is how long before a stuck operation is forgotten people are warned, as in deploy/alerts.yaml.
const WarningPeriod = 5 * 24 * time.Hour

// SoonForgotten reports whether the operation is stuck and will soon expire. A retry then runs it again.
func (o Operation) SoonForgotten() bool {
	return (o.State == Unknown || o.State == Pending && o.Age >= StrictPatience) && o.TTL < WarningPeriod
}
