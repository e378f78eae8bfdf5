package clients

import (
	"os/exec"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// runPython runs a program of the directory python, which needs these modules, against a new server.
func runPython(t *testing.T, modules, program string) {
	t.Helper()
	t.Parallel()
	python := harness.NeedPython(t, modules)
	s := harness.Start(t, t.TempDir())
	cmd := exec.Command(python, "python/"+program, s.Port)
	cmd.Env = harness.CleanEnv("PYTHONDONTWRITEBYTECODE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
