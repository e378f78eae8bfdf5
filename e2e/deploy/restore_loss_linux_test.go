package deploy

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const lostOperations = "Complete the lost operations\n"

// TestNothingRunsTwiceAfterALoss loses the disk of a server whose backup has missed the last payments.
func TestNothingRunsTwiceAfterALoss(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "rclone")
	s := newSite(t)
	first := s.machines[0]
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	for _, step := range []string{"Install", "TLS and users", "Memory and disk", "Start the server and the gateway", "Alerts"} {
		s.follow(step)
	}
	s.payments.pay("backed-up")
	s3 := harness.StartS3(t)
	harness.CreateFile(t, first.root+"/etc/hapax/rclone.conf", s3.Config)
	s.follow("Backups")
	s3.AwaitGeneration(first.units[followUnit].Log, "1")
	s.follow("Three nodes")
	first.systemctl("stop", followUnit)
	s.payAndList()
	for _, m := range s.machines {
		m.systemctl("stop", "hapax-gateway", "hapax")
		harness.WantEqual(t, nil, os.RemoveAll(m.root+"/var/lib/hapax"))
	}

	s.beforeGateways = func() { s.completeLost(first, lostBlock(t, "sh", 0)) }
	s.restore("If the data is lost")
	s.retryAll()
}

func TestNothingRunsTwiceAfterALossOfTheEmbeddedStore(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	m := s.machines[0]
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	s.follow("Install")
	harness.CreateFile(t, m.root+"/etc/default/hapax-gateway", "HAPAX_UNUSED=1\n")
	m.run(s.archive, "cp gateway.yaml /etc/hapax; systemctl start hapax-gateway")
	s.payments.pay("backed-up")
	m.run(s.archive, "hapax server backup /var/lib/hapax-gateway/data /var/lib/hapax-backup")
	s.payAndList()
	m.run(s.archive, `systemctl stop hapax-gateway
rm -r /var/lib/hapax-gateway/data
hapax server restore /var/lib/hapax-backup --dir /var/lib/hapax-gateway/data`)

	// The path of a socket must be short, so these commands run in the directory of the gateway.
	home := m.root + "/var/lib/hapax-gateway"
	lines := strings.Split(strings.ReplaceAll(lostBlock(t, "sh", 1), "/var/lib/hapax-gateway/", ""), "\n")
	server := &harness.WebProgram{
		Server: &harness.Server{T: t}, Dir: home, Command: append([]string{"env", m.path()}, strings.Fields(strings.TrimPrefix(lines[1], "sudo -u hapax"))...),
	}
	server.Launch()
	server.AwaitLog("Ready")
	s.completeLost(m, "cp ran.csv /var/lib/hapax-gateway; cd /var/lib/hapax-gateway; "+lines[2])
	harness.WantEqual(t, 0, server.Stop(syscall.SIGINT))
	m.systemctl("start", "hapax-gateway")
	s.retryAll()
}

// lostBlock returns the n-th block with this tag in the runbook's section on lost operations.
func lostBlock(t *testing.T, tag string, n int) string {
	_, section, _ := strings.Cut(string(harness.Read(t, "../docs/operating/restore.md")), "\n## "+lostOperations)
	return harness.FencedBlocks(section, tag)[n].Text
}

// payAndList makes the payments that will be lost, and adds them to the page's list. The ledger lacks one response.
func (s *site) payAndList() {
	stopPaying := s.payments.begin()
	s.payments.awaitMore()
	stopPaying()
	list := lostBlock(s.t, "csv", 0)
	for client := range s.payments.paid { // the next payment of each may have run without an answer
		s.payments.pay(paymentKey(client, s.payments.paid[client].Add(1)-1))
	}
	for _, key := range append(s.payments.acknowledged(), "backed-up") {
		list += fmt.Sprintf("%s,200,did %s\n", s.payments.service.IDOf(key), key)
	}
	s.payments.pay("no-response")
	harness.CreateFile(s.t, s.archive+"/ran.csv", list+s.payments.service.IDOf("no-response")+"\n")
}

// completeLost runs the page's command twice.
func (s *site) completeLost(m *machine, script string) {
	script = strings.TrimSpace(script) + " --yes"
	lost := len(s.payments.acknowledged()) + 3 // the page's two, and the one without a response
	output := m.run(s.archive, script)
	harness.WantText(s.t, "the output", output, fmt.Sprintf("Resolved %d of %d operations.", lost, lost))
	harness.WantText(s.t, "the output", output, "has this outcome already: 1 operation.")
	harness.WantText(s.t, "the second output", m.run(s.archive, script), "Nothing needs to be changed.")
}

func (s *site) retryAll() {
	s.payments.wantReplays(append(s.payments.acknowledged(), "backed-up"))
	harness.WaitFor(s.t, func() bool {
		answer := harness.Exchange(http.MethodPost, s.payments.url, "no-response", http.Header{"Idempotency-Key": {"no-response"}, "Authorization": {"Bearer shop"}})
		harness.WantEqual(s.t, 1, s.payments.service.RunsOf("no-response"))
		return answer.Status == http.StatusConflict && strings.Contains(answer.Body, "not-replayable")
	}, "the payment without a response is not refused")
	s.payments.pay("after-the-restore")
}
