package snapshot

import (
	"errors"
	"fmt"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// ErrStopped is what Load returns when LoadOptions.Stopped has returned true.
var ErrStopped = errors.New("the load of the snapshot was stopped")

// DamageError says why a snapshot was rejected. Nothing was changed on disk. Errors of
// the file system are not DamageErrors.
type DamageError struct {
	File   string
	Offset int64
	Reason string
	Newer  bool // not damaged as far as we can tell, but written by a newer Hapax (I7)
}

// Error implements error.
func (e *DamageError) Error() string {
	if e.Newer {
		return fmt.Sprintf("snapshot not known: %s, offset %d: %s. Nothing was changed. "+
			"To go on, start the newer Hapax that wrote it", e.File, e.Offset, e.Reason)
	}
	return fmt.Sprintf("snapshot damaged: %s, offset %d: %s. Nothing was changed. "+
		"To go on, restore the file from a backup", e.File, e.Offset, e.Reason)
}

// fault is a DamageError without the name of the file.
type fault struct {
	at     int64 // offset from the beginning of the part that was checked
	reason string
	newer  bool
}

func (f *fault) Error() string { return f.reason }

func damaged(at int64, format string, args ...any) *fault {
	return &fault{at: at, reason: fmt.Sprintf(format, args...)}
}

// badOp returns the fault for a record that cannot be decoded.
func badOp(at int64, err error) *fault {
	if unknown, ok := errors.AsType[*op.UnknownCodeError](err); ok {
		return &fault{at: at, reason: fmt.Sprintf("unknown opcode %d", unknown.Code), newer: true}
	}
	return damaged(at, "%v", err)
}
