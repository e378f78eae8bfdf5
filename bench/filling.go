package main

import (
	"runtime/debug"
	"time"
)

// The rows of fillingRows.
const (
	rowFirstTenth = "the first tenth"
	rowLastTenth  = "the last tenth"
	rowAllTenths  = "all"
)

// fillingRows store the records of the large store without a pause. They show whether a record costs more as the store grows.
func fillingRows(o options) []measurement {
	return []measurement{{[]row{{name: rowFirstTenth}, {name: rowLastTenth}, {name: rowAllTenths}}, func(c contender) ([][]figures, error) {
		defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the generator shares its processors with the server
		p, err := start(c, keeping...)
		if err != nil {
			return nil, err
		}
		defer o.restDisk()
		defer func() { p.kill(); p.stop() }()
		const parts = 10
		records := o.records / parts
		var tenths []figures
		all := figures{}
		for part := range parts {
			began := time.Now()
			serverMicro, _, err := p.cpuDuring(func() error { return p.store(gatewayUse, uint64(part*records), records) })
			if err != nil {
				return nil, err
			}
			f := figures{metricSeconds: time.Since(began).Seconds(), metricCPU: serverMicro / float64(records)}
			tenths = append(tenths, f)
			all[metricSeconds], all[metricCPU] = all[metricSeconds]+f[metricSeconds], all[metricCPU]+f[metricCPU]/parts
		}
		return [][]figures{tenths[:1], tenths[parts-1:], {all}}, nil
	}}}
}
