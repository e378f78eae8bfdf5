package main

import (
	"fmt"
	"time"
)

const rowCrash = "start after SIGKILL under load"

// crashRows kill a server at the end of its load, so that its start must replay the log. They store their own operations,
// because the lasting loads go on to measure the background work that a kill would end.
func crashRows(o options) []measurement {
	return []measurement{{[]row{{name: rowCrash}}, func(c contender) ([][]figures, error) {
		p, err := start(c, keeping...)
		if err != nil {
			return nil, err
		}
		defer func() { p.kill(); p.stop() }() // the last one
		n := 3 * wholeBatches(o.keys)
		if _, err := p.pay(p.payments(retention), n, 16); err != nil {
			return nil, err
		}
		p.kill()
		next, seconds, err := p.startAgain(n)
		if next != nil {
			p = next
		}
		return [][]figures{{{metricSeconds: seconds}}}, err
	}}}
}

// startAgain starts a server on the files of p, which has ended, and checks that it has so many keys. It returns the
// new server also if the check fails.
func (p *process) startAgain(keys int) (next *process, seconds float64, err error) {
	began := time.Now()
	if next, err = startIn(p.contender, p.dir, keeping...); err != nil {
		return nil, 0, err
	}
	next.begun, seconds = p.begun, time.Since(began).Seconds()
	return next, seconds, next.mustAsk(fmt.Sprintf(":%d", keys), "DBSIZE")
}
