//go:build integration

package deploy

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// The gateway last starts before the CA changes, and the restarts for the secret then end all its connections.
func TestRotationAsThePageSays(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	for _, title := range []string{"Install", "TLS and users", "Memory and disk", "Start the server and the gateway"} {
		s.follow(title)
	}
	targets := regexp.MustCompile(`127[\d.]+:\d+`).FindAllString(s.machines[0].local.Replace(harness.FencedBlocks(s.follow("Alerts"), "yaml")[0].Text), -1)
	targets = slices.DeleteFunc(targets, func(target string) bool { return strings.HasPrefix(target, "127.0.0.1:") })
	s.steps = s.steps[1:] // no backups
	s.follow("Three nodes")
	stopPaying := s.payments.begin()
	defer stopPaying()

	page := string(harness.Read(t, "../docs/operating/rotation.md"))
	// The machines have no cluster-secret yet, so only the second time has an old one to remove.
	page += page[strings.Index(page, "\n## The cluster secret"):]
	for _, step := range regexp.MustCompile(`\n###? `).Split(page, -1) {
		if len(harness.FencedBlocks(step, "sh")) > 0 {
			s.watchLogs(func() { s.runScripts(step); s.failOver() })
		}
	}
	s.payments.wantReplays(s.payments.acknowledged())
	s.machines[0].run(s.archive, "./hapax cluster status --wait 10m")
	harness.WantEqual(t, 3, len(targets))
	for _, target := range targets {
		harness.WantText(t, "the metrics", harness.Exchange(http.MethodGet, "http://"+target+"/metrics", "", nil).Body,
			"\nhapax_certificate_lifetime_seconds 6.3072e+07\n")
	}
	wantNoAlert(t, targets...)
}

// failOver hands over to each machine in turn, so at least twice. Payments must go on under each leader.
func (s *site) failOver() {
	time.Sleep(1100 * time.Millisecond) // as the page says: the files are read at most once a second
	for _, m := range s.machines {
		m.run(s.archive, "./hapax cluster status --wait 10m > /dev/null\n./hapax cluster failover --to $ADDRESS:6379 --yes\n")
		s.payments.awaitMore()
	}
}

// aboutSecrets matches the warnings of a server or gateway that a rotation could cause. Others depend on the speed of the machine.
var aboutSecrets = regexp.MustCompile(`(?m)^.*(\d # |WARN|ERROR).*(?i:password|WRONGPASS|secret|certificate|tls|settings|cannot be reached).*`)

// watchLogs fails if a program warns of the rotation while step runs.
func (s *site) watchLogs(step func()) {
	from := map[*harness.LogBuffer]int{}
	for _, log := range s.logs() {
		from[log] = len(log.String())
	}
	step()
	for _, log := range s.logs() {
		if _, known := from[log]; !known { // the step has restarted the program
			from[log] = 0
		}
	}
	for log, offset := range from {
		if warnings := aboutSecrets.FindAllString(log.String()[offset:], -1); warnings != nil {
			s.t.Errorf("a program warns:\n%s", strings.Join(warnings, "\n"))
		}
	}
}

func (s *site) logs() (all []*harness.LogBuffer) {
	for _, m := range s.machines {
		for _, unit := range m.units {
			all = append(all, unit.Log)
		}
	}
	return all
}
