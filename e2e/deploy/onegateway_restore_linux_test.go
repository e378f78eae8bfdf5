package deploy

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The first and the last step of each restore in one-gateway.md.
const stopAndFetch, startAgain = "Stop, and fetch the backup", "Start the gateway again"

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
	const complete = "Complete the lost operations"
	s.payAndList(s.restoreBlocks(complete, "csv")[0].Text)
	s.host.units[gatewayUnit].Kill()
	harness.WantEqual(t, nil, os.RemoveAll(s.host.root+"/var/lib"))

	s.restoreSteps("", stopAndFetch, "If the data is lost")
	blocks := s.restoreBlocks(complete, "sh")
	command := strings.Fields(strings.TrimPrefix(s.host.local.Replace(blocks[0].Text), "sudo "))
	server := &harness.WebProgram{Server: &harness.Server{T: t}, Dir: s.archive, Command: append([]string{"env", s.host.path()}, command...)}
	server.Launch()
	server.AwaitLog("Ready")
	s.completeLost(s.host, blocks[1:])
	harness.WantEqual(t, 0, server.Stop(syscall.SIGINT))
	s.restoreSteps("", startAgain)
	s.retryAll()
	s.host.units[followUnit].AwaitLog("this store now continues the backups")
}

// undoAMistake deletes the records of all payments, and pays once more while the backup stalls. Then it restores.
func (s *shop) undoAMistake() {
	s.awaitMirror()
	s.host.run(s.archive, `cd /var/lib/hapax-gateway; ask() { hapax server cli -e -s data/hapax.sock "$@"; }
ask DEL $(ask KEYS 'httpidem:*')`)
	s.host.systemctl("stop", followUnit)
	s.payments.pay("after-the-mistake")

	s.restoreSteps("", stopAndFetch)
	s.restoreSteps("OLD=$(ls -d /var/lib/hapax-gateway/data-old-* | tail -n 1)\n", "If the backup is behind")
	blocks := s.restoreBlocks("After a mistake", "sh")
	mistake := regexp.MustCompile(`(\S+Z) delete db=0 key="httpidem:`).FindStringSubmatch(s.host.run(s.archive, blocks[0].Text))
	if mistake == nil {
		s.t.Fatal("the page's dump does not show the mistake")
	}
	output := s.host.run(s.archive, "UNTIL="+mistake[1]+"\n"+blocks[1].Text)
	for _, name := range []string{"check your ledger since", "resend webhooks since"} {
		harness.WantText(s.t, "the page", s.sections["Restore"], "`"+name+"`")
		harness.WantText(s.t, "the output of restore", output, "\n"+name+":")
	}
	s.restoreSteps("", startAgain)
}

// restoreSteps runs the steps with these titles. Each script begins with variables.
func (s *shop) restoreSteps(variables string, titles ...string) {
	s.t.Helper()
	s.done["Restore"] = true
	for _, title := range titles {
		for _, block := range s.restoreBlocks(title, "sh") {
			s.host.run(s.archive, variables+block.Text)
		}
	}
}

func (s *shop) restoreBlocks(title, tag string) []harness.Block {
	s.t.Helper()
	_, rest, found := strings.Cut(s.sections["Restore"], "\n### "+title+"\n")
	if !found {
		s.t.Fatalf("the restore has no step %q", title)
	}
	step, _, _ := strings.Cut(rest, "\n### ")
	return harness.FencedBlocks(step, tag)
}
