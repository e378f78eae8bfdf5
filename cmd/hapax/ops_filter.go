package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hapaxkv/hapax/internal/app/ops"
)

// filterFlags are the flags that select open operations.
var filterFlags = []string{"route", "since", "until", "older", "label", "match"}

// addFilter adds the flags of a command that changes what it selects.
func addFilter(cmd *cobra.Command) *ops.Filter {
	f := addFilterWithoutPeriod(cmd)
	singleFlag(cmd, "until", "only operations that began before this `TIME`", intoMoment(&f.Until))
	singleFlag(cmd, "since", "only operations that began at this `TIME` or later, such as 2027-01-15T08:00Z, 2h or 3d", intoMoment(&f.Since))
	return f
}

// addPeriod adds --since and --until to a command that only shows what it selects.
func addPeriod(cmd *cobra.Command, what string) *ops.Period {
	p, now := &ops.Period{}, time.Now()
	singleFlag(cmd, "since", "only "+what+" at this `TIME` or later, such as 2h, 1w, yesterday, 2027-01-15 or '2027-01-15 20:00', in UTC",
		func(text string) (err error) { p.Since, err = ops.ParseSince(text, now); return err })
	singleFlag(cmd, "until", "only "+what+" before this `TIME`. A day includes that whole day",
		func(text string) (err error) { p.Until, err = ops.ParseUntil(text, now); return err })
	return p
}

// checkExact refuses a period whose zone is a guess, for a list from which decisions are made. Scripts give --json a date.
func checkExact(p ops.Period, asCSV bool) error {
	const refusal = "with %s, %s needs a time with a zone, such as 2027-01-15T08:00Z, or an age such as 7d, because the list is for decisions"
	format := "--json"
	if asCSV {
		format = "--csv"
	}
	switch {
	case p.Since.Informal != "", p.Since.IsDate && asCSV:
		return usageError(refusal, format, "--since")
	case p.Until.Informal != "":
		return usageError(refusal, format, "--until")
	}
	return nil
}

// printNote prints a remark about a result, if there is one.
func printNote(cmd *cobra.Command, note string) {
	if note != "" {
		cmd.PrintErrln(note)
	}
}

// noneOpen names the filters of an empty list, because one of them may hide the operation that the person wants.
func noneOpen(cmd *cobra.Command) string {
	var given []string
	for _, name := range append([]string{"state"}, filterFlags...) {
		switch flag := cmd.Flag(name); {
		case !flag.Changed:
		case name == "label": // it may be a caller, and so a secret
			given = append(given, "--label")
		default:
			given = append(given, "--"+name+" "+ops.QuoteKey(flag.Value.String()))
		}
	}
	if given == nil {
		return "No open operations found."
	}
	return "No open operations found. The filters were: " + strings.Join(given, ", ") + ". To see all, leave them out."
}

func addFilterWithoutPeriod(cmd *cobra.Command) *ops.Filter {
	f := &ops.Filter{}
	singleFlag(cmd, "route", "only HTTP requests with this `ROUTE` in their label, such as 'POST /payments' or '/orders/*/refunds'",
		func(text string) (err error) { f.Route, err = ops.ParseRoute(text); return err })
	singleFlag(cmd, "older", "only operations that began at least this `TIME` ago, such as 90s, 5m or 7d", intoSpan(&f.Older))
	singleFlag(cmd, "match", "only keys that match this `PATTERN`, such as 'httpidem:*'", func(text string) error { f.Match = text; return nil })
	singleFlag(cmd, "label", "only operations whose label contains this `TEXT`", func(text string) error { f.Label = text; return nil })
	return f
}

// openState returns the name that people read for the value of --state. It also takes the name that JSON has.
func openState(text string) (string, error) {
	name := ops.State(text).String()
	if !slices.Contains([]ops.State{ops.Unknown, ops.Lapsed, ops.Running}, ops.State(name)) {
		return "", errors.New("--state must be unknown, lapsed or running. For an operation that has ended, use 'hapax ops find'")
	}
	return name, nil
}

// warnOfForgetting names the stuck operation that expires first, if that is soon.
func warnOfForgetting(cmd *cobra.Command, found []ops.Operation) {
	var first ops.Operation
	soon := 0
	for _, o := range found {
		if !o.SoonForgotten() {
			continue
		}
		if soon++; soon == 1 || o.TTL < first.TTL {
			first = o
		}
	}
	if soon > 0 {
		cmd.PrintErrf("Warning: the store forgets %s within %d days. A retry then runs the operation again.\nResolve %s before %s.\n",
			operations(soon, "stuck"), ops.WarningPeriod/(24*time.Hour), ops.QuoteKey(first.Key), moment(first.TTL))
	}
}

// operations returns a text such as "2 stuck operations".
func operations(n int, adjectives ...string) string {
	text := fmt.Sprint(n, " ", strings.Join(append(adjectives, "operation"), " "))
	if n != 1 {
		text += "s"
	}
	return text
}
