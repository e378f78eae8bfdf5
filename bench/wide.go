package main

import "slices"

// wideGroup measures large requests, arguments and results through each interface. A row has Hapax's CPU as metricCPU,
// and that CPU over the baseline's as metricValue.
func wideGroup(o options) group {
	return group{name: groupWide, asked: true, contests: slices.Concat(wideGatewayRows(o), wideLibraryRows(), wideServerRows(o)),
		note: "cpu: for one operation. value: that over the CPU of the baseline in the same turn. powertools: the same ratio for that library"}
}

// wideTable has a line for each row of the group, under the row's own name.
func (r *Report) wideTable() string {
	lines := [][]string{{"load" + r.originOf(groupWide), "CPU, µs", "× baseline", "Powertools × baseline"}}
	for _, c := range wideGroup(options{}).contests {
		for _, w := range c.rows {
			cells := []string{w.name, "not measured", "–", "–"}
			if rows := r.find(pageRow{group: groupWide, name: w.name}).Rows; len(rows) > 0 {
				m := rows[0].Metrics
				cells = []string{w.name, number(m[metricCPU].Median), ratioCell(m[metricValue]), ratioCell(m[metricPowertools])}
			}
			lines = append(lines, cells)
		}
	}
	return markdown(lines)
}
