package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// A cluster whose nodes all read the newer records takes the options of DEDUP without a wait, also while
// a node is down. The records outlive their leader, and the tools agree with what the clients were told.
func TestOptionsOfDedupInACluster(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, "--audit-file", "audit.jsonl")
	w := harness.Dial(t, c.Leader().Server)
	claim := func(key, attempt string) string {
		return w.Do("DEDUP", key, "CLAIM", "600000", "FINGERPRINT", "f", "ATTEMPT", "attempt-number-"+attempt, "HOLD", "LABEL", "pay\n")
	}
	pay := func(key string) (token string) {
		t.Helper()
		reply := claim(key, "1")
		if token = regexp.MustCompile(`[0-9a-f]{32}`).FindString(reply); token == "" {
			t.Fatalf("%s: %s", key, reply)
		}
		return token
	}
	open := pay("open")
	w.Want("1", "DEDUP done ACCEPT "+pay("done")+" RESULT paid")
	w.Want("1", "DEDUP free ABANDON "+pay("free"))
	w.Want("1", "DEDUP lost RENEW "+pay("lost")+" 1")

	for _, n := range c.Nodes {
		n.Kill()
	}
	c.Nodes[0].Launch()
	c.Nodes[1].Launch()
	w = harness.Dial(t, c.Leader().Server)
	pay("new")
	if again := pay("open"); again != open {
		t.Errorf("one attempt got the tokens %s and %s", open, again)
	}
	harness.WaitFor(t, func() bool { return !strings.Contains(claim("lost", "2"), "inflight") }, "the grace period does not end")
	for key, want := range map[string]string{"done": `["duplicate" "paid"]`, "lost": `["unknown"]`, "open": `["inflight"`} {
		if got := claim(key, "2"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
	w.Want(`["conflict"]`, "DEDUP free CLAIM 1000 FINGERPRINT g")
	if got := claim("free", "1"); !strings.HasPrefix(got, "-STALE") {
		t.Errorf("a late copy got %s", got)
	}

	c.Nodes[2].Launch()
	want := []string{"claimed open", "claimed done", "accepted done", "claimed free", "abandoned free",
		"claimed lost", "renewed lost", "claimed new", "renewed open"}
	for _, n := range c.Nodes {
		harness.WaitFor(t, func() bool { return strings.Count(string(harness.Read(t, n.AuditFile())), `"dedup.`) >= len(want) }, "a line is missing")
		text, got := string(harness.Read(t, n.AuditFile())), []string{}
		for _, line := range regexp.MustCompile(`"outcome":"(\w+)","db":0,"key":"(\w+)"`).FindAllStringSubmatch(text, -1) {
			got = append(got, line[1]+" "+line[2])
		}
		if !slices.Equal(got, want) || strings.Contains(text, "attempt-number") || strings.Contains(text, "paid") {
			t.Errorf("%s has %q, want %q without secrets:\n%s", n, got, want, text)
		}
	}
	c.CheckAudits()
	for flag, parts := range map[string][]string{
		"--json=false": {`dedup=released`, ` hold fingerprint="f" attempt="attempt-number-1" label="pay\n"`, `label="pay\n" result="paid"`},
		"--json":       {`"state":"released"`, `"hold":true`, `"fingerprint":"f"`, `"attempt":"attempt-number-1"`, `"label":"pay\n"`, `"result":"paid"`},
	} {
		code, said := harness.Hapax(t, nil, "dump", c.Nodes[0].Dir, "--from", "log", "--op", "dedup-put", flag)
		for _, part := range parts {
			if code != 0 || !strings.Contains(said, part) {
				t.Errorf("dump %s: exit code %d, want %s in\n%s", flag, code, part, said)
			}
		}
	}
}
