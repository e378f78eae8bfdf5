package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// notes are what a data directory knows about its backups. The store needs none of it. They are in two files, because
// servers read the first one, and reject a further line in it.
type notes struct {
	last    Last
	history history
}

// Last is the content of datadir.BackupName. The server reads it for a metric.
type Last struct {
	TimeMilli int64
	store     uint64 // it outlasts the ids of the log and the cluster
	restored  bool   // an earlier release has restored the store, and has left it the id of the old one
}

const lastLines = "hapax-last-backup 1\ntime %d\nstore %016x\nrestored %t\n"

func (l Last) encode() []byte {
	return withChecksum(fmt.Appendf(nil, lastLines, l.TimeMilli, l.store, l.restored))
}

// ReadLast reads the note about the last backup. It returns the zero value if dir has no readable note.
func ReadLast(fsys vfs.FS, dir string) (l Last) {
	const maxBytes = 256
	text, _ := vfs.ReadSmall(fsys, path.Join(dir, datadir.BackupName), maxBytes)
	if _, err := fmt.Sscanf(string(text), lastLines, &l.TimeMilli, &l.store, &l.restored); err != nil || string(l.encode()) != string(text) {
		return Last{}
	}
	return l
}

// Expected reports whether the data directory dir should have backups: one was made, or the backup process has tried.
func Expected(fsys vfs.FS, dir string) bool {
	f, err := fsys.OpenRead(path.Join(dir, datadir.BackupName))
	if err == nil {
		_ = f.Close() // only opened
	}
	return err == nil
}

// history is the content of datadir.BackupHistoryName.
type history struct {
	newestMilli int64 // of the last generation, also if the mirror lacks it
	restored    restorePoint
	disks       Disks
}

// restorePoint is the newest generation of the directory from which the store was restored, at the time of the restore.
// Its time is that of the end of its tail.
type restorePoint struct {
	origin
	timeMilli int64
}

// Disks are the mount points to which a store was backed up, with the time of the last generation there.
type Disks map[string]int64

const (
	historyLines = "hapax-backup-history 1\nnewest %d\nrestored %016x %016x %016x %d\n"
	diskLine     = "disk %q %d\n"
)

func (h history) encode() []byte {
	r := h.restored
	b := fmt.Appendf(nil, historyLines, h.newestMilli, r.store, r.log, r.cluster, r.timeMilli)
	for _, mount := range slices.Sorted(maps.Keys(h.disks)) {
		b = fmt.Appendf(b, diskLine, mount, h.disks[mount])
	}
	return withChecksum(b)
}

// readHistory reads the note about earlier backups and restores. It returns an empty history if dir has no readable
// note.
func readHistory(fsys vfs.FS, dir string) history {
	const maxBytes = 1 << 20
	text, _ := vfs.ReadSmall(fsys, path.Join(dir, datadir.BackupHistoryName), maxBytes)
	h := history{disks: Disks{}}
	r := &h.restored
	_, _ = fmt.Sscanf(string(text), historyLines, &h.newestMilli, &r.store, &r.log, &r.cluster, &r.timeMilli) // the comparison finds all errors
	for line := range strings.Lines(string(text)) {
		mount, milli := "", int64(0)
		if _, err := fmt.Sscanf(line, diskLine, &mount, &milli); err == nil {
			h.disks[mount] = milli
		}
	}
	if string(h.encode()) != string(text) {
		return history{disks: Disks{}}
	}
	return h
}

// ReadDisks returns the disks that a data directory has noted.
func ReadDisks(fsys vfs.FS, dir string) Disks { return readHistory(fsys, dir).disks }

// readNotes reads both notes. If an earlier release has restored the store, it takes nowMilli for the time of that
// restore.
func readNotes(fsys vfs.FS, dir string, logID uint64, nowMilli int64) notes {
	n := notes{ReadLast(fsys, dir), readHistory(fsys, dir)}
	if n.last.restored {
		n.history.restored = restorePoint{origin{store: n.last.store}, nowMilli}
		n.last = Last{TimeMilli: n.last.TimeMilli, store: xxhash.Sum64(fmt.Append(n.last.encode(), logID))}
	}
	return n
}

// after returns the notes after a backup. The time for the metric advances only if the backup is complete, so the alert
// covers the mirror too.
func (n notes) after(g *Generation, complete bool) notes {
	if complete {
		n.last.TimeMilli = g.TimeMilli
	}
	n.last.TimeMilli, n.last.store, n.history.newestMilli = cmp.Or(n.last.TimeMilli, g.TimeMilli), g.origin.store, g.TimeMilli
	return n
}

// NoteIn records the backup in its data directory.
func (c *Created) NoteIn(fsys vfs.FS, dir string, disks Disks) error {
	c.notes.history.disks = disks
	return c.notes.write(fsys, dir)
}

func (n notes) write(fsys vfs.FS, dir string) error {
	return errors.Join(writeText(fsys, path.Join(dir, datadir.BackupHistoryName), n.history.encode()),
		writeText(fsys, path.Join(dir, datadir.BackupName), n.last.encode()))
}

func writeText(fsys vfs.FS, name string, text []byte) error {
	return vfs.Replace(fsys, name, func(f vfs.File) error {
		_, err := f.WriteAt(text, 0)
		return err
	})
}
