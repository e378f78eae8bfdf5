package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// httpLoad is what clients send to a proxy.
type httpLoad struct {
	name, method string
	clients      int
	keys         uint64 // how many the requests repeat; 0 if each is new

	newCallers bool // each request is the first of its caller
	onPostgres bool // the store is PostgreSQL at its default settings
	besideSets bool // the bare proxy sends two SET commands to a Redis that syncs each write
}

var httpLoads = []httpLoad{
	{name: "new requests", method: http.MethodPost, clients: 50},
	{name: "new requests, beside two SETs", method: http.MethodPost, clients: 32, besideSets: true},
	{name: "new requests of new callers", method: http.MethodPost, clients: 50, newCallers: true},
	{name: "replays", method: http.MethodPost, clients: 50, keys: 200},
	{name: "requests that pass", method: http.MethodPut, clients: 50},
	{name: "new requests, on PostgreSQL", method: http.MethodPost, clients: 50, onPostgres: true},
	{name: "new requests, on PostgreSQL, 2 clients", method: http.MethodPost, clients: 2, onPostgres: true},
	{name: "replays, on PostgreSQL", method: http.MethodPost, clients: 50, keys: 200, onPostgres: true},
	{name: "new requests, 1 client", method: http.MethodPost, clients: 1},
}

func gatewayRows(o options) (all []measurement) {
	for _, l := range httpLoads {
		all = append(all, measurement{[]row{{name: l.name}}, func(c contender) ([][]figures, error) { return l.measure(o, c) }})
	}
	return append(all, measurement{[]row{{name: rowFirstByte}, {name: rowOpenStream}}, func(c contender) ([][]figures, error) { return measureStreams(o, c) }})
}

func newService() *httptest.Server {
	answer := []byte(strings.Repeat("x", 1<<10))
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Write(answer)
	}))
}

// measure compares a gateway with a bare proxy. It runs the load on one after the other in each repetition.
func (l httpLoad) measure(o options, c contender) ([][]figures, error) {
	if l.onPostgres && postgresBin() == "" {
		return [][]figures{{{}}}, nil // the row stays empty
	}
	service := newService()
	defer service.Close()
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	adminPort, err := freePort()
	if err != nil {
		return nil, err
	}
	admin := "127.0.0.1:" + adminPort
	line := []string{filepath.Join(filepath.Dir(c.binary), "hapax"), "gateway", "--listen", "ADDRESS", "--admin", admin,
		"--upstream", service.URL, "--scope", "header:X-Account", "--new-keys", "about 6000000/1m"}
	var db *postgres
	if l.onPostgres {
		if db, err = startPostgres(postgresBin()); err != nil {
			return nil, err
		}
		defer db.stop()
		line = append(line, "--store", db.url(), "--service", "bench")
	} else {
		line = append(line, "--dir", "data")
	}
	bareLine := []string{self, bareProxyWord, "ADDRESS", service.Listener.Addr().String()}
	if l.besideSets {
		store, err := start(contender{name: reference, binary: reference + "-server"}, durable...)
		if err != nil {
			return nil, err
		}
		defer store.stop()
		bareLine = append(bareLine, store.addr())
	}
	other, err := startProxy(bareLine...)
	if err != nil {
		return nil, err
	}
	defer other.stop()
	gateway, err := startProxy(line...)
	if err != nil {
		return nil, err
	}
	defer gateway.stop()
	var sent atomic.Uint64
	if _, err := l.drive(gateway, db, &sent, 0); err != nil { // the admin port is open once a request is answered
		return nil, err
	}
	var all []figures
	for _, duration := range o.httpDurations() {
		quiet, err := l.drive(other, nil, &sent, duration)
		if err != nil {
			return nil, err
		}
		f, err := countAllocations(admin, &sent, func() (figures, error) { return l.drive(gateway, db, &sent, duration) })
		if err == nil && l.clients == 1 {
			var syncMilli float64
			syncMilli, err = timeOfSync(o, c)
			f[metricBeyondSyncs] = f[metricP50] - 2*syncMilli
		}
		if err != nil {
			return nil, err
		}
		f[metricQuietRate], f[metricKept] = quiet[metricRate], f[metricRate]/quiet[metricRate]
		all = append(all, f)
	}
	return [][]figures{all[1:]}, nil
}

var allocationsMetric = regexp.MustCompile(`(?m)^go_memstats_mallocs_total (\S+)$`)

// countAllocations adds those of a gateway, with its embedded store, to the figures of a load.
func countAllocations(admin string, sent *atomic.Uint64, load func() (figures, error)) (figures, error) {
	total := func() (float64, error) {
		res, err := http.Get("http://" + admin + "/metrics")
		if err != nil {
			return 0, err
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		if m := allocationsMetric.FindSubmatch(text); m != nil {
			return strconv.ParseFloat(string(m[1]), 64)
		}
		return 0, errors.Join(errors.New("the gateway's metrics have no count of allocations"), err)
	}
	first, err := total()
	if err != nil {
		return nil, err
	}
	sentBefore := sent.Load()
	f, err := load()
	if err != nil {
		return nil, err
	}
	last, err := total()
	f[metricAllocations] = (last - first) / float64(sent.Load()-sentBefore)
	return f, err
}

// httpDurations returns how long each load runs. The first is a warm-up: it opens connections, and stores the responses
// that are replayed.
func (o options) httpDurations() []time.Duration {
	return append([]time.Duration{o.units(2)}, slices.Repeat([]time.Duration{o.units(20)}, o.reps)...)
}

// timeOfSync returns how much longer one client waits for a write than for a read, in milliseconds.
func timeOfSync(o options, c contender) (float64, error) {
	p, err := start(c, durable...)
	if err != nil {
		return 0, err
	}
	defer p.stop()
	var milli [2]float64
	for i, reads := range []int{0, 100} {
		w := row{clients: 1, reads: reads, keys: 1, bytes: 1 << 9}.usual(o) // half of a claim and its response
		f, _, err := p.drive((&run{options: o}).plan(p, w))
		if err != nil {
			return 0, err
		}
		milli[i] = f[metricP50]
	}
	return milli[0] - milli[1], nil
}

// startProxy runs a program in a new directory. Its log goes to a file there.
func startProxy(line ...string) (p *process, err error) {
	dir, err := leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	return startProxyIn(dir, line...)
}

func startProxyIn(dir string, line ...string) (p *process, err error) {
	p = &process{cmd: exec.Command(line[0], line[1:]...), dir: dir}
	p.cmd.Path, err = filepath.Abs(line[0])
	if err != nil {
		return nil, err
	}
	p.port, err = freePort()
	if err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(p.dir, "log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd.Args[slices.Index(line, "ADDRESS")] = p.addr()
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = p.dir, log, log
	p.done, err = leftovers.start(p.cmd)
	if err != nil {
		return nil, err
	}
	p.pid = p.cmd.Process.Pid
	for {
		if c, err := net.Dial("tcp", p.addr()); err == nil {
			return p, c.Close()
		}
		select {
		case <-p.done:
			return nil, fmt.Errorf("%s ended:\n%s", line[0], fileText(log.Name()))
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (l httpLoad) drive(p *process, db *postgres, sent *atomic.Uint64, duration time.Duration) (figures, error) {
	return measureHTTP(p, db, func() ([]time.Duration, error) {
		end := time.Now().Add(duration)
		return runHTTPClients(l.clients, func(id int) ([]time.Duration, error) { return l.client(p.addr(), id, sent, end) })
	})
}

// runHTTPClients runs so many clients at once, and returns the latencies of all.
func runHTTPClients(clients int, client func(id int) ([]time.Duration, error)) ([]time.Duration, error) {
	waits, errs := make([][]time.Duration, clients), make([]error, clients)
	var running sync.WaitGroup
	for i := range clients {
		running.Go(func() { waits[i], errs[i] = client(i) })
	}
	running.Wait()
	return slices.Concat(waits...), errors.Join(errs...)
}

// measureHTTP runs a load that returns the latency of each request. The CPU is that of the proxy and of db, which may be nil.
func measureHTTP(p *process, db *postgres, send func() ([]time.Duration, error)) (figures, error) {
	both := process{pid: p.pid}
	if db != nil {
		both.others = []*process{&db.process}
	}
	var waits []time.Duration
	began := time.Now()
	ownMicro, storeMicro, err := both.cpuDuring(func() (err error) {
		waits, err = send()
		return err
	})
	if err != nil {
		return nil, err
	}
	f := figuresOfWaits(waits, time.Since(began))
	f[metricCPU] = (ownMicro + storeMicro) / float64(len(waits))
	return f, nil
}

func figuresOfWaits(all []time.Duration, took time.Duration) figures {
	slices.Sort(all)
	milli := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1000 }
	return figures{metricRate: float64(len(all)) / took.Seconds(), metricP50: milli(50), metricP99: milli(99)}
}

// client sends at least one request. Its keys are its own, so that no request finds another in progress.
func (l httpLoad) client(addr string, id int, sent *atomic.Uint64, end time.Time) (waits []time.Duration, err error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	const body = `{"amount":1250,"currency":"eur","customer":"cus_12345","description":"Order 42"}`
	keyHeader := "Idempotency-Key"
	if l.method == http.MethodPut { // with a key, it would not pass
		keyHeader = "Request-Counter"
	}
	for r := bufio.NewReader(c); len(waits) == 0 || time.Now().Before(end); {
		key, caller, began := sent.Add(1), uint64(0), time.Now()
		if l.newCallers {
			caller = key
		}
		if l.keys > 0 {
			key = uint64(len(waits)) % (l.keys / uint64(l.clients))
		}
		fmt.Fprintf(c, "%s /payments HTTP/1.1\r\nHost: localhost\r\nX-Account: a%d\r\n%s: %d-%d\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", l.method, caller, keyHeader, id, key, len(body), body)
		if err := readAnswer(r); err != nil {
			return nil, err
		}
		waits = append(waits, time.Since(began))
	}
	return waits, nil
}

// readAnswer reads one response, which must be that of newService.
func readAnswer(r *bufio.Reader) error {
	res, err := http.ReadResponse(r, nil)
	if err != nil {
		return err
	}
	if n, err := io.Copy(io.Discard, res.Body); err != nil || res.StatusCode != http.StatusOK || n != 1<<10 {
		return fmt.Errorf("status %d with %d bytes, %v", res.StatusCode, n, err)
	}
	return nil
}
