package main

import (
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows of an ordinary load: far below what a server can do, so that each operation finds it asleep.

const ordinaryPerSecond = 500

func ordinaryRows(o options) []measurement {
	// By default this is 20 s.
	duration := time.Duration(40 * o.seconds * float64(time.Second))
	onNodes := func(name string, roundTrip time.Duration) measurement {
		return measurement{[]row{{name: name}}, func(c contender) ([][]figures, error) {
			if !c.isHapax() {
				return nil, nil
			}
			p, err := startNodesApart(c, roundTrip, keeping...)
			if err != nil {
				return nil, err
			}
			defer p.stop()
			f, err := p.payAtRandomTimes(duration)
			return [][]figures{{f}}, err
		}}
	}
	standalone := measurement{[]row{{name: "standalone"}, {name: "idle"}}, func(c contender) ([][]figures, error) {
		p, err := start(c, keeping...)
		if err != nil {
			return nil, err
		}
		defer p.stop()
		loaded, err := p.payAtRandomTimes(duration)
		if err != nil || c.name == floor {
			return [][]figures{{loaded}}, err
		}
		time.Sleep(duration / 2) // for the work that the load has left
		idle, err := p.idleFor(duration / 4)
		return [][]figures{{loaded}, {idle}}, err
	}}
	return []measurement{standalone, onNodes("three nodes", 0), onNodes("three nodes, 1 ms apart", time.Millisecond)}
}

// payAtRandomTimes has the CPU of p alone as metricCPU, also if p leads other nodes.
func (p *process) payAtRandomTimes(duration time.Duration) (figures, error) {
	all, operations := p.payments(retention), max(int(duration.Seconds()*ordinaryPerSecond), 1)
	next := func() uint64 { p.begun++; return p.begun - 1 }
	var result load.Result
	ownMicro, othersMicro, err := p.cpuDuring(func() (err error) {
		result, err = load.RunOpen(load.OpenPlan{
			Addr: p.addr(), Clients: 50, Operations: operations, PerSecond: ordinaryPerSecond, RequestsEach: 2,
			New: func(int) load.Source { return load.Pairs(all.pairs, all.begun, all.ended, next, 1) },
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	f := figures{metricCPU: ownMicro / float64(operations), metricP50: result.Milli(0.5), metricP99: result.Milli(0.99)}
	if len(p.others) > 0 {
		f[metricFollowerCPU] = othersMicro / float64(operations*len(p.others))
	}
	return f, nil
}

// idleFor has the CPU of each second as metricCPU.
func (p *process) idleFor(duration time.Duration) (figures, error) {
	micro, _, err := p.cpuDuring(func() error { time.Sleep(duration); return nil })
	return figures{metricCPU: micro / duration.Seconds()}, err
}
