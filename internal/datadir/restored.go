package datadir

import (
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// Restored is the content of RestoredName. It lets the server say what a restore has lost (E2).
type Restored struct {
	UpToMilli    int64  // the store has the writes that were acknowledged before this time. 0 for an RDB file
	StartedMilli int64  // when a server first started on the store, or 0
	Consensus    uint64 // Identity.Cluster of the node that was backed up, or 0
	Drill        bool   // the store is for a test
}

const restoredLines = "hapax-restored 1\nup-to %d\nstarted %d\ncluster %016x\ndrill %t\n"

// ReadRestored returns the zero value if dir has no such file that can be read.
func ReadRestored(fsys vfs.FS, dir string) Restored {
	r, _ := LoadRestored(fsys, dir)
	return r
}

// LoadRestored is ReadRestored, but returns the error. That is fs.ErrNotExist if the store was not restored.
func LoadRestored(fsys vfs.FS, dir string) (r Restored, err error) {
	const maxBytes = 128
	name := path.Join(dir, RestoredName)
	text, err := vfs.ReadSmall(fsys, name, maxBytes)
	if err != nil {
		return r, err
	}
	if _, err := fmt.Sscanf(string(text), restoredLines, &r.UpToMilli, &r.StartedMilli, &r.Consensus, &r.Drill); err != nil {
		return Restored{}, fmt.Errorf("%s is damaged: %w", name, err)
	}
	return r, nil
}

// Write replaces the file in dir.
func (r Restored) Write(fsys vfs.FS, dir string) error {
	return vfs.Replace(fsys, path.Join(dir, RestoredName), func(f vfs.File) error {
		_, err := f.WriteAt(fmt.Appendf(nil, restoredLines, r.UpToMilli, r.StartedMilli, r.Consensus, r.Drill), 0)
		return err
	})
}
