package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows of an ordinary load: far below what a server can do, so that each operation finds it asleep.

const ordinaryPerSecond = 500

func ordinaryRows() []contest {
	return []contest{{[]row{{name: "standalone"}, {name: "idle"}}, (*run).ordinaryInTurns}}
}

// ordinaryInTurns gives each server three turns of a minute by default. So many operations make Hapax move results and
// take a checkpoint, and Redis rewrite its log.
func (r *run) ordinaryInTurns() (names []string, results [][][]figures, err error) {
	var servers []*process
	for _, c := range slices.Concat(r.all, r.peers) {
		p, err := start(c, keeping...)
		if err != nil {
			return nil, nil, err
		}
		defer p.stop()
		names, servers = append(names, c.name), append(servers, p)
		// The first files of Hapax's log grow fourfold, and each is filled with zeros. After these, they have their full size,
		// and the first results are on disk.
		if _, err := p.pay(p.payments(retention), wholeBatches(max(r.keys/30, 1)), 16); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", c.name, err)
		}
		if err := p.endBackgroundWork(r.options); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	loaded, err := r.inTurns(names, func(n int) (figures, error) { return servers[n].ordinaryTurn(r.options) })
	if err != nil {
		return nil, nil, err
	}
	time.Sleep(r.units(20)) // the servers notice that they are idle
	idle, err := r.inTurns(names[:len(r.all)], func(n int) (figures, error) { return servers[n].idleFor(r.units(5)) })
	return names, [][][]figures{loaded, append(idle, make([][]figures, len(r.peers))...)}, err
}

// ordinaryTurn ends with the work that the load has left, which counts as its CPU and would slow the next server.
func (p *process) ordinaryTurn(o options) (f figures, err error) {
	begun := p.begun
	micro, _, err := p.cpuDuring(func() (err error) {
		f, err = p.payAtRandomTimes(o.units(120))
		return errors.Join(err, p.endBackgroundWork(o))
	})
	if err != nil {
		return nil, err
	}
	f[metricCPU] = micro / float64(p.begun-begun)
	return f, nil
}

func (p *process) endBackgroundWork(o options) (err error) {
	if p.name != floor { // which has none
		_, err = p.settle(o)
	}
	return err
}

// payAtRandomTimes measures whole operations, from their planned times.
func (p *process) payAtRandomTimes(duration time.Duration) (figures, error) {
	return p.payAtRandomTimesUntil(duration, nil)
}

// payAtRandomTimesUntil ends early when done, which may be nil, returns true.
func (p *process) payAtRandomTimesUntil(duration time.Duration, done func() bool) (figures, error) {
	plan := p.ordinaryPlan(max(int(duration.Seconds()*ordinaryPerSecond), 1))
	plan.Done = done
	var result load.Result
	ownMicro, othersMicro, err := p.cpuFrom(func(begin func()) (err error) {
		plan.Begin = begin
		result, err = load.RunOpen(plan)
		return err
	})
	if err != nil {
		return nil, err
	}
	operations := int(result.Requests)
	f := figures{metricP50: result.Milli(0.5), metricP99: result.Milli(0.99)}
	if len(p.others) == 0 {
		f[metricCPU] = ownMicro / float64(operations)
	} else {
		f[metricLeaderCPU], f[metricFollowerCPU] = ownMicro/float64(operations), othersMicro/float64(operations*len(p.others))
	}
	return f, nil
}

func (p *process) ordinaryPlan(operations int) load.OpenPlan {
	source, batch := p.replicatedPayments(1)
	plan := load.OpenPlan{Clients: 50, Operations: operations, PerSecond: ordinaryPerSecond, RequestsEach: 2 * batch, Pipeline: batch, New: source}
	plan.Addr, plan.TLS = p.forClients()
	return plan
}

// idleFor has the CPU of each second as metricCPU.
func (p *process) idleFor(duration time.Duration) (figures, error) {
	micro, _, err := p.cpuDuring(func() error { time.Sleep(duration); return nil })
	return figures{metricCPU: micro / duration.Seconds()}, err
}
