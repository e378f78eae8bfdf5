package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// run is one run of the command: the compared servers, and the report so far.
type run struct {
	options
	all      []contender
	peers    []contender // more of them, for the lasting loads
	report   Report
	out      io.Writer // tables, each when its group has ended
	progress io.Writer // a line for each load
	began    time.Time
}

func newRun(o options, out, progress io.Writer) (*run, error) {
	all, err := contenders(o)
	if err != nil {
		return nil, err
	}
	peers, err := lastingPeers(o)
	if err != nil {
		return nil, err
	}
	average, _, _ := strings.Cut(fileText("/proc/loadavg"), " ")
	r := &run{options: o, all: all, peers: peers, out: out, progress: progress, began: time.Now()}
	r.report = Report{
		Machine: thisMachine(), Commit: "unknown", StartedAt: time.Now().UTC().Truncate(time.Second),
		Repetitions: o.reps, Seconds: o.seconds, Keys: o.keys, Load: average,
	}
	if text, err := exec.Command("git", "describe", "--always", "--abbrev=12").Output(); err == nil {
		r.report.Commit = strings.TrimSpace(string(text))
		// The figures of an earlier run are no change of the code.
		if exec.Command("git", "diff", "--quiet", "HEAD", "--", ":/", ":/!"+pageFile, ":/!"+tablesFile, ":/!"+sizingFile, ":/!"+chartFile, ":/!"+resultFile).Run() != nil {
			r.report.Commit += "-dirty"
		}
	}
	for _, c := range slices.Concat(all, peers) {
		if c.name == floor {
			continue
		}
		version, err := exec.Command(c.binary, "--version").Output()
		if err != nil {
			return nil, fmt.Errorf("%s --version: %w", c.binary, err)
		}
		r.report.Servers = append(r.report.Servers, ServerInfo{c.name, strings.TrimSpace(string(version))})
	}
	return r, nil
}

func thisMachine() Machine {
	field := func(path, name string) string {
		_, text, _ := strings.Cut(fileText(path), name)
		text, _, _ = strings.Cut(text, "\n")
		return strings.Trim(text, "\t :kB")
	}
	kib, _ := strconv.ParseInt(field("/proc/meminfo", "MemTotal"), 10, 64)
	return Machine{OS: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.NumCPU(), MemoryBytes: kib << 10,
		Kernel: strings.TrimSpace(fileText("/proc/sys/kernel/osrelease")), CPU: field("/proc/cpuinfo", "model name")}
}

// wants says whether a row was asked for. Without -only, these are the rows of the page. Rows of a group
// that takes long are asked for by the beginning of the group's name.
func (r *run) wants(g group, w row) bool {
	if r.only == "" {
		return pageMetric(g.name, w.name) != "" && (!g.ours || r.before == "") && strings.Contains(strings.ToLower(g.name), strings.ToLower(r.again))
	}
	name, only := strings.ToLower(g.name+": "+w.name), strings.ToLower(r.only)
	return strings.Contains(name, only) && (!g.asked || strings.HasPrefix(name, only))
}

// runAll runs the groups, and prints each when it has ended. A group that fails has no figures, and the others go on.
// Only the large store keeps those of its other steps.
func (r *run) runAll() (failed error) {
	for _, g := range allGroups(r.options) {
		before := len(r.report.Groups)
		if err := r.runGroup(g); err != nil {
			fmt.Fprintf(r.progress, "%s has failed: %v\n", g.name, err)
			failed = errors.Join(failed, fmt.Errorf("%s: %w", g.name, err))
			if g.name != groupLarge {
				r.report.Groups = r.report.Groups[:before]
			}
		}
		for _, done := range r.report.Groups[before:] {
			fmt.Fprintf(r.out, "\n## %s\n\n%s", done.Name, done.table())
			if done.Name == groupReplication {
				fmt.Fprintf(r.out, "\n%s", r.report.setUpRatioTable())
			}
			if err := r.save(); err != nil { // after each group: an interrupted run keeps the others
				return err
			}
		}
	}
	if len(r.report.Groups) == 0 && failed == nil {
		return fmt.Errorf("no row's group or name contains %q", r.only+r.again)
	}
	fmt.Fprintf(r.out, "\n- Commit %s on %s, load average %s before the run.\n%s", r.report.Commit, r.report.Machine.CPU, r.report.Load, r.report.describe())
	return failed
}

func (r *run) save() (err error) {
	if r.json != "" {
		err = r.report.writeJSON(r.json)
	}
	if r.page != "" {
		err = errors.Join(err, r.report.publish(r.page))
	}
	return err
}

// add puts the figures of one row, by server, into the report.
func (r *run) add(g group, w row, servers []string, results [][]figures) {
	if n := len(r.report.Groups); n == 0 || r.report.Groups[n-1].Name != g.name {
		r.report.begin(g.name, g.note)
	}
	to := &r.report.Groups[len(r.report.Groups)-1]
	for i, server := range servers {
		if len(results[i]) > 0 { // otherwise it cannot take part
			to.Rows = append(to.Rows, Row{Name: w.name, Server: server, Metrics: summarize(results[i])})
		}
	}
	fmt.Fprintf(r.progress, "%6.0f s  %s: %s\n", time.Since(r.began).Seconds(), g.name, w.name)
}

func (r *run) runGroup(g group) error {
	if g.name == groupLarge && r.wants(g, row{name: lineMemory}) {
		return r.runLarge(g)
	}
	for _, m := range g.alone {
		if err := r.runAlone(g, m); err != nil {
			return err
		}
	}
	for _, c := range g.contests {
		if !r.wants(g, c.rows[0]) {
			continue
		}
		servers, results, err := c.run(r)
		if err != nil {
			return fmt.Errorf("%s: %w", c.rows[0].name, err)
		}
		for i, w := range c.rows {
			r.add(g, w, servers, results[i])
		}
	}
	for _, f := range g.files {
		if err := r.runImport(g, f); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	var wanted []row
	for _, w := range g.rows {
		if r.wants(g, w) {
			wanted = append(wanted, *w.usual(r.options))
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	var servers []*process
	defer func() {
		for _, p := range servers {
			p.stop()
		}
	}()
	for _, c := range r.all {
		p, err := start(c, inMemory...)
		if err != nil {
			return err
		}
		servers = append(servers, p)
		if !c.isHapax() {
			p.threaded, err = start(c.withThreads(), inMemory...)
			if err != nil {
				return err
			}
		}
	}
	for _, w := range wanted {
		if err := r.compare(g, &w, servers); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

// usual fills in what a row leaves out.
func (w row) usual(o options) *row {
	keys, bytes := o.hotKeys(), valueBytes
	if w.does == operations || w.does == replays || w.paired() {
		keys, bytes = min(keys, replayKeys), resultBytes
	}
	if w.does == operations || w.paired() {
		bytes = wholeBytes
	}
	w.clients, w.keys, w.bytes, w.prefix = cmp.Or(w.clients, 50), cmp.Or(w.keys, keys), cmp.Or(w.bytes, bytes), cmp.Or(w.prefix, keyPrefix)
	return &w
}

func (r *run) runAlone(g group, m measurement) error {
	if !r.wants(g, m.rows[0]) {
		return nil
	}
	all, runs := r.all, 1
	if g.ours {
		all = slices.DeleteFunc(slices.Clone(all), func(c contender) bool { return !c.isHapax() })
	}
	switch g.name {
	case groupLasting, groupPipelined:
		all, runs = slices.Concat(all, r.peers), r.runs
	case groupMoves, groupCrash, groupFilling:
		runs = r.runs
	}
	var servers []string
	for _, c := range all {
		servers = append(servers, c.name)
	}
	results := make([][][]figures, len(m.rows)) // by row and server
	for i := range results {
		results[i] = make([][]figures, len(all))
	}
	for turn := range runs * len(all) { // in turns, so that a slow spell of the machine hits all alike
		n := turn % len(all)
		rows, err := m.run(all[n])
		if err != nil {
			return fmt.Errorf("%s: %s: %w", m.rows[0].name, servers[n], err)
		}
		for i, f := range rows {
			results[i][n] = append(results[i][n], f...)
		}
	}
	for i, w := range m.rows {
		r.add(g, w, servers, results[i])
	}
	return nil
}

// inTurns has every server go through one repetition after the other. They take
// turns, so that a slow spell of the machine hits all alike.
func (r *run) inTurns(servers []string, once func(server int) (figures, error)) ([][]figures, error) {
	results := make([][]figures, len(servers))
	for rep := range r.reps {
		for i := range servers {
			n := (i + rep) % len(servers)
			f, err := once(n)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", servers[n], err)
			}
			results[n] = append(results[n], f)
		}
	}
	return results, nil
}

// capable returns the servers that have the commands of the row. The first one, which is measured, must have them.
func (w *row) capable(servers []*process) (all []*process, err error) {
	if w.probe == nil {
		return servers, nil
	}
	for i, p := range servers {
		reply, err := p.ask(w.probe...)
		switch {
		case err != nil:
			return nil, err
		case !strings.HasPrefix(reply, "-"):
			all = append(all, p)
		case i == 0:
			return nil, fmt.Errorf("%s refuses %q: %s", p.name, w.probe, reply)
		}
	}
	return all, nil
}

// compare runs the load of w on all servers.
func (r *run) compare(g group, w *row, servers []*process) error {
	if _, err := exec.LookPath(redisBenchmark); err != nil && w.redisBenchmark {
		fmt.Fprintf(r.progress, "no %s on the PATH: %q is not measured\n", redisBenchmark, w.name)
		return nil
	}
	servers, err := w.capable(servers)
	if err != nil {
		return err
	}
	if servers, err = r.atTheirBest(g, w, servers); err != nil {
		return err
	}
	var names []string
	for _, p := range servers {
		names = append(names, p.name)
	}
	results, err := r.inTurns(names, func(n int) (figures, error) { return r.once(servers[n], w) })
	if err != nil {
		return err
	}
	r.add(g, *w, names, results)
	rows := r.report.Groups[len(r.report.Groups)-1].Rows
	rows = rows[len(rows)-len(names):]
	for i, p := range servers {
		if slices.Contains(p.args, "--"+ioThreads) {
			rows[i].Params = map[string]string{ioThreads: threadCount()}
		}
	}
	return nil
}
