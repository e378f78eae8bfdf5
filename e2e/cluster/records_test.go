package cluster

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/pace"
)

// stuck is a pending operation and a held claim that a test has left open.
type stuck struct {
	t             *testing.T
	clock         *pace.Clock
	before, after time.Time // around their beginning
}

// leaveStuck makes them, and waits until they are old enough to tell their age from 0.
func leaveStuck(t *testing.T, clock *pace.Clock, ask func(args ...string) string) stuck {
	t.Helper()
	s := stuck{t: t, clock: clock, before: clock.Now()}
	ask("IDEM", "payment", "BEGIN", "f", "o", "600000")
	ask("DEDUP", "held", "CLAIM", "1", "HOLD")
	s.after = clock.Now()
	clock.Sleep(2 * time.Second) // ages are off by up to a second
	ask("GET", "payment")
	return s
}

// check compares what a server says about them with the test's own clock.
func (s stuck) check(when string, on *harness.Server) {
	s.t.Helper()
	w := harness.Dial(s.t, on)
	ask := w.Do
	for _, info := range [][]string{{"IDEM", "payment", "INFO"}, {"DEDUP", "held", "INFO"}} {
		least := s.clock.Now().Sub(s.after) - time.Second - 100*time.Millisecond
		reply := ask(info...)
		most := s.clock.Now().Sub(s.before) + time.Second + 100*time.Millisecond
		found := regexp.MustCompile(`"age_ms" (\d+)`).FindStringSubmatch(reply)
		if found == nil {
			s.t.Fatalf("%s: %q: %s", when, info, reply)
		}
		milli, _ := strconv.Atoi(found[1])
		if age := time.Duration(milli) * time.Millisecond; age < least || age > most {
			s.t.Errorf("%s: %q says %s, want %s to %s", when, info, age, least, most)
		}
	}
	if got := ask("IDEM", "SCAN", "0", "STATE", "pending", "OLDER", "1000", "COUNT", "1000"); !strings.Contains(got, "payment") {
		s.t.Errorf("%s: the scan finds %s", when, got)
	}
	harness.WaitFor(s.t, func() bool { return w.Info("dedup_unknown_claims") == "1" }, when+": the claim is not counted")
}

func TestAgesSurviveARestart(t *testing.T) {
	t.Parallel()
	dir, clock := t.TempDir(), pace.New(t)
	s := harness.StartOn(t, clock, dir)
	open := leaveStuck(t, clock, harness.Dial(t, s).Do)
	open.check("after GET", s)

	s.Kill()
	s = harness.StartOn(t, clock, dir)
	open.check("from the log", s)

	harness.Dial(t, s).Want("+OK", "SAVE")
	s.Kill()
	s = harness.StartOn(t, clock, dir)
	open.check("from a snapshot", s)
	harness.Dial(t, s).Want("2", "DBSIZE")
	s.Kill()

	files, _ := filepath.Glob(filepath.Join(dir, "snapshot", "*.hsnap"))
	restored := filepath.Join(t.TempDir(), "restored")
	if code, said := harness.Hapax(t, nil, "restore", files[len(files)-1], "--dir", restored, "--resume"); code != 0 || !strings.Contains(said, "restored 2 keys") {
		t.Fatalf("restore: %d %s", code, said)
	}
	open.check("after restore", harness.StartOn(t, clock, restored))
}

// The second leader has followed the first. The third has lost its files and got a snapshot.
func TestAgesSurviveTheLeader(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	open := leaveStuck(t, c.Clock, c.Ask)
	first := c.Leader()
	first.Wipe()
	second := c.Leader()
	open.check("on the next leader", second.Server)

	second.Save()
	first.Launch()
	c.AwaitAll()
	first.Lead()
	open.check("on a node that got a snapshot", first.Server)
}

// What other commands do to records has the same lines on all nodes, and check accepts them.
func TestAuditOfRemovedRecords(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, "--audit-file", "audit.jsonl")
	leader := c.Leader()
	w := harness.Dial(t, leader.Server)
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		w.Want(`["acquired"]`, "IDEM "+key+" BEGIN f o 600000")
	}
	w.Do("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~*", "skip-idem-protect")
	w.Want("+OK", "AUTH ann secret")
	w.Want("1", "DEL a nothing")
	w.Want("+OK", "MULTI")
	w.Do("SET", "b", "v")
	w.Do("SET", "plain", "v")
	w.Do("PERSIST", "c")
	w.Do("EXEC")
	w.Do("EVAL", "redis.call('APPEND', KEYS[1], 'x') return redis.call('UNLINK', KEYS[2])", "2", "d", "e")
	w.Want("+OK", "SWAPDB 0 3")
	w.Want("+OK", "FLUSHDB")
	w.Want("+OK", "FLUSHALL")
	want := []string{
		`"del","outcome":"removed","db":0,"key":"a"`, `"set","outcome":"replaced","db":0,"key":"b"`,
		`"persist","outcome":"redated","db":0,"key":"c"`, `"append","outcome":"edited","db":0,"key":"d"`,
		`"unlink","outcome":"removed","db":0,"key":"e"`, `"swapdb","outcome":"swapped","db":0,"other_db":3`,
		`"flushdb","outcome":"flushed","db":0`, `"flushall","outcome":"flushed_all"`,
	}
	who := fmt.Sprintf(`"user":"ann","peer":%q,"action":`, w.LocalAddr())
	for _, n := range c.Nodes {
		harness.WaitFor(t, func() bool { return strings.Contains(string(harness.Read(t, n.AuditFile())), "flushall") }, "a line is missing")
		var got []string
		for _, line := range transitionsIn(t, n.AuditFile())[6:] {
			_, what, _ := strings.Cut(line, who)
			got = append(got, what)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q", n, got, want)
		}
	}
	c.CheckAudits()
}
