package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows of replayRows, in the order in which they are measured.
const (
	oldAfterBurst = iota
	oldCached
	oldFromDisk
	recent
)

const (
	rowOldCached   = "old, from the page cache"
	rowOldFromDisk = "old, from the disk"
)

// replayRows ask for random ones of three times o.keys operations, which Hapax has in result files by then. Then they ask
// for a few more that were stored just before.
func replayRows() []contest {
	return []contest{{[]row{oldAfterBurst: {name: "old, after a burst"}, oldCached: {name: rowOldCached},
		oldFromDisk: {name: rowOldFromDisk}, recent: {name: "recent"}}, (*run).replaysInTurns}}
}

// replayer is a server with its operations.
type replayer struct {
	*process
	all   payments
	first uint64 // replays ask for the operations from this one on
}

// Hapax reads about a page from the disk for a replay that misses the page cache.
const (
	mostCachedReadBytes = 4096 / 20
	leastDiskReadBytes  = 4096 * 3 / 4
)

// wrongState says why a turn of Hapax has measured something else than its row's name says, or returns nil.
func wrongState(row int, f figures) error {
	if readBytes := f[metricRead]; row == oldCached && readBytes > mostCachedReadBytes || row == oldFromDisk && readBytes < leastDiskReadBytes {
		return fmt.Errorf("a replay has read %.0f bytes from the disk", readBytes)
	}
	return nil
}

func (r *run) replaysInTurns() (names []string, results [][][]figures, err error) {
	var servers []*replayer
	for _, c := range slices.Concat(r.all, r.peers) {
		if c.name == floor { // it keeps nothing
			continue
		}
		args := keeping
		if !c.isHapax() { // a replay writes nothing, and with a log they take five times as long to fill
			args = inMemory
		}
		p, err := start(c, args...)
		if err != nil {
			return nil, nil, err
		}
		defer p.stop()
		s := &replayer{process: p, all: p.payments(retention)}
		names, servers = append(names, c.name), append(servers, s)
		// A server is frozen between its turns. Otherwise its background work would end early, and slow the others.
		defer s.thaw()
		if _, err := p.pay(s.all, 3*wholeBatches(r.keys), 16); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", c.name, err)
		}
		time.Sleep(r.units(20)) // the pause between the burst and its retries
		s.freeze()
	}
	results = make([][][]figures, recent+1)
	for row, prepare := range []func(*replayer, options) error{oldAfterBurst: nil, oldCached: (*replayer).comeToRest, recent: (*replayer).storeMore} {
		for _, s := range servers {
			if prepare != nil {
				s.thaw()
				err = prepare(s, r.options)
				s.freeze()
			}
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", s.name, err)
			}
		}
		results[row], err = r.inTurns(names, func(n int) (figures, error) { return servers[n].replay(r.units(6), row == oldFromDisk) })
		if err != nil {
			return nil, nil, err
		}
		for n, s := range servers {
			for _, f := range results[row][n] {
				if reason := wrongState(row, f); reason != nil && s.isHapax() {
					fmt.Fprintf(r.progress, "%q is not measured for %s: %v\n", replayRows()[0].rows[row].name, s.name, reason)
					results[row][n] = nil
				}
			}
		}
	}
	return names, results, nil
}

func (s *replayer) freeze() { syscall.Kill(s.pid, syscall.SIGSTOP) }
func (s *replayer) thaw()   { syscall.Kill(s.pid, syscall.SIGCONT) }

func (s *replayer) comeToRest(o options) error {
	polls := 3
	if s.isHapax() {
		polls = quietPolls
	}
	_, err := s.settleFor(polls, o)
	return err
}

// storeMore stores fewer results than Hapax keeps in memory.
func (s *replayer) storeMore(o options) error {
	s.first = s.begun
	_, err := s.pay(s.all, wholeBatches(max(o.keys/100, 1)), 16)
	return err
}

// replay asks a frozen server for the results of random operations. It first puts the server's files into the page
// cache, or takes them out.
func (s *replayer) replay(duration time.Duration, fromDisk bool) (_ figures, err error) {
	if fromDisk {
		stop := s.keepFilesUncached()
		defer func() { err = errors.Join(err, stop()) }()
	} else if err := s.cacheFiles(); err != nil {
		return nil, err
	}
	s.thaw()
	defer s.freeze()
	completed := s.replies(responseBytes).Completed
	f, _, err := s.drive(load.Plan{Addr: s.addr(), Warmup: duration / 5, Duration: duration, Groups: []load.Group{{Clients: 50, New: func(i int) load.Source {
		next := load.Uniform(int(s.begun-s.first), uint64(i))
		return func(b []byte) ([]byte, load.Want) {
			n := s.first + next()
			return s.all.pairs[n%responses].Begin.Append(b, n), completed
		}
	}}}})
	return figures{metricRate: f[metricRate], metricCPU: f[metricCPU], metricP99: f[metricP99], metricRead: f[metricRead]}, err
}

// keepFilesUncached drops the server's files from the page cache, now and until stop is called. Once would not do,
// because the replays of one turn read a third of the files.
func (p *process) keepFilesUncached() (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	err, ended := p.eachFile(uncache), make(chan struct{})
	go func() {
		defer close(ended)
		for err == nil {
			select {
			case <-ctx.Done():
				return
			case <-time.After(250 * time.Millisecond):
				err = p.eachFile(uncache)
			}
		}
	}()
	return func() error {
		cancel()
		<-ended
		return err
	}
}
