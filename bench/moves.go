package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

// The rows of moveRows.
const (
	oneGroup = iota
	duringMove
	twoGroups
	twoGroupsTwiceTheClients
	sourceMemory
	targetMemory
)

// moveRows gives half of a store to a second group under load. Each group has one node, as each shard of Valkey has.
func moveRows(o options) []measurement {
	rows := []row{oneGroup: {name: "one group"}, duringMove: {name: "during the move"}, twoGroups: {name: "two groups"},
		twoGroupsTwiceTheClients: {name: "two groups, 100 clients"}, sourceMemory: {name: "the source"}, targetMemory: {name: "the target"}}
	// Under this load, Valkey's migration loses its connection before it ends. So the times are compared without clients.
	return []measurement{withFullGroup(o, rows, (*moving).underLoad, hapax), withFullGroup(o, []row{{name: "move without clients"}}, (*moving).atRest, hapax, valkey)}
}

// withFullGroup is a measurement of these servers that begins with all operations in one group.
func withFullGroup(o options, rows []row, run func(*moving) error, servers ...string) measurement {
	return measurement{rows, func(c contender) ([][]figures, error) {
		if !slices.Contains(servers, c.name) {
			return nil, nil
		}
		source, target, err := startShards(c)
		if err != nil {
			return nil, err
		}
		defer source.stop()
		m := &moving{options: o, source: source, target: target, all: source.payments(retention), results: make([][]figures, len(rows))}
		if _, err := source.pay(m.all, wholeBatches(o.keys), 16); err != nil {
			return nil, err
		}
		if _, err := source.settleFor(quietPolls, o); err != nil {
			return nil, err
		}
		if err := run(m); err != nil {
			return nil, err
		}
		return m.results, m.checkKeys()
	}}
}

// shardOf is a process that owns slots.
type shardOf struct {
	*process
	bus string
}

// startShards runs two groups of one node. The source has all slots. Both start together, because Hapax founds
// a cluster only when all groups in cluster-join have answered.
func startShards(c contender) (source, target *shardOf, err error) {
	var ports [4]string
	for i := range ports {
		if ports[i], err = freePort(); err != nil {
			return nil, nil, err
		}
	}
	join := fmt.Sprintf("127.0.0.1:%s@%s,127.0.0.1:%s@%s", ports[0], ports[1], ports[2], ports[3])
	if source, err = launchShard(c, ports[0], ports[1], join); err != nil {
		return nil, nil, err
	}
	if target, err = launchShard(c, ports[2], ports[3], join); err != nil {
		source.stop()
		return nil, nil, err
	}
	source.others = []*process{target.process} // for its CPU, and to stop it
	if err = source.foundWith(target); err != nil {
		source.stop()
	}
	return source, target, err
}

func launchShard(c contender, port, bus, join string) (*shardOf, error) {
	dir, err := leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	args := append([]string{"--cluster-enabled", "yes", "--cluster-port", bus}, keeping...)
	if c.isHapax() {
		args = append(args, "--cluster-nodes", "127.0.0.1:"+port+"@"+bus, "--cluster-join", join)
	}
	p, err := launch(c, dir, port, args...)
	return &shardOf{p, bus}, err
}

// foundWith returns when both groups know each other, and s has all slots.
func (s *shardOf) foundWith(target *shardOf) error {
	err := errors.Join(s.ready(), target.ready())
	if err == nil && !s.isHapax() {
		err = errors.Join(s.mustAsk("+OK", "CLUSTER", "ADDSLOTSRANGE", "0", "16383"), target.mustAsk("+OK", "CLUSTER", "MEET", "127.0.0.1", s.port, s.bus))
	}
	if err != nil {
		return err
	}
	return errors.Join(s.await("cluster_known_nodes:2", "CLUSTER", "INFO"), s.await("cluster_state:ok", "CLUSTER", "INFO"),
		target.await("cluster_state:ok", "CLUSTER", "INFO"), s.loadScripts())
}

// await sends a command until its reply has this text.
func (p *process) await(text string, args ...string) error {
	for deadline := time.Now().Add(10 * time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if reply, err := p.ask(args...); err != nil || strings.Contains(reply, text) {
			return err
		}
	}
	return fmt.Errorf("%s of %s never had %q", strings.Join(args, " "), p.name, text)
}

// moving is one run.
type moving struct {
	options
	source, target *shardOf
	all            payments
	results        [][]figures
}

func (m *moving) atRest() error {
	if err := m.source.cacheFiles(); err != nil {
		return err
	}
	began := time.Now()
	err := m.moveHalf()
	m.results[0] = []figures{{metricSeconds: time.Since(began).Seconds()}}
	return err
}

func (m *moving) underLoad() error {
	wait := func() error { time.Sleep(m.units(20)); return nil }
	if err := m.measure(oneGroup, 50, wait); err != nil {
		return err
	}
	sourceRest, err := m.source.settle(m.options)
	if err == nil {
		err = m.source.cacheFiles()
	}
	if err != nil {
		return err
	}
	ctx, moved := context.WithCancel(context.Background())
	defer moved()
	sourcePeak, targetPeak := largest(ctx, m.poll()/4, m.source.resident), largest(ctx, m.poll()/4, m.target.resident)
	if err := m.measure(duringMove, 50, m.moveHalf); err != nil {
		return err
	}
	targetRest, err := m.target.settleFor(quietPolls, m.options)
	moved()
	m.results[sourceMemory] = []figures{{metricRSS: sourceRest[metricRSS], metricPeak: <-sourcePeak}}
	m.results[targetMemory] = []figures{{metricRSS: targetRest[metricRSS], metricPeak: <-targetPeak}}
	if err = errors.Join(err, m.measure(twoGroups, 50, wait), m.measure(twoGroupsTwiceTheClients, 100, wait)); err != nil {
		return err
	}
	for _, row := range []int{duringMove, twoGroups, twoGroupsTwiceTheClients} {
		m.results[row][0][metricKept] = m.results[row][0][metricRate] / m.results[oneGroup][0][metricRate]
	}
	return nil
}

// measure runs new operations until meanwhile returns.
func (m *moving) measure(row, clients int, meanwhile func() error) error {
	before, err := m.source.cpuMicro()
	if err != nil {
		return err
	}
	began := time.Now()
	operations, longest, err := payInCluster(m.source.process, m.all, clients, meanwhile)
	seconds := time.Since(began).Seconds()
	after, cpuErr := m.source.cpuMicro()
	f := figures{metricRate: float64(operations) / seconds, metricCPU: (after - before) / float64(operations), metricPause: longest.Seconds() * 1000}
	if m.results[row] = []figures{f}; row == duringMove {
		f[metricSeconds] = seconds
	}
	return errors.Join(err, cpuErr)
}

// moveHalf returns when the target serves the upper half of the slots, and the source has dropped their keys.
func (m *moving) moveHalf() error {
	const first, last = slotmap.Slots / 2, slotmap.Slots - 1
	if !m.source.isHapax() {
		id, err := m.target.ask("CLUSTER", "MYID")
		if err == nil {
			err = m.source.mustAsk("+OK", "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last), "NODE", id)
		}
		if err != nil {
			return err
		}
		return m.source.await(fmt.Sprintf("connected %d-%d", first, last), "CLUSTER", "NODES")
	}
	id, err := m.target.ask("CLUSTER", "MYSHARDID")
	for next := first; err == nil && next <= last; next++ {
		var reply string
		if reply, err = m.source.ask("CLUSTER", "MOVESLOTS", strconv.Itoa(next), strconv.Itoa(last), id); err == nil {
			if next, err = strconv.Atoi(strings.TrimPrefix(reply, ":")); err != nil {
				err = errors.New(reply)
			}
		}
	}
	for leftovers := int64(1); err == nil && leftovers > 0; time.Sleep(10 * time.Millisecond) {
		var text string
		var report slotmap.Report
		if text, err = m.source.ask("CLUSTER", "GROUPS"); err == nil {
			err = json.Unmarshal([]byte(text), &report)
		}
		leftovers = report.Leftovers
	}
	return err
}

// checkKeys returns an error unless the groups together have each operation once.
func (m *moving) checkKeys() error {
	left, err := m.source.keys()
	moved, movedErr := m.target.keys()
	if err = errors.Join(err, movedErr); err == nil && uint64(left+moved) != m.source.begun {
		err = fmt.Errorf("%d operations were stored, but the groups have %d and %d", m.source.begun, left, moved)
	}
	return err
}
