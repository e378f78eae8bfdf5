package clients

import (
	"os/exec"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestCelery runs Celery workers with the server as their broker. One of them is killed.
func TestCelery(t *testing.T) { runPython(t, "celery, redis", "celery_run.py") }

// TestSidekiq runs Sidekiq workers with several queues, a scheduled job, a retry, and a worker
// that is stopped during a job.
func TestSidekiq(t *testing.T) {
	t.Parallel()
	ruby := testserver.Need(t, "ruby")
	if exec.Command(ruby, "-e", `require "sidekiq"`).Run() != nil {
		testserver.Missing(t, "the gem sidekiq")
	}
	s := harness.Start(t, t.TempDir())
	cmd := exec.Command(ruby, "ruby/sidekiq_run.rb")
	cmd.Env = harness.CleanEnv("HAPAX_PORT=" + s.Port)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
