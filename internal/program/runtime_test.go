package program

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/server/health"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// CONFIG SET changes the running server.
func TestConfigSetTakesEffect(t *testing.T) {
	r := serve(t, nil)
	c := r.dial()
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "requirepass", "secret", "loglevel", "debug", "hz", "100000"))
	require.Equal(t, "requirepass secret", c.do("CONFIG", "GET", "requirepass"))
	require.Equal(t, "hz 500", c.do("CONFIG", "GET", "hz"))
	other := r.dial()
	require.Equal(t, "-NOAUTH Authentication required.", other.do("PING"))
	require.Equal(t, "+OK", other.do("AUTH", "secret"))

	require.Equal(t, "-ERR CONFIG SET failed (possibly related to argument 'hz') - argument couldn't be parsed into an integer",
		c.do("CONFIG", "SET", "requirepass", "", "hz", "x"))
	require.Equal(t, "requirepass secret", c.do("CONFIG", "GET", "requirepass"), "all or none")
	require.Regexp(t, `^-ERR CONFIG SET failed \(possibly related to argument 'maxclients'\) - The operating system is not able to handle the specified number of clients, try with \d+$`,
		c.do("CONFIG", "SET", "maxclients", "4294967295"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "clock-follow-wall", "yes"))
	require.Equal(t, "clock-follow-wall no", c.do("CONFIG", "GET", "clock-follow-wall"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "hll-sparse-max-bytes", "0"))
	require.Equal(t, ":1", c.do("PFADD", "dense", "a"))
	require.Equal(t, ":12304", c.do("STRLEN", "dense"))
	require.Equal(t, "-ERR The server is running without a config file", c.do("CONFIG", "REWRITE"))
}

// The settings of encodings work from the next command on.
func TestEncodingSettings(t *testing.T) {
	c := serve(t, nil).dial()
	capped := func(value string) string {
		c.do("DEL", "s")
		for range 99 {
			c.do("XADD", "s", "MAXLEN", "~", "5", "*", "f", value)
			c.line() // the id
		}
		return c.do("XLEN", "s")
	}
	large := strings.Repeat("v", 5000)
	require.Equal(t, ":5", capped(large))
	require.Equal(t, ":99", capped("v"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "stream-node-max-entries", "10", "stream-node-max-bytes", "0"))
	require.Equal(t, ":9", capped(large))

	require.Equal(t, ":2", c.do("SADD", "numbers", "2", "1"))
	require.Equal(t, "1 2", c.do("SMEMBERS", "numbers"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "set-max-intset-entries", "1"))
	c.do("OBJECT", "ENCODING", "numbers")
	require.Equal(t, "listpack", c.line())
}

// idem-protect and idem-evict work from the next command on.
func TestRecordSettings(t *testing.T) {
	r := serve(t, nil)
	c := r.dial()
	refused := "-" + command.ErrProtected.Error()
	require.Equal(t, "acquired", c.do("IDEM", "payment", "BEGIN", "f", "o", "600000"))
	require.Equal(t, "-"+command.ErrFlushProtected.Error(), c.do("FLUSHDB"), "by default")
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "idem-protect", "yes"))
	require.Equal(t, refused, c.do("DEL", "payment"))
	require.Equal(t, "-"+command.ErrFlushProtected.Error(), c.do("FLUSHALL"))
	require.Equal(t, "+OK", c.do("ACL", "SETUSER", "cleaner", "on", "nopass", "~*", "+del", "skip-idem-protect"))
	cleaner := r.dial()
	require.Equal(t, "+OK", cleaner.do("AUTH", "cleaner", ""))
	require.Equal(t, ":1", cleaner.do("DEL", "payment"))
	require.Equal(t, "acquired", c.do("IDEM", "payment", "BEGIN", "f", "o", "600000"))
	require.Equal(t, "pending", c.do("IDEM", "payment", "BEGIN", "f", "o", "600000"))

	require.Equal(t, "+OK", c.do("CONFIG", "SET", "maxmemory", "1", "maxmemory-policy", "allkeys-lru"))
	require.Equal(t, "-OOM command not allowed when used memory > 'maxmemory'.", c.do("SET", "k", "v"))
	require.Equal(t, ":1", c.do("EXISTS", "payment"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "idem-evict", "yes"))
	require.Eventually(t, func() bool { return c.do("EXISTS", "payment") == ":0" }, time.Minute, 10*time.Millisecond)
}

func TestConfigRewrite(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "real.conf")
	require.NoError(t, os.WriteFile(file, []byte("# mine\ntimeout 500\nappendonly no\nallow-write-loss yes\n"), 0o640))
	link := filepath.Join(dir, "link.conf")
	require.NoError(t, os.Symlink("real.conf", link))
	r := serve(t, nil, link)
	c := r.dial()
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "timeout", "700"))
	require.Equal(t, "+OK", c.do("CONFIG", "REWRITE"))

	content, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(string(content), "# mine\ntimeout 700\nappendonly no\n"), string(content))
	info, err := os.Lstat(file)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o640), info.Mode())
	info, err = os.Lstat(link)
	require.NoError(t, err)
	require.NotZero(t, info.Mode()&fs.ModeSymlink, "the link is still one")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 2, "nothing is left behind")
}

// If CONFIG REWRITE fails, it says why and does not change the file.
func TestConfigRewriteFails(t *testing.T) {
	file := filepath.Join(t.TempDir(), "gone", "a.conf")
	require.NoError(t, os.Mkdir(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte("timeout 500\n"), 0o600))
	r := serve(t, nil, file)
	require.NoError(t, os.RemoveAll(filepath.Dir(file)))
	require.Regexp(t, `^-ERR Rewriting config file: .*no such file or directory$`, r.dial().do("CONFIG", "REWRITE"))
	require.Contains(t, r.stdout.String(), "CONFIG REWRITE failed")
}

func TestRenamedCommands(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	require.NoError(t, os.WriteFile(file, []byte("rename-command FLUSHALL \"\"\nrename-command CONFIG settings\n"), 0o600))
	r := serve(t, nil, file)
	c := r.dial()
	require.Regexp(t, `^-ERR unknown command 'FLUSHALL'`, c.do("FLUSHALL"))
	require.Regexp(t, `^-ERR unknown command 'CONFIG'`, c.do("CONFIG", "GET", "port"))
	require.Equal(t, "timeout 0", c.do("SETTINGS", "GET", "timeout"))
}

func TestHealthCheck(t *testing.T) {
	env := []string{"HAPAX_REQUIREPASS=secret"}
	r := serve(t, env)
	_, port, _ := strings.Cut(r.addr, ":")
	code, stdout, stderr := run(t, env, "--healthcheck", "--port", port)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "PONG")
	code, _, _ = run(t, append(env, "HAPAX_BIND=* -::*", "HAPAX_PORT="+port), "--healthcheck")
	require.Zero(t, code, "every address includes the loopback one")

	code, _, stderr = run(t, []string{"HAPAX_REQUIREPASS=wrong"}, "--healthcheck", "--port", port)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "WRONGPASS")
	code, _, stderr = run(t, nil, "--healthcheck", "--port", port)
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "NOAUTH")
	code, _, stderr = run(t, nil, "--healthcheck", "--port", testserver.FreePort(t))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "connection refused")
}

// In a container, the health check uses the arguments of the server.
func TestArgumentsOfTheContainersServer(t *testing.T) {
	for _, c := range []struct {
		argv string
		want []string
	}{
		{"/hapax-server", []string{}},
		{"/hapax-server /redis.conf --port 7000", []string{"/redis.conf", "--port", "7000"}},
		{"/hapax-server redis-server /redis.conf", []string{"/redis.conf"}},
		{"/hapax-server valkey-server /valkey.conf", []string{"/valkey.conf"}},
		{"/sbin/docker-init -- /hapax-server /redis.conf", []string{"/redis.conf"}},
		{"/hapax-server - --port 7000", nil},
		{"/sbin/init splash", nil},
		{"/usr/local/bin/hapax server --port 7000", []string{"--port", "7000"}},
		{"hapax gateway --service server --listen :80", nil},
	} {
		require.Equal(t, c.want, serverArgs(strings.Fields(c.argv), "hapax-server"), c.argv)
	}
}

// The log suggests an example command only for an empty store, because it would add a
// record to real data. It also needs IDEM and the default user.
func TestNoCommandToPasteIntoRealData(t *testing.T) {
	dir := t.TempDir()
	first := serve(t, nil, "--dir", dir, "--save", "3600 1")
	first.await("Try: ")
	require.Equal(t, "+OK", first.dial().do("SET", "k", "v"))
	require.Zero(t, first.stop())
	for _, args := range [][]string{{"--dir", dir}, {"--rename-command", "IDEM", ""}, {"--user", "default off"}} {
		r := serve(t, nil, args...)
		require.Zero(t, r.stop())
		require.NotContains(t, r.stdout.String(), "Try: ", "%q", args)
	}
}

// CONFIG SET logs the same warnings as a start, once.
func TestConfigSetWarns(t *testing.T) {
	r := serve(t, nil, "--save", "3600 1")
	c := r.dial()
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "save", ""))
	r.await("Warning: Nothing is saved")
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "maxmemory", "50mb", "maxmemory-policy", "allkeys-lru"))
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "idem-evict", "yes"))
	r.await("Warning: idem-evict yes: an evicted IDEM record is forgotten")
	require.Equal(t, "+OK", c.do("CONFIG", "SET", "maxmemory", "60mb"))
	require.Zero(t, r.stop())
	require.Equal(t, 1, strings.Count(r.stdout.String(), "Nothing is saved"))
	require.Equal(t, 1, strings.Count(r.stdout.String(), "an evicted IDEM record"))
}

// If a warning advises to set a directive, CONFIG SET accepts it while the server runs.
func TestAdviceCanBeFollowed(t *testing.T) {
	cfg := config.Default().With("protected-mode", "no").With("maxmemory", "1gb").With("maxmemory-policy", "allkeys-lru").With("idem-evict", "yes").With("appendonly", "no")
	advised := 0
	for _, cfg := range []*config.Config{cfg, cfg.With("save", "3600 1"), cfg.With("save", "")} {
		for _, set := range regexp.MustCompile(`Set (\S+) ?(\S*)`).FindAllStringSubmatch(strings.Join(advice(cfg), "\n"), -1) {
			_, err := cfg.Set([][2]string{{set[1], set[2]}})
			require.NoError(t, err, "%q", set)
			advised++
		}
	}
	require.Equal(t, 6, advised)
}

// Without a password for the user default, rights of other users protect nothing.
func TestAdviceAboutAnOpenServer(t *testing.T) {
	open := config.Default().With("protected-mode", "no")
	for name, warned := range map[string]bool{"payments": true, "default": false} {
		open.Users = []config.User{{Name: name}}
		require.Equal(t, warned, len(advice(open)) == 1, name)
	}
}

// The log of a first start ends with a command to paste.
func TestCommandToPaste(t *testing.T) {
	r := serve(t, nil)
	_, port, _ := strings.Cut(r.addr, ":")
	const idem = "IDEM order:42 BEGIN request-digest attempt-token 60000"
	r.await("Try: redis-cli -p " + port + " " + idem + "\n")
	require.Equal(t, "acquired", r.dial().do(strings.Fields(idem)...))

	p := &process{dir: "/run"}
	for _, c := range []struct {
		want  string
		pairs [][2]string
	}{
		{"redis-cli -p 6379", nil},
		{"redis-cli -p 7000 --askpass", [][2]string{{"port", "7000"}, {"requirepass", "secret"}}},
		{"redis-cli -p 6379", [][2]string{{"bind", "* -::*"}}},
		{"redis-cli -h 10.0.0.1 -p 6379", [][2]string{{"bind", "10.0.0.1"}}},
		{"redis-cli -h ::1 -p 6379", [][2]string{{"bind", "::1"}}},
		{
			"redis-cli -p 6380 --tls --cacert /run/ca.crt --cert /run/server.crt --key /run/server.key",
			[][2]string{{"port", "0"}, {"tls-port", "6380"}, {"tls-ca-cert-file", "ca.crt"}, {"tls-cert-file", "server.crt"}, {"tls-key-file", "server.key"}},
		},
		{
			"redis-cli -p 6380 --tls --cacertdir /run/ca --cert /run/client.crt --key /run/client.key",
			[][2]string{{"port", "0"}, {"tls-port", "6380"}, {"tls-ca-cert-dir", "ca"}, {"tls-client-cert-file", "client.crt"}, {"tls-client-key-file", "client.key"}},
		},
		{"redis-cli -p 6380 --tls", [][2]string{{"port", "0"}, {"tls-port", "6380"}, {"tls-auth-clients", "no"}}},
		{"redis-cli -s /run/hapax.sock", [][2]string{{"port", "0"}, {"unixsocket", "hapax.sock"}}},
	} {
		cfg := config.Default()
		for _, pair := range c.pairs {
			cfg = cfg.With(pair[0], pair[1])
		}
		require.Equal(t, c.want, health.RedisCLI(cfg, p.optionalPath))
	}
}

func TestHealthCheckOverUnixSocket(t *testing.T) {
	socket := filepath.Join(testserver.SocketDir(t), "s")
	serve(t, nil, "--unixsocket", socket)
	code, stdout, stderr := run(t, nil, "--healthcheck", "--port", "0", "--unixsocket", socket)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "PONG")
}

// Every word that a directive accepts has a meaning in the code.
func TestWordsAreMapped(t *testing.T) {
	maps := map[string]func(word string) bool{
		"appendfsync":      func(w string) bool { return slices.Contains(journal.Policies[:], w) },
		"maxmemory-policy": func(w string) bool { return slices.Contains(shard.EvictionPolicies[:], w) },
		"io-backend":       func(w string) bool { _, ok := backends[w]; return ok },
		"loglevel":         func(w string) bool { _, ok := levels[w]; return ok },
	}
	found := 0
	for _, s := range config.Describe() {
		for _, row := range s.Rows {
			known := maps[row.Name]
			if known == nil {
				continue
			}
			found++
			for word := range strings.SplitSeq(row.Values, ", ") {
				require.True(t, known(word), "%s %s", row.Name, word)
			}
		}
	}
	require.Equal(t, len(maps), found)
}

// With every configuration, the longest key and value fit in one log record. A record that
// is too long would end the log, and with it the server.
func TestLongestArgumentsFitInTheLog(t *testing.T) {
	t.Parallel()
	f := func(configured string, want int64) {
		t.Helper()
		longest := tunables(config.Default().With("proto-max-bulk-len", configured)).MaxBulkBytes
		require.Equal(t, want, longest)
		require.Less(t, 2*longest+1000, int64(wal.MaxRecordBytes))
	}
	f("536870912", 512<<20)
	f("8589934592", maxBulkBytes)
	f("9223372036854775807", maxBulkBytes)
}

// If the system does not allow enough open files, maxclients is lowered with a warning.
func TestLowFileLimit(t *testing.T) {
	out := newOutput()
	log := newLogger(out, "", loglevel.Notice)
	cfg, err := limitClients(config.Default().With("maxclients", "4294967295"), log)
	require.NoError(t, err)
	granted := cfg.Int("maxclients")
	require.Less(t, granted, int64(4294967295))
	require.Positive(t, granted)
	require.Contains(t, out.String(), "maxclients has been reduced to "+cfg.Text("maxclients"))

	same, err := limitClients(config.Default().With("maxclients", "10"), log)
	require.NoError(t, err)
	require.EqualValues(t, 10, same.Int("maxclients"))
}

func TestFreeingFilesSlowlyTakesTheFilesOfNoClientByDefault(t *testing.T) {
	unset := config.Default()
	off := unset.With("free-files-slowly", "no")
	on, err := config.Load(config.Input{Args: []string{"--free-files-slowly", "yes"}, Dir: "/"})
	require.NoError(t, err)
	require.Equal(t, clientsWithin(off, 4096), clientsWithin(unset, 4096))
	require.Equal(t, clientsWithin(off, 4096)-512, clientsWithin(on, 4096))
	freeing := func(cfg *config.Config, limit int64) int64 {
		return freeingFiles(cfg.With("maxclients", strconv.FormatInt(min(clientsWithin(cfg, limit), 10_000), 10)), limit)
	}
	require.EqualValues(t, 0, freeing(unset, 4096))
	require.EqualValues(t, 512, freeing(on, 4096))
	require.EqualValues(t, 12, freeing(unset, 10_300))
	require.EqualValues(t, 1024, freeing(unset, 65_536))
	require.EqualValues(t, 0, freeing(off, 65_536))
}

func TestEachFurtherLoopTakesTheFilesOfFourClients(t *testing.T) {
	clients := func(backend, loops string) int64 {
		granted, _, _ := grantClients(config.Default().With("maxclients", "4294967295").With("io-backend", backend).With("io-loops", loops))
		return granted
	}
	require.Equal(t, clients("goroutine", "1"), clients("auto", "1"))
	require.Equal(t, clients("goroutine", "1"), clients("goroutine", "16"))
	if runtime.GOOS == "linux" {
		require.Equal(t, clients("auto", "1")-60, clients("auto", "16"))
	}
}

func TestLogger(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	out := newOutput()
	log := newLogger(out, path, loglevel.Notice)
	log.printf(loglevel.Verbose, "not this")
	log.notice("first %d", 1)
	require.NoError(t, os.Rename(path, path+".1"))
	log.setLevel(loglevel.Debug)
	log.printf(loglevel.Debug, "second")

	rotated, err := os.ReadFile(path + ".1")
	require.NoError(t, err)
	require.Regexp(t, `^\d+:M .* \* first 1\n$`, string(rotated))
	current, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Regexp(t, `^\d+:M .* \. second\n$`, string(current))
	require.Empty(t, out.String())

	lost := newLogger(out, filepath.Join(path, "not", "possible"), loglevel.Notice)
	lost.warning("kept")
	require.Regexp(t, ` # kept\n$`, out.String())
}

// A file that cannot be replaced does not change.
func TestRewriteFileKeepsTheOld(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.conf")
	require.NoError(t, os.WriteFile(path, []byte("old"), 0o600))
	temp, err := os.CreateTemp(dir, "x")
	require.NoError(t, err)
	require.NoError(t, temp.Close())
	require.Error(t, replaceBy(temp, []byte("new"), 0o600, path), "writing to a closed file")
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "old", string(content))

	require.Error(t, rewriteFile(filepath.Join(dir, "none", "a.conf"), func([]byte) ([]byte, error) { return nil, nil }))
}
