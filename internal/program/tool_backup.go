package program

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

var backupCommand = subcommand{
	name: "backup",
	args: "[flags] DIR DEST",
	does: "Add a generation of the data directory DIR to the backup directory DEST.",
	more: `The server may be running or stopped. The generation has every write that was acknowledged
before the backup began. Only files that DEST lacks are copied, and each is verified. An
interrupted backup leaves the earlier generations whole.

hapax-server check DEST lists and verifies the generations, and restore DEST --dir NEW makes
a data directory from one. See docs/operating/backup.md.`,
	setup: func(c *toolCall) func() error {
		var o backupOptions
		c.output, c.outputIs = &o.dest, "the backup directory"
		c.flags.Func("keep", "afterwards remove all but the newest `N` generations. Without it, all stay", positive(&o.Keep))
		c.flags.BoolVar(&o.Adopt, "adopt", false, "go on if DEST has the backups of another store, or newer ones")
		c.flags.BoolVar(&o.allowStale, "allow-stale", false, "do not wait until a running node has all writes of its cluster")
		return func() error { return c.backup(&o) }
	},
}

type backupOptions struct {
	backup.Options
	dest       string
	allowStale bool
}

func (c *toolCall) backup(o *backupOptions) error {
	if err := refusePlaces(c.path, o.dest); err != nil {
		return err
	}
	o.SharesDisk, o.Pace = deviceOf(c.path) == deviceOf(o.dest), halfPace()
	dest := backup.Directory{FS: vfs.OS(), Path: filepath.ToSlash(o.dest), Progress: c.p.progress()}
	made, err := dest.Create(c.storeToBackUp(o.allowStale), o.Options)
	if errors.Is(err, backup.ErrStale) {
		return fmt.Errorf("%w. Back up another node, or add --allow-stale to take what this one has", err)
	}
	if made == nil {
		return err
	}
	var text strings.Builder
	printBackup(&text, dest.Path, made)
	fmt.Fprint(c.p.stdout, c.p.named(text.String()))
	if err := noteBackup(c.path, made.Generation); err != nil {
		fmt.Fprintf(c.p.stdout, "note: the metric hapax_backup_age_seconds will not show this backup: %v\n", err)
	}
	return err
}

// halfPace returns a function that sleeps for as long as its caller has worked. So a backup leaves the processor and
// the disk to the server for half of the time.
func halfPace() func() {
	const shortest, longest = 10 * time.Millisecond, time.Second
	since := time.Now()
	return func() {
		if worked := time.Since(since); worked >= shortest {
			time.Sleep(min(worked, longest))
			since = time.Now()
		}
	}
}

// A node is looked at again after each catchUpPause, for about a minute.
const (
	catchUpPause = 500 * time.Millisecond
	catchUpTries = 120
)

func (c *toolCall) storeToBackUp(allowStale bool) *backup.Store {
	store := &backup.Store{FS: vfs.ReadOnly(), Dir: c.path, NowMilli: func() int64 {
		wallNano, _ := cmp.Or(c.p.clocks, clock.System()).Read()
		return wallNano / 1e6
	}}
	if allowStale {
		return store
	}
	tries := 0
	store.Wait = func() bool {
		if tries++; tries == catchUpTries/10 {
			fmt.Fprintln(c.p.stderr, "waiting until this node has all writes of its cluster")
		}
		time.Sleep(catchUpPause)
		return tries < catchUpTries
	}
	return store
}

// refusePlaces finds the mistakes in the two paths before anything is created.
func refusePlaces(dir, dest string) error {
	if _, err := os.Stat(dir); err != nil {
		return wrongPath(err)
	}
	if !isDir(dir) {
		return fmt.Errorf("%s is a file. Give the data directory of the server (dir)", dir)
	}
	if found, err := datadir.HasStore(vfs.ReadOnly(), dir); err != nil || !found {
		return cmp.Or(err, fmt.Errorf("%s is not a data directory of Hapax: it has no MANIFEST, no snapshot and no log. "+
			"Use the data directory of the server (dir). With appendonly no, run SAVE first", dir))
	}
	if isInside(dest, dir) {
		return fmt.Errorf("%s is inside the data directory %s, so the backups would be lost with it. Choose a directory outside, best on another disk", dest, dir)
	}
	if _, err := os.Stat(dest); err == nil && !isDir(dest) {
		return fmt.Errorf("%s is a file, but a backup is a directory. Choose another name", dest)
	}
	return nil
}

// backupDir returns the argument as a backup directory, on a read-only file system.
func (c *toolCall) backupDir() *backup.Directory {
	return &backup.Directory{FS: vfs.ReadOnly(), Path: c.path, Progress: c.p.progress()}
}

// refuseBackupDir returns an error if the first argument is a backup directory, and this tool cannot read one.
func refuseBackupDir(name, dir string) error {
	switch {
	case name == "check" || name == restoreTool || !isBackupDir(dir):
		return nil
	case name == "backup":
		return fmt.Errorf("%s is a backup directory. Give the data directory first, and the backup directory second", dir)
	}
	return fmt.Errorf("%s is a backup directory. Make a data directory from it with hapax-server restore, and use that", dir)
}

func isBackupDir(dir string) bool {
	return (&backup.Directory{FS: vfs.ReadOnly(), Path: dir}).Exists()
}

// nearest returns name or the nearest of its parents that exists, without symbolic links.
func nearest(name string) string {
	name, _ = filepath.Abs(name) // without a working directory, the next use of the name fails too
	for {
		resolved, err := filepath.EvalSymlinks(name)
		if err == nil || name == filepath.Dir(name) {
			return resolved
		}
		name = filepath.Dir(name)
	}
}

// isInside reports whether name is dir or below it. name need not exist.
func isInside(name, dir string) bool {
	outer, _ := os.Stat(dir) // nil is not the same as any file
	for name = nearest(name); ; name = filepath.Dir(name) {
		if info, err := os.Stat(name); err == nil && os.SameFile(info, outer) {
			return true
		}
		if name == filepath.Dir(name) {
			return false
		}
	}
}

// deviceOf identifies the file system on which name is, or would be created.
func deviceOf(name string) uint64 {
	var s syscall.Stat_t
	_ = syscall.Stat(nearest(name), &s) // the next use of the name reports the error
	return uint64(s.Dev)
}

// noteBackup lets everybody read the note, because the server may run as another user than the backup.
func noteBackup(dir string, g *backup.Generation) error {
	if err := g.NoteIn(vfs.OS(), dir); err != nil {
		return err
	}
	return os.Chmod(filepath.Join(dir, datadir.BackupName), 0o644)
}

func printBackup(w io.Writer, dest string, made *backup.Created) {
	for _, d := range made.Damaged {
		cost := "The backup has every record nevertheless"
		if d.Cost != "" {
			cost = d.Cost + ". The backup has their keys, so their operations cannot run again"
		} else if d.GoodCopy != "" {
			cost = "The backup uses an earlier copy, which you can put in its place: " + d.GoodCopy
		}
		fmt.Fprintf(w, "DAMAGED in the store: %s: %s. %s. Run hapax-server check on the data directory\n", d.File, d.Reason, cost)
	}
	for _, file := range made.Replaced {
		fmt.Fprintf(w, "replaced: %s was damaged or missing. Check the disk of %s\n", file, dest)
	}
	for _, number := range made.Unlisted {
		fmt.Fprintf(w, "DAMAGED: the manifest of generation %d cannot be read. No space is freed until you or --keep remove it\n", number)
	}
	fmt.Fprintf(w, "%s: generation %d, as of record %d. Copied %d of %d bytes\n", dest, made.Number, made.LastLSN, made.NewBytes, made.SizeBytes())
	for _, number := range made.Removed {
		fmt.Fprintf(w, "removed generation %d\n", number)
	}
	if made.Caveat != "" {
		fmt.Fprintln(w, "note:", made.Caveat)
	}
}

// positive returns the parser of a flag whose value is 1 or more.
func positive(to *int) func(string) error {
	return func(text string) (err error) {
		if *to, err = strconv.Atoi(text); err != nil || *to < 1 {
			return errors.New("it must be a whole number from 1 on")
		}
		return nil
	}
}
