package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows about three servers with the same data. A write is answered when two of them have synced it.

const (
	withTLS     = " with TLS" // ends the name of a set-up
	threeFloors = "three floors"
)

// Names of the rows.
const (
	rowOrdinary  = "no pipeline, 500 a second"
	rowApart     = "1 ms apart, 500 a second"
	rowFull      = "no pipeline, full load"
	rowPipelined = "P16, full load"
)

// setUp is one way to run three servers.
type setUp struct {
	name  string
	start func() (leader *process, err error)
}

// setUps are each build of Hapax without and with TLS, Redis from 7.2 on with TLS, and the floors.
func (r *run) setUps() (all []setUp) {
	for _, c := range r.all {
		if c.isHapax() {
			all = append(all, setUp{c.name, func() (*process, error) { return startNodes(c, keeping...) }})
		}
		if c.isHapax() || c.name == reference && r.report.redisHasWaitAOF() {
			all = append(all, setUp{c.name + withTLS, func() (*process, error) { return startNodesOver(c, network{tls: true}, keeping...) }})
		}
	}
	return append(all, setUp{threeFloors, startThreeFloors})
}

var beforeWaitAOF = regexp.MustCompile(`^Redis server v=([1-6]|7\.0)\.`)

func (r *Report) redisHasWaitAOF() bool {
	return !slices.ContainsFunc(r.Servers, func(s ServerInfo) bool { return beforeWaitAOF.MatchString(s.Version) })
}

func (r *run) setUpsApart() (all []setUp) {
	for _, c := range r.all {
		if c.isHapax() {
			all = append(all, setUp{c.name, func() (*process, error) {
				return startNodesOver(c, network{roundTrip: time.Millisecond}, keeping...)
			}})
		}
	}
	return all
}

func replicationRows() []contest {
	of := func(name string, setUps func(*run) []setUp, units float64, pay func(*process, time.Duration) (figures, error)) contest {
		return contest{[]row{{name: name}}, func(r *run) ([]string, [][][]figures, error) {
			names, results, err := r.onSetUps(setUps(r), r.units(units), pay)
			return names, [][][]figures{results}, err
		}}
	}
	atFullLoad := func(pipeline int) func(*process, time.Duration) (figures, error) {
		return func(p *process, duration time.Duration) (figures, error) { return p.payFor(duration, pipeline) }
	}
	return []contest{
		of(rowOrdinary, (*run).setUps, 16, (*process).payAtRandomTimes),
		of(rowApart, (*run).setUpsApart, 16, (*process).payAtRandomTimes),
		of(rowFull, (*run).setUps, 24, atFullLoad(1)),
		of(rowPipelined, (*run).setUps, 16, atFullLoad(16)),
	}
}

// onSetUps gives each run new servers. A set-up stops after its turn, so that its background work slows no other.
func (r *run) onSetUps(all []setUp, duration time.Duration, pay func(*process, time.Duration) (figures, error)) (names []string, results [][]figures, err error) {
	for _, s := range all {
		names, results = append(names, s.name), append(results, nil)
	}
	for run := 0; run < r.runs && err == nil; run++ {
		var leaders []*process
		leaders, err = startAll(all)
		for i := range all {
			n := (i + run) % len(all)
			if err == nil {
				var f figures
				f, err = leaders[n].warmUpAnd(pay, duration)
				results[n] = append(results[n], f)
			}
			if leaders[n] != nil {
				leaders[n].stop()
			}
		}
	}
	return names, results, err
}

// startAll starts them together, because each waits a second or two for its election.
func startAll(all []setUp) ([]*process, error) {
	leaders, errs := make([]*process, len(all)), make([]error, len(all))
	var started sync.WaitGroup
	for i, s := range all {
		started.Go(func() { leaders[i], errs[i] = s.start() })
	}
	started.Wait()
	return leaders, errors.Join(errs...)
}

func (p *process) warmUpAnd(pay func(*process, time.Duration) (figures, error), duration time.Duration) (f figures, err error) {
	if _, err = pay(p, duration/30); err == nil {
		f, err = pay(p, duration)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	return f, nil
}

// replicatedPayments returns the requests of a client, and how many are in each batch. Redis does not wait for its
// replicas by itself, so each batch ends with WAITAOF.
func (p *process) replicatedPayments(pipeline int) (source func(client int) load.Source, batch int) {
	all, next := p.payments(retention), func() uint64 { p.begun++; return p.begun - 1 }
	pairs := func(int) load.Source { return load.Pairs(all.pairs, all.begun, all.ended, next, pipeline) }
	if p.name != reference || len(p.others) == 0 {
		return pairs, pipeline
	}
	wait := load.NewCommand("WAITAOF", "1", "1", "0")
	return func(client int) load.Source { return endingWith(pairs(client), pipeline, wait, load.Want{Head: "1"}) }, pipeline + 1
}

// payFor has 50 clients begin and complete operations as fast as they can.
func (p *process) payFor(duration time.Duration, pipeline int) (figures, error) {
	source, batch := p.replicatedPayments(pipeline)
	plan := load.Plan{Duration: duration, Groups: []load.Group{{Clients: 50, Pipeline: batch, New: source}}}
	plan.Addr, plan.TLS = p.forClients()
	stop, err := p.watch()
	if err != nil {
		return nil, err
	}
	var results []load.Result
	leaderMicro, followersMicro, err := p.cpuFrom(func(begin func()) (err error) {
		plan.Begin = begin
		results, err = load.Run(plan)
		return err
	})
	longest, watchErr := stop()
	if err = errors.Join(err, watchErr); err != nil {
		return nil, err
	}
	operations := float64(results[0].Requests) * float64(pipeline) / float64(2*batch)
	return figures{
		metricRate: operations / results[0].Seconds, metricP99: results[0].Milli(0.99), metricPause: longest.Seconds() * 1000,
		metricLeaderCPU: leaderMicro / operations, metricFollowerCPU: followersMicro / operations / float64(len(p.others)),
	}, nil
}

// setUpRatios are the pairs of set-ups that are compared.
var setUpRatios = []struct{ own, other, label string }{
	{hapax + withTLS, hapax, "with TLS × without"},
	{hapax, threeFloors, "without TLS × three baselines"},
	{hapax + withTLS, reference + withTLS, "with TLS × Redis with TLS"},
	{before + withTLS, before, "before: with TLS × without"},
	{before, threeFloors, "before: without TLS × three baselines"},
	{hapax, before, "without TLS × before"},
	{hapax + withTLS, before + withTLS, "with TLS × before"},
}

var setUpRatioColumns = []column{{metricRate, "throughput"}, {metricP50, "p50"}, {metricLeaderCPU, "the leader's CPU"}, {metricFollowerCPU, "a follower's CPU"}}

// setUpRatioTable has the median of the runs' ratios in each cell, because the set-ups of one run follow each other.
func (r *Report) setUpRatioTable() string {
	lines := [][]string{{"load" + r.originOf(groupReplication), "ratio"}}
	for _, c := range setUpRatioColumns {
		lines[0] = append(lines[0], c.heading)
	}
	for _, w := range replicationPageRows {
		g := r.find(w)
		for _, pair := range setUpRatios {
			own := slices.Index(g.servers(), pair.own)
			if own < 0 || !slices.Contains(g.servers(), pair.other) {
				continue
			}
			cells := []string{w.label, pair.label}
			for _, c := range setUpRatioColumns {
				cells = append(cells, ratioCell(newSample(g.ratio(g.Rows[own], pair.other, c.metric).All...)))
			}
			lines = append(lines, cells)
		}
	}
	return markdown(lines)
}
