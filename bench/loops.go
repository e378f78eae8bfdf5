package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows that show what more event loops gain on this machine, beside as many threads of Redis and Valkey.

const (
	// loopGenerators send the load. Each has one thread, and a single one could be slower than a server with eight.
	loopGenerators   = 4
	generatorClients = 50
)

func (o options) operationsPerGenerator() int { return wholeBatches(max(o.keys/loopGenerators, 1)) }

func loopRows(o options) (rows []measurement) {
	for _, pipeline := range []int{1, 16} {
		for _, loops := range []int{1, 2, 4, 8} {
			name := fmt.Sprintf("%d, no pipeline", loops)
			if pipeline > 1 {
				name = fmt.Sprintf("%d, P%d", loops, pipeline)
			}
			rows = append(rows, measurement{[]row{{name: name}}, func(c contender) ([][]figures, error) {
				f, err := o.holdWithLoops(c, loops, pipeline)
				return [][]figures{{f}}, err
			}})
		}
	}
	return rows
}

func (o options) holdWithLoops(c contender, loops, pipeline int) (figures, error) {
	setting := "--" + ioThreads
	if c.isHapax() {
		setting = "--io-loops"
	}
	p, err := start(c, slices.Concat(keeping, []string{setting, strconv.Itoa(loops)})...)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	all := p.payments(retention)
	if c.isHapax() {
		all = heldPayments()
	}
	return p.payFromGenerators(all, o.operationsPerGenerator(), pipeline)
}

// payFromGenerators has each generator send so many operations, all at the same time.
func (p *process) payFromGenerators(all payments, each, pipeline int) (figures, error) {
	m, errs := meter{p: p}, make([]error, loopGenerators)
	m.begin()
	began := time.Now()
	var generators sync.WaitGroup
	for i := range loopGenerators {
		generators.Go(func() {
			next := load.Fresh(0, i, loopGenerators)
			_, errs[i] = load.Run(load.Plan{Addr: p.addr(), Groups: []load.Group{{Clients: generatorClients, Pipeline: pipeline, Requests: 2 * each,
				New: func(int) load.Source { return load.Pairs(all.pairs, all.begun, all.ended, next, pipeline) }}}})
		})
	}
	generators.Wait()
	seconds, operations := time.Since(began).Seconds(), loopGenerators*each
	m.end()
	f, err := m.figures(int64(operations))
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	return figures{metricRate: float64(operations) / seconds, metricCPU: f[metricCPU]}, p.mustAsk(fmt.Sprintf(":%d", operations), "DBSIZE")
}
