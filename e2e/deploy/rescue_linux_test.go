package deploy

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The sections of rescue.md that have commands.
const (
	saveServer, saveGateway = "A server", "One gateway"
	restoreTheFile          = "2. Restore the file"
	startAndBackUp          = "3. Start, and make a backup"
)

const serverUnit = "hapax.service"

// rescue follows rescue.md on the first machine of a site.
type rescue struct {
	*site
	host      *machine
	s3        *harness.S3
	page      string
	variables string // begin each script
	login     string // the flags of cli for the server
}

// newRescue takes the variables from the row of restore.md's table that has this text.
func newRescue(s *site, s3 *harness.S3, row string) *rescue {
	page := string(harness.Read(s.t, "../docs/operating/rescue.md"))
	return &rescue{site: s, host: s.machines[0], s3: s3, page: page, variables: runbookVariables(s.t, row)}
}

func (r *rescue) block(title string) string {
	r.t.Helper()
	_, rest, found := strings.Cut(r.page, "# "+title+"\n")
	if !found {
		r.t.Fatalf("the page has no section %q", title)
	}
	return harness.FencedBlocks(rest, "sh")[0].Text
}

func (r *rescue) run(script string) string {
	r.t.Helper()
	return r.host.run(r.archive, r.variables+strings.ReplaceAll(script, " cli -e ", " cli -e "+r.login+" "))
}

func (r *rescue) do(title string) string {
	r.t.Helper()
	return r.run(r.block(title))
}

// wantRefusal runs a block that must fail with this text, and must leave the unit running.
func (r *rescue) wantRefusal(block, text, unit string) {
	r.t.Helper()
	harness.WantText(r.t, "the output", r.run("set +e\n"+block+"\ntest $? != 0"), text)
	harness.WantEqual(r.t, false, r.host.units[unit].Ended())
}

// remove takes a directory away in one step, because the store may be creating a file. It sets BYTES from the log.
func (r *rescue) remove(dir, unit string) {
	r.run("mv " + dir + " /var/removed && rm -r /var/removed")
	r.host.units[unit].AwaitLog("was removed or replaced")
	needed := regexp.MustCompile(`A rescue needs about (\d+) bytes`).FindStringSubmatch(r.host.units[unit].Log.String())
	r.variables += "BYTES=" + needed[1] + "\n"
}

// withFreeBytes returns a block whose df reports this arithmetic expression.
func (r *rescue) withFreeBytes(expression, title string) string {
	return "df() { echo $((" + expression + ")); }\n" + r.block(title)
}

// finish runs the last step. Retries must get their responses, and a new payment must reach the mirror.
func (r *rescue) finish(paid ...string) {
	r.do(startAndBackUp)
	r.payments.wantReplays(paid)
	r.payments.pay("after-the-rescue")
	now, note := time.Now(), r.run("printf %s $DATA/BACKUP-TAIL")
	r.s3.Await(func() bool {
		text, _ := os.ReadFile(note)
		var milli int64
		fmt.Sscan(string(text), &milli)
		return milli > now.UnixMilli()
	}, "the tail")
	drill := r.t.TempDir()
	harness.MustRun(r.t, "restore", r.s3.Bucket, "--dir", drill, "--drill")
	harness.WantText(r.t, "the mirror", harness.MustRun(r.t, "dump", drill), "after-the-rescue")
}

// gatewayToRescue returns a gateway that has taken two payments. Its backup process keeps running.
func gatewayToRescue(t *testing.T) (*rescue, *shop) {
	testserver.NeedRoot(t)
	testserver.Need(t, "rclone")
	s := newShop(t)
	s.host.sandboxed = true
	s.do("1. Install")
	harness.CreateFile(t, s.host.root+"/etc/default/hapax-gateway", secretVariables)
	s.do("2. Start the gateway")
	s.payments.pay("early")
	harness.CreateFile(t, s.host.root+"/etc/hapax/rclone.conf", s.s3.Config)
	s.do("3. Backups")
	s.s3.AwaitGeneration(s.host.units[followUnit].Log, "1")
	s.payments.pay("late")
	return newRescue(s.site, s.s3, "one gateway"), s
}

// The unit's state directory is also the gateway's working directory, and the only one that it may write to.
func TestRescueAGatewayWithoutItsStateDirectory(t *testing.T) {
	t.Parallel()
	r, s := gatewayToRescue(t)
	s.refuseWebhooks(true)
	s.sendWebhook("evt_waiting")
	r.wantRefusal(r.block(saveGateway), "MANIFEST", gatewayUnit)
	r.remove("/var/lib/hapax-gateway", gatewayUnit)
	r.wantRefusal(r.block(restoreTheFile), "No such file", gatewayUnit)
	withoutMount := regexp.MustCompile(`.*mount --bind.*\n`).ReplaceAllString(r.block(saveGateway), "")
	r.wantRefusal(withoutMount, "Read-only file system", gatewayUnit)
	r.wantRefusal(r.withFreeBytes("BYTES - 1", saveGateway), " -ge ", gatewayUnit)

	r.do(saveGateway)
	r.do(restoreTheFile)
	harness.WantText(t, "the backup's advice", r.host.units[followUnit].Log.String(), "see docs/operating/rescue.md")
	s.refuseWebhooks(false)
	r.finish("early", "late")
	s.awaitDelivery("evt_waiting")
}

// serverToRescue returns the server of production.md. The payment "early" is in a result file, and in the backup.
func serverToRescue(t *testing.T, settings ...string) *rescue {
	testserver.NeedRoot(t)
	testserver.Need(t, "rclone")
	s := newSite(t)
	s.machines = s.machines[:1]
	r := newRescue(s, harness.StartS3(t), "a server")
	r.host.sandboxed = true
	login := regexp.MustCompile("`(export REDISCLI.*)`, and put\n`(.*)` after `cli`").FindSubmatch(harness.Read(t, "../docs/operating/failures.md"))
	r.variables, r.login = r.variables+string(login[1])+"\n", string(login[2])
	s.unpack(harness.HapaxProgram(t), todaysServer(t))
	for _, step := range []string{"Install", "TLS and users", "Memory and disk"} {
		s.follow(step)
	}
	for _, line := range append(settings, "results-on-disk-after 0") {
		r.run("echo " + line + " >> /etc/hapax/hapax.conf")
	}
	s.follow("Start the server and the gateway")
	s.follow("Alerts")
	s.payments.pay("early")
	harness.WaitFor(t, func() bool { return strings.Contains(r.run("hapax server cli -e INFO"), "\nresults_on_disk:1\r") }, "the result stays in memory")
	r.run("hapax server cli -e SAVE") // it seals the result file
	harness.CreateFile(t, r.host.root+"/etc/hapax/rclone.conf", r.s3.Config)
	s.follow("Backups")
	r.s3.AwaitGeneration(r.host.units[followUnit].Log, "1")
	return r
}

// loseAResult loses that of "early" with the directory, and does step 1. The backup lacks the payment "late". An empty
// result file stands for one of the older files of a large store, which the server does not keep open.
func (r *rescue) loseAResult() {
	r.host.systemctl("stop", followUnit)
	r.payments.pay("late")
	r.run("truncate -s 0 $DATA/results/*01.*")
	r.remove("$DATA", serverUnit)
	r.wantRefusal(r.withFreeBytes("2 * BYTES - 1", saveServer), " -ge ", serverUnit)
	r.do(saveServer)
	harness.WantEqual(r.t, 0, r.host.units[serverUnit].Wait())
}

// Only the mirror has the backups.
func TestRescueAServerWhoseBackupIsBehind(t *testing.T) {
	t.Parallel()
	r := serverToRescue(t)
	r.loseAResult()
	r.run("rm -r /var/lib/hapax-backup")
	restored := r.do(restoreTheFile)
	harness.WantText(t, "restore", restored, "took 1 results")
	harness.WantEqual(t, false, strings.Contains(restored, "WARNING"))
	r.finish("early", "late")
}
