package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The rows without a pipeline.
const (
	rowHold             = "hold, no pipeline"
	rowHoldWithoutURing = "hold, no pipeline, without io_uring"
	rowIdem             = "IDEM, no pipeline"
)

// lasting makes the rows whose loads have o.keys operations each. Only Hapax has a hold mode, so the others have one
// load, whose figures stand beside both modes.
type lasting struct{ options }

func lastingRows(o options) []measurement {
	l := &lasting{o}
	return []measurement{l.unpipelined(), l.growing(), l.onNodes("three nodes P16", 16)}
}

// unpipelined runs Hapax's three loads in one turn, so that a slow spell of the machine also hits Redis and Valkey.
func (l *lasting) unpipelined() measurement {
	return measurement{[]row{{name: rowHold}, {name: rowHoldWithoutURing}, {name: rowIdem}}, func(c contender) ([][]figures, error) {
		idem, err := l.fromEmpty(c, false, 1)
		if err != nil || !c.isHapax() {
			return [][]figures{{idem}, {idem}, {idem}}, err
		}
		hold, err := l.fromEmpty(c, true, 1)
		if err != nil {
			return nil, err
		}
		// This selects the code that the server uses when a container's profile refuses io_uring_setup.
		c.args = slices.Concat(c.args, []string{"--io-uring", "no"})
		withoutURing, err := l.fromEmpty(c, true, 1)
		return [][]figures{{hold}, {withoutURing}, {idem}}, err
	}}
}

// pipelinedRows run both modes of Hapax in one turn, as unpipelined does.
func pipelinedRows(o options) []measurement {
	l := &lasting{o}
	return []measurement{{[]row{{name: "hold P16"}, {name: "IDEM P16"}}, func(c contender) ([][]figures, error) {
		idem, err := l.fromEmpty(c, false, 16)
		if err != nil || !c.isHapax() {
			return [][]figures{{idem}, {idem}}, err
		}
		hold, err := l.fromEmpty(c, true, 16)
		return [][]figures{{hold}, {idem}}, err
	}}}
}

func (l *lasting) fromEmpty(c contender, hold bool, pipeline int) (figures, error) {
	p, err := start(c, keeping...)
	if err != nil {
		return nil, err
	}
	defer l.restDisk()
	defer p.stop()
	all := p.payments(retention)
	if hold {
		all = heldPayments()
	}
	return p.payWatched(all, wholeBatches(l.keys), pipeline)
}

// onNodes is hold mode on three nodes of Hapax.
func (l *lasting) onNodes(name string, pipeline int) measurement {
	return measurement{[]row{{name: name}}, func(c contender) ([][]figures, error) {
		if !c.isHapax() {
			return nil, nil
		}
		p, err := startNodes(c, keeping...)
		if err != nil {
			return nil, err
		}
		defer p.stop()
		n := wholeBatches(l.keys)
		var f figures
		leaderMicro, followersMicro, err := p.cpuDuring(func() (err error) {
			f, err = p.payWatched(heldPayments(), n, pipeline)
			return err
		})
		if err != nil {
			return nil, err
		}
		f[metricLeaderCPU], f[metricFollowerCPU] = leaderMicro/float64(n), followersMicro/float64(n*len(p.others))
		return [][]figures{{f}}, nil
	}}
}

// quietPolls take 6 s by default. After 5 quiet seconds, Hapax compresses the files again that it wrote in a hurry.
const quietPolls = 48

// The rows of growing.
const (
	otherThirds = iota
	underLoad
	afterLoad
	atRest
	startAfterKill
)

// growing goes on to three times the operations, and then measures the store.
func (l *lasting) growing() measurement {
	rows := []row{otherThirds: {name: "IDEM P16, twice as many more"}, underLoad: {name: "greatest under load"},
		afterLoad: {name: "after the load"}, atRest: {name: "at rest"}, startAfterKill: {name: "start after SIGKILL"}}
	return measurement{rows, func(c contender) ([][]figures, error) {
		p, err := start(c, keeping...)
		if err != nil {
			return nil, err
		}
		defer func() { p.stop() }() // the last one
		all, results := p.payments(retention), make([][]figures, len(rows))
		ctx, loaded := context.WithCancel(context.Background())
		defer loaded()
		largestDisk := largest(ctx, 4*l.poll(), p.disk)
		for _, thirds := range []int{1, 2} { // pipelinedRows has the figures of the first third
			paid, err := p.payWatched(all, thirds*wholeBatches(l.keys), 16)
			if err != nil {
				return nil, err
			}
			results[otherThirds] = []figures{paid}
		}
		loaded()
		if c.name == floor {
			return results, nil // it keeps nothing
		}
		results[underLoad] = []figures{{metricRSS: peakResident(p.pid), metricDisk: <-largestDisk}}
		if err := l.settleTwice(p, results); err != nil {
			return nil, err
		}
		p.kill()
		began := time.Now()
		next, err := startIn(c, p.dir, keeping...)
		if err != nil {
			return nil, err
		}
		if p, results[startAfterKill] = next, []figures{{metricSeconds: time.Since(began).Seconds()}}; c.name == kvrocks {
			return results, nil // its DBSIZE is from the last scan
		}
		return results, p.mustAsk(fmt.Sprintf(":%d", 3*wholeBatches(l.keys)), "DBSIZE")
	}}
}

func (l *lasting) settleTwice(p *process, results [][]figures) (err error) {
	var rest figures
	ended := time.Now()
	for i, polls := range []int{3, quietPolls} {
		if i == 0 || p.isHapax() { // the others have nothing more to do
			if rest, err = p.settleFor(polls, l.options); err != nil {
				return err
			}
			if rest[metricWritten], err = p.written(); err != nil {
				return err
			}
			rest[metricSeconds] = max(time.Since(ended)-time.Duration(polls)*l.poll(), 0).Seconds()
		}
		results[afterLoad+i] = []figures{rest}
	}
	return nil
}

// largest measures until ctx ends, and then sends the greatest result.
func largest(ctx context.Context, period time.Duration, measure func() (float64, error)) <-chan float64 {
	result := make(chan float64, 1)
	go func() {
		for most := 0.0; ; {
			size, _ := measure() // settle reports this error
			most = max(most, size)
			select {
			case <-ctx.Done():
				result <- most
				return
			case <-time.After(period):
			}
		}
	}()
	return result
}
