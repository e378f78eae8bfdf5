package main

import (
	"fmt"
	"os/exec"
	"strconv"
	"time"
)

const redisBenchmark = "redis-benchmark"

// underRedisBenchmark runs a row of GET or SET with Redis' own load generator, whose keys have the same names as ours.
func (p *process) underRedisBenchmark(w *row, seconds float64) (figures, error) {
	const usualRate = 60_000 // it takes a number of requests, and no duration
	verb, requests := "set", max(int(seconds*usualRate), w.clients)
	if w.reads > 0 {
		verb = "get"
	}
	m, began := meter{p: p}, time.Now()
	m.begin()
	out, err := exec.Command(redisBenchmark, "-h", "127.0.0.1", "-p", p.port, "-q", "-t", verb, "-n", strconv.Itoa(requests),
		"-c", strconv.Itoa(w.clients), "-r", strconv.Itoa(w.keys), "-d", strconv.Itoa(w.bytes)).CombinedOutput()
	if m.end(); err != nil {
		return nil, fmt.Errorf("%s: %w: %s", redisBenchmark, err, out)
	}
	f, err := m.figures(int64(requests))
	if err == nil {
		f[metricRate] = float64(requests) / time.Since(began).Seconds()
	}
	return f, err
}
