package tools

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"unsafe"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// freeingStore is a server that frees files slowly, as it does by default. Its log has reached segments of 8 MB.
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
	s.Server = harness.Start(t, s.dir, "--wal-segment-size", "8mb", "--auto-aof-rewrite-percentage", "0")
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

// The log takes more bytes than the disk has, so the server must get the space of each removed file back in time.
func TestFreeingHoldsNothingOnASmallDisk(t *testing.T) {
	const diskBytes, writes = 128 * mib, 1500
	dir := filepath.Join(harness.NewLoopDiskOf(t, "ext4", diskBytes).Mount, "data")
	succeeds(t, os.Mkdir(dir, 0o700))
	s := harness.Start(t, dir, "--wal-segment-size", "8mb", "--auto-aof-rewrite-percentage", "0")
	c := harness.Dial(t, s)
	for n := range writes {
		harness.WantText(t, "SET", c.Do("SET", "k", paddedValue(n)), "OK")
		if n%100 == 99 {
			harness.WantText(t, "SAVE", c.Do("SAVE"), "OK")
			harness.WantEqual(t, 0, len(harness.RemovedFiles(s.Cmd.Process.Pid, dir)))
		}
	}
}

// backlog leaves files in the queue, and keeps them there until release is called.
func (s *freeingStore) backlog() (release func()) {
	s.writeSegment()
	release = sync.OnceFunc(holdSegments(s.T, s.dir))
	s.T.Cleanup(release)
	s.replaceFiles()
	if len(s.queued()) == 0 {
		s.T.Fatal("nothing is queued")
	}
	return release
}

func TestFreeingGivesUpItsBacklogWhenTheDiskFills(t *testing.T) {
	s := startFreeing(t, "ext4")
	s.backlog()
	freeBytes, err := vfs.OS().FreeBytes(s.dir)
	succeeds(t, err)
	succeeds(t, harness.RunSystem("fallocate", "-l", strconv.FormatInt(freeBytes-300*mib, 10), filepath.Join(s.disk.Mount, "filler")))
	harness.WaitFor(t, func() bool { return len(s.queued()) == 0 }, "the queue stays on a disk that is nearly full")
	s.replaceFiles()
}

func TestFreeingLeavesNoBacklogAfterAStop(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		s := startFreeing(t, "ext4")
		release := s.backlog()
		s.Stop(signal)
		before, err := vfs.OS().FreeBytes(s.dir)
		succeeds(t, err)
		release()
		harness.WaitFor(t, func() bool {
			freeBytes, err := vfs.OS().FreeBytes(s.dir)
			return err == nil && freeBytes >= before+8*mib
		}, "the space of the queue does not come back")
		s.wantAllKeysIn(harness.Start(t, s.dir))
	}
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
