package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"time"
)

// importRows take the time to read an RDB file that redis-server has written.
func importRows(o options) (all []measurement) {
	add := func(name string, fill func(p *process) error) {
		w := row{name: name, aims: []Aim{atMost(metricSeconds, 1)}}
		all = append(all, measurement{[]row{w}, func(c contender) ([][]figures, error) {
			times, err := importTimes(c, fill)
			return [][]figures{times}, err
		}})
	}
	for _, f := range fillings {
		add(f.name, func(p *process) error { return f.fill(p, o.keys) })
	}
	types := []string{hashPrefix, setPrefix, sortedPrefix, listPrefix, streamPrefix}
	for _, prefix := range types {
		for _, size := range []int{100, 10_000} {
			add(prefix+" "+short(float64(size))+" elements", func(p *process) error {
				return p.fillCollections(keySet{prefix: prefix, keys: o.elements(), size: size})
			})
		}
	}
	add("strings and all types of 100 elements", func(p *process) error {
		for _, prefix := range types {
			if err := p.fillCollections(keySet{prefix: prefix, keys: o.elements(), size: 100}); err != nil {
				return err
			}
		}
		return fillings[0].fill(p, o.elements())
	})
	return all
}

func importTimes(c contender, fill func(p *process) error) (times []figures, err error) {
	source, err := start(contender{name: reference, binary: "redis-server"}, inMemory...)
	if err != nil {
		return nil, err
	}
	defer source.stop()
	if err := fill(source); err != nil {
		return nil, err
	}
	if err := source.mustAsk("+OK", "SAVE"); err != nil {
		return nil, err
	}
	source.end()
	size, err := source.disk()
	for i := 0; i < restarts && err == nil; i++ {
		var took time.Duration
		took, err = importTime(c, source.dir)
		times = append(times, figures{metricSeconds: took.Seconds(), metricDisk: size})
	}
	return times, err
}

// importTime returns how long Hapax takes to make a data directory from the file in dir, or another
// server to start with it.
func importTime(c contender, dir string) (time.Duration, error) {
	began := time.Now()
	if !c.isHapax() {
		p, err := startIn(c, dir, inMemory...)
		if err != nil {
			return 0, err
		}
		defer p.end()
		return time.Since(began), nil
	}
	to, err := leftovers.tempDir()
	if err != nil {
		return 0, err
	}
	defer leftovers.remove(to)
	if out, err := exec.Command(c.binary, "restore", filepath.Join(dir, "dump.rdb"), "--dir", to).CombinedOutput(); err != nil {
		return 0, fmt.Errorf("restore: %w: %s", err, out)
	}
	return time.Since(began), nil
}
