package backup

import (
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// Last is the content of the file datadir.BackupName in a data directory. The server reads it for a metric. It also lets a restored store continue the
// generations that it came from, although its log has a new id.
type Last struct {
	TimeMilli int64
	store     uint64
	restored  bool // the store was restored from this backup, and none was made since
}

const lastLines = "hapax-last-backup 1\ntime %d\nstore %016x\nrestored %t\n"

func (l Last) encode() []byte {
	return withChecksum(fmt.Appendf(nil, lastLines, l.TimeMilli, l.store, l.restored))
}

// ReadLast returns the zero value if dir has no such file that can be read.
func ReadLast(fsys vfs.FS, dir string) (l Last) {
	const maxBytes = 256
	text, _ := vfs.ReadSmall(fsys, path.Join(dir, datadir.BackupName), maxBytes)
	if _, err := fmt.Sscanf(string(text), lastLines, &l.TimeMilli, &l.store, &l.restored); err != nil || string(l.encode()) != string(text) {
		return Last{}
	}
	return l
}

// NoteIn records in a data directory that g is its last backup.
func (g *Generation) NoteIn(fsys vfs.FS, dir string) error {
	return Last{TimeMilli: g.TimeMilli, store: g.origin.store}.write(fsys, dir)
}

func (l Last) write(fsys vfs.FS, dir string) error {
	return vfs.Replace(fsys, path.Join(dir, datadir.BackupName), func(f vfs.File) error {
		_, err := f.WriteAt(l.encode(), 0)
		return err
	})
}
