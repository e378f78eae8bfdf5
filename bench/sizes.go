package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"time"
)

// The rows about the memory that a record keeps after its result has moved to disk.

// sizeRows name what sizeMeasurements measure, in the same order. Their table is in sizingFile.
var sizeRows = []pageRow{
	{groupSizes, "IDEM", "`IDEM`, with a key of 37 bytes"},
	{groupSizes, "run", "`run` of a client library, with a UUID as its key"},
	{groupSizes, "gateway", "a request through the gateway or the middleware"},
	{groupSizes, "plain DEDUP", "`DEDUP` without options or a result, with a key of 74 bytes"},
	{groupSizes, "event", "a delivered event of the inbox"},
}

func sizeMeasurements(o options) (all []measurement) {
	stores := func(u use) func(*process) (int, error) {
		return func(p *process) (int, error) { return o.keys, p.store(u, 0, o.keys) }
	}
	for i, fill := range []func(*process) (records int, err error){
		stores(idemUse), stores(runUse), stores(gatewayUse), stores(plainUse), o.deliverTo,
	} {
		all = append(all, measurement{[]row{{name: sizeRows[i].name}}, func(c contender) ([][]figures, error) {
			f, err := weighAtRest(c, fill)
			return [][]figures{{f}}, err
		}})
	}
	return all
}

// weighAtRest divides the growth of used_memory, which is what maxmemory limits.
func weighAtRest(c contender, fill func(*process) (int, error)) (figures, error) {
	p, err := start(c, keeping...)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	emptyBytes, err := p.usedBytesOfOneKey()
	if err != nil {
		return nil, err
	}
	records, err := fill(p)
	if err != nil {
		return nil, err
	}
	if err := p.checkpoint(); err != nil { // which moves all results that wait
		return nil, err
	}
	fullBytes, err := p.infoNumber("memory", "used_memory")
	return figures{metricBytes: (fullBytes - emptyBytes) / float64(records)}, err
}

// usedBytesOfOneKey includes what a database needs once.
func (p *process) usedBytesOfOneKey() (float64, error) {
	if err := p.mustAsk("+OK", "SET", "first", ""); err != nil {
		return 0, err
	}
	return p.infoNumber("memory", "used_memory")
}

// deliverTo sends events through a real gateway, whose store is p. That is slow, so they are a twentieth of o.keys.
func (o options) deliverTo(p *process) (events int, err error) {
	b := &inboxRun{options: o, program: filepath.Join(filepath.Dir(p.binary), "hapax"),
		flags: []string{"--service=shop"}, store: "redis://" + p.addr()}
	b.service = httptest.NewServer(http.HandlerFunc(b.serve))
	defer b.service.Close()
	gateway, err := b.start(true, true)
	if err != nil {
		return 0, err
	}
	defer gateway.stop() // which lets the last deliveries end
	if _, err := b.send(gateway, eventSenders, func() bool { return b.sent.Load() < int64(o.keys/20) }); err != nil {
		return 0, err
	}
	for began := time.Now(); b.arrived.Load() < b.sent.Load(); time.Sleep(o.poll()) {
		if time.Since(began) > 10*time.Minute {
			return 0, errors.New("not all events are delivered")
		}
	}
	return int(b.sent.Load()), nil
}

func (r *Report) sizeTable() string {
	lines := [][]string{{"completed record" + r.originOf(groupSizes), "bytes of memory", "1 GB holds"}}
	for _, w := range sizeRows {
		cells := []string{w.label, "not measured", "–"}
		if rows := r.find(w).Rows; len(rows) > 0 {
			bytes := rows[0].Metrics[metricBytes].Median
			cells[1], cells[2] = fmt.Sprintf("%.0f", bytes), fmt.Sprintf("%.1f million", (1<<30)/bytes/1e6)
		}
		lines = append(lines, cells)
	}
	return markdown(lines)
}
