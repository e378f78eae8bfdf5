package console

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
)

// eventsPlan is the body of the page that asks for a confirmation.
type eventsPlan struct {
	*inboxops.Batch
	inboxops.Verbs
	ID   string
	Back string // to the list with the same selection
}

// inboxOutcome is the body of the page after a confirmation.
type inboxOutcome struct {
	Notice  notice
	Link    string // to the event, if there is one
	Refused []inboxops.Failure
}

func (o inboxOutcome) frame() frame {
	return frame{Title: strings.TrimSuffix(o.Notice.Title, "."), Tab: "inbox", Body: o}
}

func (c *Console) sayInInbox(w http.ResponseWriter, status int, o inboxOutcome) {
	c.page(w, status, "inbox-outcome", o.frame())
}

// confirmEvents shows what will happen. It changes nothing.
func (c *Console) confirmEvents(w http.ResponseWriter, r *http.Request) {
	var b *inboxops.Batch
	s, err := selectionOf(r.PostForm)
	if err == nil {
		b, err = inboxops.Plan(r.Context(), c.inboxes, inbox.Action(r.PostForm.Get("do")), s, nil)
	}
	switch {
	case err != nil:
		c.sayInInbox(w, http.StatusConflict, inboxOutcome{Notice: notice{bad, "Nothing was changed.", "", c.target.Explain(err).Error()}})
	case b.Total == 0:
		c.sayInInbox(w, http.StatusConflict, inboxOutcome{Notice: notice{neutral, "No event is selected.",
			"Nothing was changed. The events may have another state by now. To replay delivered events, select that state.", ""}})
	default:
		b.CheckSecrets(r.Context(), c.inboxes, c.layouts(r.Context()))
		c.page(w, http.StatusOK, "confirm-events", frame{Title: "Confirm", Tab: "inbox", Body: eventsPlan{b, inboxops.VerbsOf(b.Action), c.eventBatches.keep(b), listOf(r.PostForm)}})
	}
}

// listOf returns the address of the events that a form selects.
func listOf(form url.Values) string {
	selection := maps.Clone(form)
	selection.Del("token")
	selection.Del("do")
	return "/inbox?" + selection.Encode()
}

func (c *Console) changeEvents(w http.ResponseWriter, r *http.Request) {
	c.resolving.RLock()
	defer c.resolving.RUnlock()
	b := c.eventBatches.take(r.PostForm.Get("batch"))
	if b == nil {
		c.sayInInbox(w, http.StatusConflict, inboxOutcome{Notice: notice{neutral, "This plan was applied already, or is too old.", "Nothing was changed now. Select the events again.", ""}})
		return
	}
	done := b.Apply(context.WithoutCancel(r.Context()), c.inboxes, nil) // also if the browser leaves
	o := inboxOutcome{Refused: done.Refused[:min(len(done.Refused), maxRows)]}
	o.Notice = notice{good, inboxops.VerbsOf(b.Action).Done + " " + count(done.Done) + " of " + counted(int64(b.Total), "event", "events") + ".", "", ""}
	switch {
	case done.Err != nil:
		o.Notice = notice{bad, o.Notice.Title, "The store has failed or refused, and more events may have changed. Look at them before you try again.", c.target.Explain(done.Err).Error()}
	case done.Done < b.Total:
		o.Notice.Tone, o.Notice.Advice = warn, "The others were not changed. Look at them again before you decide."
	case b.Action == inbox.Retry:
		o.Notice.Advice = "A gateway will deliver them, unless their route is paused."
	}
	if b.Total == 1 && b.Action != inbox.Drop {
		o.Link = eventLink(b.Shown[0].Route, b.Shown[0].ID)
	}
	c.conclude(w, r, http.StatusOK, "inbox-outcome", o.frame())
}

// pause needs no confirmation, because it is easy to undo.
func (c *Console) pause(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := c.withTimeout(r.Context(), askTimeout)
	defer cancel()
	if err := c.inboxes.SetPaused(ctx, r.PostForm.Get("route"), r.PostForm.Get("paused") == "true"); err != nil {
		c.sayInInbox(w, http.StatusBadGateway, inboxOutcome{Notice: c.inboxTrouble(err)})
		return
	}
	http.Redirect(w, r, "/inbox", http.StatusSeeOther)
}
