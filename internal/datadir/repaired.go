package datadir

import (
	"errors"
	"io/fs"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// MarkRepaired makes the next start on dir begin a quarantine.
func MarkRepaired(fsys vfs.FS, dir string) error {
	return vfs.Replace(fsys, path.Join(dir, RepairedName), func(vfs.File) error { return nil })
}

// IsMarkedRepaired reports whether dir has the marker of MarkRepaired.
func IsMarkedRepaired(fsys vfs.FS, dir string) (bool, error) {
	_, err := vfs.ReadSmall(fsys, path.Join(dir, RepairedName), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// UnmarkRepaired removes the marker. Without the sync, a power cut could bring back a quarantine that has ended.
func UnmarkRepaired(fsys vfs.FS, dir string) error {
	if err := fsys.Remove(path.Join(dir, RepairedName)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}
