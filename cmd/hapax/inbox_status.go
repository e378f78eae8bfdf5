package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/hapaxkv/hapax/internal/app/inbox/intakelog"
	"github.com/hapaxkv/hapax/internal/app/inboxops"
	"github.com/hapaxkv/hapax/internal/app/termtext"
)

// printRoutes prints one row for each route, and then the troubles of each.
func printRoutes(out io.Writer, routes []inboxops.Route) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ROUTE\tWAITING\tOLDEST\tDEAD\tDELIVERED\tSTATE")
	for _, r := range routes {
		oldest := "-"
		if r.Waiting > 0 {
			oldest = termtext.Span(r.OldestAge)
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%d\t%d\t%s\n", cell(r.Route), r.Waiting, oldest, r.Dead, r.Delivered, r.Condition())
	}
	for _, r := range routes {
		printTroubles(table, r)
	}
	return table.Flush()
}

func printTroubles(table io.Writer, r inboxops.Route) {
	if r.Condition() == inboxops.Delivering && len(r.Notes())+len(r.Intake.Refusals) == 0 && r.Incomplete == "" {
		return
	}
	fmt.Fprintf(table, "\n%s\n", strings.TrimSpace(cell(r.Route)+": "+r.Condition()+". "+termtext.Line(r.Explanation())))
	for _, note := range r.Notes() {
		fmt.Fprintf(table, "  %s\n", termtext.Line(note))
	}
	if r.Failures != nil {
		fmt.Fprintln(table, "  URL\tTYPE\tWAITING\tDEAD\tLAST RESULT")
	}
	for _, f := range r.Failures {
		fmt.Fprintf(table, "  %s\t%s\t%d\t%d\t%s\n", cell(f.ShortURL), cell(f.Type), f.Waiting, f.Dead, strings.TrimSuffix(f.Result+": "+cell(f.Detail), ": -"))
	}
	if r.Incomplete != "" {
		fmt.Fprintf(table, "  %s\n", termtext.Line(r.Incomplete))
	}
	if len(r.Intake.Refusals) > 0 {
		fmt.Fprintf(table, "  Refused webhooks: %d so far. The last reasons:\n  COUNT\tLAST\tSTATUS\tLAST PATH\tREASON\n", r.Intake.Refused)
	}
	for _, refusal := range r.Intake.Refusals {
		fmt.Fprintf(table, "  %d\t%s\t%d\t%s\t%s\n", refusal.Count, refusal.Last.Format(time.RFC3339), refusal.Status, cell(refusal.Path), termtext.Line(refusal.Reason))
	}
}

// Scripts read these, so their names never change.
type (
	statusJSON struct {
		Route           string              `json:"route"`
		Condition       string              `json:"condition"`
		Waiting         int                 `json:"waiting"`
		Running         int                 `json:"running"`
		OldestAgeMilli  int64               `json:"oldest_age_ms"`
		LongestRunMilli int64               `json:"longest_run_ms"`
		Dead            int                 `json:"dead"`
		Delivered       int                 `json:"delivered"`
		Dropped         int                 `json:"dropped"`
		Paused          bool                `json:"paused"`
		ServiceDown     bool                `json:"service_down"`
		NoGateway       bool                `json:"no_gateway"`
		Failures        []failuresJSON      `json:"failures"`
		Incomplete      string              `json:"failures_incomplete,omitempty"`
		Refused         int                 `json:"refused"`
		Refusals        []intakelog.Refusal `json:"refusals"`
		Unmatched       []string            `json:"unmatched_settings"`
	}
	failuresJSON struct {
		URL     string    `json:"url"`
		Type    string    `json:"type"`
		Waiting int       `json:"waiting"`
		Dead    int       `json:"dead"`
		Oldest  time.Time `json:"oldest"`
		Result  string    `json:"result"`
		Detail  string    `json:"detail"`
	}
)

func statusForJSON(r inboxops.Route) statusJSON {
	failures := mapped(r.Failures, func(f inboxops.Failures) failuresJSON {
		return failuresJSON{f.URL, f.Type, f.Waiting, f.Dead, f.Oldest.UTC(), f.Result, f.Detail}
	})
	return statusJSON{
		r.Route, r.Condition(), r.Waiting, r.Running, r.OldestAge.Milliseconds(), r.LongestRun.Milliseconds(), r.Dead, r.Delivered, r.Dropped, r.Paused, r.Down, r.Unattended,
		failures, r.Incomplete, r.Intake.Refused, append([]intakelog.Refusal{}, r.Intake.Refusals...), append([]string{}, r.Intake.Unmatched()...),
	}
}
