package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// Kind says what a directory is.
type Kind uint8

const (
	// Empty has no data of Hapax, or does not exist. It may have other files. A start begins a new store.
	Empty Kind = iota
	// Store has a store or a part of one. Other files beside it do not matter.
	Store
	// Backup is a directory that hapax-server backup has written.
	Backup
	// Stray has no store, or an empty one, but a file with data of Hapax that no start loads, such as a snapshot of another name.
	// The marker of a failed rescue counts as such a file.
	Stray
)

// Identify tells what dir is. For Backup and Stray it also returns an error that says what to do: whoever names such a
// directory expects its data, and on an empty store every operation would run again.
func Identify(fsys vfs.FS, dir string) (Kind, error) {
	found, err := HasStore(fsys, dir)
	switch {
	case err != nil:
		return Empty, fmt.Errorf("data directory %s: %w", dir, err)
	case found:
		return Store, nil
	}
	names, _ := fsys.List(dir) // HasStore has just listed it
	if slices.ContainsFunc(names, isAside) {
		return Empty, nil // a node that joins again gets its data from the others, whatever was kept beside its store
	}
	if err := failedRescue(dir, names); err != nil {
		return Stray, err
	}
	if isBackup(fsys, dir) {
		return Backup, fmt.Errorf("%s is a backup directory, not a data directory. Nothing was changed. To use its data, %s", dir, restoreAdvice(dir))
	}
	what, do := describePart(fsys, dir)
	if what == "" {
		what, do = findStray(fsys, dir, func(string) bool { return false })
	}
	if what == "" {
		return Empty, nil
	}
	return Stray, fmt.Errorf("%s has no store, but %s. On an empty store, operations would run again. Nothing was changed. "+
		"To use its data, %s. To begin a new store, name another directory", dir, what, do)
}

func restoreAdvice(from string) string {
	return fmt.Sprintf("run %s restore %s --dir NEW, and then use the directory NEW", progname.Server(), from)
}

// HasStore tells whether dir contains a store or a part of one.
func HasStore(fsys vfs.FS, dir string) (bool, error) {
	names, err := List(fsys, dir)
	if err != nil || len(names) == 0 {
		return false, err
	}
	if slices.Contains(names, ManifestName) || slices.ContainsFunc(names, isAsideMarker) {
		return true, nil
	}
	part, segments, err := findParts(fsys, dir)
	return part != "" || len(segments) > 0, err
}

// findParts returns the numbers of the log's segments, and a snapshot or else a result file, relative to dir, or "".
func findParts(fsys vfs.FS, dir string) (part string, segments []uint64, err error) {
	if segments, err = wal.Segments(fsys, path.Join(dir, WALDir)); err != nil {
		return "", nil, err
	}
	snapshots, err := ListSnapshots(fsys, dir)
	if len(snapshots) > 0 {
		return snapshots[0].File(), segments, nil
	}
	// With a log, result files prove nothing: a start writes them while it reads the log.
	if ids, _ := results.NewDir(fsys, dir).List(); len(ids) > 0 && len(segments) == 0 { // it may be a user's file of that name
		part = resultName(ids[0])
	}
	return part, segments, err
}

// List returns the names in a directory, or none if it does not exist.
func List(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// ListSnapshots returns the snapshots and checkpoints in the data directory dir, the newest first. They have only what
// their names say.
func ListSnapshots(fsys vfs.FS, dir string) (all []SnapshotRef, err error) {
	names, err := List(fsys, path.Join(dir, SnapshotDir))
	for _, name := range slices.Backward(names) {
		if id, rest, ok := ParseSnapshotName(name); ok && rest == "" {
			all = append(all, SnapshotRef{ID: id, Checkpoint: name != SnapshotName(id)})
		}
	}
	return all, err
}

func isAside(name string) bool {
	return strings.HasPrefix(name, AsidePrefix) && numberedName.MatchString(name)
}

func isAsideMarker(name string) bool {
	return isAside(name) && strings.HasSuffix(name, UnfinishedSuffix)
}

// The first bytes of files with data. docs/internals/format describes them.
const (
	snapshotHead   = "HAPAXSNP"
	segmentHead    = "HAPAXWAL"
	resultHead     = "HAPAXRES"
	generationHead = "hapax-backup "
)

var (
	generationName = regexp.MustCompile(`^\d{8}$`)
	backupFileName = regexp.MustCompile(`^[0-9a-f]{16}-\d+$`)
	packedSnapshot = regexp.MustCompile(`\.hsnap\.(gz|zst|xz|bz2|lz4|zip|gpg|age)$`)
)

// isBackup also recognizes a half copied backup directory, and one whose first backup has failed. The names of its two
// directories are common words, so they alone prove nothing.
func isBackup(fsys vfs.FS, dir string) bool {
	generations, err1 := fsys.List(path.Join(dir, GenerationsDir))
	files, err2 := fsys.List(path.Join(dir, BackupFilesDir))
	return err1 == nil && err2 == nil && len(generations)+len(files) == 0 ||
		slices.ContainsFunc(files, backupFileName.MatchString) ||
		slices.ContainsFunc(generations, func(name string) bool {
			return generationName.MatchString(name) && strings.HasPrefix(head(fsys, path.Join(dir, GenerationsDir, name)), generationHead)
		})
}

// head returns the first bytes of a regular file, or "" if it cannot be read.
func head(fsys vfs.FS, file string) string {
	f, err := fsys.OpenRead(file)
	if err != nil {
		return ""
	}
	defer f.Close() // only read from
	var b [len(generationHead)]byte
	n, _ := f.ReadAt(b[:], 0)
	return string(b[:n])
}

// findStray looks for a file with data of Hapax that is not one of a store's own. what is "" if there is none. It goes by
// the content too, because users of Redis call a snapshot dump.rdb.
func findStray(fsys vfs.FS, dir string, isOwn func(name string) bool) (what, do string) {
	for _, below := range []string{"", SnapshotDir} {
		names, _ := fsys.List(path.Join(dir, below)) // what cannot be listed has nothing to show
		// Of names with a date or a number, the last is the newest.
		for _, name := range slices.Backward(names) {
			if name = path.Join(below, name); isOwn(name) {
				continue
			}
			if what, do = describeStray(fsys, dir, name); what != "" {
				return what, do
			}
		}
	}
	return "", ""
}

// describePart recognizes a subdirectory of a store or of a backup directory, even an empty one. Otherwise what is "".
func describePart(fsys vfs.FS, dir string) (what, do string) {
	parent := path.Dir(path.Clean(dir))
	switch path.Base(dir) {
	case GenerationsDir, BackupFilesDir:
		if isBackup(fsys, parent) {
			return "it is a part of the backup directory " + parent, restoreAdvice(parent)
		}
	case WALDir, SnapshotDir, ResultDir:
		if m, _ := ReadManifest(fsys, parent); m != nil {
			return "it is a part of the data directory " + parent, "name that directory"
		}
	}
	return "", ""
}

func describeStray(fsys vfs.FS, dir, name string) (what, do string) {
	file := path.Join(dir, name)
	_, rest, numbered := ParseSnapshotName(path.Base(name))
	begins := head(fsys, file)
	switch {
	case numbered && rest == vfs.TempSuffix:
		return name + " is left from a restore that has not finished", "run " + progname.Server() + " restore again"
	case packedSnapshot.MatchString(name):
		return name + " is a packed snapshot", "unpack it to FILE, " + restoreAdvice("FILE")
	case strings.HasSuffix(name, CheckpointSuffix), strings.HasPrefix(begins, segmentHead), strings.HasPrefix(begins, resultHead):
		return name + " is a part of one", "copy the whole data directory that it came from"
	case strings.HasPrefix(begins, generationHead):
		return name + " is a part of a backup", "copy the whole backup directory to BACKUP, " + restoreAdvice("BACKUP")
	case strings.HasSuffix(name, SnapshotSuffix), strings.HasPrefix(begins, snapshotHead):
		return name + " is a snapshot, which a start does not load", restoreAdvice(file)
	}
	return "", ""
}
