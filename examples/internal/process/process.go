// Package process runs a program for a test and reads its output. When the test ends, the
// program and its children have ended too. Only tests use it.
package process

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Process is a running program.
type Process struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines chan string // closed at the end of the output
	once  sync.Once
	err   error // how the program ended
}

// When go test times out, it runs no cleanups, and the programs would keep running. So Line gives up this much earlier.
const timeToCleanUp = 10 * time.Second

// Start starts cmd. Its output and its errors are read line by line.
func Start(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	// With its own process group, children of a shell or of `go run` can be ended too.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = w, w
	err = cmd.Start()
	w.Close()
	if err != nil {
		r.Close()
		t.Fatalf("%v: %v", cmd.Args, err)
	}
	p := &Process{t: t, cmd: cmd, lines: make(chan string, 1000)}
	go func() {
		defer r.Close()
		defer close(p.lines)
		for s := bufio.NewScanner(r); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	t.Cleanup(p.Kill)
	return p
}

// Line returns the next line of the output. ok is false at the end of the output. It waits until go test is about to
// time out, because `make run` and `go run` compile first. On a busy machine they print nothing for minutes.
func (p *Process) Line() (line string, ok bool) {
	p.t.Helper()
	var tooLate <-chan time.Time
	if deadline, limited := p.t.Deadline(); limited {
		tooLate = time.After(time.Until(deadline) - timeToCleanUp)
	}
	select {
	case line, ok = <-p.lines:
		return line, ok
	case <-tooLate:
		p.t.Fatalf("%v has printed nothing more, and the time limit of go test is near", p.cmd.Args)
		return "", false
	}
}

// Await reads the output until a line contains text, and returns this line.
func (p *Process) Await(text string) string {
	p.t.Helper()
	var seen []string
	for {
		line, ok := p.Line()
		if !ok {
			p.t.Fatalf("%v ended without printing %q, but:\n%s", p.cmd.Args, text, strings.Join(seen, "\n"))
		}
		if strings.Contains(line, text) {
			return line
		}
		seen = append(seen, line)
	}
}

// Kill ends the process and its children at once, like a crash.
func (p *Process) Kill() { _ = p.end(syscall.SIGKILL) }

// Stop asks the process to end, and returns how it ended.
func (p *Process) Stop() error { return p.end(syscall.SIGTERM) }

// Wait waits until the process ends by itself, and returns how it ended.
func (p *Process) Wait() error { return p.end(0) }

func (p *Process) end(by syscall.Signal) error {
	p.once.Do(func() {
		if by != 0 {
			_ = syscall.Kill(-p.cmd.Process.Pid, by)
		}
		p.err = p.cmd.Wait()
		_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // ends children that are still running
	})
	return p.err
}
