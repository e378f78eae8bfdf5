package main

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// The rows about an ordinary load while a server replaces large checkpoints. On some file systems, freeing a large file
// stalls every sync.

const (
	rowOneNode    = "one node"
	rowThreeNodes = "three nodes"
	freeingAtOnce = ", free-files-slowly no" // ends the name of a row
)

const (
	keptCheckpoints     = 2 // by Hapax, so only its third checkpoint removes a large file
	measuredCheckpoints = 3
	fillerBytes         = 4000 // of each string that makes the store large

	// firstOperations exceed results-on-disk-after. Until then Hapax takes full snapshots, and keeps the last of them longer.
	firstOperations = 40_000
)

func replacedRows(o options) []contest {
	of := func(name string, start func(contender, ...string) (*process, error)) contest {
		variants := []variant{{name, nil}, {name + freeingAtOnce, []string{"--free-files-slowly", "no"}}}
		return variantContest(variants, 1, func(c contender) (figures, error) {
			// The build of BEFORE may lack the setting.
			if c.name == valkey || c.name == reference && name == rowThreeNodes || c.name == before && len(c.args) > 0 {
				return nil, nil
			}
			p, err := start(c, durable...)
			if err != nil {
				return nil, err
			}
			defer p.stop()
			s := &replacingStore{options: o, nodes: append([]*process{p}, p.others...)}
			if err := s.prepare(); err != nil {
				return nil, err
			}
			return s.measure()
		})
	}
	return []contest{of(rowOneNode, start), of(rowThreeNodes, startNodes)}
}

// replacingStore is a standalone server or a cluster whose checkpoints are large.
type replacingStore struct {
	options
	nodes []*process // the first one was the leader at startup
}

// prepare fills the store, and takes checkpoints until the log of the filling is gone. Automatic checkpoints are off
// until then, because they would only slow the filling.
func (s *replacingStore) prepare() error {
	p := s.nodes[0]
	if err := p.fill(s.checkpointMB<<20/fillerBytes+1, fillerBytes, randomStrings()); err != nil {
		return err
	}
	if _, err := p.pay(p.payments(retention), firstOperations, 16); err != nil {
		return err
	}
	defer s.restDisk()
	return s.onEachNode(func(p *process) error {
		for range keptCheckpoints {
			if err := p.checkpoint(); err != nil {
				return err
			}
		}
		return errors.Join(p.mustAsk("+OK", "CONFIG", "SET", "auto-aof-rewrite-percentage", "100"), p.endBackgroundWork(s.options), s.awaitFreed(p))
	})
}

// randomStrings sets new keys to values that no server can compress.
func randomStrings() load.Source {
	set, next, random := load.NewCommand("SET", keyPrefix+load.Number, sized(fillerBytes)), load.Fresh(0, 0, 1), rand.NewChaCha8([32]byte{})
	return func(b []byte) ([]byte, load.Want) {
		b = set.Append(b, next())
		end := len(b) - len("\r\n")
		random.Read(b[end-fillerBytes : end])
		return b, load.Want{Head: "OK"}
	}
}

func (s *replacingStore) measure() (figures, error) {
	_, firstTerm, err := s.leader()
	if err != nil {
		return nil, err
	}
	var all load.Result
	if err := s.payDuring(&all, func() error { return s.onEachNode(s.replaceCheckpoints) }); err != nil {
		return nil, err
	}
	f := figures{metricCheckpointPause: all.Milli(1)}
	if s.nodes[0].isHapax() {
		dest, err := leftovers.tempDir()
		if err != nil {
			return nil, err
		}
		defer leftovers.remove(dest) // after the load, which this would stall
		if err := s.payDuring(&all, func() error { return s.backUp(dest) }); err != nil {
			return nil, err
		}
	}
	f[metricP99], f[metricPause], f[metricSeconds] = all.Milli(0.99), all.Milli(1), all.Seconds
	_, lastTerm, err := s.leader()
	if len(s.nodes) > 1 {
		f[metricElections] = lastTerm - firstTerm
	}
	return f, err
}

// onEachNode works on all nodes at once. They have the same log, so their automatic checkpoints also come together.
func (s *replacingStore) onEachNode(work func(*process) error) error {
	errs := make([]error, len(s.nodes))
	var ended sync.WaitGroup
	for i, p := range s.nodes {
		ended.Go(func() { errs[i] = work(p) })
	}
	ended.Wait()
	return errors.Join(errs...)
}

// replaceCheckpoints fails unless each new checkpoint removes an older one of the full size.
func (s *replacingStore) replaceCheckpoints(p *process) error {
	for range measuredCheckpoints {
		old := s.largeCheckpoints(p)
		if err := errors.Join(p.checkpoint(), s.awaitFreed(p)); err != nil {
			return err
		}
		if kept := s.largeCheckpoints(p); containsAll(kept, old) {
			return fmt.Errorf("a checkpoint has removed no file of %d MB. Before: %q. After: %q", s.checkpointMB, old, kept)
		}
	}
	return nil
}

func (s *replacingStore) largeCheckpoints(p *process) []string {
	pattern := "appendonlydir/*.base.*"
	if p.isHapax() {
		pattern = "snapshot/*"
	}
	paths, _ := filepath.Glob(filepath.Join(p.dir, pattern)) // the caller reports an empty list
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || info.Size() < int64(s.checkpointMB)<<20
	})
}

func (s *replacingStore) backUp(dest string) error {
	p, _, err := s.leader()
	if err == nil {
		_, _, err = runLimited(p.binary, "backup", p.dir, dest)
	}
	return errors.Join(err, s.onEachNode(s.awaitFreed))
}

// awaitFreed waits until the server has closed all removed files. It then waits two more seconds by default, because a
// descriptor leaves /proc before its close has freed the file.
func (s *replacingStore) awaitFreed(p *process) error {
	for began := time.Now(); p.holdsRemovedFile(); time.Sleep(s.poll()) {
		if time.Since(began) > largeStepLimit {
			return fmt.Errorf("a removed file is still open after %v", largeStepLimit)
		}
	}
	time.Sleep(s.units(4))
	return nil
}

func (p *process) holdsRemovedFile() bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.pid))
	return slices.ContainsFunc(descriptors, func(path string) bool {
		target, _ := os.Readlink(path) // it may be closed by now
		return strings.HasSuffix(target, " (deleted)") && strings.Contains(target, "/"+filepath.Base(p.dir)+"/")
	})
}

func containsAll(list, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(list, name) })
}

// leader waits for a node that accepts writes. The term of a standalone server is 0.
func (s *replacingStore) leader() (_ *process, term float64, err error) {
	if len(s.nodes) == 1 {
		return s.nodes[0], 0, nil
	}
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		for _, p := range s.nodes {
			if p.mustAsk("+OK", "SET", "probe", "") == nil {
				term, err = p.infoNumber("hapax", "cluster_term")
				return p, term, err
			}
		}
	}
	return nil, 0, errors.New("no node has accepted a write for a minute")
}

// payDuring runs the ordinary load until work ends, and adds its latencies to sum. After an election, the load continues
// on the new leader with its backlog, so the outage counts as latency.
func (s *replacingStore) payDuring(sum *load.Result, work func() error) error {
	p, term, err := s.leader()
	if err != nil {
		return err
	}
	plan, ended := s.nodes[0].ordinaryPlan(math.MaxInt), make(chan error, 1)
	plan.Done = func() bool { return len(ended) > 0 }
	go func() { ended <- work() }()
	for {
		plan.Addr = p.addr()
		result, loadErr := load.RunOpen(plan)
		sum.Add(result)
		if loadErr == nil {
			return <-ended
		}
		oldTerm := term
		if p, term, err = s.leader(); err != nil || term == oldTerm {
			return errors.Join(loadErr, err, <-ended)
		}
		plan.Since = result.UnansweredSince
	}
}
