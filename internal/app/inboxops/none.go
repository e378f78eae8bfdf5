package inboxops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/app/inbox"
)

// WhyNone explains a selection without events. It names each filter that none of the newest events fits, with the values that they have.
func WhyNone(ctx context.Context, store inbox.Store, s Selection) (lines []string) {
	sample, more, err := List(ctx, store, Selection{Route: s.Route, NewestFirst: true}, pageEvents, nil)
	if err != nil || s.After != "" {
		return nil
	} else if len(sample) == 0 {
		return []string{"The inbox is empty."}
	}
	none := "No event"
	if more {
		none = fmt.Sprint("None of the newest ", len(sample), " events")
	}
	for _, c := range []struct {
		name   string
		wanted []string
		alone  inbox.Filter
		of     func(Event) string
	}{
		{"state", []string{string(s.State)}, inbox.Filter{State: s.State}, func(e Event) string { return string(e.Standing()) }},
		{"URL", s.URLs, inbox.Filter{URLs: s.URLs}, func(e Event) string { _, target := inbox.SplitURL(e.URL); return target }},
		{"type", s.Types, inbox.Filter{Types: s.Types}, func(e Event) string { return e.Type }},
		{"last status", s.Statuses, inbox.Filter{Statuses: s.Statuses}, func(e Event) string { return strings.Replace(e.Last(), "no answer", inbox.NoAnswer, 1) }},
		{"sender's id", s.SenderIDs, inbox.Filter{SenderIDs: s.SenderIDs}, func(e Event) string { return e.SenderID }},
	} {
		if !slices.ContainsFunc(sample, func(e Event) bool { return c.alone.Matches(e.Entry) }) {
			for _, value := range c.wanted {
				lines = append(lines, fmt.Sprintf("%s has the %s %q.%s", none, c.name, value, commonest(sample, c.of)))
			}
		}
	}
	for _, name := range s.Names {
		if !slices.ContainsFunc(sample, func(e Event) bool { return isNamed(e.Entry, name) }) {
			lines = append(lines, fmt.Sprintf("%s has the id %q. A sender's id must be exact. %s", none, name, WhyUnknown))
		}
	}
	if period := (inbox.Filter{Since: s.Since, Before: s.Before}); !slices.ContainsFunc(sample, func(e Event) bool { return period.Matches(e.Entry) }) {
		const layout = "2006-01-02T15:04:05Z"
		lines = append(lines, fmt.Sprintf("%s has arrived in this period. They arrived from %s to %s.",
			none, sample[len(sample)-1].Received.UTC().Format(layout), sample[0].Received.UTC().Format(layout)))
	}
	if lines == nil {
		return []string{"Each filter alone matches events, but no event matches all of them."}
	}
	return lines
}

// commonest returns a sentence with the most frequent values, or "".
func commonest(events []Event, of func(Event) string) string {
	const most = 5
	counts := map[string]int{}
	for _, e := range events {
		counts[strconv.Quote(of(e))]++
	}
	if delete(counts, `""`); len(counts) == 0 {
		return ""
	}
	values := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	if len(values) > most {
		values = append(values[:most], "and others")
	}
	return " Events have " + strings.Join(values, ", ") + "."
}
