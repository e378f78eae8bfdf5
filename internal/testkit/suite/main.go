// Command suite runs the parts of `make test`, and ends with one summary of all of them.
//
//	suite MAKE TARGET...
//
// A part that fails does not stop the others. Each gets two variables in its environment. TEST_JSON is the flag
// with which go test prints events. TEST_REPORT names a file for a JUnit report, which pytest and Node write.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// atOnce parts run together, because some compute and others mostly wait.
const atOnce = 3

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: suite MAKE TARGET...")
		os.Exit(2)
	}
	if !run(os.Stdout, os.Args[1], os.Args[2:]) {
		os.Exit(1)
	}
}

// run starts the targets in their order, and reports whether all have passed.
func run(stdout io.Writer, program string, targets []string) bool {
	out := log.New(stdout, "", 0) // keeps the lines of the parts whole
	reports, err := os.MkdirTemp("", "hapax-reports-")
	if err != nil {
		out.Print(err)
		return false
	}
	defer os.RemoveAll(reports)

	var parts []*part
	var running sync.WaitGroup
	places := make(chan struct{}, atOnce)
	for i, target := range targets {
		p := newPart(target, out)
		parts = append(parts, p)
		places <- struct{}{}
		running.Go(func() {
			began := time.Now()
			p.err = p.run(program, filepath.Join(reports, strconv.Itoa(i)+".xml"))
			p.took = time.Since(began)
			<-places
		})
	}
	running.Wait()
	return summarize(stdout, parts)
}

func (p *part) run(program, report string) error {
	cmd := exec.Command(program, "-s", p.target)
	cmd.Env = append(os.Environ(), "TEST_JSON=-json", "TEST_REPORT="+report)
	output, written := io.Pipe()
	cmd.Stdout, cmd.Stderr = written, written
	cmd.WaitDelay = 10 * time.Second // a process that a failed test has left may keep the pipe open
	go func() {
		err := cmd.Run()
		if errors.Is(err, exec.ErrWaitDelay) {
			err = nil
		}
		written.CloseWithError(err)
	}()

	var err error
	for lines := bufio.NewReader(output); err == nil; {
		var line string
		if line, err = lines.ReadString('\n'); line != "" {
			p.readLine(line)
		}
	}
	if err == io.EOF {
		err = nil
	}
	if cmd.ProcessState != nil {
		p.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if unread := p.readJUnit(report); !errors.Is(unread, fs.ErrNotExist) {
		err = errors.Join(err, unread)
	}
	return err
}
