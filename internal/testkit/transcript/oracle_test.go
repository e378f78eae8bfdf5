package transcript

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// oracle is a redis-server that the test starts, on a Unix socket.
type oracle struct {
	t       *testing.T
	socket  string
	version string
}

// hangGuard limits how long a test waits for a server that has stopped answering, so that
// the test fails with a message instead of hanging.
const hangGuard = time.Minute

// requireOracle is the environment variable that makes a missing redis-server a failure.
const requireOracle = "HAPAX_REQUIRE_ORACLE"

// requireNewer makes it a failure if a comparison needs a newer server than the one on the PATH.
const requireNewer = "HAPAX_REQUIRE_NEWER"

// startOracle starts redis-server. If none is installed, it skips the test.
func startOracle(t *testing.T, options ...string) *oracle {
	t.Helper()
	return startProgram(t, "redis-server", requireOracle, options...)
}

// startProgram starts a server. If it is missing, the test is skipped, or fails if the variable is set.
func startProgram(t *testing.T, program, variable string, options ...string) *oracle {
	t.Helper()
	bin, err := exec.LookPath(program)
	if err != nil {
		if os.Getenv(variable) != "" {
			t.Fatal(program + " is not installed, and " + variable + " is set")
		}
		if variable == requireNewer {
			t.Skip("make newer-redis runs it: it needs " + program)
		}
		t.Skip(program + " is not installed: nothing to compare with")
	}
	// A Unix socket's path must be short, which t.TempDir does not promise.
	dir, err := os.MkdirTemp("", "oracle")
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	o := &oracle{t: t, socket: filepath.Join(dir, "s")}
	cmd := exec.Command(bin, append([]string{"--port", "0", "--unixsocket", o.socket, "--dir", dir,
		"--save", "", "--appendonly", "no", "--daemonize", "no", "--enable-debug-command", "local"}, options...)...)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	o.version = awaitReady(t, bufio.NewScanner(out))
	return o
}

// startOracleCluster starts the only node of a cluster. It returns when the node serves all slots.
func startOracleCluster(t *testing.T) *oracle {
	o := startOracle(t, "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--cluster-port", testserver.FreePort(t))
	c, err := o.Dial()
	require.NoError(t, err)
	defer c.Close()
	_, err = Do(c, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		r, err := Do(c, "GET", "a")
		return err == nil && r.Type != '-'
	}, hangGuard, 10*time.Millisecond)
	return o
}

var versionLine = regexp.MustCompile(`(?:Redis|Valkey) version=([0-9.]+)`)

// awaitReady reads the log until the server is ready. It then keeps reading, so that the
// server never blocks on a full pipe.
func awaitReady(t *testing.T, log *bufio.Scanner) (version string) {
	var seen []string
	for log.Scan() {
		seen = append(seen, log.Text())
		if m := versionLine.FindStringSubmatch(log.Text()); m != nil {
			version = m[1]
		}
		if strings.Contains(strings.ToLower(log.Text()), "ready to accept connections") {
			go func() {
				for log.Scan() {
				}
			}()
			return version
		}
	}
	t.Fatalf("redis-server did not start:\n%s", strings.Join(seen, "\n"))
	return ""
}

// needs skips the test if redis-server is older than this version.
func (o *oracle) needs(version string) {
	if older(o.version, version) {
		require.Empty(o.t, os.Getenv(requireNewer), "%s is set, but this needs version %s, not %s", requireNewer, version, o.version)
		o.t.Skipf("make newer-redis runs it: it needs redis-server %s, and the one on PATH is %s", version, o.version)
	}
}

func (o *oracle) Dial() (Conn, error) { return dial("unix", o.socket) }

func dial(network, addr string) (Conn, error) {
	c, err := net.Dial(network, addr)
	if err != nil {
		return nil, err
	}
	return NewNetConn(guarded{c}), nil
}

// guarded gives each read and write its own hangGuard. On a busy machine, a whole test can take longer.
type guarded struct{ net.Conn }

func (c guarded) Read(b []byte) (int, error) {
	c.SetReadDeadline(time.Now().Add(hangGuard))
	return c.Conn.Read(b)
}

func (c guarded) Write(b []byte) (int, error) {
	c.SetWriteDeadline(time.Now().Add(hangGuard))
	return c.Conn.Write(b)
}

// Advance sleeps, because the clock of a real server cannot be moved.
func (o *oracle) Advance(milli int64) error {
	time.Sleep(time.Duration(milli) * time.Millisecond)
	return nil
}

func (o *oracle) Reopen() error { panic("a script with @reopen is @local") }

// changedInRedis8 are the scripts with replies of Redis 7, which Hapax has and Redis 8 has not.
var changedInRedis8 = []string{
	"cluster/slots.txt", "connection/hello.txt", "connection/ping.txt", "connection/unknown.txt",
	"geo/geoadd.txt", "geo/geosearch.txt", "keys/object.txt", "keys/scan.txt", "lists/sort.txt",
	"pubsub/resp2.txt", "server/monitor.txt", "server/server.txt", "server/slowlog.txt",
}

// TestOracle runs the shared scripts with redis-server. So whatever a script expects of
// Hapax is what Redis does.
func TestOracle(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		if s.Local != "" {
			t.Skip("Hapax only: " + s.Local)
		}
		forEachProto(t, s, func(t *testing.T, proto int) {
			var o *oracle
			if s.Role == "cluster "+leader {
				o = startOracleCluster(t)
			} else {
				o = startOracle(t)
			}
			if s.Needs != "" {
				o.needs(s.Needs)
			}
			if slices.Contains(changedInRedis8, strings.TrimPrefix(s.Name, "testdata/")) && !older(o.version, "8.0") {
				require.False(t, s.Needs != "" || slices.ContainsFunc(s.Steps, func(st Step) bool { return st.Since != "" }),
					"no oracle would run the steps for newer versions. Take the script off the list, and use @before")
				t.Skip("Redis 8 has changed some of these replies")
			}
			r := Runner{Target: o, Proto: proto, Oracle: o.version, RealTime: true}
			require.NoError(t, r.Run(s))
		})
	})
}

// TestValkey runs the forms that Hapax has from Valkey with valkey-server.
func TestValkey(t *testing.T) {
	const path = "testdata/strings/valkey.txt"
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	s, err := Parse(path, string(text))
	require.NoError(t, err)
	forEachProto(t, s, func(t *testing.T, proto int) {
		o := startProgram(t, "valkey-server", requireNewer)
		o.needs("9.1")
		r := Runner{Target: o, Proto: proto, Oracle: o.version, RealTime: true}
		require.NoError(t, r.Run(s))
	})
}
