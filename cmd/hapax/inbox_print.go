package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/app/inbox"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/routing"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

// cell returns users' text as one word, so that it cannot pass for another column.
func cell(text string) string {
	if strings.ContainsAny(text, ` "`) || termtext.Line(text) != text {
		return termtext.Line(strconv.Quote(text))
	}
	return cmp.Or(text, "-")
}

func printEvents(out io.Writer, events []inboxops.Event) error {
	table, urls := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), inboxops.ShortURLs(events)
	fmt.Fprintln(table, "ID\tRECEIVED\tSTATE\tATTEMPTS\tLAST\tROUTE\tURL\tTYPE\tSENDER'S ID\tWAITS FOR")
	for i, e := range events {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", cell(e.ShortID()), e.Received.UTC().Format(time.RFC3339), e.Standing(), e.Count,
			cmp.Or(e.Last(), "-"), cell(e.Route), cell(urls[i]), cell(e.Type), cell(e.SenderID), cmp.Or(termtext.Line(e.Wait().Short), "-"))
	}
	return table.Flush()
}

// describeEvent returns an event for people. request is nil if it is erased.
func describeEvent(e inboxops.Event, request *inbox.Event, layouts []routing.Layout) string {
	var out strings.Builder
	field := func(name string, value any) { fmt.Fprintf(&out, "%-12s %v\n", name+":", value) }
	field("ID", cell(e.ID))
	field("Route", cell(e.Route))
	field("URL", cell(e.URL))
	field("Type", cell(e.Type))
	field("Sender's id", cell(e.SenderID))
	field("State", fmt.Sprintf("%s (%s)", e.Standing(), termtext.Line(e.Meaning())))
	if caution := e.Caution(); caution != "" {
		field("Note", caution)
	}
	field("Received", moment(time.Until(e.Received)))
	if e.State == inbox.Waiting && !e.Due.IsZero() {
		field("Due", moment(time.Until(e.Due)))
	}
	if id := e.OperationID(e.ID); id != e.ID {
		field("Replayed as", id)
	}
	if e.Problem != "" {
		field("Problem", termtext.Line(e.Problem))
	}
	if request != nil {
		field("Secret", strings.TrimSuffix(cell(inboxops.SecretOf(request))+" (its name). "+inboxops.SecretNote(layouts, e.Route, request), ". "))
	}
	field("Attempts", e.Count)
	for i, a := range e.Attempts {
		fmt.Fprintf(&out, "\nAttempt %d at %s: %s, after %v\n", e.NumberOf(i), a.At.UTC().Format(time.RFC3339), inboxops.Result(a), a.Took.Round(time.Millisecond))
		out.WriteString(indented(termtext.Lines(inboxops.Detail(a))))
	}
	if request == nil {
		return out.String() + "\n" + e.WhyNoRequest() + "\n"
	}
	head := strings.Join(mapped(inboxops.Head(request), termtext.Line), "\n")
	return out.String() + "\nRequest:\n" + indented(head+"\n\n"+termtext.Body(request.Body))
}

func printBody(out io.Writer, request *inbox.Event) (err error) {
	switch {
	case request == nil:
		err = exitError{exitNotFound, inbox.ErrNoBody}
	case isTerminal(out):
		_, err = fmt.Fprintln(out, termtext.Lines(string(request.Body)))
	default:
		_, err = out.Write(request.Body)
	}
	return err
}

// mapped never returns nil, which would be null in JSON.
func mapped[From, To any](all []From, convert func(From) To) []To {
	converted := make([]To, len(all))
	for i, one := range all {
		converted[i] = convert(one)
	}
	return converted
}

// Scripts read these, so their names never change.
type (
	eventJSON struct {
		ID           string        `json:"id"`
		OperationID  string        `json:"operation_id"`
		Route        string        `json:"route"`
		URL          string        `json:"url"`
		Type         string        `json:"type"`
		SenderID     string        `json:"sender_id"`
		State        inbox.State   `json:"state"`
		Received     time.Time     `json:"received"`
		Due          time.Time     `json:"due,omitzero"`
		Running      bool          `json:"running"`
		Started      time.Time     `json:"running_since,omitzero"`
		WaitsFor     string        `json:"waits_for,omitempty"`
		Behind       string        `json:"behind,omitempty"`
		Erased       bool          `json:"erased"`
		BodyBytes    int           `json:"body_bytes"`
		Problem      string        `json:"problem,omitempty"`
		AttemptCount int           `json:"attempt_count"`
		Attempts     []attemptJSON `json:"attempts"`
		Request      *requestJSON  `json:"request,omitempty"`
	}
	attemptJSON struct {
		At        time.Time `json:"at"`
		TookMilli int64     `json:"took_ms"`
		Status    int       `json:"status"`
		Answer    string    `json:"answer"`
	}
	requestJSON struct {
		Method     string      `json:"method"`
		Host       string      `json:"host"`
		URI        string      `json:"uri"`
		Secret     string      `json:"secret"` // its name
		Header     http.Header `json:"header"`
		Body       *string     `json:"body,omitempty"`
		BodyBase64 []byte      `json:"body_base64,omitempty"` // instead, if it is not UTF-8
	}
)

func eventForJSON(e inboxops.Event) eventJSON {
	attempts := mapped(e.Attempts, func(a inbox.Attempt) attemptJSON {
		return attemptJSON{a.At.UTC(), a.Took.Milliseconds(), a.Status, a.Answer}
	})
	return eventJSON{
		e.ID, e.OperationID(e.ID), e.Route, e.URL, e.Type, e.SenderID, e.State, e.Received.UTC(), e.Due.UTC(),
		e.Running, e.Started.UTC(), e.Wait().Code, e.Behind, e.Erased, e.BodyBytes, e.Problem, e.Count, attempts, nil,
	}
}

func wholeEventForJSON(e inboxops.Event, r *inbox.Event) eventJSON {
	whole := eventForJSON(e)
	if r == nil {
		return whole
	}
	whole.Request = &requestJSON{Method: r.Method, Host: r.Host, URI: r.URI, Secret: inboxops.SecretOf(r), Header: r.Header, BodyBase64: r.Body}
	if utf8.Valid(r.Body) {
		whole.Request.Body, whole.Request.BodyBase64 = new(string(r.Body)), nil
	}
	return whole
}
