package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// The rows about a large store of the gateway's records. One filling goes through two sizes, which shows what grows faster
// than the records.

// largeStep measures some lines of the table, whose names are the keys of its result.
type largeStep func(*largeStore) (map[string]float64, error)

// The names of the lines.
const (
	lineMemory     = "resident memory, MB"
	lineFiles      = "files, MB"
	lineCrash      = "start after SIGKILL at the end of the filling, s"
	lineStart      = "start after a checkpoint, s"
	lineCheckpoint = "checkpoint, s"
	lineFind       = "`hapax ops find`, s"
	lineFindSince  = "the same with `--since`, for the newest 3%, s"
	lineBackup     = "first backup, s"
	lineNode       = "a new node gets the store, s"
)

var largeLines = []string{lineMemory, lineFiles, lineCrash, lineStart, lineCheckpoint, lineBackup, lineNode, lineFind, lineFindSince}

// largeStepLimit ends a step that hangs, so that the later steps still get their figures.
const largeStepLimit = 8 * time.Minute

type largeStore struct {
	options
	p       *process
	records int  // that it shall have
	last    bool // it does not grow any more
	stored  uint64
	recent  time.Time // when the filling came to the newest 3% of the records
	tell    func(format string, args ...any)
}

// runLarge saves the report after each step, because the run is long. Only a failed filling or start ends it.
func (r *run) runLarge(g group) (failed error) {
	s := &largeStore{options: r.options, tell: func(format string, args ...any) {
		fmt.Fprintf(r.progress, "%6.0f s  %s: %s\n", time.Since(r.began).Seconds(), g.name, fmt.Sprintf(format, args...))
	}}
	s.p, failed = start(r.all[0], keeping...)
	if failed != nil {
		return failed
	}
	defer func() { s.p.kill(); s.p.stop() }() // the last one
	r.report.begin(g.name, g.note)
	table := &r.report.Groups[len(r.report.Groups)-1]
	const essentialSteps = 3
	steps := []largeStep{(*largeStore).fill, (*largeStore).crash, (*largeStore).restart,
		(*largeStore).checkpoint, (*largeStore).find, (*largeStore).backup, (*largeStore).newNode}
	for _, s.records = range []int{max(r.records/10, 1), r.records} {
		s.last = s.records == r.records
		for i, step := range steps {
			lines, err := step(s)
			for name, v := range lines {
				s.tell("%s records: %s: %s", short(float64(s.records)), name, number(v))
				table.Rows = append(table.Rows, Row{Name: name, Server: short(float64(s.records)), Metrics: summarize([]figures{{metricValue: v}})})
			}
			slices.SortStableFunc(table.Rows, func(a, b Row) int { return slices.Index(largeLines, a.Name) - slices.Index(largeLines, b.Name) })
			if err != nil {
				s.tell("a step has failed: %v", err)
			}
			if failed = errors.Join(failed, err, r.save()); err != nil && i < essentialSteps {
				return fmt.Errorf("%w\nThe server has logged:\n%s", failed, s.p.endAndTell())
			}
		}
	}
	return failed
}

func (s *largeStore) fill() (map[string]float64, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the generator shares its processors with the server
	older := s.records - max(s.records*3/100, 1)
	for s.stored < uint64(s.records) {
		end := s.records
		if int(s.stored) < older {
			end = older
		} else if int(s.stored) == older {
			s.recent = time.Now().Truncate(time.Millisecond)
		}
		n, began := min(end-int(s.stored), 2_000_000), time.Now()
		serverMicro, _, err := s.p.cpuDuring(func() error { return s.p.store(gatewayUse, s.stored, n) })
		if err != nil {
			return nil, err
		}
		s.stored += uint64(n)
		diskBytes, _ := s.p.disk()
		s.tell("%s records, %.0f a second, %.1f µs of CPU each, %.1f GB of files",
			short(float64(s.stored)), float64(n)/time.Since(began).Seconds(), serverMicro/float64(n), diskBytes/(1<<30))
	}
	return nil, nil // fillingRows has the figures, from several runs
}

// crash follows the filling at once, so the start has a log to replay.
func (s *largeStore) crash() (map[string]float64, error) {
	keys, err := s.p.keys()
	if err != nil {
		return nil, err
	}
	s.p.kill()
	return s.startAgain(lineCrash, keys)
}

func (s *largeStore) startAgain(line string, keys int) (map[string]float64, error) {
	p, seconds, err := s.p.startAgain(keys)
	if p == nil {
		return nil, err
	}
	s.p = p
	return map[string]float64{line: seconds}, err
}

// restart also keeps the server from compressing its files again, which would take as long as the filling.
func (s *largeStore) restart() (map[string]float64, error) {
	keys, err := s.p.keys()
	if err = errors.Join(err, s.p.checkpoint()); err != nil {
		return nil, err
	}
	s.p.kill()
	if err := (&process{dir: filepath.Join(s.p.dir, "snapshot")}).cacheFiles(); err != nil {
		return nil, err
	}
	return s.startAgain(lineStart, keys)
}

func (s *largeStore) checkpoint() (map[string]float64, error) {
	if _, err := s.p.settle(s.options); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.p.checkpoint(); err != nil {
		return nil, err
	}
	took := time.Since(began)
	rest, err := s.p.settle(s.options)
	if err != nil {
		return nil, err
	}
	return map[string]float64{lineCheckpoint: took.Seconds(), lineMemory: rest[metricRSS] / (1 << 20), lineFiles: rest[metricDisk] / (1 << 20)}, nil
}

// checkpoint takes one, and waits for it.
func (p *process) checkpoint() error {
	if reply, err := p.ask("BGREWRITEAOF"); err != nil || !strings.HasPrefix(reply, "+") {
		return fmt.Errorf("BGREWRITEAOF: %q, %v", reply, err)
	}
	for ; ; time.Sleep(10 * time.Millisecond) {
		text, err := p.ask("INFO", "persistence")
		switch {
		case err != nil:
			return err
		case strings.Contains(text, "aof_rewrite_in_progress:1"), strings.Contains(text, "aof_rewrite_scheduled:1"):
		case strings.Contains(text, "aof_last_bgrewrite_status:ok"):
			return nil
		default:
			return fmt.Errorf("the checkpoint has failed:\n%s", p.endAndTell())
		}
	}
}

func (s *largeStore) find() (map[string]float64, error) {
	// The period comes first, or it would also have the many records that the load stores during the whole search.
	periodSeconds, err := s.findBesideLoad("--since", s.recent.Format(time.RFC3339Nano))
	if err != nil {
		return nil, err
	}
	lines := map[string]float64{lineFindSince: periodSeconds}
	wholeSeconds, err := s.findBesideLoad()
	if err == nil {
		lines[lineFind] = wholeSeconds
	}
	return lines, err
}

// findBesideLoad looks for the newest record of the filling, while an ordinary load runs.
func (s *largeStore) findBesideLoad(flags ...string) (seconds float64, err error) {
	wanted := seedOf(uint64(s.records - 1))
	args := append([]string{"ops", "find", wanted.uuid(), "--store", "redis://" + s.p.addr(), "--json"}, flags...)
	var out string
	ended := make(chan error, 1)
	go func() {
		var err error
		out, seconds, err = runLimited(filepath.Join(filepath.Dir(s.p.binary), "hapax"), args...)
		ended <- err
	}()
	_, err = s.p.payAtRandomTimesUntil(2*largeStepLimit, func() bool { return len(ended) > 0 })
	if err = errors.Join(err, <-ended); err != nil {
		return 0, err
	}
	if !strings.Contains(out, gatewayUse.key(wanted)) {
		return 0, fmt.Errorf("hapax ops find has missed %s:\n%s", gatewayUse.key(wanted), out)
	}
	return seconds, nil
}

func (s *largeStore) backup() (map[string]float64, error) {
	dest, err := leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	defer leftovers.remove(dest)
	_, seconds, err := runLimited(s.p.binary, "backup", s.p.dir, dest)
	if err != nil {
		return nil, err
	}
	return map[string]float64{lineBackup: seconds}, nil
}

// newNode makes the store the first node of a cluster, and adds a second. There is no way back, so a store that must still
// grow lends a copy.
func (s *largeStore) newNode() (_ map[string]float64, err error) {
	keys, err := s.p.keys()
	if err != nil {
		return nil, err
	}
	dirs, ports := []string{s.p.dir, ""}, make([]nodePorts, 2)
	for i := range dirs {
		if ports[i], err = (network{}).newPorts(); err == nil && (i > 0 || !s.last) {
			dirs[i], err = leftovers.tempDir()
		}
		if err != nil {
			return nil, err
		}
	}
	if s.last {
		s.p.end()
	} else if err := os.CopyFS(dirs[0], os.DirFS(s.p.dir)); err != nil { // the server is at rest
		return nil, err
	}
	var nodes [2]*process
	var began time.Time
	for i := range nodes {
		began = time.Now()
		if nodes[i], err = launch(s.p.contender, dirs[i], ports[i].plain, slices.Concat(network{}.settings(s.p.contender, ports[:i+1], i), keeping)...); err != nil {
			return nil, err
		}
		defer func() { nodes[i].kill(); nodes[i].stop() }()
		if i == 0 {
			if err := nodes[0].ready(); err != nil {
				return nil, err
			}
		}
	}
	for ; time.Since(began) < largeStepLimit; time.Sleep(20 * time.Millisecond) {
		if followers, _ := nodes[0].info("replication", "min_slaves_good_slaves"); followers == "1" && nodes[1].hasKeys(uint64(keys)) {
			return map[string]float64{lineNode: time.Since(began).Seconds()}, nil
		}
	}
	return nil, fmt.Errorf("the new node has not caught up within %v:\n%s\nThe leader:\n%s", largeStepLimit, nodes[1].endAndTell(), nodes[0].endAndTell())
}

// runLimited runs a program for at most largeStepLimit.
func runLimited(program string, args ...string) (output string, seconds float64, err error) {
	var out bytes.Buffer
	cmd, began := exec.Command(program, args...), time.Now()
	cmd.Stdout, cmd.Stderr = &out, &out
	done, err := leftovers.start(cmd)
	if err != nil {
		return "", 0, err
	}
	defer time.AfterFunc(largeStepLimit, func() { cmd.Process.Kill() }).Stop()
	if <-done; !cmd.ProcessState.Success() {
		return "", 0, fmt.Errorf("%s has ended after %.0f s with %v: %s", cmd, time.Since(began).Seconds(), cmd.ProcessState, &out)
	}
	return out.String(), time.Since(began).Seconds(), nil
}

// largeTable has a column for each size.
func (r *Report) largeTable() string {
	var sizes Group
	for _, name := range largeLines {
		sizes.Rows = append(sizes.Rows, r.find(pageRow{group: groupLarge, name: name}).Rows...)
	}
	if len(sizes.Rows) == 0 {
		return "Not measured.\n"
	}
	lines := [][]string{slices.Concat([]string{"records" + r.originOf(groupLarge)}, sizes.servers(), []string{"growth"})}
	for _, name := range largeLines {
		cells, growth := []string{name}, "–"
		rows := r.find(pageRow{group: groupLarge, name: name}).Rows
		for _, size := range sizes.servers() {
			cell := "–"
			if i := slices.IndexFunc(rows, func(w Row) bool { return w.Server == size }); i >= 0 {
				cell = number(rows[i].Metrics[metricValue].Median)
			}
			cells = append(cells, cell)
		}
		if len(rows) == 2 {
			growth = fmt.Sprintf("× %.1f", ratioOf(rows[1].Metrics[metricValue], rows[0].Metrics[metricValue]).Median)
		}
		lines = append(lines, append(cells, growth))
	}
	return markdown(lines)
}
