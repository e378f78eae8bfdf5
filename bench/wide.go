package main

import "slices"

// wideGroup measures large requests, arguments and results through each interface. A row has Hapax's CPU as metricCPU,
// and that CPU over the baseline's as metricValue.
func wideGroup(o options) group {
	return group{name: groupWide, asked: true, contests: slices.Concat(wideGatewayRows(o), wideServerRows(o)),
		note: "cpu: of Hapax, for one operation. value: that over the CPU of the baseline in the same turn"}
}
