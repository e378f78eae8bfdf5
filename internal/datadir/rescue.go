package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// RescueName is the snapshot that a store saves into an empty directory, after its own is gone. It is no part of a store.
const RescueName = "rescue" + SnapshotSuffix

// LacksRescue tells whether dir is known to have no such file.
func LacksRescue(fsys vfs.FS, dir string) bool {
	names, err := List(fsys, dir)
	return err == nil && !slices.Contains(names, RescueName)
}

// MarkRescueFailed makes a start refuse dir while it has no store. The file is empty, so that it fits on a full disk.
func MarkRescueFailed(fsys vfs.FS, dir string) error {
	f, err := fsys.Create(path.Join(dir, RescueFailedName))
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), fsys.SyncDir(dir))
}

// UnmarkRescueFailed removes that file, if there is one. It needs no sync, because a rescue file overrules the marker.
func UnmarkRescueFailed(fsys vfs.FS, dir string) error {
	if err := fsys.Remove(path.Join(dir, RescueFailedName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// failedRescue returns the refusal for a directory without a store that has these names, or nil.
func failedRescue(dir string, names []string) error {
	advice := AfterFailedRescue(dir, names)
	if advice == "" {
		return nil
	}
	return fmt.Errorf("%s has lost its store, and the file %s says that the rescue has failed. On an empty store, operations would run again. "+
		"Nothing was changed. %s. To begin a new store, empty the directory", dir, RescueFailedName, advice)
}

// AfterFailedRescue says what to do with a directory that has these names, or returns "" if no rescue has failed there.
//
// No tool may remove the marker. It also exists while a process still has the only copy and needs the directory for its
// rescue, and no lock shows that process: a full disk may refuse the lock file.
func AfterFailedRescue(dir string, names []string) string {
	if !slices.Contains(names, RescueFailedName) || slices.Contains(names, RescueName) {
		return ""
	}
	files := path.Join(dir, RescueFailedName)
	if unfinished := RescueName + vfs.TempSuffix; slices.Contains(names, unfinished) {
		files += " and " + path.Join(dir, unfinished)
	}
	return fmt.Sprintf("If the server or gateway of this directory still runs, it may have the only copy of the data, so do not stop it: "+
		"see docs/operating/rescue.md. Restore a backup only as the last resort: when the process has exited and nothing can restart it, "+
		"remove %s, and follow docs/operating/restore.md", files)
}
