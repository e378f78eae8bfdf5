package datadir

import (
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// Restored is the content of RestoredName. It lets the server say what a restore has lost (E2).
type Restored struct {
	UpToMilli    int64 // the store has the writes that were acknowledged before this time
	StartedMilli int64 // when a server first started on the store, or 0
}

const restoredLines = "hapax-restored 1\nup-to %d\nstarted %d\n"

// ReadRestored returns the zero value if dir has no such file that can be read.
func ReadRestored(fsys vfs.FS, dir string) (r Restored) {
	const maxBytes = 128
	text, _ := vfs.ReadSmall(fsys, path.Join(dir, RestoredName), maxBytes)
	if _, err := fmt.Sscanf(string(text), restoredLines, &r.UpToMilli, &r.StartedMilli); err != nil {
		return Restored{}
	}
	return r
}

// Write replaces the file in dir.
func (r Restored) Write(fsys vfs.FS, dir string) error {
	return vfs.Replace(fsys, path.Join(dir, RestoredName), func(f vfs.File) error {
		_, err := f.WriteAt(fmt.Appendf(nil, restoredLines, r.UpToMilli, r.StartedMilli), 0)
		return err
	})
}
