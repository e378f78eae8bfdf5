// Package journal defines the words that the log shares with the store, the commands and
// the server: LSN, sync policy, the error for a full disk, and what a reader sees of a log.
package journal

import "fmt"

// LSN is the number of a record. Records are counted from 1 without gaps (I7). 0 means
// "none yet".
type LSN uint64

// Policy is appendfsync. It says what a commit waits for.
type Policy uint8

const (
	// Always syncs before a commit ends. Nothing that was acknowledged is lost.
	Always Policy = iota
	// EverySec writes before a commit ends, and syncs every second. If the process
	// crashes, nothing is lost. A power cut loses what was written since the last sync
	// began.
	EverySec
	// Never writes before a commit ends, and leaves syncing to the kernel. Only the end
	// of a segment and a clean stop are synced.
	Never
)

// Policies are the values of appendfsync.
var Policies = [...]string{Always: "always", EverySec: "everysec", Never: "no"}

// SpaceError means that the log has no space for more records.
type SpaceError struct {
	Exhausted bool // the reserve is used up too
	Err       error
}

// Error implements error.
func (e *SpaceError) Error() string {
	if e.Exhausted {
		return fmt.Sprintf("the log has no disk space, and its reserve is used up: %v", e.Err)
	}
	return fmt.Sprintf("the log cannot grow: %v", e.Err)
}

// Unwrap returns the cause.
func (e *SpaceError) Unwrap() error { return e.Err }
