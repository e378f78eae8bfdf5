package tools

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// freeingStore is a server with free-files-slowly, whose log has reached segments of 8 MB.
type freeingStore struct {
	*harness.Server
	disk *harness.LoopDisk
	dir  string
	c    *harness.Wire
	keys int
}

func startFreeing(t *testing.T, kind string) *freeingStore {
	s := &freeingStore{disk: harness.NewLoopDiskOf(t, kind, 2<<30)}
	s.dir = filepath.Join(s.disk.Mount, "data")
	succeeds(t, os.Mkdir(s.dir, 0o700))
	s.Server = harness.Start(t, s.dir, "--free-files-slowly", "yes", "--wal-segment-size", "8mb", "--auto-aof-rewrite-percentage", "0")
	s.c = harness.Dial(t, s.Server)
	s.writeSegment()
	return s
}

func paddedValue(n int) string { return strconv.Itoa(n) + strings.Repeat("v", 100<<10) }

func (s *freeingStore) writeSegment() {
	for range 85 {
		harness.WantText(s.T, "SET", s.c.Do("SET", strconv.Itoa(s.keys), paddedValue(s.keys)), "OK")
		s.keys++
	}
}

// replaceFiles makes the server remove the live segment and all snapshots that it has now.
func (s *freeingStore) replaceFiles() {
	s.writeSegment()
	for range 3 {
		harness.WantText(s.T, "SAVE", s.c.Do("SAVE"), "OK")
	}
}

func (s *freeingStore) queued() fileSizes { return harness.RemovedFiles(s.Cmd.Process.Pid, s.dir) }

func (s *freeingStore) wantAllKeysIn(other *harness.Server) {
	defer other.Kill()
	c := harness.Dial(s.T, other)
	for n := range s.keys {
		if string(harness.ValueOf(c, strconv.Itoa(n))) != paddedValue(n) {
			s.T.Fatalf("key %d is lost", n)
		}
	}
}

// holdSegments opens the log in dir, as a backup does.
func holdSegments(t *testing.T, dir string) (release func()) {
	var files []*os.File
	for _, name := range harness.FilesIn(t, dir, "wal/*.seg") {
		f, err := os.Open(name)
		succeeds(t, err)
		files = append(files, f)
	}
	return func() {
		for _, f := range files {
			f.Close()
		}
	}
}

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

// It is not parallel: a child of another test would hold its open files until exec, and the disk could not be unmounted.
func TestFreeingEndsBeforeAPurge(t *testing.T) {
	s := startFreeing(t, "xfs")
	defer holdSegments(t, s.dir)()
	s.replaceFiles()
	if len(s.queued()) == 0 {
		t.Fatal("nothing is queued")
	}
	harness.WantText(t, "PURGE", s.c.Do("PURGE"), "OK")
	harness.WantEqual(t, 0, len(s.queued()))
}

func TestFreeingKeepsSnapshotsOutOfThePageCache(t *testing.T) {
	t.Parallel()
	s := startFreeing(t, "ext4")
	harness.WantText(t, "SAVE", s.c.Do("SAVE"), "OK")
	content, unmap, err := vfs.Map(harness.FilesIn(t, s.dir, "snapshot/*")[0])
	succeeds(t, err)
	defer unmap()
	cached := make([]byte, len(content)/os.Getpagesize()+1)
	_, _, errno := syscall.Syscall(syscall.SYS_MINCORE, uintptr(unsafe.Pointer(&content[0])), uintptr(len(content)), uintptr(unsafe.Pointer(&cached[0])))
	if pages := bytes.Count(cached, []byte{1}); errno != 0 || pages > len(cached)/2 {
		t.Fatalf("%d of %d pages are cached: %v", pages, len(cached), errno)
	}
}

func TestFreeingLosesNothingInAPowerCut(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"ext4", "xfs"} {
		s := startFreeing(t, kind)
		s.replaceFiles()
		before := s.queued()
		harness.WaitFor(t, func() bool { return len(before) == 0 || !maps.Equal(before, s.queued()) }, "nothing is freed")
		s.disk.Cut()
		s.Kill()
		dir := filepath.Join(s.disk.Revive(), "data")
		harness.MustRun(t, "check", dir)
		s.wantAllKeysIn(harness.Start(t, dir))
	}
}
