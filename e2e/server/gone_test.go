package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// Nobody reads the first result file after the restart. e2e/deploy follows the runbook's own commands.
func TestARescueHasTheResultsFromBeforeTheStartAndAfterTheLoss(t *testing.T) {
	t.Parallel()
	dir, metrics := filepath.Join(t.TempDir(), "hapax"), testserver.FreePort(t)
	if err := os.Mkdir(dir, 0o750); err != nil {
		t.Fatal(err)
	}
	s := harness.Start(t, dir, "--results-on-disk-after", "0")
	c := harness.Dial(t, s)
	c.Want(`["acquired"]`, "IDEM closed BEGIN f o 3600000")
	c.Want("1", "IDEM closed COMPLETE f o receipt")
	c.Want("+OK", "SAVE") // it seals the result file
	s.Kill()
	s = harness.Start(t, dir, "--results-on-disk-after", "0", "--metrics-port", metrics, "--results-check-period", "0")
	c = harness.Dial(t, s)
	c.Want(`["acquired"]`, "IDEM open BEGIN f o 3600000")
	c.Want("1", "IDEM open COMPLETE f o receipt")
	harness.WaitFor(t, func() bool { return c.InfoInt("results_on_disk") == 2 }, "the result stays in memory")
	c.Want(`["acquired"]`, "IDEM running BEGIN f o 3600000")

	if err := os.Rename(dir, dir+"-old"); err != nil { // in one step, because the server may be creating a file
		t.Fatal(err)
	}
	s.AwaitLog("only copy of the data. See docs/operating/rescue.md")
	if err := os.RemoveAll(dir + "-old"); err != nil {
		t.Fatal(err)
	}
	harness.WaitForPage(t, "http://127.0.0.1:"+metrics+"/metrics", `hapax_alarm{name="directory_gone"} 1`)
	if ready := harness.Exchange("GET", "http://127.0.0.1:"+metrics+"/readyz", "", nil); ready.Status != 503 {
		t.Errorf("/readyz: %+v", ready)
	}
	c.Want("1", "IDEM running COMPLETE f o late")

	harness.WantEqual(t, nil, os.Mkdir(dir, 0o750))
	harness.OutputOf(t, nil, testserver.Need(t, "redis-cli"), "-p", s.Port, "-e", "SHUTDOWN", "SAVE")
	harness.WantEqual(t, 0, s.Wait())

	unrestored := harness.Launch(t, dir)
	harness.WantEqual(t, 1, unrestored.Wait())
	harness.WantText(t, "a start without restore", unrestored.Log.String(), "restore "+dir+"/rescue.hsnap")

	harness.MustRun(t, "restore", dir+"/rescue.hsnap", "--dir", dir+"-new")
	c = harness.Dial(t, harness.Start(t, dir+"-new"))
	c.Want(`["completed" "receipt"]`, "IDEM open BEGIN f retry 60000")
	c.Want(`["completed" "late"]`, "IDEM running BEGIN f retry 60000")
	c.Want(`["completed" "receipt"]`, "IDEM closed BEGIN f retry 60000")
}
