package main

import (
	"fmt"
	"html"
	"slices"
	"strings"
)

// chartFile is the picture in the README.
const chartFile = "docs/img/figures.svg"

// panel has a bar for each server. Its axis begins at zero, and ends at its own greatest figure.
type panel struct {
	pageRow
	metric string
	format func(figure float64) string
}

var panels = []panel{
	{pageRow{groupLasting, rowHold, "New operations a second"}, metricRate, thousands},
	{pageRow{groupReplays, "recent", "Recent replays a second"}, metricRate, thousands},
	{pageRow{groupReplays, rowOldCached, "Old replays a second, cache"}, metricRate, thousands},
	{pageRow{groupReplays, rowOldFromDisk, "Old replays a second, disk"}, metricRate, thousands},
	{pageRow{groupLasting, "greatest under load", "Peak memory"}, metricRSS, func(bytes float64) string { return number(bytes/(1<<20)) + " MB" }},
	{pageRow{groupCrash, rowCrash, "Restart after a crash"}, metricSeconds, func(seconds float64) string { return fmt.Sprintf("%.1f s", seconds) }},
}

func thousands(n float64) string { return fmt.Sprintf("%.1fk", n/1000) }

var chartBars = []struct{ server, name, color string }{
	{hapax, "Hapax", "#0969da"},
	{reference, "Redis", "#8c959f"},
	{valkey, "Valkey", "#8c959f"},
}

const (
	panelWidthPx  = 380
	panelHeightPx = 124
	marginPx      = 16
	barLeftPx     = 56
	longestBarPx  = 230
	barPitchPx    = 22
)

// chart has its own background, so that it is legible on a dark page too.
func (r *Report) chart() string {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">
<!-- make bench writes this file from %s. -->
<rect width="100%%" height="100%%" rx="6" fill="#fff"/>
`, marginPx+2*panelWidthPx, marginPx+(len(panels)+1)/2*panelHeightPx, resultFile)
	for i, p := range panels {
		fmt.Fprintf(&b, "<g transform=\"translate(%d %d)\">\n%s</g>\n", marginPx+i%2*panelWidthPx, marginPx+i/2*panelHeightPx, p.render(r))
	}
	return b.String() + "</svg>\n"
}

func (p panel) render(r *Report) string {
	medians := make([]float64, len(chartBars))
	for _, row := range r.find(p.pageRow).Rows {
		for i, bar := range chartBars {
			if row.Server == bar.server {
				medians[i] = row.Metrics[p.metric].Median
			}
		}
	}
	direction := "lower"
	if better(p.metric, 1, 0) {
		direction = "higher"
	}
	var b strings.Builder
	fmt.Fprintf(&b, `<text y="12"><tspan font-weight="bold">%s</tspan><tspan dx="8" fill="#59636e">%s is better</tspan></text>`+"\n",
		html.EscapeString(p.label), direction)
	for i, bar := range chartBars {
		widthPx, label := 0, "not measured"
		if medians[i] > 0 {
			widthPx, label = int(longestBarPx*medians[i]/slices.Max(medians)), p.format(medians[i])
		}
		fmt.Fprintf(&b, `<g transform="translate(0 %d)"><text y="13">%s</text><rect x="%d" width="%d" height="16" fill="%s"/><text x="%d" y="13">%s</text></g>`+"\n",
			(i+1)*barPitchPx, bar.name, barLeftPx, widthPx, bar.color, barLeftPx+widthPx+6, label)
	}
	fmt.Fprintf(&b, `<text x="%d" y="%d" font-size="11" fill="#59636e">%s</text>`+"\n",
		barLeftPx, (len(chartBars)+1)*barPitchPx+8, html.EscapeString(strings.Trim(r.originOf(p.group), " ()")))
	return b.String()
}
