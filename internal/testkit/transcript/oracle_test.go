//go:build integration

package transcript

import (
	"bufio"
	"cmp"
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

// oraclePrograms are the servers that Hapax is compared with, by version. make test-deps gives the newer ones these names.
var oraclePrograms = map[string]string{"7.0": "redis-server", "7.4": "redis-server-7.4", "8.8": "redis-server-8.8", "9.1": "valkey-server-9.1"}

// redisSince returns the versions of Redis among them that are at least this new.
func redisSince(version string) []string {
	return slices.DeleteFunc([]string{"7.0", "8.8"}, func(v string) bool { return older(v, version) })
}

// startOracle starts one of oraclePrograms.
func startOracle(t *testing.T, version string, options ...string) *oracle {
	t.Helper()
	bin := testserver.Need(t, oraclePrograms[version])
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
	require.True(t, strings.HasPrefix(o.version, version+"."), "%s has version %s, but the tests expect the replies of %s", bin, o.version, version)
	return o
}

// startOracleCluster starts the only node of a cluster. It returns when the node serves all slots.
func startOracleCluster(t *testing.T, version string) *oracle {
	o := startOracle(t, version, "--bind", "127.0.0.1", "--cluster-enabled", "yes", "--cluster-port", testserver.FreePort(t))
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

func (o *oracle) Dial() (Conn, error) { return dial("unix", o.socket) }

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
		versions := redisSince(cmp.Or(s.Needs, "7.0"))
		if slices.Contains(changedInRedis8, strings.TrimPrefix(s.Name, "testdata/")) {
			require.False(t, s.Needs != "" || slices.ContainsFunc(s.Steps, func(st Step) bool { return st.Since != "" }),
				"no oracle would run the steps for newer versions. Take the script off the list, and use @before")
			versions = []string{"7.0"}
		}
		require.NotEmpty(t, versions, "no oracle has version %s", s.Needs)
		for _, version := range versions {
			t.Run(version, func(t *testing.T) { runOnOracle(t, s, version) })
		}
	})
}

func runOnOracle(t *testing.T, s *Script, version string) {
	forEachProto(t, s, func(t *testing.T, proto int) {
		var o *oracle
		if s.Role == "cluster "+leader {
			o = startOracleCluster(t, version)
		} else {
			o = startOracle(t, version)
		}
		r := Runner{Target: o, Proto: proto, Oracle: o.version, RealTime: true}
		require.NoError(t, r.Run(s))
	})
}

// TestValkey runs the forms that Hapax has from Valkey with valkey-server.
func TestValkey(t *testing.T) {
	const path = "testdata/strings/valkey.txt"
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	s, err := Parse(path, string(text))
	require.NoError(t, err)
	runOnOracle(t, s, "9.1")
}
