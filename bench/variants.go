package main

import (
	"fmt"
	"slices"
	"syscall"
	"time"
)

// variant is a row in which Hapax runs with some settings.
type variant struct {
	name     string
	settings []string
}

// variantContest has a row for each variant. One server runs at a time. Redis and Valkey have no variants, so they take
// one turn in each run, and their figures stand in all rows. measure returns nil for a server that takes no part.
func variantContest(variants []variant, runs int, measure func(contender) (figures, error)) contest {
	var rows []row
	for _, v := range variants {
		rows = append(rows, row{name: v.name})
	}
	return contest{rows, func(r *run) (names []string, results [][][]figures, err error) {
		for _, c := range r.all {
			names = append(names, c.name)
		}
		for range variants {
			results = append(results, make([][]figures, len(r.all)))
		}
		for turn := range runs * len(r.all) {
			n := turn % len(r.all)
			var f figures
			for i, v := range variants {
				if c := r.all[n]; c.isHapax() {
					c.args = slices.Concat(c.args, v.settings)
					f, err = r.takeTurn(c, measure)
				} else if i == 0 {
					f, err = r.takeTurn(c, measure)
				}
				if err != nil {
					return nil, nil, err
				}
				if f != nil && (n == 0 || len(results[i][0]) > 0) { // the tables take a row's first server for Hapax
					results[i][n] = append(results[i][n], f)
				}
			}
		}
		return names, results, nil
	}}
}

func (r *run) takeTurn(c contender, measure func(contender) (figures, error)) (figures, error) {
	f, err := measure(c)
	if err != nil {
		return nil, fmt.Errorf("%s %v: %w", c.name, c.args, err)
	}
	if f != nil {
		fmt.Fprintf(r.progress, "%6.0f s  %s %v: p99 %s ms, maximum %s ms\n", time.Since(r.began).Seconds(), c.name, c.args, number(f[metricP99]), number(f[metricPause]))
		r.restDisk()
	}
	return f, nil
}

// restDisk keeps the removal of files from stalling the next measurement. A file system with a journal discards their
// blocks only after its next commit, and in the background.
func (o options) restDisk() {
	syscall.Sync()
	time.Sleep(o.units(4))
}
