//go:build integration

package deploy

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// These cases are slow, because each one starts rclone many times.

// Nobody has read the page before the restart.
func TestRescueAGatewayThatHasStopped(t *testing.T) {
	r, _ := gatewayToRescue(t)
	r.remove("$DATA", gatewayUnit)
	r.run("mkdir $DATA; systemctl stop hapax-gateway")
	refusal := r.run("cd $DATA/..; ! STRIPE_SECRET=" + harness.WebhookSecret + " hapax gateway --config /etc/hapax/gateway.yaml")
	harness.WantText(t, "the next start", refusal, "rescue.hsnap")
	r.do(restoreTheFile)
	r.finish("early", "late")
}

// This follows failures.md.
func TestCopyAMissingRecordByHand(t *testing.T) {
	r := serverToRescue(t)
	r.loseAResult()
	restored := r.run(strings.Replace(r.block(restoreTheFile), "--results-from /var/lib/hapax-backup", "", 1))
	harness.WantText(t, "restore", restored, "WARNING: missing results: 1.")
	dir := t.TempDir()
	harness.MustRun(t, "restore", r.host.root+"/var/lib/hapax-backup", "--dir", dir, "--drill")
	r.finish("late")
	harness.WantEqual(t, false, r.payments.try("early"))

	var report struct {
		Missing []struct{ Key string } `json:"missing_results"`
	}
	harness.WantEqual(t, nil, json.Unmarshal([]byte(r.run("hapax server check $DATA --json")), &report))
	harness.WantEqual(t, 1, len(report.Missing))
	drill := "cli -p " + harness.Start(t, dir).Port + " -e" // in this order, it gets no login
	r.run("key='" + report.Missing[0].Key + "'\n" + harness.GuideBlock(t, "operating/failures.md", "sh", 1, "cli -e -p 6380", drill))
	r.payments.pay("early")
}

func TestRescueTheOnlyNodeOfAGroup(t *testing.T) {
	r := serverToRescue(t, "cluster-nodes $ADDRESS:6379", "tls-cluster yes")
	r.host.systemctl("stop", followUnit)
	r.payments.pay("late")
	r.remove("$DATA", serverUnit)
	r.do(saveServer)
	harness.WantEqual(t, 0, r.host.units[serverUnit].Wait())
	harness.WantEqual(t, false, strings.Contains(r.do(restoreTheFile), "WARNING"))
	r.finish("early", "late")
}
