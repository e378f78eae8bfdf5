package inboxops

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/ops"
)

// Verbs has the words for an action.
type Verbs struct{ Do, Doing, Done string }

// VerbsOf returns the words with a capital letter.
func VerbsOf(a inbox.Action) Verbs {
	return map[inbox.Action]Verbs{
		inbox.Retry: {"Retry", "Retrying", "Retried"}, inbox.Drop: {"Drop", "Dropping", "Dropped"}, inbox.Erase: {"Erase", "Erasing", "Erased"},
		Move: {"Move", "Moving", "Moved"},
	}[a]
}

// ShortID is enough to name the event.
func (e Event) ShortID() string { return e.ID[:min(len(e.ID), ShortIDDigits)] }

// Last returns the result of the last attempt in a word, or "".
func (e Event) Last() string {
	switch n := len(e.Attempts); {
	case n == 0:
		return ""
	case e.Attempts[n-1].Status == 0:
		return "no answer"
	default:
		return fmt.Sprint(e.Attempts[n-1].Status)
	}
}

// Meaning says where the event stands.
func (e Event) Meaning() string {
	switch to, moved := e.MovedTo(); {
	case moved && e.State == inbox.Dead:
		return fmt.Sprintf("its move to the route %q was interrupted. Run hapax inbox move again", to.Route)
	case moved:
		return fmt.Sprintf("it was moved to the route %q", to.Route)
	case e.State == inbox.Delivered:
		return "the service has accepted it"
	case e.State == inbox.Dead:
		return "its time for retries has ended. It stays until you retry or drop it"
	}
	return e.Wait().Long
}

// Caution warns a person who would take an undelivered event for one that the service has not handled. Otherwise it
// returns "".
func (e Event) Caution() string {
	inDoubt := func(a inbox.Attempt) bool { return a.Status >= 500 || a.Status == 0 && reachedService(a) }
	if e.State == inbox.Delivered || !slices.ContainsFunc(e.Attempts, inDoubt) {
		return ""
	}
	return "An attempt got a server error or no answer, so the webhook may have taken effect."
}

// NumberOf returns the number of the attempt with this index. Earlier attempts may be forgotten.
func (e Event) NumberOf(index int) int { return e.Count - len(e.Attempts) + index + 1 }

// Result returns the status of an attempt with its name.
func Result(a inbox.Attempt) string {
	if a.Status == 0 {
		return "no answer"
	}
	return fmt.Sprint(a.Status, " ", http.StatusText(a.Status))
}

// Detail returns the start of an attempt's answer, or why it has none. It puts plain words before Go's errors.
func Detail(a inbox.Attempt) string {
	text := strings.TrimSpace(a.Answer)
	switch {
	case a.Status != 0 || !reachedService(a):
	case strings.HasSuffix(text, "EOF"), strings.HasSuffix(text, "connection reset by peer"):
		return "the service has crashed, or closed the connection (" + text + ")"
	case text == "context canceled":
		return "the gateway has stopped waiting (" + text + ")"
	}
	return text
}

func reachedService(a inbox.Attempt) bool {
	return a.Status != 0 || !strings.HasPrefix(a.Answer, inbox.NotBegunAnswer)
}

// WhyUnknown says why the inbox may lack an event that a person has named.
const WhyUnknown = "It may have been refused, or passed straight to the service. Or it has not arrived, it was dropped, or its retention has ended."

// Head returns the lines of a request before its body.
func Head(e *inbox.Event) []string {
	return append([]string{e.Method + " " + e.URI, "Host: " + e.Host}, ops.HeaderLines(e.Header)...)
}
