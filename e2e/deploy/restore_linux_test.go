package deploy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

func TestUndoAMistakeOnThreeNodes(t *testing.T) {
	t.Parallel()
	undoAMistake(t, 3)
}

func TestUndoAMistakeOnOneNode(t *testing.T) {
	t.Parallel()
	undoAMistake(t, 1)
}

// undoAMistake notices a FLUSHALL five generations later, when the backup process has stalled too. It follows the
// runbook, and retries all payments.
func undoAMistake(t *testing.T, nodes int) {
	testserver.Need(t, "rclone")
	testserver.Need(t, "redis-cli")
	s := newSite(t)
	first := s.machines[0]
	s.machines = s.machines[:nodes]
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	// Payments go on after the flush, as they do with a client library. Any other gateway would soon refuse them.
	routes := s.archive + "/gateway.yaml"
	harness.WriteText(t, routes, "store-id: any\n"+string(harness.Read(t, routes)))
	for _, step := range []string{"Install", "TLS and users", "Memory and disk", "Start the server and the gateway", "Alerts"} {
		s.follow(step)
	}
	s3 := harness.StartS3(t)
	harness.CreateFile(t, first.root+"/etc/hapax/rclone.conf", s3.Config)
	// An hour takes 2 s, and a slow machine does not use up the 48 generations.
	s.steps[0] = strings.NewReplacer("--keep 48", "--every 2s --keep 4800", "--keep-tail 48", "--keep-tail 4800").Replace(s.steps[0])
	s.follow("Backups")
	s3.AwaitGeneration(first.units[followUnit].Log, "1")
	if nodes > 1 {
		s.follow("Three nodes")
		first.awaitGenerations(2) // the second has begun after the server became a node
	}

	stopPaying := s.payments.begin()
	s.payments.awaitMore()
	stopPaying()
	s.payments.pay("just-before-the-mistake")
	harness.WaitFor(t, func() bool { return s.flushAll() }, "no node accepts FLUSHALL")
	s.payments.pay("after-the-mistake")
	stopPaying = s.payments.begin()
	s.payments.awaitMore()
	stopPaying()
	first.awaitGenerations(5)
	first.units[followUnit].Stop(syscall.SIGTERM) // its exit code only says whether the mirror has caught up
	s.payments.pay("while-the-backup-stalls")
	if nodes > 1 {
		first.awaitCommitOf("while-the-backup-stalls")
	}

	s.troubled = nodes > 1
	s.restore("After a mistake", "If the backup is behind")
	s.payments.wantReplays(append(s.payments.acknowledged(), "just-before-the-mistake", "after-the-mistake", "while-the-backup-stalls"))
	s.payments.pay("after-the-restore")
	first.units[followUnit].AwaitLog("this store now continues the backups")
	for _, m := range s.machines {
		harness.WantEqual(t, 1, len(m.oldDirectories()))
	}
	drill := harness.MustRun(t, "restore", first.root+"/var/lib/hapax-backup", "--dir", t.TempDir(), "--drill")
	harness.WantText(t, "a later restore", drill, "That restore has undone the flush")
}

// awaitCommitOf waits until the node's log says that a payment is committed. The next time record of the leader does that.
func (m *machine) awaitCommitOf(key string) {
	committed := regexp.MustCompile(`(?s)accepted[^\n]*` + key + `.* mark\n.* mark\n`)
	harness.WaitFor(m.t, func() bool {
		_, log := harness.Hapax(m.t, nil, "dump", m.root+"/var/lib/hapax", "--from", "log")
		return committed.MatchString(log)
	}, "the node lacks "+key)
}

// oldDirectories returns the data directories that the runbook has moved aside.
func (m *machine) oldDirectories() (dirs []string) {
	manifests, _ := filepath.Glob(m.root + "/var/lib/hapax-old-*/MANIFEST")
	for _, name := range manifests {
		dirs = append(dirs, filepath.Dir(name))
	}
	return dirs
}

// awaitGenerations waits until the backup has made so many more.
func (m *machine) awaitGenerations(n int64) {
	count := func() int64 { return int64(strings.Count(m.units[followUnit].Log.String(), ", as of record")) }
	harness.WaitForCount(m.t, count, count()+n, "the backup makes no generation")
}

// flushAll reports whether one of the nodes has done it.
func (s *site) flushAll() bool {
	const script = `ask() { redis-cli --tls --cacert secrets/tls.crt -h $ADDRESS -p 6379 --user operator --pass $(cat secrets/operator) --no-auth-warning "$@"; }
ask ACL SETUSER operator +flushall > /dev/null
ask FLUSHALL
ask ACL LOAD > /dev/null`
	for _, m := range s.machines {
		if strings.HasPrefix(m.run(s.archive, script), "OK") {
			return true
		}
	}
	return false
}

// restorePage returns the runbook.
func restorePage(t *testing.T) string { return string(harness.Read(t, "../docs/operating/restore.md")) }

// runbookVariables returns the line that sets DATA and UNITS, from the row of the runbook's table that has this text.
func runbookVariables(t *testing.T, row string) string {
	return regexp.MustCompile(row + ".*`(DATA=.*)`").FindStringSubmatch(restorePage(t))[1] + "\n"
}

// restore runs the blocks of the runbook for a server. Of the sections that depend on what has happened, it takes those
// with these titles.
func (s *site) restore(cases ...string) {
	s.t.Helper()
	places := map[string][]*machine{
		"# On each machine":                s.machines,
		"# On the backup machine":          s.machines[:1],
		"# On each other machine":          s.machines[1:],
		"# On each machine with a gateway": s.machines[:1],
	}
	page, until, connect := restorePage(s.t), "", ""
	if len(s.machines) > 1 {
		cases = append(cases, "In a cluster") // the step that has made the cluster has connected too
	} else {
		const url = "rediss://operator@10.0.0.1:6379?ca=secrets/tls.crt"
		harness.WantText(s.t, "the step Connect", string(harness.Read(s.t, "../docs/operating/stuck.md")), url)
		connect = "export HAPAX_STORE='" + url + "' HAPAX_STORE_PASSWORD=$(cat secrets/operator)\n"
	}
	for _, title := range cases {
		harness.WantText(s.t, "the runbook", page, "### "+title+"\n")
	}
	optional := []string{"If the backup is behind", "If the data is lost", "After a mistake", "One gateway", "In a cluster"}
	for _, section := range regexp.MustCompile(`\n###? `).Split(page, -1) {
		title, _, _ := strings.Cut(section, "\n")
		if slices.Contains(optional, title) && !slices.Contains(cases, title) {
			continue
		}
		if title == lostOperations {
			if s.inQuarantine != nil {
				s.inQuarantine()
			}
			continue
		}
		for _, block := range harness.FencedBlocks(section, "sh") {
			where, script, _ := strings.Cut(block.Text, "\n")
			if places[where] == nil {
				s.t.Fatalf("%q names no machine", where)
			}
			for _, m := range places[where] {
				variables := fmt.Sprintf("UNTIL=%s OLD=%s ", until, strings.TrimPrefix(strings.Join(m.oldDirectories(), ""), m.root))
				output := s.runBlock(m, page, connect+variables+runbookVariables(s.t, "a server"), script)
				if strings.Contains(script, " dump ") {
					until = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`).FindString(output)
				}
			}
		}
	}
}

// failing makes the n-th call of sudo fail. The programs that copy files get as far as their first kilobyte. As in a
// terminal, the script goes on after a failure.
const failing = `set +e
calls=0
sudo() {
  (( ++calls != %d )) && { "$@"; return; }
  echo "THIS CALL FAILS"
  case $1 in hapax|rclone) (ulimit -f 1; "$@" > /dev/null) ;; esac
  return 1
}
%s
true`

// runBlock runs a block of the runbook, and returns its output. On a troubled site, the block first fails at each of its
// commands, and runs once more after it has succeeded. After a failure, the operator tries to start the server anyway.
func (s *site) runBlock(m *machine, page, variables, script string) (output string) {
	s.t.Helper()
	script = variables + script
	if !s.troubled {
		return m.run(s.archive, script)
	}
	start := regexp.MustCompile(`(?m)^sudo test -e .* --no-block .*`).FindString(page)
	if m != s.machines[0] {
		start = regexp.MustCompile(`(?m)^sudo test ! -e .*`).FindString(page)
	}
	for call := 1; call <= strings.Count(script, "sudo "); call++ {
		harness.WantText(s.t, "the output", m.run(s.archive, fmt.Sprintf(failing, call, script)), "THIS CALL FAILS")
		if !strings.Contains(script, "systemctl enable") {
			before := m.units["hapax.service"]
			m.run(s.archive, fmt.Sprintf(failing, 0, variables+start))
			harness.WantEqual(s.t, true, m.units["hapax.service"] == before)
		}
	}
	output = m.run(s.archive, script)
	m.run(s.archive, fmt.Sprintf(failing, 0, script))
	return output
}
