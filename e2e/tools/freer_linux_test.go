package tools

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// These tests run vfs.Freer on real file systems, with the clock of synctest. They are not parallel, because a process
// that another test starts holds this one's files for a moment, like a reader.

const (
	mib            = 1 << 20
	largeFileBytes = 13*mib + 1000
)

type fileSizes = map[string]int64

// steeredDisk is the machine's file system with the free space and the failure that a test chooses.
type steeredDisk struct {
	vfs.FS
	freeBytes, reservedBytes atomic.Int64
	syncErr                  error
}

func (d *steeredDisk) FreeBytes(string) (int64, error) { return d.freeBytes.Load(), nil }
func (d *steeredDisk) SyncDir(dir string) error        { return errors.Join(d.syncErr, d.FS.SyncDir(dir)) }

// freerScene is a Freer for three files in an empty directory.
type freerScene struct {
	*vfs.Freer
	t       *testing.T
	dir     string
	disk    *steeredDisk
	content []byte
}

func withFreerIn(t *testing.T, dir string, test func(*testing.T, *freerScene)) {
	synctest.Test(t, func(t *testing.T) {
		disk := &steeredDisk{FS: vfs.OS()}
		disk.freeBytes.Store(budget.PlentyBytes)
		s := &freerScene{vfs.NewFreer(disk, 3, disk.reservedBytes.Load), t, dir, disk, bytes.Repeat([]byte{'x'}, largeFileBytes)}
		defer s.Close()
		test(t, s)
	})
}

func withFreer(t *testing.T, test func(*testing.T, *freerScene)) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) { withFreerIn(t, harness.NewLoopDisk(t, kind).Mount, test) })
	}
}

func (s *freerScene) create(name string) string {
	name = filepath.Join(s.dir, name)
	harness.Write(s.t, name, s.content)
	return name
}

func (s *freerScene) open(name string) *os.File {
	f, err := os.Open(name)
	succeeds(s.t, err)
	s.t.Cleanup(func() { f.Close() })
	return f
}

func (s *freerScene) removeSparse(name string, sizeBytes int64) {
	name = filepath.Join(s.dir, name)
	harness.Write(s.t, name, nil)
	succeeds(s.t, os.Truncate(name, sizeBytes))
	succeeds(s.t, s.Remove(name))
}

func (s *freerScene) after(d time.Duration) fileSizes {
	time.Sleep(d)
	synctest.Wait()
	return harness.RemovedFiles(os.Getpid(), s.dir)
}

func (s *freerScene) holdsAfter(d time.Duration, want fileSizes) {
	s.t.Helper()
	if got := s.after(d); !maps.Equal(got, want) {
		s.t.Fatalf("after %v, the removed files are %v, not %v", d, got, want)
	}
}

func (s *freerScene) freesInSteps(name string) {
	s.t.Helper()
	sizes := []int64{s.after(0)[name]}
	for range 300 {
		sizes = append(sizes, s.after(10 * time.Millisecond)[name])
	}
	if sizes = slices.Compact(sizes); !slices.Equal(sizes, []int64{largeFileBytes, 12 * mib, 8 * mib, 4 * mib, 0}) {
		s.t.Fatalf("%s has had the sizes %v", name, sizes)
	}
}

func (s *freerScene) isWhole(r io.Reader) {
	s.t.Helper()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, s.content) {
		s.t.Fatalf("the file has changed, and has %d bytes: %v", len(got), err)
	}
}

func TestFreerRemovesTheNameAtOnceAndTheSpaceInSteps(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		for range 2 { // the worker ends between them
			name := s.create("a")
			succeeds(t, s.Remove(name))
			harness.WantEqual(t, true, errors.Is(s.Remove(name), os.ErrNotExist))
			s.removeSparse("small", 4*mib)
			s.holdsAfter(time.Second, fileSizes{"a": largeFileBytes})
			s.freesInSteps("a")
			s.holdsAfter(0, nil)
		}
	})
}

func TestFreerWaitsForReaders(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		reader := s.open(s.create("read"))
		mapped, unmap, err := vfs.Map(s.create("mapped"))
		succeeds(t, err)
		defer unmap()
		s.create("unused")
		for _, name := range []string{"read", "mapped", "unused"} {
			succeeds(t, s.Remove(filepath.Join(s.dir, name)))
		}
		s.holdsAfter(time.Minute, fileSizes{"read": largeFileBytes, "mapped": largeFileBytes})
		s.isWhole(reader)
		s.isWhole(bytes.NewReader(mapped))
		reader.Close()
		s.freesInSteps("read")
	})
}

func TestFreerStopsForAReaderThatComesLate(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		name := s.create("a")
		succeeds(t, s.Remove(name))
		for s.after(10 * time.Millisecond)["a"] == largeFileBytes {
		}
		descriptors, _ := filepath.Glob("/proc/self/fd/*")
		queued := descriptors[slices.IndexFunc(descriptors, func(fd string) bool {
			target, _ := os.Readlink(fd)
			return target == name+" (deleted)"
		})]
		reader, err := os.OpenFile(queued, os.O_RDONLY|syscall.O_NONBLOCK, 0) // fails if a lease is left
		succeeds(t, err)
		defer reader.Close()
		s.holdsAfter(time.Minute, fileSizes{"a": 12 * mib})
	})
}

func TestFreerLeavesLinkedFilesWhole(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		name := s.create("a")
		for _, link := range []func(string, string) error{os.Link, os.Symlink} {
			succeeds(t, link(name, name+".link"))
			succeeds(t, s.Remove(name+".link"))
			s.holdsAfter(time.Minute, nil)
		}
		s.isWhole(s.open(name))
	})
}

func TestFreerLeavesASpliceInFlightWhole(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		out, in, err := os.Pipe()
		succeeds(t, err)
		defer out.Close()
		reader := s.open(s.create("a"))
		// The pipe refers to the pages around each place where a cut could come.
		for at := int64(mib); at < largeFileBytes-4096; at += mib {
			offset := at
			_, err := syscall.Splice(int(reader.Fd()), &offset, int(in.Fd()), nil, 4096, 0)
			succeeds(t, err)
		}
		succeeds(t, errors.Join(in.Close(), reader.Close(), s.Remove(reader.Name())))
		s.holdsAfter(time.Minute, nil)
		s.content = s.content[:12*4096]
		s.isWhole(out)
	})
}

func TestFreerCutsNothingOnOverlayfs(t *testing.T) {
	below, merged := harness.NewLoopDisk(t, "ext4").Mount, t.TempDir()
	options := "rw"
	for _, dir := range []string{"lowerdir", "upperdir", "workdir"} {
		succeeds(t, os.Mkdir(filepath.Join(below, dir), 0o700))
		options += "," + dir + "=" + filepath.Join(below, dir)
	}
	succeeds(t, syscall.Mount("overlay", merged, "overlay", 0, options))
	defer syscall.Unmount(merged, 0)
	withFreerIn(t, merged, func(t *testing.T, s *freerScene) {
		name := s.create("a")
		reader := s.open(filepath.Join(below, "upperdir", "a")) // as a backup on a container's host does
		succeeds(t, s.Remove(name))
		s.holdsAfter(time.Minute, nil)
		s.isWhole(reader)
	})
}

func TestFreerCutsNothingWhoseNameCouldComeBack(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		s.disk.syncErr = syscall.EIO
		harness.WantEqual(t, true, errors.Is(s.Remove(s.create("a")), syscall.EIO))
		s.holdsAfter(0, nil)
	})
}

func TestFreerHoldsSpaceOnlyWhileItIsPlentiful(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		s.removeSparse("a", 8*mib)
		s.holdsAfter(0, fileSizes{"a": 8 * mib})
		s.disk.reservedBytes.Store(1)
		s.holdsAfter(20*time.Millisecond, nil)

		s.disk.reservedBytes.Store(0)
		s.removeSparse("b", 8*mib)
		s.holdsAfter(0, fileSizes{"b": 8 * mib})
		s.disk.freeBytes.Add(-1)
		s.removeSparse("c", 8*mib) // its caller may need the space before the worker's next step
		s.holdsAfter(0, fileSizes{"b": 8 * mib})
	})
}

func TestFreerLeavesHalfOfTheFreeSpace(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		s.disk.freeBytes.Store(10 << 30)
		s.removeSparse("a", 6<<30)
		s.removeSparse("b", 4<<30)
		s.holdsAfter(0, fileSizes{"a": 6 << 30, "b": 4 << 30})
		s.removeSparse("c", 64*mib)
		s.holdsAfter(0, fileSizes{"a": 6 << 30, "b": 4 << 30})
	})
}

func TestFreerCountsItsQueueAsFreeUnlessAReaderHoldsIt(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		succeeds(t, s.Remove(s.open(s.create("a")).Name()))
		s.after(2 * time.Second)
		s.removeSparse("b", 8*mib)
		freeBytes, _ := s.FreeBytes(s.dir)
		harness.WantEqual(t, int64(budget.PlentyBytes+8*mib), freeBytes)
	})
}

func TestFreerClosesTheSmallestFilesOfAFullQueueAndAllAtItsEnd(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		s.disk.freeBytes.Store(1 << 40)
		for name, sizeBytes := range (fileSizes{"a": 5 * mib, "b": 6 * mib, "c": 7 * mib, "d": 200 << 30}) {
			s.removeSparse(name, sizeBytes)
		}
		s.holdsAfter(0, fileSizes{"b": 6 * mib, "c": 7 * mib, "d": 200 << 30})
		s.removeSparse("e", 300<<30)
		s.holdsAfter(0, fileSizes{"e": 300 << 30})
		began := time.Now()
		s.Close()
		harness.WantEqual(t, true, time.Since(began) < time.Second)
		s.removeSparse("f", 8*mib)
		s.holdsAfter(0, nil)
	})
}

func TestFreerDrainsWithoutWaitingForReadersOrLaterFiles(t *testing.T) {
	withFreer(t, func(t *testing.T, s *freerScene) {
		reader := s.open(s.create("read"))
		succeeds(t, errors.Join(s.Remove(reader.Name()), s.Remove(s.create("unused"))))
		drained := s.Drain()
		succeeds(t, s.Remove(s.open(s.create("later")).Name()))
		harness.WantEqual(t, false, drained())
		s.freesInSteps("unused")
		harness.WantEqual(t, true, drained())
		s.isWhole(reader)
	})
}
