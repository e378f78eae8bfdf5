package main

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// workDir has the built binaries, for all tests of the process.
var workDir string

func TestMain(m *testing.M) {
	becomeBareProxyIfAsked()
	becomeFloorIfAsked()
	os.Exit(func() int {
		var err error
		if workDir, err = os.MkdirTemp("", "hapax-bench-test-"); err != nil {
			panic(err)
		}
		defer os.RemoveAll(workDir)
		return m.Run()
	}())
}

// built builds the server and this command once.
var built = sync.OnceValues(func() (binaries [2]string, err error) {
	for i, dir := range []string{"..", "."} {
		binaries[i] = filepath.Join(workDir, []string{"hapax-server", "bench"}[i])
		cmd := exec.Command("go", "build", "-ldflags=-w", "-o", binaries[i], []string{"./cmd/server", "."}[i])
		cmd.Dir = dir
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return binaries, err
		}
	}
	return binaries, nil
})

// builtGateway puts the program hapax beside the server.
var builtGateway = sync.OnceValue(func() error {
	cmd := exec.Command("go", "build", "-ldflags=-w", "-o", filepath.Join(workDir, "hapax"), "./cmd/hapax")
	cmd.Dir, cmd.Stderr = "..", os.Stderr
	return cmd.Run()
})

func tiny(t *testing.T, only string) *run {
	t.Helper()
	binaries, err := built()
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRun(options{hapax: binaries[0], only: only, reps: 1, runs: 1, seconds: 0.05, keys: 3000}, &bytes.Buffer{}, &bytes.Buffer{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// A short run of every group, with the real server and all others that are installed. It checks
// that every figure exists, but not its value.
func TestSmoke(t *testing.T) {
	loaded := []string{metricCPU, metricRate, metricP50, metricP99, metricP999, metricMax, metricRSS}
	files := []string{metricSeconds, metricDisk}
	for _, test := range []struct {
		only    string
		rows    int // for each server
		metrics []string
	}{
		{"off: GET P16", 1, loaded},
		{"off: IDEM BEGIN P16", 1, loaded},
		{"off: IDEM replay P16", 1, loaded},
		{"off: IDEM operation P16", 1, loaded},
		{"key: completed IDEM", 1, []string{metricBytes, metricRSS}},
		{"key: 14-byte keys, 32-byte", 1, []string{metricBytes, metricRSS}},
		{"Scripts: lock", 1, loaded},
		{"Scripts: job", 1, loaded},
		{"Scripts: tables", 1, loaded},
		{groupPauses, 2, []string{metricPause, metricP999}},
		{"Import: hash: 100 ", 1, files},
		{"GET, redis-benchmark", 1, []string{metricRate, metricCPU}},
	} {
		t.Run(test.only, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath("redis-server"); err != nil && strings.HasPrefix(test.only, groupImport) {
				testserver.Missing(t, "redis-server")
			}
			if _, err := exec.LookPath(redisBenchmark); err != nil && strings.HasSuffix(test.only, redisBenchmark) {
				testserver.Missing(t, "redis-benchmark")
			}
			r := tiny(t, test.only)
			if err := r.runAll(); err != nil {
				t.Fatal(err)
			}
			rows := r.report.Groups[0].Rows
			servers := len(r.all)
			if strings.HasPrefix(test.only, groupImport) {
				servers = 2
			}
			if len(r.report.Groups) != 1 || len(rows) != test.rows*servers {
				t.Fatalf("%d groups, the first with %d rows for %d servers", len(r.report.Groups), len(rows), servers)
			}
			for _, row := range rows {
				for _, m := range test.metrics {
					if len(row.Metrics[m].All) == 0 {
						t.Errorf("%s of %s has no %s", row.Name, row.Server, m)
					}
				}
			}
		})
	}
	t.Cleanup(func() { // runs after the parallel tests
		leftovers.mu.Lock()
		defer leftovers.mu.Unlock()
		if len(leftovers.running) > 0 || len(leftovers.dirs) > 0 {
			t.Errorf("%d processes and %v are left", len(leftovers.running), leftovers.dirs)
		}
	})
}

// BEFORE compares two builds of Hapax, and no other server.
func TestBefore(t *testing.T) {
	r := tiny(t, "GET P16")
	o := r.options
	o.before = o.hapax
	var out bytes.Buffer
	r, err := newRun(o, &out, &bytes.Buffer{})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.runAll(); err != nil || !strings.Contains(out.String(), "hapax / before.") || !strings.Contains(out.String(), "p99 × before") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

// If a word matches no row, this is an error.
func TestNothingWanted(t *testing.T) {
	if err := tiny(t, "no such row").runAll(); err == nil {
		t.Error("it passed")
	}
}

// If the command is interrupted within a row, it leaves no server and no file behind.
func TestInterrupt(t *testing.T) {
	binaries, err := built()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cmd := exec.Command(binaries[1], "-hapax", binaries[0], "-only", "Persistence off: ", "-reps", "1", "-seconds", "0.3", "-keys", "1000")
	cmd.Env = append(os.Environ(), "TMPDIR="+dir)
	progress, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// When the first row is printed, the servers run and the second row has begun.
	if line, err := bufio.NewReader(progress).ReadString('\n'); err != nil || !strings.Contains(line, ": SET") {
		t.Errorf("%q, %v", line, err)
	}
	before := processesIn(t, dir)
	cmd.Process.Signal(syscall.SIGINT)
	if err := cmd.Wait(); err == nil {
		t.Error("it ended well")
	}
	if before == 0 {
		t.Error("no server ran")
	}
	if n := processesIn(t, dir); n > 0 {
		t.Errorf("%d servers still run", n)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// processesIn counts the processes that have the directory on their command line.
func processesIn(t *testing.T, dir string) (n int) {
	t.Helper()
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil || len(lines) == 0 {
		t.Skip("no /proc")
	}
	for _, path := range lines {
		if strings.Contains(fileText(path), dir) {
			n++
		}
	}
	return n
}

// The words of ONLY match groups and rows, in upper or lower case. Groups that take
// long run only if their name is given.
func TestWants(t *testing.T) {
	plain, long := group{name: groupPlain}, group{name: groupImport, asked: true}
	for only, want := range map[string][2]bool{
		"": {true, false}, "get p16": {true, false}, "off: GET": {true, false}, "scripts": {false, false},
		"imp": {false, true}, "import: GET P16": {false, true}, "port": {false, false}, "import: SET": {false, false},
	} {
		r := &run{only: only}
		if got := [2]bool{r.wants(plain, row{name: "GET P16"}), r.wants(long, row{name: "GET P16"})}; got != want {
			t.Errorf("%q: %v, want %v", only, got, want)
		}
	}
}

// The rows about leader-port have their figures, and only for Hapax.
func TestLeaderPortRows(t *testing.T) {
	for only, metric := range map[string]string{"through a follower": metricKept, "after SIGSTOP": metricSeconds} {
		t.Run(only, func(t *testing.T) {
			t.Parallel()
			r := tiny(t, only)
			if err := r.runAll(); err != nil {
				t.Fatal(err)
			}
			if rows := r.report.Groups[0].Rows; len(rows) != 1 || len(rows[0].Metrics[metric].All) == 0 {
				t.Errorf("no %s in %+v", metric, rows)
			}
		})
	}
}

// A server that lacks a command is left out of its row. Each ACCEPT must have the token of its CLAIM.
func TestRowsOfHapaxAlone(t *testing.T) {
	for _, only := range []string{"off: DEDUP operation P16", "off: IDEM RUN INCR"} {
		r := tiny(t, only)
		if err := r.runAll(); err != nil {
			t.Fatal(err)
		}
		if rows := r.report.Groups[0].Rows; len(rows) != 1 || rows[0].Metrics[metricCPU].Median <= 0 {
			t.Errorf("%s: %+v", only, rows)
		}
	}
}
