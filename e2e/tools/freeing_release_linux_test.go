package tools

import (
	"maps"
	"os/exec"
	"syscall"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestFreeingSparesTheBackupOfARelease(t *testing.T) {
	t.Parallel()
	older := harness.ProgramOfRelease(t, harness.LastRelease(t), "./cmd/server")
	s, dest := startFreeing(t, "ext4"), t.TempDir()
	backup := exec.Command(older, "backup", s.dir, dest, "--follow")
	succeeds(t, backup.Start())
	defer backup.Wait()
	defer backup.Process.Kill()
	awaitBackup(t, s.dir)
	succeeds(t, backup.Process.Signal(syscall.SIGSTOP))
	s.replaceFiles()

	var held fileSizes
	harness.WaitFor(t, func() bool {
		held = harness.RemovedFiles(backup.Process.Pid, s.dir)
		maps.DeleteFunc(held, func(_ string, sizeBytes int64) bool { return sizeBytes < 8*mib })
		return maps.Equal(held, s.queued())
	}, "the server does not keep exactly the files that the backup reads")
	if len(held) == 0 {
		t.Fatal("the backup has no whole segment left")
	}

	succeeds(t, backup.Process.Signal(syscall.SIGCONT))
	awaitBackup(t, s.dir)
	harness.WaitFor(t, func() bool { return len(s.queued()) == 0 }, "files stay after the backup has read them")
	s.wantAllKeysIn(harness.StartRestored(t, dest))
}
