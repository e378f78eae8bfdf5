package program

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func (r *running) port() string {
	_, port, _ := net.SplitHostPort(r.addr)
	return port
}

// runCLI returns the exit code, standard output and standard error in one text.
func runCLI(t *testing.T, port, args, input string) string {
	r := begin(t, nil, input, append([]string{"cli", "-p", port}, strings.Fields(args)...)...)
	return fmt.Sprintf("%d|%s|%s", <-r.exit, r.stdout, r.stderr)
}

// answerOnce accepts one connection, sends a reply for each request, and closes it at the next request. It returns the port.
func answerOnce(t *testing.T, replies ...string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for _, reply := range append(replies, "") {
			_, _ = conn.Read(make([]byte, 1000))
			_, _ = conn.Write([]byte(reply))
		}
	}()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func TestCLIRunsNothingAfterAMistake(t *testing.T) {
	t.Parallel()
	dir, tlsPort := t.TempDir(), testserver.FreePort(t)
	issue(t, dir, "server")
	server := serve(t, nil, "--tls-port", tlsPort, "--tls-cert-file", dir+"/server.crt", "--tls-key-file", dir+"/server.key", "--tls-auth-clients", "no")
	secure := "--tls -p " + tlsPort
	for args, want := range map[string]string{
		"-n 99": "SELECT failed", "--user shop -a hidden": "AUTH failed: WRONGPASS", "--scan": "has no flag --scan", "-p 0": "from 1 to 65535",
		"-u redis://:hidden/x@" + server.addr: "write / as %2F", "--askpass": "no input",
		secure: "Name the CA with --cacert", secure + " --cacertdir " + t.TempDir(): "has no certificate",
	} {
		said := runCLI(t, server.port(), args+" set a 1", "")
		require.Regexp(t, `(?s)^1\|\|.*`+want, said)
		require.NotContains(t, said, "hidden")
	}
	require.Equal(t, "0|0\n|", runCLI(t, tlsPort, "--tls --cacertdir "+dir+" exists a", ""))
	require.Contains(t, runCLI(t, server.port(), "-a needless ping", ""), "0|PONG\n|")
	require.Equal(t, "0||", runCLI(t, server.port(), "shutdown", ""))
}

func TestCLIEndsWithItsConnection(t *testing.T) {
	t.Parallel()
	require.Equal(t, "1|OK\n|Error: Server closed the connection\n", runCLI(t, answerOnce(t, "+OK\r\n"), "", "multi\nincr a\nincr b\n"))
	for _, garbage := range []string{"HTTP/1.1 400 Bad Request\r\n", "\n", "$9223372036854775807\r\n", strings.Repeat("*1\r\n", 10_002)} {
		require.Regexp(t, `^1\|\|.*not in the protocol`, runCLI(t, answerOnce(t, garbage), "ping", ""))
	}
}

func TestCLIFollowsMoved(t *testing.T) {
	t.Parallel()
	moved := "-MOVED 7 " + serve(t, nil, "--requirepass", "secret").addr + "\r\n"
	require.Contains(t, runCLI(t, answerOnce(t, moved), "incr a", ""), "0|MOVED 7")
	require.Contains(t, runCLI(t, answerOnce(t, "+OK\r\n", moved), "-c", "multi\nincr a"), "0|OK\nMOVED 7")
	require.Regexp(t, `^0\|OK\n-> Redirected to slot \[7\] .*\n1\n\|$`, runCLI(t, answerOnce(t, "+OK\r\n", moved), "-c", "auth secret\nincr a"))
}

func TestCLIPrintsMessagesUntilCtrlC(t *testing.T) {
	t.Parallel()
	server := serve(t, nil)
	for _, protocol := range []string{"-2", "-3"} {
		r := begin(t, nil, "unsubscribe a b\necho in-step\nsubscribe news\n", "redis-cli", "-p", server.port(), protocol)
		r.await("b\n0\nin-step\nsubscribe\nnews\n1\n")
		server.dial().do("PUBLISH", "news", "hello")
		r.await("message\nnews\nhello\n")
		r.signals <- os.Interrupt
		require.Equal(t, exitInterrupted, <-r.exit)
	}
}
