package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The rows about the memory that a record keeps after its result has moved to disk.

// sizeRows name what sizeMeasurements measure, in the same order. Their table is in sizingFile.
var sizeRows = []pageRow{
	{groupSizes, "IDEM", "`IDEM`, with a key of 37 bytes"},
	{groupSizes, "run", "`run` of a client library, with a UUID as its key"},
	{groupSizes, "gateway", "a request through the gateway or the middleware"},
	{groupSizes, "pointer", "a request through the gateway, with its pointer"},
	{groupSizes, "plain DEDUP", "`DEDUP` without options or a result, with a key of 74 bytes"},
	{groupSizes, "event", "a delivered event of the inbox"},
}

func sizeMeasurements(o options) (all []measurement) {
	stores := func(u use) func(*process) (int, error) {
		return func(p *process) (int, error) { return o.keys, p.store(u, 0, o.keys) }
	}
	for i, fill := range []func(*process) (records int, err error){
		stores(idemUse), stores(runUse), stores(gatewayUse), o.payThrough, stores(plainUse), o.deliverTo,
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

// payThrough sends requests that get a pointer through a real gateway, whose store is p.
func (o options) payThrough(p *process) (requests int, err error) {
	service := newService()
	defer service.Close()
	gateway, err := startProxy(filepath.Join(filepath.Dir(p.binary), "hapax"), "gateway", "--listen", "ADDRESS", "--upstream", service.URL,
		"--store", "redis://"+p.addr(), "--service", "shop", "--scope", "authorization", "--new-keys", "about 6000000/1m")
	if err != nil {
		return 0, err
	}
	defer gateway.stop()
	failures := make([]error, 50)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: len(failures)}}
	defer client.CloseIdleConnections()
	var sent atomic.Uint64
	var clients sync.WaitGroup
	for i := range failures {
		clients.Go(func() {
			for n := sent.Add(1); n <= uint64(o.keys) && failures[i] == nil; n = sent.Add(1) {
				failures[i] = payWithKey(client, gateway.addr(), seedOf(n).uuid())
			}
		})
	}
	clients.Wait()
	return o.keys, cmp.Or(failures...)
}

func payWithKey(client *http.Client, addr, key string) error {
	req, err := http.NewRequest(http.MethodPost, "http://"+addr+"/payments", strings.NewReader("amount=5"))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer sk_bench"}, "Idempotency-Key": {key}}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if _, err = io.Copy(io.Discard, res.Body); err == nil && res.StatusCode != http.StatusOK {
		return errors.New("a payment gets " + res.Status)
	}
	return err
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
