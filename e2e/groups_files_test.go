package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// Operations begin in one group and complete in the other. Then one group comes back from its backup, and the other from
// its last node.
func TestFilesOfGroups(t *testing.T) {
	t.Parallel()
	g := newGroups(t, []int{1, 2}, append([]string{"--audit-file", "audit.jsonl"}, everyRecordOnDisk...)...)
	source, target := g.all[0], g.all[1]
	const operations = 20
	each := func(want string, request func(key string) []string) {
		t.Helper()
		for n := range operations {
			key := fmt.Sprint("order:", n)
			var got string
			waitFor(t, func() bool {
				got = g.ask(key, request(key)...)
				return got != "" && !strings.Contains(got, "CLUSTERDOWN") && !strings.Contains(got, "MOVED")
			}, "no group serves "+key)
			wantText(t, key, got, want)
		}
	}
	begin := func(key string) []string { return []string{"IDEM", key, "BEGIN", "digest", "owner", "3600000"} }
	claim := func(name string) func(string) []string {
		return func(key string) []string { return []string{"DEDUP", "{" + key + "}" + name, "CLAIM", "600000"} }
	}
	each("acquired", begin)
	each("claimed", claim("before"))
	g.spread()
	each("1", func(key string) []string { return []string{"IDEM", key, "COMPLETE", "digest", "owner", "paid"} })
	each("claimed", claim("after"))

	backups := []string{t.TempDir(), t.TempDir()}
	for i, change := range []string{"gave", "took"} {
		for _, n := range g.all[i].nodes {
			waitFor(t, func() bool {
				return strings.Contains(string(read(t, n.auditFile())), `"action":"cluster","outcome":"slots_changed","change":"`+change+" slots 8192-")
			}, "the move has no line")
			if said := mustRun(t, "check", "--audit", n.auditFile(), n.dir); strings.Contains(said, "removed:") || i == 0 && strings.Contains(said, "no lines") {
				t.Errorf("check of %s: %s", n, said)
			}
		}
		g.all[i].want("+OK", "PURGE")
		mustRun(t, "backup", "--allow-stale", g.all[i].leader().dir, backups[i])
	}
	mustRun(t, "check", backups[0], backups[1])

	source.kill()
	for _, n := range target.nodes {
		n.wipe()
	}
	for _, said := range []string{
		mustRun(t, "repair", "--new-cluster", "--yes", source.nodes[0].dir),
		mustRun(t, "restore", backups[1], "--dir", target.nodes[0].dir),
	} {
		if !strings.Contains(said, "serves nothing until all groups have answered") {
			t.Error(said)
		}
	}
	source.launch()
	target.launch()
	g.awaitAll()
	each(`"paid"`, begin)
	if said := mustRun(t, "check", target.nodes[1].dir); !strings.Contains(said, "with slots 8192-16383") {
		t.Errorf("the node that began empty: %s", said)
	}
}
