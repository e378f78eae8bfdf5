package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

func TestReplacedRows(t *testing.T) {
	t.Parallel()
	for name, metric := range map[string]string{rowOneNode: metricP99, rowThreeNodes: metricElections} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := tiny(t, groupReplaced+": "+name)
			r.checkpointMB = 1
			if err := r.runAll(); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{name, name + freeingAtOnce} {
				g := r.report.find(pageRow{group: groupReplaced, name: name})
				if !g.has(metric) || !g.has(metricPause) || g.Rows[0].Server != hapax {
					t.Errorf("%s: %+v", name, g.Rows)
				}
			}
		})
	}
}

func TestTheLoadContinuesAfterAnElection(t *testing.T) {
	t.Parallel()
	r := tiny(t, groupReplaced)
	p, err := startNodes(r.all[0], keeping...)
	if err != nil {
		t.Fatal(err)
	}
	defer p.stop()
	s := &replacingStore{options: r.options, nodes: append([]*process{p}, p.others...)}
	awaitMoreKeys := func() error {
		leader, _, err := s.leader()
		if err != nil {
			return err
		}
		first, err := leader.keys()
		for keys := first; err == nil && keys < first+100; time.Sleep(r.poll()) {
			keys, err = leader.keys()
		}
		return err
	}
	var all load.Result
	err = s.payDuring(&all, func() error {
		if err := awaitMoreKeys(); err != nil {
			return err
		}
		p.kill()
		return awaitMoreKeys()
	})
	if err != nil || all.Requests < 100 || all.Latency.TotalCount() != all.Requests {
		t.Errorf("%d operations, %v", all.Requests, err)
	}
}

func TestARemovedFileCountsUntilItIsClosed(t *testing.T) {
	p := &process{pid: os.Getpid(), dir: t.TempDir()}
	f, err := os.Create(filepath.Join(p.dir, "file"))
	if err != nil {
		t.Fatal(err)
	}
	named := p.holdsRemovedFile()
	os.Remove(f.Name())
	removed := p.holdsRemovedFile()
	f.Close()
	if closed := p.holdsRemovedFile(); named || !removed || closed {
		t.Errorf("with a name: %v, removed: %v, closed: %v", named, removed, closed)
	}
}
