package datadir

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// The names directly in a data directory. Add a new one to reservedNames too.
const (
	// ManifestName names the files of the store. It is always replaced as a whole. docs/internals/format/manifest.md describes its lines.
	ManifestName = "MANIFEST"
	// LockName is the file that a running server holds locked.
	LockName = "hapax.lock"
	// NoLogLockName is locked too while that server writes no log (appendonly no).
	NoLogLockName = "hapax.nolog"
	// SocketName is where the gateway's own store listens. Clients may not import this package, so app/store repeats it.
	SocketName = "hapax.sock"

	// WALDir has the log. Package wal names its segments.
	WALDir = "wal"
	// SnapshotDir has the snapshots and checkpoints.
	SnapshotDir = "snapshot"
	// ResultDir has the result files. Package results names them.
	ResultDir = results.DirName

	// AuditName stores how far the audit file is written.
	AuditName = "AUDIT"
	// BackupName describes the last backup. No start depends on it.
	BackupName = "BACKUP"
	// BackupHistoryName has notes of backup and restore. No start depends on it.
	BackupHistoryName = "BACKUP-HISTORY"
	// BackupTailName has the time up to which backup --follow has copied the log, in Unix milliseconds. No start depends on it.
	BackupTailName = "BACKUP-TAIL"
	// RestoredName says that the store comes from a backup or an RDB file. The first start, and the first as a node, depend on it.
	RestoredName = "RESTORED"
	// RepairedName is an empty file. It says that a repair has lost records, and that no start has begun the quarantine yet.
	RepairedName = "REPAIRED"
	// PurgedName has the time up to which the files are purged, in Unix milliseconds. No start depends on it.
	PurgedName = "PURGED"
	// CheckedName has the time up to which the result files have had their background check, in the same form.
	CheckedName = "CHECKED"

	// HaltedName says why a node must not take part any more. Without it, a supervisor would start the node
	// again and again, until a leader cannot notice the fault and replaces the data.
	HaltedName = "HALTED"
	// TermsName is the replica.Options.TermsFile of a node.
	TermsName = "TERMS"
	// FormatsName is a file that nodes up to v0.14 write. It belongs to the store, although nothing reads it.
	FormatsName = "FORMATS"
	// GivenUpName lists the result files that a node has removed to make space for those of the leader.
	GivenUpName = "GIVEN-UP"

	// RescueFailedName is an empty file. It says that a stop has not saved a store whose directory was gone.
	RescueFailedName = "RESCUE-FAILED"

	// RepairPrefix and a number name a directory to which hapax-server repair moves what it removes from the store.
	RepairPrefix = "repair-"
	// AsidePrefix and a number name a directory to which a node moves its damaged files.
	AsidePrefix = "damaged-"
	// UnfinishedSuffix, after such a name, is an empty file that exists while the node moves them.
	UnfinishedSuffix = ".unfinished"
)

// ErrInUse means that another process uses the directory.
var ErrInUse = errors.New("directory is in use by another server")

// The names directly in a backup directory. A start needs them to recognize one.
const (
	GenerationsDir = "generations"
	BackupFilesDir = "files"
)

var (
	reservedNames = []string{ManifestName, LockName, SocketName, WALDir, SnapshotDir, ResultDir, AuditName, BackupName, BackupHistoryName, PurgedName,
		BackupTailName, RestoredName, RepairedName, NoLogLockName, HaltedName, TermsName, FormatsName, GivenUpName, CheckedName, RescueFailedName}
	numberedName = regexp.MustCompile(`^(` + RepairPrefix + `|` + AsidePrefix + `)\d+(\` + UnfinishedSuffix + `)?$`)
)

// Reserved tells whether Hapax may create, replace or remove the file with this path, which is relative to a data directory.
func Reserved(name string) bool {
	first, _, _ := strings.Cut(name, "/")
	return slices.Contains(reservedNames, strings.TrimSuffix(first, vfs.TempSuffix)) || numberedName.MatchString(first)
}

// The parts of the names in SnapshotDir.
const (
	snapshotPrefix   = "snap-"
	SnapshotSuffix   = ".hsnap"
	CheckpointSuffix = ".hcheck"
	BadSuffix        = ".bad" // follows the name of a snapshot that could not be loaded
)

// SnapshotName returns the file name of snapshot id in SnapshotDir.
func SnapshotName(id uint64) string { return SnapshotRef{ID: id}.Name() }

// Name returns the name of its file in SnapshotDir.
func (s SnapshotRef) Name() string {
	suffix := SnapshotSuffix
	if s.Checkpoint {
		suffix = CheckpointSuffix
	}
	return fmt.Sprintf("%s%016x%s", snapshotPrefix, s.ID, suffix)
}

// File returns the path of its file below the data directory.
func (s SnapshotRef) File() string { return SnapshotDir + "/" + s.Name() }

// ParseSnapshotName returns the number in the name of a snapshot file, and the rest of
// the name. The rest is empty for a snapshot, and a suffix for an unfinished or damaged
// one.
func ParseSnapshotName(name string) (id uint64, rest string, ok bool) {
	after, found := strings.CutPrefix(name, snapshotPrefix)
	if !found || len(after) < 16 {
		return 0, "", false
	}
	if _, err := fmt.Sscanf(after[:16], "%016x", &id); err != nil {
		return 0, "", false
	}
	if rest, found = strings.CutPrefix(name, SnapshotName(id)); !found {
		rest, found = strings.CutPrefix(name, SnapshotRef{ID: id, Checkpoint: true}.Name())
	}
	return id, rest, found
}
