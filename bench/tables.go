package main

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// markdown is a table whose first row is its heading.
func markdown(rows [][]string) string {
	var b strings.Builder
	for i, cells := range rows {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
		if i == 0 {
			fmt.Fprintf(&b, "|%s\n", strings.Repeat(" --- |", len(cells)))
		}
	}
	return b.String()
}

// table has a line for each load, and in each cell the medians of all servers.
func (g *Group) table() string {
	servers := g.servers()
	against := ""
	for _, s := range []string{before, reference} {
		if slices.Contains(servers, s) && slices.Contains(servers, hapax) {
			against = s
			break
		}
	}
	var lines [][]string
	for i, row := range g.Rows { // one line for the rows of each load
		if i > 0 && g.Rows[i-1].Name == row.Name {
			continue
		}
		head, cells := []string{"load"}, []string{row.Name}
		for _, m := range metrics {
			if g.has(m.name) {
				head = append(head, strings.TrimSpace(m.name+" "+m.unit))
				cells = append(cells, g.medians(row, m.name, m.unit))
			}
		}
		for _, m := range []string{metricCPU, metricRate, metricP99, metricPause, metricSeconds, metricBytes} {
			if against != "" && g.has(m) {
				head = append(head, m+" × "+strings.Replace(against, reference, "Redis", 1))
				cells = append(cells, ratioCell(g.ratio(row, against, m)))
			}
		}
		if i == 0 {
			lines = append(lines, head)
		}
		lines = append(lines, cells)
	}
	return fmt.Sprintf("%s. In each cell: %s.\n\n%s", strings.TrimSuffix(g.Note, "."), strings.Join(servers, " / "), markdown(lines))
}

func ratioCell(s Sample) string {
	if len(s.All) == 0 {
		return "–"
	}
	if len(s.All) == 1 {
		return fmt.Sprintf("%.2f", s.Median)
	}
	return fmt.Sprintf("%.2f [%.2f–%.2f]", s.Median, s.Min, s.Max)
}

func (g *Group) medians(load Row, metric, unit string) string {
	by := 1.0
	if unit == "MB" {
		by = 1 << 20
	}
	return g.cell(load, metric, func(s Sample) string { return number(s.Median / by) })
}

// cell has a dash for each server without the metric, and one when all are.
func (g *Group) cell(load Row, metric string, show func(Sample) string) string {
	var cells []string
	found := false
	for _, server := range g.servers() {
		text := "–"
		for _, row := range g.Rows {
			if s := row.Metrics[metric]; row.Server == server && row.Name == load.Name && len(s.All) > 0 {
				text, found = show(s), true
			}
		}
		cells = append(cells, text)
	}
	if !found {
		return "–"
	}
	return strings.Join(cells, " / ")
}

// number has three digits, or all that are before the point.
func number(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return "–"
	case a >= 100 || a == 0:
		return fmt.Sprintf("%.0f", v)
	case a >= 10:
		return fmt.Sprintf("%.1f", v)
	case a >= 0.1:
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.4f", v)
}

// short is a count such as 10k.
func short(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.3gM", v/1e6)
	case v >= 1e3:
		return fmt.Sprintf("%.3gk", v/1e3)
	}
	return fmt.Sprintf("%.3g", v)
}

// describe says what was measured, and where. It names no commit, because it is a part of the manual.
func (r *Report) describe() string {
	m := r.Machine
	text := fmt.Sprintf("- %s, %d CPUs, %.0f GB, Linux %s.\n", m.OS, m.CPUs, float64(m.MemoryBytes)/(1<<30), m.Kernel)
	var versions []string
	for _, s := range r.Servers {
		version, _, _ := strings.Cut(s.Version, " sha=")
		version, _, _ = strings.Cut(version, " (commit ") // of Kvrocks
		if s.Name != before {                             // the other build may be of another release
			version = hapaxBuild.ReplaceAllString(version, strings.TrimSpace("Hapax "+r.release())+" built with ")
		}
		versions = append(versions, version)
	}
	return text + "- " + strings.Join(versions, ";\n  ") + ".\n"
}

// hapaxBuild is the beginning of Hapax's version, which can name a commit.
var hapaxBuild = regexp.MustCompile(`^Hapax server v=\S+ go=`)
