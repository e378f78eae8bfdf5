package memory

import (
	"context"
	"errors"
	"math"
	"os"
	"syscall"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// A stream that cannot write its file stands still until the service has finished. So new streams leave space in which
// the running ones can grow.
const (
	spareFilesDivisor  = 8 // of the budget for files
	spareDiskResponses = 4 // times max-response
)

// Why a request gets no place for a stream.
var (
	errFilesNearlyFull = errors.New("the temporary files have nearly reached their limit, or the share of this caller or route. Raise max-buffer-memory")
	errDiskNearlyFull  = errors.New("the disk of the temporary files is nearly full. Set TMPDIR to a directory with more free space")
	ErrNoDescriptors   = errors.New("the limit of open files allows no further stream, or none of this caller or route. Raise ulimit -n")
)

// TakeStreamPlace returns a share of Streams, or why the gateway can take no further stream. Its arguments are the settings
// with which the request has begun.
func (s *Shares) TakeStreamPlace(maxBufferBytes, maxResponseBytes int) (*Share, error) {
	if s.budgets.Files.FreeBytes(s.Owner) < maxBufferBytes*filesPerBuffer/spareFilesDivisor {
		return nil, errFilesNearlyFull
	}
	if diskLacks(spareDiskResponses * int64(maxResponseBytes)) {
		return nil, errDiskNearlyFull
	}
	place := &Share{Budget: &s.budgets.Streams, Owner: &s.Owner}
	if !place.GrowTo(context.Background(), New, 1, 0) {
		return nil, ErrNoDescriptors
	}
	return place, nil
}

// diskLacks reports whether the disk of the temporary files has less free space. A missing directory is no reason to refuse,
// because waiting would not help: NoteFileError reports it. ramfs, and tmpfs with size=0, have no limit and report no blocks.
func diskLacks(bytes int64) bool {
	var disk syscall.Statfs_t
	freeBytes, err := vfs.OS().FreeBytes(os.TempDir())
	return err == nil && freeBytes < bytes && syscall.Statfs(os.TempDir(), &disk) == nil && disk.Blocks > 0
}

// mostStreams returns how many streams fit into a limit of open files, beside all that an embedded store may need.
// Without descriptors, the store could not record the streams that have already run.
func mostStreams(descriptors int) int {
	const (
		perStream        = 3       // the client, the service and the file
		storeConnections = 2 * 256 // both ends of the pool
		storeFiles       = 1312    // the most that package program sets aside
	)
	return (descriptors - min(descriptors/2, storeConnections) - min(descriptors/4, storeFiles)) / perStream
}

// descriptorLimit returns the limit of open files. If the system does not tell, it assumes that there are enough.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
