//go:build integration

package transcript

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// speaker sends commands whose words are separated by spaces. An error reply fails the test.
type speaker struct {
	t    *testing.T
	conn Conn
}

func speakTo(t *testing.T, network, addr string) speaker {
	conn, err := dial(network, addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return speaker{t, conn}
}

func (s speaker) do(command string, more ...string) Reply {
	s.t.Helper()
	r, err := Do(s.conn, append(strings.Fields(command), more...)...)
	require.NoError(s.t, err)
	require.NotEqual(s.t, byte('-'), r.Type, "%.80s: %s", command, r.Text)
	return r
}

func (s speaker) all(lines string) {
	s.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		s.do(line)
	}
}

// fillEveryType writes what every dialect holds. Its keys begin with prefix.
func (s speaker) fillEveryType(prefix string) {
	s.all(strings.ReplaceAll(`
		SELECT 0
		SET @string text PXAT 4102444800123
		SET @number -12
		SET @gone soon PXAT 1
		PFADD @hll a b c
		GEOADD @geo 13.36 38.11 Palermo
		RPUSH @list a 1 a
		SADD @integers 1 2 3
		ZADD @sorted -inf low 1.5 mid inf high
		HSET @hash f v 1 2
		PEXPIREAT @hash 4102444800456
		XGROUP CREATE @empty g $ MKSTREAM
		SELECT 20
		XADD @stream 1-1 a 1
		XADD @stream 2-1 a 2 b 3
		XADD @stream 3-1 a 3
		XADD @stream 4-1 a 4
		XGROUP CREATE @stream g 0
		XGROUP CREATE @stream other 3-1
		XGROUP CREATECONSUMER @stream g idle
		XREADGROUP GROUP g ann COUNT 3 STREAMS @stream >
		XCLAIM @stream g bob 0 2-1 RETRYCOUNT 7
		XDEL @stream 1-1
		SELECT 3`, "@", prefix))
	s.do("SET", prefix+"\x00\r\n\xff", "")
	s.do("SET", prefix+"large", strings.Repeat("\x00large", 20_000))
	var many []string
	s.do("MULTI") // one sync for all
	for i := range 600 {
		many = append(many, fmt.Sprint(i), fmt.Sprint("name", i))
		s.do("XADD", prefix+"XADD", fmt.Sprint(i+1, "-0"), "n", fmt.Sprint(i))
		s.do("SET", fmt.Sprint(prefix, "key", i%300), "x")
	}
	s.do("EXEC")
	for _, verb := range []string{"RPUSH", "SADD", "ZADD", "HSET"} {
		s.do(verb+" "+prefix+verb, many...)
	}
}

// contents describes all keys in a way that is the same for all servers.
func (s speaker) contents() map[string]string {
	all := map[string]string{}
	for _, db := range []string{"0", "3", "20"} {
		s.do("SELECT", db)
		for _, k := range s.do("KEYS *").Items {
			key := string(k.Text)
			typ := string(s.do("TYPE", key).Text)
			all[db+" "+key] = fmt.Sprint(typ, s.do("PEXPIRETIME", key).Int, s.value(key, typ))
		}
	}
	return all
}

func (s speaker) value(key, typ string) (parts []string) {
	switch typ {
	case "string":
		return []string{string(s.do("GET", key).Text)}
	case "list":
		return []string{s.do("LRANGE", key, "0", "-1").String()}
	case "zset":
		return []string{s.do("ZRANGE", key, "0", "-1", "WITHSCORES").String()}
	case "set":
		return []string{s.do("SORT", key, "ALPHA").String()}
	case "hash":
		for pair := range slices.Chunk(s.do("HGETALL", key).Items, 2) {
			parts = append(parts, pair[0].String()+pair[1].String())
		}
		return slices.Sorted(slices.Values(parts))
	}
	parts = []string{s.do("XRANGE", key, "-", "+").String()}
	for pair := range slices.Chunk(s.do("XINFO STREAM", key).Items, 2) {
		if slices.Contains([]string{"last-generated-id", "max-deleted-entry-id", "entries-added"}, string(pair[0].Text)) {
			parts = append(parts, pair[1].String())
		}
	}
	for _, g := range s.do("XINFO GROUPS", key).Items {
		parts = append(parts, fmt.Sprint(g.Items[:10])) // up to entries-read. Servers compute the lag differently
		for _, p := range s.do("XPENDING", key, string(g.Items[1].Text), "-", "+", "100").Items {
			parts = append(parts, fmt.Sprint(p.Items[0], p.Items[1], p.Items[3]))
		}
	}
	return parts
}

// exportCase is a running Hapax, and the server that gets its data.
type exportCase struct {
	speaker
	version string // one of oraclePrograms
}

func newExportCase(t *testing.T, version string) exportCase {
	t.Parallel()
	return exportCase{speakTo(t, "tcp", testserver.Start(t, "--databases", "32").Addr), version}
}

// export returns the other server, which has loaded the file.
func (c exportCase) export(source string, flags ...string) (to speaker, printed string) {
	hapax, err := testserver.Program()
	require.NoError(c.t, err)
	dir := c.t.TempDir()
	out, err := exec.Command(hapax, append([]string{"export", source, filepath.Join(dir, "dump.rdb")}, flags...)...).CombinedOutput()
	require.NoError(c.t, err, "%s", out)
	o := startOracle(c.t, c.version, "--dir", dir, "--databases", "32", "--sanitize-dump-payload", "yes")
	return speakTo(c.t, "unix", o.socket), string(out)
}

func (c exportCase) dir() string { return string(c.do("CONFIG GET dir").Items[1].Text) }

var exportTargets = []struct{ program, version, dialect string }{
	{"redis-server", "7.0", ""}, {"redis-server", "7.4", "redis-7.4"}, {"redis-server", "8.8", "redis-8.8"},
	{"valkey-server", "9.1", ""}, {"valkey-server", "9.1", "valkey-9.1"},
}

// Every type arrives from the snapshot and from the log after it, and comes back by restore.
func TestExport(t *testing.T) {
	for _, test := range exportTargets {
		t.Run(test.program+" "+test.dialect, func(t *testing.T) {
			c := newExportCase(t, test.version)
			c.fillEveryType("early:")
			c.do("FUNCTION LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
			c.all("SELECT 0\nONCE mail 600000\nLIMIT rate 1 600000")
			want := c.contents()
			c.all("SELECT 0\nIDEM order BEGIN digest owner 600000\nIDEM order COMPLETE digest owner " + strings.Repeat("r", 2000) + "\nSAVE")
			snapshots, err := filepath.Glob(filepath.Join(c.dir(), "snapshot", "*.hsnap"))
			require.NoError(t, err)
			to, _ := c.export(snapshots[0], "--for", test.dialect)
			require.Equal(t, want, to.contents())

			c.all("DEL early:number\nRPUSH early:list later")
			c.fillEveryType("late:")
			c.all("SELECT 0\nDEDUP message CLAIM 600000")
			to, printed := c.export(c.dir(), "--for", test.dialect)
			c.all("CONFIG SET idem-protect no\nDEL order message")
			want = c.contents()
			require.Equal(t, want, to.contents())
			for _, text := range []string{fmt.Sprintf("Keys: %d, libraries of functions: 1", len(want)), "DEDUP left out: 2.", "--databases 21", "a server uses"} {
				require.Contains(t, printed, text)
			}
			require.EqualValues(t, 7, to.do("FCALL seven 0").Int)
			to.all("SELECT 0\nSAVE")
			require.True(t, to.do("SET mail 1 NX").Null)

			back := filepath.Join(t.TempDir(), "back")
			hapax, err := testserver.Program()
			require.NoError(t, err)
			out, err := exec.Command(hapax, "restore", filepath.Join(exportCase{speaker: to}.dir(), "dump.rdb"), "--dir", back).CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Equal(t, want, speakTo(t, "tcp", testserver.Start(t, "--databases", "32", "--dir", back).Addr).contents())
		})
	}
}

// What only newer formats hold is kept, or is reported and changed as the manual says.
func TestExportOfNewerFeatures(t *testing.T) {
	for _, test := range []struct {
		program, version, dialect string
		losses                    int
	}{
		{"redis-server", "7.0", "", 4}, {"redis-server", "7.4", "redis-7.4", 3}, {"redis-server", "8.8", "redis-8.8", 0},
		{"valkey-server", "9.1", "valkey-9.1", 2},
	} {
		t.Run(test.program+" "+test.dialect, func(t *testing.T) {
			c := newExportCase(t, test.version)
			c.all(`HSET hash a 1 b 2 c 3
				HPEXPIREAT hash 4102444800123 FIELDS 1 a
				HPEXPIREAT hash 4102444800999 FIELDS 1 c
				XADD released 1-1 a 1
				XADD released 2-1 a 2
				XGROUP CREATE released g 0
				XREADGROUP GROUP g ann STREAMS released >
				XNACK released g FAIL IDS 1 2-1
				XADD odd 1-1 a ` + strings.Repeat("x", 16378))
			const send = "XADD messages IDMP shop order-42 * cents 500"
			id := c.do(send)
			to, printed := c.export(c.dir(), "--for", test.dialect, "--allow-loss")
			require.Equal(t, test.losses, strings.Count(printed, "loss: "), printed)
			require.Equal(t, c.value("hash", "hash"), to.value("hash", "hash"))
			require.Equal(t, c.do("XRANGE messages - +"), to.do("XRANGE messages - +"))
			if ask := "HPEXPIRETIME hash FIELDS 3 a b c"; test.dialect != "" {
				require.Equal(t, c.do(ask), to.do(ask))
			}
			if ask := "XREVRANGE odd + -"; older(test.version, "8.8") {
				require.Zero(t, to.do("EXISTS odd").Int)
			} else {
				require.Equal(t, c.do(ask), to.do(ask))
			}
			if test.losses == 0 {
				require.Equal(t, id, to.do(send))
				require.Equal(t, c.value("released", "stream"), to.value("released", "stream"))
			}
			claimed := to.do("XAUTOCLAIM released g bob 3600000 0 JUSTID").Items[1].Items
			require.Len(t, claimed, 1)
			require.Equal(t, "2-1", string(claimed[0].Text))
		})
	}
}

// The other server starts. A function fails there only if export has reported its library, and with --for
// export reports no other library.
func TestExportOfLibraries(t *testing.T) {
	libraries := map[string]struct{ first, body string }{
		"plain":     {"local os, note = {}, 'server.call ONCE'", "return redis.call('ZRANGE', 'z', 0, 1, 'BYSCORE', 'LIMIT', 0, 1)"},
		"server":    {"server.register_function('more', function() end)", "return server.call('ECHO', 'server.call')"},
		"alias":     {"", "local redis = server return redis.call('PING')"},
		"hidden":    {"local level = (function(redis) return server.LOG_DEBUG end)()", "return level"},
		"indirect":  {"", "return _G['server'].call('PING')"},
		"compiled":  {"", "return loadstring('return server.call(\"PING\")')()"},
		"clock":     {"", "return os.clock() > 0"},
		"logs":      {"redis.log(redis.LOG_DEBUG, 'loading')", "return 1"},
		"zero":      {"-- \x00", "return 1"},
		"deep":      {"local function f(n) return n == 0 and 0 or 1 + f(n - 1) end f(17000)", "return 1"},
		"once":      {"", "return redis.call('once', 'mail', 1000)"},
		"wrapped":   {"local function run(...) return redis.call(...) end", "return run('LIMIT', 'rate', 1, 1000)[1]"},
		"option":    {"", "return redis.call('SET', 'k', 'v', 'IFNE', 'w')"},
		"appended":  {"local words = {'SET', 'j', 'v'} words[4], words[5] = 'IFEQ', 'w'", "return redis.call(unpack(words))"},
		"blocks":    {"", "return redis.call('BLPOP', 'list', 1)"},
		"expires":   {"", "return redis.call('HTTL', 'h', 'FIELDS', 1, 'f')"},
		"takes":     {"", "return redis.call('HGETDEL', 'h', 'FIELDS', 1, 'f')"},
		"of_valkey": {"", "return redis.call('DELIFEQ', 'i', 'v')"},
		"of_redis":  {"", "return redis.call('DELEX', 'i')"},
	}
	for _, test := range exportTargets {
		t.Run(test.program+" "+test.dialect, func(t *testing.T) {
			c := newExportCase(t, test.version)
			for name, l := range libraries {
				c.do("FUNCTION LOAD", fmt.Sprintf("#!lua name=%s\n%s\nredis.register_function('%[1]s', function() %[3]s end)", name, l.first, l.body))
			}
			to, printed := c.export(c.dir(), "--for", test.dialect, "--allow-loss")
			for name := range libraries {
				want := c.do("FCALL", name, "0")
				got, err := Do(to.conn, "FCALL", name, "0")
				require.NoError(t, err)
				switch reported := strings.Contains(printed, "loss: library "+name+" "); {
				case !reported:
					require.Equal(t, want, got, name)
				case test.dialect != "" || slices.Contains([]string{"plain", "server", "alias"}, name):
					require.Equal(t, byte('-'), got.Type, "%s is no loss:\n%s", name, printed)
				}
			}
		})
	}
}

func TestExportOfMessageIDsThatRedisForgets(t *testing.T) {
	c := newExportCase(t, "8.8")
	c.do("EVAL", "for i = 0, 10000 do redis.call('XADD', 'many', 'IDMP', 'shop', i, '*', 'a', 1) end", "0")
	c.all("XADD auto IDMPAUTO shop * a 1\nXADD kept IDMP shop 0123456789abcdef * a 1")
	to, printed := c.export(c.dir(), "--for", "redis-8.8", "--allow-loss")
	require.Regexp(t, `more than 10000 message ids.* Keys: 1, such as "many"`, printed)
	require.Regexp(t, `IDMPAUTO.* Keys: 1, such as "auto"`, printed)
	to.all("XADD many IDMP shop new * a 1\nXADD many IDMP shop 0 * a 1\nXADD auto IDMPAUTO shop * a 1")
	require.EqualValues(t, 10003, to.do("XLEN many").Int)
	require.EqualValues(t, 2, to.do("XLEN auto").Int)
}
