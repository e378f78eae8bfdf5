package deploy

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const lostOperations = "5. Complete the lost operations"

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
	s.payAndList(restoreBlocks(t, lostOperations, "csv")[0].Text)
	for _, m := range s.machines {
		m.systemctl("stop", "hapax-gateway", "hapax")
		harness.WantEqual(t, nil, os.RemoveAll(m.root+"/var/lib/hapax"))
	}

	s.inQuarantine = func() {
		s.wantQuarantine()
		s.completeLost(first, restoreBlocks(t, lostOperations, "sh"))
	}
	s.restore("If the data is lost")
	s.retryAll()
	harness.WantText(t, "the library's result", first.run(s.archive, "./hapax ops show hapax:refund-7"), "re_9")
}

// restoreBlocks returns the blocks with this tag that follow a heading of the runbook.
func restoreBlocks(t *testing.T, title, tag string) []harness.Block {
	t.Helper()
	_, rest, _ := strings.Cut(restorePage(t), "# "+title+"\n")
	section, _, _ := strings.Cut(rest, "\n##")
	blocks := harness.FencedBlocks(section, tag)
	if len(blocks) == 0 {
		t.Fatalf("the runbook has no block of %s under %q", tag, title)
	}
	return blocks
}

// payAndList makes the payments that will be lost, and adds them to the page's list. The ledger lacks one response.
func (s *site) payAndList(list string) {
	stopPaying := s.payments.begin()
	s.payments.awaitMore()
	stopPaying()
	for client := range s.payments.paid { // the next payment of each may have run without an answer
		s.payments.pay(paymentKey(client, s.payments.paid[client].Add(1)-1))
	}
	for _, key := range append(s.payments.acknowledged(), "backed-up") {
		list += fmt.Sprintf("%s,200,did %s\n", s.payments.service.IDOf(key), key)
	}
	s.payments.pay("no-response")
	harness.CreateFile(s.t, s.archive+"/ran.csv", list+s.payments.service.IDOf("no-response")+"\n")
}

// wantQuarantine retries a payment that the backup has, and one that it lacks.
func (s *site) wantQuarantine() {
	s.payments.wantReplays([]string{"backed-up"})
	answer := harness.Exchange(http.MethodPost, s.payments.url, "no-response", http.Header{"Idempotency-Key": {"no-response"}, "Authorization": {"Bearer shop"}})
	harness.WantEqual(s.t, http.StatusServiceUnavailable, answer.Status)
}

// completeLost runs the page's dry run, and then its command twice.
func (s *site) completeLost(m *machine, blocks []harness.Block) {
	harness.WantText(s.t, "the dry run", m.run(s.archive, blocks[0].Text), "the store has this outcome already: 1 operation.")
	script := strings.TrimSpace(blocks[1].Text) + " --yes"
	lost := strings.Count(string(harness.Read(s.t, s.archive+"/ran.csv")), "\n") - 2 // all but the heading and "backed-up"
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
