package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hapaxkv/hapax/bench/load"
)

// measurement is what one server at a time goes through. It has the repetitions of
// some rows.
type measurement struct {
	rows []row
	run  func(c contender) ([][]figures, error)
}

// times repeats the measurement with a new server.
func (m measurement) times(n int) measurement {
	once := m.run
	m.run = func(c contender) ([][]figures, error) {
		all := make([][]figures, len(m.rows))
		for range n {
			results, err := once(c)
			if err != nil {
				return nil, err
			}
			for i := range all {
				all[i] = append(all[i], results[i]...)
			}
		}
		return all, nil
	}
	return m
}

// write sets n keys of 14 bytes that numbers chooses. Sizes of values are from least
// to most, and their mean wanders from below to above. The values are hex digits,
// which look like digests to a server that compresses its snapshot.
func (p *process) write(n int, numbers load.Numbers, least, most int, deadline bool) error {
	rnd := rand.New(rand.NewPCG(7, 7))
	sets := make([]load.Command, 4096)
	for i := range sets {
		value := ""
		for size := least + (most-least)*i/len(sets); len(value) < size; {
			value = (value + fmt.Sprintf("%016x", rnd.Uint64()))[:min(size, len(value)+16)]
		}
		args := []string{"SET", "k:" + load.Number, value}
		if deadline {
			args = append(args, "PX", "86400000")
		}
		sets[i] = load.NewCommand(args...)
	}
	i, half := 0, len(sets)/2
	return p.fill(n, most, func(b []byte) ([]byte, load.Want) {
		set := &sets[i*half/n+rnd.IntN(half)]
		i++
		return set.Append(b, numbers()), load.Want{Head: "OK"}
	})
}

// filling is one way to fill a server.
type filling struct {
	name     string
	bytes    int // of a value
	deadline bool
	records  bool // completed operations, whose results are the values
}

var fillings = []filling{
	{"14-byte keys, 107-byte values, deadline", 107, true, false},
	{"14-byte keys, 32-byte values", 32, false, false},
	{"completed IDEM records", resultBytes, true, true},
}

func (f filling) fill(p *process, keys int) error {
	if f.records {
		return p.prepare(&row{does: replays, keys: keys, bytes: f.bytes})
	}
	return p.write(keys, load.Fresh(0, 0, 1), f.bytes, f.bytes, f.deadline)
}

// weigh divides what the resident memory of a new server grows by.
func weigh(w row, keys int, fill func(p *process, keys int) error) measurement {
	return measurement{[]row{w}, func(c contender) ([][]figures, error) {
		p, err := start(c, inMemory...)
		if err != nil {
			return nil, err
		}
		defer p.stop()
		empty, err := p.resident()
		if err != nil {
			return nil, err
		}
		if err := fill(p, keys); err != nil {
			return nil, err
		}
		full, err := p.resident()
		if err != nil {
			return nil, err
		}
		measured := figures{metricRSS: full, metricBytes: (full - empty) / float64(keys)}
		if c.isHapax() {
			_, measured[metricGoHeap], err = p.goRuntime()
		}
		return [][]figures{{measured}}, err
	}}
}

func memoryRows(o options) (all []measurement) {
	for _, f := range fillings {
		all = append(all, weigh(row{name: f.name}, o.keys, f.fill))
	}
	return append(all, weigh(row{name: "DEDUP claims"}, o.keys, func(p *process, keys int) error {
		return p.fill(keys, 0, p.claim().Each(load.Fresh(0, 0, 1), load.Want{Head: "claimed"}))
	}))
}

// poll is how often the server is looked at while it comes to rest.
func (o options) poll() time.Duration { return o.units(0.25) }

// rest waits until the resident memory no longer falls, and returns it.
func (p *process) rest(poll time.Duration) (rss float64, err error) {
	lowest, still := 0.0, 0
	for range 40 {
		if rss, err = p.resident(); err != nil || still == 6 {
			break
		}
		if still++; lowest == 0 || rss < lowest*0.995 {
			lowest, still = rss, 0
		}
		time.Sleep(poll)
	}
	return rss, err
}
