package core

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// TestPowerCut does the same as TestKillUnderLoad, but with power cuts. SIGKILL cannot reveal a
// missing sync, because the kernel keeps what was written. Here the data is in a disk image. At
// the power cut the file system is shut down, so nothing from memory reaches the image any
// more. The next start uses a copy of the image.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	for _, way := range []struct{ kind, direct string }{{"ext4", "auto"}, {"ext4", "no"}, {"xfs", "auto"}, {"xfs", "no"}} {
		kind := way.kind
		t.Run(kind+"-direct-"+way.direct, func(t *testing.T) {
			t.Parallel()
			seed := uint64(time.Now().UnixNano())
			t.Logf("seed %d", seed)
			disk := newLoopDisk(t, kind)
			k := newKillRun(t, seed, disk.mount, append([]string{"--wal-direct-io", way.direct}, snapshotArgs...)...)
			if (kind == "ext4") == (way.direct == "auto") {
				k.args = append(k.args, everyRecordOnDisk...)
			}
			k.crash = func(s *harness.Server, busy bool) {
				// Either the process dies with the machine, or it runs on for a while without
				// its disk. What it acknowledges in that time must be there too.
				if busy && k.rnd.IntN(2) == 0 {
					disk.cut()
					if code := s.Wait(); code == 0 {
						t.Error("the server ended with 0 after its disk was gone")
					}
				} else {
					s.Kill()
					disk.cut()
				}
				k.dir = disk.revive()
			}
			k.run(*killCycles)
		})
	}
}

// loopDisk is a file system in a disk image.
type loopDisk struct {
	t            *testing.T
	kind         string
	dir          string
	image, mount string // the current image, and where it is mounted
	lives        int
}

const (
	loopDiskBytes = 320 << 20
	// shutdownIoctl is FS_IOC_SHUTDOWN. With shutdownNoFlush, ext4 and xfs write nothing more,
	// not even their journal.
	shutdownIoctl   = 0x8004587d
	shutdownNoFlush = 2
)

func newLoopDisk(t *testing.T, kind string) *loopDisk {
	t.Helper()
	testserver.NeedRoot(t)
	mkfs := testserver.Need(t, "mkfs."+kind)
	d := &loopDisk{t: t, kind: kind, dir: t.TempDir()}
	d.image = filepath.Join(d.dir, "disk-0")
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(d.image, loopDiskBytes); err != nil {
		t.Fatal(err)
	}
	args := []string{"-q", d.image}
	if kind == "ext4" {
		args = append([]string{"-E", "lazy_itable_init=0,lazy_journal_init=0"}, args...)
	}
	if err := system(mkfs, args...); err != nil {
		t.Fatal(err)
	}
	d.attach()
	t.Cleanup(d.detach)
	return d
}

func (d *loopDisk) attach() {
	d.t.Helper()
	d.mount = filepath.Join(d.dir, fmt.Sprintf("mount-%d", d.lives))
	if err := os.Mkdir(d.mount, 0o700); err != nil {
		d.t.Fatal(err)
	}
	if err := system("mount", "-t", d.kind, "-o", "loop", d.image, d.mount); err != nil {
		d.t.Fatal(err)
	}
}

func (d *loopDisk) detach() {
	if d.mount == "" {
		return
	}
	if err := system("umount", d.mount); err != nil {
		d.t.Error(err)
	}
	d.mount = ""
}

// cut shuts the file system down at once. Data in memory never reaches the image, and every
// later write and sync fails.
func (d *loopDisk) cut() {
	d.t.Helper()
	f, err := os.Open(d.mount)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	flags := uint32(shutdownNoFlush)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), shutdownIoctl, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		d.t.Fatalf("shutting down %s: %v", d.mount, errno)
	}
}

// revive mounts a copy of the image as the cut has left it. The process that used the old one
// must have ended.
func (d *loopDisk) revive() (dir string) {
	d.t.Helper()
	d.lives++
	copied := filepath.Join(d.dir, fmt.Sprintf("disk-%d", d.lives))
	if err := system("cp", "--sparse=always", d.image, copied); err != nil {
		d.t.Fatal(err)
	}
	d.detach()
	if err := os.Remove(d.image); err != nil {
		d.t.Fatal(err)
	}
	d.image = copied
	d.attach()
	return d.mount
}

// This proves that cut works: a server that never syncs loses data, and the next start says so.
func TestPowerCutTakesWhatWasNotSynced(t *testing.T) {
	t.Parallel()
	disk := newLoopDisk(t, "ext4")
	s := harness.Start(t, disk.mount, "--appendfsync", "no")
	c := harness.Dial(t, s)
	c.Want("+OK", "SET a 1")
	s.Kill()
	disk.cut()
	harness.Dial(t, harness.Start(t, disk.revive())).Want("nil", "GET a")
}

// system runs a program that prepares or removes a disk.
func system(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
