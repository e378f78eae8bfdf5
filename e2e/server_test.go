package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/internal/testkit/pace"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// startTimeout is how long a server may take to reply or to end.
const startTimeout = 60 * time.Second

// server is a running server process.
type server struct {
	t     *testing.T
	cmd   *exec.Cmd
	addr  string
	port  string
	pass  string // set by a test that gives the server a password
	log   *logBuffer
	done  chan struct{} // closed when the process has ended
	paced pace.Member   // zero on the machine's clock
}

// logBuffer collects the output of a server. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// start runs a server with its data in dir, and returns when it replies.
func start(t *testing.T, dir string, args ...string) *server {
	t.Helper()
	s := launch(t, dir, args...)
	s.ready()
	return s
}

// startPaced is start for a test that needs an ended lease. A server takes a stall of the machine for an outage,
// and its grace period would start that lease again. On the clock of package pace it notices no stall.
func startPaced(t *testing.T, dir string, args ...string) *server {
	t.Helper()
	return startOn(t, pace.New(t), dir, args...)
}

func startOn(t *testing.T, clock *pace.Clock, dir string, args ...string) *server {
	t.Helper()
	port := testserver.FreePort(t)
	s := launchOn(t, clock, port, dir, nil, nil, append([]string{"--port", port, "--dir", dir}, args...))
	s.ready()
	return s
}

// launch starts a server and does not wait for it.
func launch(t *testing.T, dir string, args ...string) *server {
	t.Helper()
	return launchArgs(t, dir, nil, nil, args...)
}

// launchArgs does the same as launch, with environment variables and with arguments that come
// before all others.
func launchArgs(t *testing.T, dir string, env, first []string, args ...string) *server {
	t.Helper()
	port := testserver.FreePort(t)
	all := append(append([]string{}, first...), "--port", port, "--dir", dir)
	return launchAt(t, port, dir, env, nil, append(all, args...))
}

// launchAt starts a server that will listen on port. If before is not empty, this program starts it.
func launchAt(t *testing.T, port, dir string, env, before, args []string) *server {
	t.Helper()
	return launchOn(t, nil, port, dir, env, before, args)
}

// launchOn is launchAt on this clock, or on the machine's for nil.
func launchOn(t *testing.T, clock *pace.Clock, port, dir string, env, before, args []string) *server {
	t.Helper()
	build, paced := serverBinary, clock != nil
	if paced {
		build = pacedBinary
	}
	bin, err := build()
	if err != nil {
		t.Fatal(err)
	}
	s := &server{
		t: t, port: port, addr: net.JoinHostPort("127.0.0.1", port),
		log: &logBuffer{}, done: make(chan struct{}),
	}
	if paced {
		s.paced = clock.Join()
		env = append(env, s.paced.Env())
	}
	all := append(append(append([]string{}, before...), bin), args...)
	s.cmd = exec.Command(all[0], all[1:]...)
	s.cmd.Dir = dir
	s.cmd.Env = cleanEnv(env...)
	s.cmd.Stdout, s.cmd.Stderr = s.log, s.log
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		s.cmd.Wait()
		s.paced.Await(false)
		close(s.done)
	}()
	t.Cleanup(s.cleanup)
	return s
}

// cleanEnv returns the environment without variables that configure the server.
func cleanEnv(extra ...string) []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "HAPAX_") {
			env = append(env, e)
		}
	}
	return append(env, extra...)
}

func (s *server) cleanup() {
	s.kill()
	if s.t.Failed() {
		s.t.Logf("what the server on %s printed:\n%s", s.addr, tail(s.log.String(), 60))
	}
	if strings.Contains(s.log.String(), "DATA RACE") {
		s.t.Errorf("the race detector found a race in the server:\n%s", tail(s.log.String(), 200))
	}
}

func tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// ready waits until the server replies to PING. The test fails if the server ends first.
func (s *server) ready() {
	s.t.Helper()
	s.firstReply("+PONG")
}

// firstReply waits until the reply to PING begins with one of these texts, and returns it.
func (s *server) firstReply(want ...string) string {
	s.t.Helper()
	began := time.Now()
	for {
		reply, err := ping(s.addr, s.pass)
		if err == nil && slices.ContainsFunc(want, func(w string) bool { return strings.HasPrefix(reply, w) }) {
			return reply
		}
		select {
		case <-s.done:
			s.t.Fatalf("the server ended before it answered %q (exit %d):\n%s", want, s.exitCode(), tail(s.log.String(), 40))
		case <-time.After(time.Millisecond + pollPause(began)):
		}
		if time.Since(began) > startTimeout {
			s.t.Fatalf("the server never answered %q; last: %q, %v", want, reply, err)
		}
	}
}

func ping(addr, pass string) (string, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(wireTimeout))
	r := bufio.NewReader(c)
	if pass != "" {
		if _, err := c.Write(encode("AUTH", pass)); err != nil {
			return "", err
		}
		if line, err := r.ReadString('\n'); err != nil || line != "+OK\r\n" {
			return line, err
		}
	}
	if _, err := c.Write(encode("PING")); err != nil {
		return "", err
	}
	return r.ReadString('\n')
}

// awaitLog waits for a text. The log comes through a pipe, so it can be later than a reply.
func (s *server) awaitLog(text string) {
	s.t.Helper()
	waitFor(s.t, func() bool { return strings.Contains(s.log.String(), text) }, s.addr+" does not log: "+text)
}

// kill ends the process at once, as a crash would. It may be called more than once.
func (s *server) kill() {
	s.cmd.Process.Kill()
	<-s.done
}

// stop sends a signal for an orderly stop, and returns the exit code.
func (s *server) stop(sig syscall.Signal) int {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.t.Fatal(err)
	}
	return s.wait()
}

// wait returns the exit code when the process has ended by itself.
func (s *server) wait() int {
	s.t.Helper()
	select {
	case <-s.done:
	case <-time.After(startTimeout):
		s.t.Fatalf("the server did not end:\n%s", s.stacks())
	}
	return s.exitCode()
}

// stacks ends a process that hangs, and returns the stacks of its goroutines.
func (s *server) stacks() string {
	before := s.log.String()
	s.t.Logf("what the server on %s printed before it was asked where it hangs:\n%s", s.addr, tail(before, 60))
	if err := s.cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		return err.Error()
	}
	select {
	case <-s.done:
	case <-time.After(10 * time.Second):
	}
	return s.log.String()[len(before):]
}

func (s *server) ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

func (s *server) exitCode() int { return s.cmd.ProcessState.ExitCode() }

// hapax runs the binary to its end, for example with --version.
func hapax(t *testing.T, env []string, args ...string) (code int, output string) {
	t.Helper()
	bin, err := serverBinary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bin, args...)
	cmd.Dir = t.TempDir()
	cmd.Env = cleanEnv(env...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// memory returns a value from the process status, such as VmRSS or VmHWM (the peak), in bytes.
func (s *server) memory(line string) int64 {
	s.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
	if err != nil {
		s.t.Skipf("no /proc here to read the server's memory from: %v", err)
	}
	for _, l := range strings.Split(string(status), "\n") {
		if rest, ok := strings.CutPrefix(l, line+":"); ok {
			kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				s.t.Fatal(err)
			}
			return kb << 10
		}
	}
	s.t.Fatalf("no %s in /proc status", line)
	return 0
}

// dirSizeBytes returns the total size of the files below dir.
func dirSizeBytes(t *testing.T, dir string) int64 {
	t.Helper()
	var sum int64
	err := filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			sum += info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sum
}
