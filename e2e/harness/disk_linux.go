package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// RunSystem runs a program that prepares or removes a disk.
func RunSystem(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// SmallDisk returns a file system of 24 MB in memory, and a function that makes it larger.
func SmallDisk(t *testing.T) (dir string, enlarge func()) {
	t.Helper()
	testserver.NeedRoot(t)
	dir = t.TempDir()
	if err := RunSystem("mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := RunSystem("umount", dir); err != nil {
			t.Error(err)
		}
	})
	return dir, func() {
		if err := RunSystem("mount", "-o", "remount,size=400m", dir); err != nil {
			t.Fatal(err)
		}
	}
}

// LoopDisk is a file system in a disk image.
type LoopDisk struct {
	t            *testing.T
	kind         string
	dir          string
	image, Mount string // the current image, and where it is mounted
	lives        int
}

func (d *LoopDisk) attach() {
	d.t.Helper()
	d.Mount = filepath.Join(d.dir, fmt.Sprintf("mount-%d", d.lives))
	if err := os.Mkdir(d.Mount, 0o700); err != nil {
		d.t.Fatal(err)
	}
	options := "loop"
	if d.kind == "xfs" {
		options += ",nouuid" // another test's mount namespace may still hold the image of which this is a copy
	}
	if err := RunSystem("mount", "-t", d.kind, "-o", options, d.image, d.Mount); err != nil {
		d.t.Fatal(err)
	}
}

func (d *LoopDisk) detach() {
	if d.Mount == "" {
		return
	}
	if err := RunSystem("umount", d.Mount); err != nil {
		d.t.Error(err)
	}
	d.Mount = ""
}

// Cut shuts the file system down at once. Data in memory never reaches the image, and every
// later write and sync fails.
func (d *LoopDisk) Cut() {
	d.t.Helper()
	f, err := os.Open(d.Mount)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	flags := uint32(shutdownNoFlush)
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), shutdownIoctl, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		d.t.Fatalf("shutting down %s: %v", d.Mount, errno)
	}
}

// Revive mounts a copy of the image as the cut has left it. The process that used the old one
// must have ended.
func (d *LoopDisk) Revive() (dir string) {
	d.t.Helper()
	d.lives++
	copied := filepath.Join(d.dir, fmt.Sprintf("disk-%d", d.lives))
	if err := RunSystem("cp", "--sparse=always", d.image, copied); err != nil {
		d.t.Fatal(err)
	}
	d.detach()
	if err := os.Remove(d.image); err != nil {
		d.t.Fatal(err)
	}
	d.image = copied
	d.attach()
	return d.Mount
}

const (
	LoopDiskBytes = 320 << 20
	// shutdownIoctl is FS_IOC_SHUTDOWN. With shutdownNoFlush, ext4 and xfs write nothing more,
	// not even their journal.
	shutdownIoctl   = 0x8004587d
	shutdownNoFlush = 2
)

func NewLoopDisk(t *testing.T, kind string) *LoopDisk {
	t.Helper()
	return NewLoopDiskOf(t, kind, LoopDiskBytes)
}

// NewLoopDiskOf makes a sparse image, so its size costs little.
func NewLoopDiskOf(t *testing.T, kind string, sizeBytes int64) *LoopDisk {
	t.Helper()
	testserver.NeedRoot(t)
	mkfs := testserver.Need(t, "mkfs."+kind)
	d := &LoopDisk{t: t, kind: kind, dir: t.TempDir()}
	d.image = filepath.Join(d.dir, "disk-0")
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(d.image, sizeBytes); err != nil {
		t.Fatal(err)
	}
	args := []string{"-q", d.image}
	if kind == "ext4" {
		args = append([]string{"-E", "lazy_itable_init=0,lazy_journal_init=0"}, args...)
	}
	if err := RunSystem(mkfs, args...); err != nil {
		t.Fatal(err)
	}
	d.attach()
	t.Cleanup(d.detach)
	return d
}

// RemovedFiles returns the sizes of the removed files below dir that a process has open, by their former names. It opens
// none of them.
func RemovedFiles(pid int, dir string) map[string]int64 {
	sizes := map[string]int64{}
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, fd := range descriptors {
		target, _ := os.Readlink(fd)
		name, removed := strings.CutSuffix(target, " (deleted)")
		if info, err := os.Stat(fd); err == nil && removed && strings.HasPrefix(name, dir+"/") {
			sizes[filepath.Base(name)] = info.Size()
		}
	}
	return sizes
}
