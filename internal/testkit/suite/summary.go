package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// notInstalled is in the reason of each test that lacks a program or a library, after the name of that.
const notInstalled = " is not installed"

// summarize reports whether all parts have passed.
func summarize(out io.Writer, parts []*part) bool {
	var failed []string
	missing, others := map[string]int{}, map[string]int{}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSummary\tresult\tpassed\tfailed\tskipped\ttime\tCPU")
	for _, p := range parts {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%v\t%v\n", p.target, p.result(), p.passed, len(p.failed), len(p.skipped),
			p.took.Round(time.Second), p.cpu.Round(time.Second))
		for _, name := range slices.Sorted(slices.Values(p.failed)) {
			failed = append(failed, p.target+": "+name)
		}
		if p.err != nil && len(p.failed) == 0 {
			failed = append(failed, fmt.Sprintf("%s: %v", p.target, p.err))
		}
		for _, reason := range p.skipped {
			if name, _, found := strings.Cut(reason, notInstalled); found {
				missing[name]++
			} else {
				kind, _, _ := strings.Cut(reason, ": ") // the rest differs from test to test
				others[cmp.Or(kind, "no reason is given")]++
			}
		}
	}
	_ = table.Flush() // the exit status still tells the result

	listCounts(out, "Skipped for other reasons:", others)
	if listCounts(out, "Skipped, because this is not installed:", missing) {
		fmt.Fprintln(out, "To install it all: make test-deps")
	}
	if len(failed) > 0 {
		fmt.Fprintf(out, "\nFAILED:\n  %s\n", strings.Join(failed, "\n  "))
		return false
	}
	fmt.Fprintln(out, "\nNo test has failed.")
	return true
}

func (p *part) result() string {
	switch {
	case !p.ok():
		return "FAILED"
	case p.passed == 0:
		return "skipped"
	}
	return "ok"
}

// listCounts reports whether there was something to list.
func listCounts(out io.Writer, title string, counts map[string]int) bool {
	if len(counts) > 0 {
		fmt.Fprintf(out, "\n%s\n", title)
	}
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(out, "%6d  %s\n", counts[reason], reason)
	}
	return len(counts) > 0
}
