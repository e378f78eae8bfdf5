package inboxops

import (
	"fmt"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

// The conditions of a route. If several apply, it has the first.
const (
	Paused      = "paused"
	NoGateway   = "no gateway"
	ServiceDown = "service down"
	Hanging     = "hanging"
	Blocked     = "blocked"
	Failing     = "failing"
	Behind      = "behind"
	Refusing    = "refusing"
	DeadLetters = "dead letters"
	Delivering  = "delivering"
)

const (
	hangsAfter  = 10 * time.Second // many senders give up by then
	behindAfter = 5 * time.Minute
)

// Condition returns what the status alone tells. Route.Condition knows more.
func Condition(s inbox.Status) string {
	switch {
	case s.Paused:
		return Paused
	case s.Unattended:
		return NoGateway
	case s.Down:
		return ServiceDown
	case s.LongestRun > hangsAfter:
		return Hanging
	}
	return Delivering
}

// Condition is Delivering only if nothing needs a person.
func (r Route) Condition() string {
	switch {
	case Condition(r.Status) != Delivering:
		return Condition(r.Status)
	case r.blocked > 0:
		return Blocked
	case r.failing > 0:
		return Failing
	case r.OldestAge > behindAfter:
		return Behind
	case r.Refusal != nil:
		return Refusing
	case r.Dead > 0:
		return DeadLetters
	}
	return Delivering
}

// IsHeldUp reports whether waiting events have another reason than their number.
func (r Route) IsHeldUp() bool {
	c := r.Condition()
	return c != Delivering && c != Refusing && c != DeadLetters
}

// Explanation says in a sentence what the condition means, or is "".
func (r Route) Explanation() string {
	sentence := map[string]string{
		Paused:      "Events are still accepted.",
		NoGateway:   "No gateway delivers these events.",
		ServiceDown: "The service cannot be reached. Events wait, and use up none of retry-for.",
		Hanging:     "A delivery has waited " + termtext.Span(r.LongestRun) + " for the service's answer.",
		Blocked:     Events(r.blocked, "") + " cannot be sent.",
		Failing:     "The service has not accepted " + Events(r.failing, "waiting") + ".",
		Behind:      "An event has waited for " + termtext.Span(r.OldestAge) + ".",
		DeadLetters: "They stay until you retry or drop them.",
	}[r.Condition()]
	if r.Condition() == Refusing {
		return fmt.Sprintf("A webhook for %q was refused, and none has been stored for that path since.", r.Refusal.Path)
	} else if r.behind > 0 && (r.Condition() == Hanging || r.Condition() == Blocked || r.Condition() == Failing) {
		return sentence + " Because of order-by, " + Events(r.behind, "later") + " must wait too."
	}
	return sentence
}

// Notes names the settings that match nothing, and what the survey could not read.
func (r Route) Notes() (lines []string) {
	for _, setting := range r.Intake.Unmatched() {
		lines = append(lines, fmt.Sprintf("The setting %q has found no value in %s, so it has no effect. Compare it with a stored request.",
			setting, Events(r.Intake.Settings[setting].Missed, "")))
	}
	if r.intakeErr != nil {
		lines = append(lines, "Refused webhooks cannot be shown: "+r.intakeErr.Error())
	}
	return lines
}
