package inboxops

import (
	"slices"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// replays holds back the delivered events of a retry until the whole selection is known. One id of a sender can name
// several events, one for each URL. A person who retries the one that has failed does not want the others again.
type replays struct {
	Selection
	delivered   []Event
	undelivered map[string]bool // their ids, and those of the sender
}

// holdsBack reports whether e must wait for addTo.
func (r *replays) holdsBack(e Event) bool {
	if e.State == inbox.Delivered {
		e.Attempts = inbox.Progress{Attempts: e.Attempts[max(0, len(e.Attempts)-1):]}.WithoutAnswers().Attempts // a wide selection must fit into memory
		r.delivered = append(r.delivered, e)
	} else {
		r.undelivered[e.ID], r.undelivered[e.SenderID] = true, e.SenderID != ""
	}
	return e.State == inbox.Delivered
}

func (r *replays) addTo(b *Batch) {
	// After a change of the routes, two inboxes can have one event. Only one of them has sent it with success.
	sent := map[string]bool{}
	for _, e := range r.delivered {
		sent[e.ID] = sent[e.ID] || wasSent(e)
	}
	for _, e := range r.delivered {
		byOwnID := slices.ContainsFunc(r.Names, func(name string) bool { return name != e.SenderID && isNamed(e.Entry, name) })
		switch {
		case r.undelivered[e.ID], r.undelivered[e.SenderID] && !byOwnID:
			b.Left++
		case wasSent(e) || !sent[e.ID]:
			sent[e.ID] = true
			b.add(e)
		}
	}
}

func wasSent(e Event) bool { return len(e.Attempts) > 0 && e.Attempts[0].Status/100 == 2 }
