package clients

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// cli runs redis-cli with input and returns what it printed.
func cli(t *testing.T, s *harness.Server, input string, args ...string) string {
	t.Helper()
	cmd := exec.Command(testserver.Need(t, "redis-cli"), append([]string{"-p", s.Port}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Env = harness.CleanEnv("LC_ALL=C", "REDISCLI_HISTFILE=/dev/null")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("redis-cli %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// redis-cli runs the example of IDEM, with commands from its standard input and from its
// arguments.
func TestRedisCLI(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	typed := `IDEM order:42 BEGIN request-digest attempt-token 60000
IDEM order:42 BEGIN request-digest attempt-token 60000
IDEM order:42 COMPLETE request-digest attempt-token saved-result
IDEM order:42 BEGIN request-digest another-attempt 60000
TYPE order:42
`
	want := `1) "acquired"
1) "pending"
(integer) 1
1) "completed"
2) "saved-result"
string
`
	if got := cli(t, s, typed, "--no-raw"); got != want {
		t.Errorf("redis-cli printed\n%s\nwant\n%s", got, want)
	}
	if got := cli(t, s, "", "-3", "--no-raw", "IDEM", "order:42", "BEGIN", "other", "attempt", "60000"); got != "1) \"conflict\"\n" {
		t.Errorf("in RESP3: %s", got)
	}
	if got := cli(t, s, "", "--scan", "--pattern", "order:*"); got != "order:42\n" {
		t.Errorf("--scan: %s", got)
	}
}

// redis-cli claims and accepts a message.
func TestRedisCLIDedup(t *testing.T) {
	s := harness.Start(t, t.TempDir())
	claimed := strings.Split(strings.TrimSpace(cli(t, s, "", "DEDUP", "message:7", "CLAIM", "60000")), "\n")
	if len(claimed) != 3 || claimed[0] != "claimed" || len(claimed[1]) != 32 {
		t.Fatalf("claim: %q", claimed)
	}
	typed := "DEDUP message:7 ACCEPT none\nDEDUP message:7 ACCEPT " + claimed[1] + "\nDEDUP message:7 CLAIM 60000\nDEDUP message:9 INFO\n"
	want := "(error) STALE The token does not hold this claim\n(integer) 1\n1) \"duplicate\"\n(nil)\n"
	if got := cli(t, s, typed, "--no-raw"); got != want {
		t.Errorf("redis-cli printed\n%s\nwant\n%s", got, want)
	}
	info := cli(t, s, "", "-3", "--no-raw", "DEDUP", "message:7", "INFO")
	if want := "1# \"state\" => \"accepted\"\n2# \"fence\" => (integer) " + claimed[2] + "\n"; !strings.HasPrefix(info, want) {
		t.Errorf("info in RESP3:\n%s\nwant it to begin with\n%s", info, want)
	}
}

// The bulk mode of redis-cli sends 100,000 commands. It does not close the connection, but
// counts replies until that of its last ECHO.
func TestRedisCLIPipe(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir())
	var load bytes.Buffer
	const n = 100_000
	for i := range n {
		load.Write(harness.Encode("SET", fmt.Sprintf("k:%d", i), "v"))
	}
	out := cli(t, s, load.String(), "--pipe")
	if !strings.Contains(out, fmt.Sprintf("errors: 0, replies: %d", n)) {
		t.Errorf("--pipe: %s", out)
	}
	harness.Dial(t, s).Want("100000", "DBSIZE")
}

// redis-cli sends PING for a second, and prints its shortest, longest and mean time, and how many.
func TestRedisCLILatency(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, t.TempDir())
	if got := cli(t, s, "", "--latency"); len(strings.Fields(got)) != 4 {
		t.Errorf("--latency: %q", got)
	}
}

// redis-cli samples the keys of every type for the largest and the most used ones.
func TestRedisCLISamplesKeys(t *testing.T) {
	s := harness.Start(t, t.TempDir(), "--maxmemory-policy", "allkeys-lfu")
	cli(t, s, "SET text 12345\nHSET hash a 1 b 2 c 3\nSADD set a b c d\nSADD less a\n"+strings.Repeat("HGET hash a\n", 1000))
	for option, want := range map[string][]string{
		"--bigkeys": {"Sampled 4 keys", `Biggest string found '"text"' has 5 bytes`, `Biggest   hash found '"hash"' has 3 fields`, `Biggest    set found '"set"' has 4 members`},
		"--memkeys": {"Sampled 4 keys", `Biggest string found '"text"' has `, `Biggest   hash found '"hash"' has `, `Biggest    set found '"set"' has `},
		"--hotkeys": {"Sampled 4 keys", `keyname: "hash"`},
	} {
		out := cli(t, s, "", option)
		for _, line := range want {
			if !strings.Contains(out, line) {
				t.Errorf("%s: no %q in\n%s", option, line, out)
			}
		}
		if strings.Contains(out, "ERR") {
			t.Errorf("%s: %s", option, out)
		}
	}
}

// redis-benchmark runs to its end without an error, and prints a line for each of its tests.
func TestRedisBenchmark(t *testing.T) {
	t.Parallel()
	bench := testserver.Need(t, "redis-benchmark")
	s := harness.Start(t, t.TempDir())
	const tests = "ping_inline,ping_mbulk,set,get,incr,mset"
	for _, pipeline := range []string{"1", "16"} {
		cmd := exec.Command(bench, "-p", s.Port, "-t", tests, "-P", pipeline, "-n", "2000", "-c", "50", "-r", "1000", "--csv")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("pipeline %s: %v\n%s", pipeline, err, out)
		}
		text := string(out)
		if strings.Contains(text, "ERR") || strings.Contains(text, "Error") {
			t.Errorf("pipeline %s: %s", pipeline, text)
		}
		for _, line := range []string{`"PING_INLINE"`, `"PING_MBULK"`, `"SET"`, `"GET"`, `"INCR"`, `"MSET (10 keys)"`} {
			if !strings.Contains(text, line) {
				t.Errorf("pipeline %s: no result for %s in\n%s", pipeline, line, text)
			}
		}
	}
}

// The commands of docs/moving-from-redis.md copy the keys of a Redis server: first all of them with a
// file, then those that match a pattern.
func TestMovingFromRedis(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), testserver.FreePort(t)
	redis := exec.Command(testserver.Need(t, "redis-server"), "--port", port, "--bind", "127.0.0.1", "--dir", dir, "--save", "")
	if err := redis.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = redis.Process.Kill() // this server has nothing to save
		_ = redis.Wait()
	})
	old := &harness.Server{Port: port, Addr: "127.0.0.1:" + port}
	harness.WaitFor(t, func() bool { pong, err := harness.Ping(old.Addr, ""); return err == nil && pong == "+PONG\r\n" }, "redis-server never answered")
	cli(t, old, `SET greeting "two\r\nlines \x00\xff" PX 999999
SET "user: with spaces" ""
HSET user:hash field value "" "\x00"
PEXPIRE user:hash 999999
SADD set a "\xff"
RPUSH list b a b
ZADD scored 0.1 a -inf b
`)

	page, err := os.ReadFile("../docs/moving-from-redis.md")
	if err != nil {
		t.Fatal(err)
	}
	bin, err := harness.ServerBinary()
	if err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "new")
	blocks := harness.FencedBlocks(string(page), "sh")
	typed := func(block int, here string) {
		t.Helper()
		text := strings.NewReplacer("6379", port, "6380", here, "/var/lib/hapax", data, "hapax server", bin).Replace(blocks[block].Text)
		cmd := exec.Command("sh", "-ec", text)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "ERR") {
			t.Fatalf("%s: %v\n%s", text, err, out)
		}
	}
	typed(0, "")
	s := harness.Start(t, data)
	want := `"two\r\nlines \x00\xff"
""
(integer) -1
"value"
"\x00"
(integer) 2
1) "b"
2) "a"
3) "b"
1) "b"
2) "-inf"
3) "a"
4) "0.1"
(integer) 6
`
	if got := cli(t, s, "GET greeting\nGET \"user: with spaces\"\nPTTL \"user: with spaces\"\nHGET user:hash field\nHGET user:hash \"\"\n"+
		"SCARD set\nLRANGE list 0 -1\nZRANGE scored 0 -1 WITHSCORES\nDBSIZE\n", "--no-raw"); got != want {
		t.Errorf("copied:\n%s\nwant:\n%s", got, want)
	}

	cli(t, old, `FUNCTION LOAD "#!lua name=lib\nredis.register_function('one', function() return 1 end)"`+"\n")
	typed(3, s.Port)
	if got := cli(t, s, "FCALL one 0\n"); got != "1\n" {
		t.Errorf("the copied function returned %q", got)
	}

	empty := harness.Start(t, t.TempDir())
	cli(t, empty, "SET user:hash old\n")
	typed(2, empty.Port)
	want = "\"\"\n(integer) -1\n\"value\"\n\"\\x00\"\n(integer) 2\n"
	if got := cli(t, empty, "GET \"user: with spaces\"\nPTTL \"user: with spaces\"\nHGET user:hash field\nHGET user:hash \"\"\nDBSIZE\n", "--no-raw"); got != want {
		t.Errorf("copied with a pattern:\n%s\nwant:\n%s", got, want)
	}
	for s, key := range map[*harness.Server]string{s: "greeting", empty: "user:hash"} {
		if ttl := cli(t, s, "", "PTTL", key); len(strings.TrimSpace(ttl)) != 6 {
			t.Errorf("PTTL %s: %s", key, ttl)
		}
	}
}
