package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

// A comparison is only fair if both builds are at rest.
func TestSettleWaitsForTheResultsOfBothBuilds(t *testing.T) {
	const busyAnswers = 20
	for _, name := range []string{hapax, before} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		var answers atomic.Int64
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				moving := 0
				if answers.Add(1) <= busyAnswers {
					moving = 1
				}
				info := fmt.Sprintf("\naof_rewrite_in_progress:0\r\nresults_moving:%d\r\n", moving)
				fmt.Fprintf(c, "$%d\r\n%s\r\n", len(info), info)
				_, _ = io.Copy(io.Discard, c) // until the client hangs up
				c.Close()
			}
		}()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		p := &process{name: name, port: port, pid: os.Getpid(), dir: t.TempDir()}
		if _, err := p.settle(options{seconds: 0.001}); err != nil || answers.Load() <= busyAnswers {
			t.Errorf("%s is at rest after %d answers: %v", name, answers.Load(), err)
		}
	}
}
