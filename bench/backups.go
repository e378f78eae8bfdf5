package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The rows about backups, SAVE and check, with a store that is mostly completed operations.

func backupRows(o options) []measurement {
	steps := []struct {
		name string
		run  func(b *backupRun) (figures, error)
	}{
		{"store after the load", (*backupRun).fill},
		{"first backup", (*backupRun).firstBackup},
		{"second backup, after 1% more", (*backupRun).secondBackup},
		{"check", (*backupRun).check},
		{"restore", (*backupRun).restore},
		{"usual start", (*backupRun).usualStart},
		{"start after SAVE", (*backupRun).startAfterSave},
		{"start from a .hsnap file", (*backupRun).startFromFile},
		{"new operations during a first backup", (*backupRun).duringBackup},
		{"new operations during SAVE", (*backupRun).duringSave},
	}
	var m measurement
	for _, step := range steps {
		m.rows = append(m.rows, row{name: step.name})
	}
	m.run = func(c contender) (results [][]figures, err error) {
		b := &backupRun{options: o}
		if b.p, err = start(c, keeping...); err != nil {
			return nil, err
		}
		defer func() { b.p.stop(); leftovers.remove(b.dest) }() // the last ones
		for _, step := range steps {
			f, err := step.run(b)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", step.name, err)
			}
			results = append(results, []figures{f})
		}
		return results, nil
	}
	return []measurement{m, {[]row{{name: "cluster: a node fetches the store"}}, o.fetchingNode}}
}

// backupRun is what the steps share.
type backupRun struct {
	options
	p          *process
	all        payments
	dest       string
	storeBytes float64
	rss, peak  float64 // of the server after the load, and of a usual start
}

func (b *backupRun) fill() (figures, error) {
	b.all = b.p.payments(retention)
	if _, err := b.p.pay(b.all, wholeBatches(b.stored), 16); err != nil {
		return nil, err
	}
	f, err := b.p.settle(b.options)
	b.storeBytes, b.rss = f[metricDisk], f[metricRSS]
	return f, err
}

// tool runs a subcommand of the server. It returns its time and the most memory that it had.
func (p *process) tool(args ...string) (figures, error) {
	var out bytes.Buffer
	cmd := exec.Command(p.binary, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	began, most := time.Now(), 0.0
	done, err := leftovers.start(cmd)
	if err != nil {
		return nil, err
	}
	// Maxrss of the child would include the memory of this process before the exec.
	watch(done, 5*time.Millisecond, func() { most = max(most, peakResident(cmd.Process.Pid)) })
	if !cmd.ProcessState.Success() {
		return nil, fmt.Errorf("%s: %s", strings.Join(args, " "), &out)
	}
	return figures{metricSeconds: time.Since(began).Seconds(), metricPeak: most}, nil
}

// watch calls look in each period, until done is closed.
func watch(done <-chan struct{}, period time.Duration, look func()) {
	for {
		look()
		select {
		case <-done:
			return
		case <-time.After(period):
		}
	}
}

// peakResident returns the most memory that a process has had, or 0 if it has ended.
func peakResident(pid int) float64 {
	_, text, _ := strings.Cut(fileText(fmt.Sprintf("/proc/%d/status", pid)), "VmHWM:")
	text, _, _ = strings.Cut(text, "kB")
	kib, _ := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return kib * 1024
}

func (b *backupRun) newDest() (err error) {
	leftovers.remove(b.dest)
	b.dest, err = leftovers.tempDir()
	return err
}

// backup has the bytes by which the backup directory grows.
func (b *backupRun) backup() (figures, error) {
	dest := &process{dir: b.dest}
	before, beforeErr := dest.disk()
	f, err := b.p.tool("backup", b.p.dir, b.dest)
	after, afterErr := dest.disk()
	if err = errors.Join(err, beforeErr, afterErr); err != nil {
		return nil, err
	}
	f[metricDisk], f[metricTimes] = after-before, (after-before)/b.storeBytes
	return f, nil
}

func (b *backupRun) firstBackup() (figures, error) {
	if err := b.newDest(); err != nil {
		return nil, err
	}
	return b.backup()
}

// secondBackup comes after a checkpoint, which is the expensive case.
func (b *backupRun) secondBackup() (figures, error) {
	_, err := b.p.pay(b.all, wholeBatches(b.stored/100), 16)
	if err == nil {
		_, err = b.p.ask("BGREWRITEAOF")
	}
	if err == nil {
		_, err = b.p.settle(b.options)
	}
	if err != nil {
		return nil, err
	}
	return b.backup()
}

func (b *backupRun) check() (figures, error) {
	f, err := b.p.tool("check", b.p.dir)
	if err == nil {
		f[metricTimes] = f[metricPeak] / b.rss
	}
	return f, err
}

// restoreAndStart returns the figures of both. The new server must have all keys.
func (b *backupRun) restoreAndStart(from string) (restored, started figures, err error) {
	dir, err := leftovers.tempDir()
	if err != nil {
		return nil, nil, err
	}
	defer leftovers.remove(dir)
	if restored, err = b.p.tool("restore", from, "--dir", dir); err != nil {
		return nil, nil, err
	}
	p, started, err := b.startIn(dir)
	if err == nil {
		p.kill()
	}
	return restored, started, err
}

func (b *backupRun) restore() (figures, error) {
	f, _, err := b.restoreAndStart(b.dest)
	return f, err
}

func (b *backupRun) startIn(dir string) (*process, figures, error) {
	if err := (&process{dir: dir}).cacheFiles(); err != nil {
		return nil, nil, err
	}
	began := time.Now()
	p, err := startIn(b.p.contender, dir, keeping...)
	if err != nil {
		return nil, nil, err
	}
	f := figures{metricSeconds: time.Since(began).Seconds(), metricPeak: peakResident(p.pid)}
	p.begun = b.p.begun
	if err := p.mustAsk(fmt.Sprintf(":%d", p.begun), "DBSIZE"); err != nil {
		p.kill()
		return nil, nil, err
	}
	return p, f, nil
}

func (b *backupRun) restart() (figures, error) {
	b.p.end()
	p, f, err := b.startIn(b.p.dir)
	if err == nil {
		b.p = p
	}
	return f, err
}

func (b *backupRun) usualStart() (figures, error) {
	f, err := b.restart()
	b.peak = f[metricPeak]
	return f, err
}

func (b *backupRun) save() error { return b.p.mustAsk("+OK", "SAVE") }

func (b *backupRun) startAfterSave() (figures, error) {
	if err := b.save(); err != nil {
		return nil, err
	}
	f, err := b.restart()
	if err == nil {
		f[metricTimes] = f[metricPeak] / b.peak
	}
	return f, err
}

// startFromFile uses the file of startAfterSave.
func (b *backupRun) startFromFile() (figures, error) {
	files, _ := filepath.Glob(filepath.Join(b.p.dir, "snapshot", "*.hsnap"))
	if len(files) == 0 {
		return nil, errors.New("SAVE has left no .hsnap file")
	}
	_, f, err := b.restoreAndStart(slices.Max(files))
	if err == nil {
		f[metricTimes] = f[metricPeak] / b.rss
	}
	return f, err
}

func (b *backupRun) duringBackup() (figures, error) {
	if err := b.newDest(); err != nil {
		return nil, err
	}
	return b.during(func() error {
		_, err := b.p.tool("backup", b.p.dir, b.dest)
		return err
	})
}

func (b *backupRun) duringSave() (figures, error) { return b.during(b.save) }

// during compares the rate of new operations during work with that just before. A refused operation is an error.
func (b *backupRun) during(work func() error) (figures, error) {
	if _, err := b.p.settle(b.options); err != nil {
		return nil, err
	}
	quiet, err := b.payDuring(func() error {
		time.Sleep(time.Duration(10 * b.seconds * float64(time.Second)))
		return nil
	})
	if err != nil {
		return nil, err
	}
	f, err := b.payDuring(work)
	if err == nil {
		f[metricQuietRate], f[metricKept] = quiet[metricRate], f[metricRate]/quiet[metricRate]
	}
	return f, err
}

func (b *backupRun) payDuring(work func() error) (figures, error) {
	ended := make(chan error, 1)
	go func() { ended <- work() }()
	began, batch, paid := time.Now(), wholeBatches(b.stored/500), 0
	for ; paid == 0 || len(ended) == 0; paid += batch {
		if _, err := b.p.pay(b.all, batch, 1); err != nil {
			return nil, errors.Join(err, <-ended)
		}
	}
	seconds := time.Since(began).Seconds()
	return figures{metricRate: float64(paid) / seconds, metricSeconds: seconds}, <-ended
}

// fetchingNode replaces a follower by an empty one. It has the most disk space that a node uses until that one votes.
// The cluster gets a third of the operations, because three nodes on one machine take three times as long for each.
func (o options) fetchingNode(c contender) ([][]figures, error) {
	p, err := startNodes(c, keeping...)
	if err != nil {
		return nil, err
	}
	defer p.stop()
	if _, err := p.pay(p.payments(retention), wholeBatches(o.stored/3+1), 16); err != nil {
		return nil, err
	}
	rest, err := p.settle(o)
	if err != nil {
		return nil, err
	}
	if p.others[0], err = p.others[0].emptied(); err != nil {
		p.others = p.others[1:]
		return nil, err
	}
	began, most := time.Now(), 0.0
	for !p.hasTwoFollowers() || !p.others[0].hasKeys(p.begun) {
		if time.Since(began) > 10*time.Minute {
			return nil, errors.New("the new node did not catch up within 10 minutes")
		}
		for _, node := range append([]*process{p}, p.others...) {
			size, err := node.disk()
			if err != nil {
				return nil, err
			}
			most = max(most, size)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return [][]figures{{{metricSeconds: time.Since(began).Seconds(), metricDisk: rest[metricDisk], metricDiskLargest: most, metricTimes: most / rest[metricDisk]}}}, nil
}

// emptied stops a node, and starts it again without its files.
func (p *process) emptied() (*process, error) {
	p.stop()
	dir, err := leftovers.tempDir()
	if err != nil {
		return nil, err
	}
	return launch(p.contender, dir, p.port, p.cmd.Args[slices.Index(p.cmd.Args, "--cluster-port"):]...)
}

func (p *process) hasTwoFollowers() bool {
	n, err := p.infoNumber("replication", "min_slaves_good_slaves")
	return err == nil && n == 2
}

func (p *process) hasKeys(n uint64) bool {
	text, err := p.info("keyspace", "db0")
	return err == nil && strings.HasPrefix(text, fmt.Sprintf("keys=%d,", n))
}
