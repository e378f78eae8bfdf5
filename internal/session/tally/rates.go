package tally

import "github.com/hapaxkv/hapax/internal/command"

// rates are the samples for the "instantaneous" values of INFO. The tick takes them.
type rates struct {
	samples [rateSamples]rateSample
	next    int
	last    command.Counters // at the last sample
	lastAt  int64
}

const rateSamples = 16

type rateSample struct{ commands, in, out float64 } // per second

// Sample stores the rates since the last sample.
func (t *Totals) Sample(nowNano int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.rates
	if elapsed := float64(nowNano-r.lastAt) / 1e9; r.lastAt > 0 && elapsed > 0 {
		r.samples[r.next%rateSamples] = rateSample{
			commands: float64(t.count[command.CommandCalls]-r.last[command.CommandCalls]) / elapsed,
			in:       float64(t.count[command.NetIn]-r.last[command.NetIn]) / elapsed,
			out:      float64(t.count[command.NetOut]-r.last[command.NetOut]) / elapsed,
		}
		r.next++
	}
	r.last, r.lastAt = t.count, nowNano
}

// mean returns the average of the samples. The conversions keep arm64 from fusing the operations.
func (r *rates) mean() (m rateSample) {
	for _, s := range r.samples {
		m.commands += float64(s.commands / rateSamples)
		m.in += float64(s.in / rateSamples)
		m.out += float64(s.out / rateSamples)
	}
	return m
}
