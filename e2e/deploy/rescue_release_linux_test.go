//go:build release

package deploy

import (
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// These cases run each night, because each one starts rclone many times.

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

func TestRescueAServerWhoseBackupHasEveryWrite(t *testing.T) {
	r := serverToRescue(t)
	r.payments.pay("late")
	r.host.systemctl("stop", gatewayUnit) // or it could write after the backup has caught up
	r.host.systemctl("stop", followUnit)
	harness.WantEqual(t, true, r.loseAResult())
	r.restore("If the data is lost")
	r.payments.wantReplays([]string{"early", "late"})
	r.host.units[followUnit].AwaitLog("this store now continues the backups")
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
