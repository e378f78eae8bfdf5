package deploy

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The steps of restore.md that each restore of one gateway takes.
const (
	stopEverything = "1. Stop everything"
	fetchTheBackup = "2. Fetch and check the backup"
	startGateway   = "One gateway"
	resume         = "6. Start the backup, and resume"
)

// TestOneGatewayAfterALoss loses the disk of a gateway whose backup has missed the last payments. None runs twice.
func TestOneGatewayAfterALoss(t *testing.T) {
	t.Parallel()
	testserver.Need(t, "rclone")
	s := newShop(t)
	s.do("1. Install")
	harness.CreateFile(t, s.host.root+"/etc/default/hapax-gateway", secretVariables)
	s.do("2. Start the gateway")
	s.payments.pay("backed-up")
	harness.CreateFile(t, s.host.root+"/etc/hapax/rclone.conf", s.s3.Config)
	s.do("3. Backups")
	s.s3.AwaitGeneration(s.host.units[followUnit].Log, "1")
	s.host.systemctl("stop", followUnit)
	s.payAndList(restoreBlocks(t, lostOperations, "csv")[0].Text)
	s.host.units[gatewayUnit].Kill()
	harness.WantEqual(t, nil, os.RemoveAll(s.host.root+"/var/lib"))

	s.restoreSteps("", stopEverything, fetchTheBackup, "If the data is lost")
	s.restoreSteps("", startGateway)
	s.wantQuarantine()
	variables := runbookVariables(t, "one gateway")
	blocks := restoreBlocks(t, lostOperations, "sh")
	harness.WantText(t, "the runbook", restorePage(t), "`--dir $DATA`")
	for i := range blocks {
		blocks[i].Text = variables + strings.TrimSpace(blocks[i].Text) + " --dir $DATA"
	}
	s.completeLost(s.host, blocks)
	s.restoreSteps("", resume)
	s.retryAll()
	s.host.units[followUnit].AwaitLog("this store now continues the backups")
}

// undoAMistake deletes the records of all payments, and pays once more while the backup stalls. Then it restores.
func (s *shop) undoAMistake() {
	s.awaitMirror()
	s.host.run(s.archive, `cd /var/lib/hapax-gateway; ask() { hapax server cli -e -s data/hapax.sock "$@"; }
for key in $(ask KEYS 'httpidem:*'); do ask DELEX $key; done`)
	s.host.systemctl("stop", followUnit)
	s.payments.pay("after-the-mistake")

	s.restoreSteps("", stopEverything, fetchTheBackup)
	s.restoreSteps("OLD=$(ls -d /var/lib/hapax-gateway/data-old-* | tail -n 1)\n", "If the backup is behind")
	blocks := restoreBlocks(s.t, "After a mistake", "sh")
	harness.WantText(s.t, "the runbook", restorePage(s.t), "`--op delete`")
	dump := strings.Replace(blocks[0].Text, "--op flush-all,flush-db", "--op delete", 1)
	mistake := regexp.MustCompile(`(\S+Z) delete db=0 key="httpidem:`).FindStringSubmatch(s.host.run(s.archive, dump))
	if mistake == nil {
		s.t.Fatal("the page's dump does not show the mistake")
	}
	output := s.host.run(s.archive, "UNTIL="+mistake[1]+" "+runbookVariables(s.t, "one gateway")+blocks[1].Text)
	for _, name := range []string{"check your ledger since", "resend webhooks since"} {
		harness.WantText(s.t, "the runbook", restorePage(s.t), "`"+name+"`")
		harness.WantText(s.t, "the output of restore", output, "\n"+name+":")
	}
	s.restoreSteps("", startGateway, resume)
}

// restoreSteps runs the steps with these titles. Each script begins with variables.
func (s *shop) restoreSteps(variables string, titles ...string) {
	s.t.Helper()
	s.done["Restore"] = true
	for _, title := range titles {
		for _, block := range restoreBlocks(s.t, title, "sh") {
			script := strings.Replace(block.Text, "ops resume", "ops resume --dir $DATA", 1)
			s.host.run(s.archive, runbookVariables(s.t, "one gateway")+variables+script)
		}
	}
}
