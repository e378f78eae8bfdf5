package subcommand

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
	"github.com/hapaxkv/hapax/internal/testkit/testlog"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/testkit/transcript"
)

// running is a tool that runs in this process.
type running struct {
	clock          *clock.Manual
	t              *testing.T
	signals        chan os.Signal
	done           chan struct{}
	code           int
	stdout, stderr testlog.Buffer
}

func begin(t *testing.T, stdin string, args ...string) *running {
	r := &running{t: t, clock: clock.NewManual(time.Now().UnixMilli()), signals: make(chan os.Signal, 4), done: make(chan struct{})}
	p := &Process{
		Args: args, Dir: t.TempDir(), Stdin: strings.NewReader(stdin), Stdout: &r.stdout, Stderr: &r.stderr, Signals: r.signals,
		Clocks: r.clock, // it stands still, or a tool prints its progress on a slow machine
	}
	go func() {
		defer close(r.done)
		r.code = Run(p)
	}()
	t.Cleanup(func() {
		select {
		case <-r.done:
			p.background.Wait()
		default: // the test has failed before it stopped the tool
		}
	})
	return r
}

// await returns when the tool has printed text. It fails if the tool ends first.
func (r *running) await(text string) {
	r.t.Helper()
	for !strings.Contains(r.stdout.String(), text) {
		select {
		case <-r.done:
			r.t.Fatalf("ended with %d, while the test waits for %q:\n%s%s", r.code, text, &r.stdout, &r.stderr)
		case <-time.After(time.Millisecond):
		}
	}
}

func (r *running) wait() (code int) {
	<-r.done
	return r.code
}

func (r *running) stop() (code int) {
	r.signals <- syscall.SIGTERM
	return r.wait()
}

func run(t *testing.T, args ...string) (code int, stdout, stderr string) {
	r := begin(t, "", args...)
	return r.wait(), r.stdout.String(), r.stderr.String()
}

func succeeds(t *testing.T, args ...string) string {
	t.Helper()
	code, stdout, stderr := run(t, args...)
	require.Zero(t, code, "%v: %s%s", args, stdout, stderr)
	return stdout
}

type server struct {
	*testserver.Server
	t *testing.T
}

// onDisk starts the real server on a directory. It takes no snapshot by itself.
func onDisk(t *testing.T, dir string, flags ...string) server {
	t.Helper()
	return server{testserver.Start(t, append(flags, "--dir", dir, "--save", "")...), t}
}

type client struct {
	t       *testing.T
	conn    net.Conn
	replies *bufio.Reader
}

func (s server) dial() client {
	conn, err := net.Dial("tcp", s.Addr)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	return client{s.t, conn, bufio.NewReader(conn)}
}

// force is do for a command that idem-protect would refuse.
func (c client) force(args ...string) string {
	c.t.Helper()
	require.Equal(c.t, "+OK", c.do("CONFIG", "SET", "idem-protect", "no"))
	return c.do(args...)
}

// do returns the reply as a transcript writes it, but without brackets and quotes around it.
func (c client) do(args ...string) string {
	c.t.Helper()
	_, err := io.WriteString(c.conn, commandtest.Request(args...))
	require.NoError(c.t, err)
	reply, err := transcript.ReadReply(c.replies)
	require.NoError(c.t, err)
	return strings.Trim(reply.String(), `[]"`)
}

// refusesToStart runs the real server, which must fail, and returns its log.
func refusesToStart(t *testing.T, flags ...string) string {
	t.Helper()
	program, err := testserver.Program()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, flags...)
	log, _ := cmd.CombinedOutput()
	require.Equal(t, exitFailure, cmd.ProcessState.ExitCode(), "%s", log)
	return string(log)
}
