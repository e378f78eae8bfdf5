// Package testserver runs the real server for a test: a process with a temporary directory and a free
// loopback port. When the test ends, the server has stopped and its port and directory are free.
// A [Proxy] in front of it simulates a network that loses replies, and [Postgres] runs PostgreSQL.
// Only tests use this package.
//
// It imports nothing of the server. The tests of the public packages use it, and what they import
// goes into the go.sum of every program that uses these packages.
package testserver

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

// Server is one server of a test.
type Server struct {
	Addr string // host:port, the same after Restart

	t     testing.TB
	dir   string
	flags []string
	clock *pace.Clock // nil for the machine's

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan error // nil while the server is stopped
}

// Start runs a server until t ends. It has the default settings, except for small log segments and these flags.
func Start(t testing.TB, flags ...string) *Server {
	t.Helper()
	return startOn(t, nil, flags)
}

// StartPaced is Start for a test that needs an ended lease. A server takes a stall of the machine for an outage,
// and its grace period would start that lease again. On the clock of package pace it notices no stall.
func StartPaced(t testing.TB, flags ...string) *Server {
	t.Helper()
	return startOn(t, pace.New(t), flags)
}

func startOn(t testing.TB, clock *pace.Clock, flags []string) *Server {
	t.Helper()
	s := &Server{Addr: "127.0.0.1:" + FreePort(t), t: t, dir: t.TempDir(), flags: flags, clock: clock}
	if err := s.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Stop stops the server in an orderly way. All acknowledged writes are in its
// directory. Further calls have no effect.
func (s *Server) Stop() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done == nil {
		return
	}
	_ = s.cmd.Process.Signal(syscall.SIGTERM) // if it has ended before, done says why
	if err := <-s.done; err != nil {
		s.t.Error(err)
	}
	s.done = nil
}

// Kill ends the server with SIGKILL, as a crash would.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done != nil {
		_ = s.cmd.Process.Kill()
		<-s.done
		s.done = nil
	}
}

// Restart stops the server if it is running, and starts it again with the same
// directory and address. Clients lose their connections.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	if err := s.start(); err != nil {
		s.t.Fatal(err)
	}
}

// start returns when the server has loaded its data, so that the test gets no LOADING.
func (s *Server) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	build, env := Program, slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "HAPAX_") })
	var member pace.Member
	if s.clock != nil {
		member = s.clock.Join()
		build, env = pacedProgram, append(env, member.Env())
	}
	program, err := build()
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(s.Addr) // cannot fail: Start made it
	cmd := exec.Command(program, append([]string{"--bind", host, "--port", port, "--dir", s.dir, "--wal-segment-size", "1mb"}, s.flags...)...)
	cmd.Env = env
	cmd.SysProcAttr = endWithParent()
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() {
		defer member.Await(false)
		done <- watch(cmd, out, sync.OnceFunc(func() { close(ready) }))
	}()
	select {
	case <-ready:
		s.cmd, s.done = cmd, done
		return nil
	case err := <-done:
		return fmt.Errorf("the server did not start: %v", err)
	}
}

// watch reads the server's log until the process ends. The error of a failed server contains that log.
func watch(cmd *exec.Cmd, out io.Reader, ready func()) error {
	var log strings.Builder
	for lines := bufio.NewReader(out); ; {
		line, err := lines.ReadString('\n')
		log.WriteString(line)
		if strings.Contains(line, "Ready to accept connections") {
			ready()
		}
		if err != nil {
			break
		}
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("the server ended with %w:\n%s", err, log.String())
	}
	return nil
}
