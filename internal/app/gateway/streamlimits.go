package gateway

import (
	"errors"
	"math"
	"os"
	"syscall"

	"github.com/hapaxkv/hapax/internal/app/gateway/failure"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/clientkit/httpop"
)

// A stream that cannot write its file stands still until the service has finished. So new streams leave space in which
// the running ones can grow.
const (
	spareFilesDivisor  = 8 // of the budget for files
	spareDiskResponses = 4 // times max-response
)

var (
	errFilesNearlyFull = failure.Refusal(failure.Busy, errors.New("the temporary files have nearly reached their limit, or the share of this caller or route. Raise max-buffer-memory"))
	errDiskNearlyFull  = failure.Refusal(failure.Busy, errors.New("the disk of the temporary files is nearly full. Set TMPDIR to a directory with more free space"))
	errNoDescriptors   = failure.Refusal(failure.Busy, errors.New("the limit of open files allows no further stream, or none of this caller or route. Raise ulimit -n"))
)

// admitStream lets the claim refuse a new key if the gateway cannot take another stream. A known key goes on, because
// most of those are replayed. If it runs again while the shortage lasts, its response is buffered.
func (w *responder) admitStream(rt *route, claim *httpop.Claim) {
	w.stream.route = rt
	if refused := w.takeStreamPlace(); refused != nil {
		claim.Admit = func() error { return refused }
	}
}

func (w *responder) takeStreamPlace() (refused error) {
	g := w.g
	if g.files.FreeBytes(*w.buffer.Owner) < g.config.MaxBufferBytes*filesPerBuffer/spareFilesDivisor {
		return errFilesNearlyFull
	}
	if diskLacks(spareDiskResponses * int64(w.stream.route.MaxResponseBytes)) {
		return errDiskNearlyFull
	}
	place := &memory.Share{Budget: &g.streams, Owner: w.buffer.Owner}
	if !place.GrowTo(g.stopping, memory.New, 1, 0) {
		return errNoDescriptors
	}
	w.stream.place = place
	return nil
}

// diskLacks reports whether the disk of the temporary files has less free space. A missing directory is no reason to refuse,
// because waiting would not help: noteFileError reports it. ramfs, and tmpfs with size=0, have no limit and report no blocks.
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
