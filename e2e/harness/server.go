package harness

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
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

// StartTimeout is how long a server may take to reply or to end.
const StartTimeout = 60 * time.Second

// Server is a running server process.
type Server struct {
	T     *testing.T
	Cmd   *exec.Cmd
	Addr  string
	Port  string
	Pass  string // set by a test that gives the server a password
	Log   *LogBuffer
	Done  chan struct{} // closed when the process has ended
	paced pace.Member   // zero on the machine's clock
}

// LogBuffer collects the output of a server. It is safe for concurrent use.
type LogBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Start runs a server with its data in dir, and returns when it replies.
func Start(t *testing.T, dir string, args ...string) *Server {
	t.Helper()
	s := Launch(t, dir, args...)
	s.Ready()
	return s
}

// StartPaced is start for a test that needs an ended lease. A server takes a stall of the machine for an outage,
// and its grace period would start that lease again. On the clock of package pace it notices no stall.
func StartPaced(t *testing.T, dir string, args ...string) *Server {
	t.Helper()
	return StartOn(t, pace.New(t), dir, args...)
}

func StartOn(t *testing.T, clock *pace.Clock, dir string, args ...string) *Server {
	t.Helper()
	port := testserver.FreePort(t)
	s := LaunchOn(t, clock, port, dir, nil, nil, append([]string{"--port", port, "--dir", dir}, args...))
	s.Ready()
	return s
}

// Launch starts a server and does not wait for it.
func Launch(t *testing.T, dir string, args ...string) *Server {
	t.Helper()
	return LaunchArgs(t, dir, nil, nil, args...)
}

// LaunchArgs does the same as launch, with environment variables and with arguments that come
// before all others.
func LaunchArgs(t *testing.T, dir string, env, first []string, args ...string) *Server {
	t.Helper()
	port := testserver.FreePort(t)
	all := append(append([]string{}, first...), "--port", port, "--dir", dir)
	return LaunchAt(t, port, dir, env, nil, append(all, args...))
}

// LaunchAt starts a server that will listen on port. If before is not empty, this program starts it.
func LaunchAt(t *testing.T, port, dir string, env, before, args []string) *Server {
	t.Helper()
	return LaunchOn(t, nil, port, dir, env, before, args)
}

// LaunchOn is LaunchAt on this clock, or on the machine's for nil.
func LaunchOn(t *testing.T, clock *pace.Clock, port, dir string, env, before, args []string) *Server {
	t.Helper()
	build, paced := ServerBinary, clock != nil
	if paced {
		build = pacedBinary
	}
	bin, err := build()
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{
		T: t, Port: port, Addr: net.JoinHostPort("127.0.0.1", port),
		Log: &LogBuffer{}, Done: make(chan struct{}),
	}
	if paced {
		s.paced = clock.Join()
		env = append(env, s.paced.Env())
	}
	all := append(append(append([]string{}, before...), bin), args...)
	s.Cmd = exec.Command(all[0], all[1:]...)
	s.Cmd.Dir = dir
	s.Cmd.Env = CleanEnv(env...)
	s.Cmd.Stdout, s.Cmd.Stderr = s.Log, s.Log
	if err := s.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		s.Cmd.Wait()
		s.paced.Await(false)
		close(s.Done)
	}()
	t.Cleanup(s.Cleanup)
	return s
}

// CleanEnv returns the environment without variables that configure the server.
func CleanEnv(extra ...string) []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "HAPAX_") {
			env = append(env, e)
		}
	}
	return append(env, extra...)
}

func (s *Server) Cleanup() {
	if !s.Ended() && servesAt.MatchString(s.Log.String()) {
		time.Sleep(30 * time.Millisecond) // a gateway writes its log 10 ms late. If it is slower, only a check is lost
	}
	s.Kill()
	WantNoWatchWarning(s.T, s.Log.String())
	if s.T.Failed() {
		s.T.Logf("what the server on %s printed:\n%s", s.Addr, Tail(s.Log.String(), 60))
	}
	if strings.Contains(s.Log.String(), "DATA RACE") {
		s.T.Errorf("the race detector found a race in the server:\n%s", Tail(s.Log.String(), 200))
	}
}

func Tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// Ready waits until the server replies to PING. The test fails if the server ends first.
func (s *Server) Ready() {
	s.T.Helper()
	s.FirstReply("+PONG")
}

// FirstReply waits until the reply to PING begins with one of these texts, and returns it.
func (s *Server) FirstReply(want ...string) string {
	s.T.Helper()
	began := time.Now()
	for {
		reply, err := Ping(s.Addr, s.Pass)
		if err == nil && slices.ContainsFunc(want, func(w string) bool { return strings.HasPrefix(reply, w) }) {
			return reply
		}
		select {
		case <-s.Done:
			s.T.Fatalf("the server ended before it answered %q (exit %d):\n%s", want, s.ExitCode(), Tail(s.Log.String(), 40))
		case <-time.After(time.Millisecond + pollPause(began)):
		}
		if time.Since(began) > StartTimeout {
			s.T.Fatalf("the server never answered %q; last: %q, %v", want, reply, err)
		}
	}
}

func Ping(addr, pass string) (string, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(WireTimeout))
	r := bufio.NewReader(c)
	if pass != "" {
		if _, err := c.Write(Encode("AUTH", pass)); err != nil {
			return "", err
		}
		if line, err := r.ReadString('\n'); err != nil || line != "+OK\r\n" {
			return line, err
		}
	}
	if _, err := c.Write(Encode("PING")); err != nil {
		return "", err
	}
	return r.ReadString('\n')
}

// AwaitLog waits for a text. The log comes through a pipe, so it can be later than a reply.
func (s *Server) AwaitLog(text string) {
	s.T.Helper()
	WaitFor(s.T, func() bool { return strings.Contains(s.Log.String(), text) }, s.Addr+" does not log: "+text)
}

// Kill ends the process at once, as a crash would. It may be called more than once.
func (s *Server) Kill() {
	s.Cmd.Process.Kill()
	<-s.Done
}

// Stop sends a signal for an orderly stop, and returns the exit code.
func (s *Server) Stop(sig syscall.Signal) int {
	s.T.Helper()
	if err := s.Cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.T.Fatal(err)
	}
	return s.Wait()
}

// Wait returns the exit code when the process has ended by itself.
func (s *Server) Wait() int {
	s.T.Helper()
	select {
	case <-s.Done:
	case <-time.After(StartTimeout):
		s.T.Fatalf("the server did not end:\n%s", s.stacks())
	}
	return s.ExitCode()
}

// stacks ends a process that hangs, and returns the stacks of its goroutines.
func (s *Server) stacks() string {
	before := s.Log.String()
	s.T.Logf("what the server on %s printed before it was asked where it hangs:\n%s", s.Addr, Tail(before, 60))
	if err := s.Cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		return err.Error()
	}
	select {
	case <-s.Done:
	case <-time.After(10 * time.Second):
	}
	return s.Log.String()[len(before):]
}

func (s *Server) Ended() bool {
	select {
	case <-s.Done:
		return true
	default:
		return false
	}
}

func (s *Server) ExitCode() int { return s.Cmd.ProcessState.ExitCode() }

// Hapax runs the binary to its end, for example with --version.
func Hapax(t *testing.T, env []string, args ...string) (code int, output string) {
	t.Helper()
	bin, err := ServerBinary()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bin, args...)
	cmd.Dir = t.TempDir()
	cmd.Env = CleanEnv(env...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// StartupCPUSeconds returns the CPU time of the process and of its children that have exited. WaitForWork uses it to
// tell a slow start from a hang. The value is capped, so a process in a busy loop still times out.
func (s *Server) StartupCPUSeconds() int64 {
	const firstTime, times, ticksPerSecond = 11, 4, 100 // see proc_pid_stat(5)
	const mostSeconds = 120
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.Cmd.Process.Pid))
	_, afterName, _ := strings.Cut(string(stat), ") ")
	var sum int64
	for i, field := range strings.Fields(afterName) {
		if firstTime <= i && i < firstTime+times {
			ticks, _ := strconv.ParseInt(field, 10, 64)
			sum += ticks
		}
	}
	return min(sum/ticksPerSecond, mostSeconds)
}

// Memory returns a value from the process status, such as VmRSS or VmHWM (the peak), in bytes.
func (s *Server) Memory(line string) int64 {
	s.T.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Cmd.Process.Pid))
	if err != nil {
		s.T.Skipf("no /proc here to read the server's memory from: %v", err)
	}
	for l := range strings.SplitSeq(string(status), "\n") {
		if rest, ok := strings.CutPrefix(l, line+":"); ok {
			kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			if err != nil {
				s.T.Fatal(err)
			}
			return kb << 10
		}
	}
	s.T.Fatalf("no %s in /proc status", line)
	return 0
}

func (s *Server) Signal(sig syscall.Signal) {
	s.T.Helper()
	if err := s.Cmd.Process.Signal(sig); err != nil {
		s.T.Fatal(err)
	}
}

var snapshotFinished = regexp.MustCompile(`(Snapshot|Checkpoint) \d+ finished in `)

// Snapshots returns how many snapshots this server has finished.
func (s *Server) Snapshots() int64 {
	return int64(len(snapshotFinished.FindAllString(s.Log.String(), -1)))
}
