package subcommand

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/timetext"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

func backupCommand() *command {
	return &command{
		name: "backup",
		args: "[flags] DIR DEST",
		does: "Add a generation of the data directory DIR to the backup directory DEST.",
		more: `The server may be running or stopped. The generation has every write that was acknowledged
before the backup began. Only files that DEST lacks are copied, and each is verified. An
interrupted backup leaves the earlier generations whole. A generation stays if any of the
--keep flags keeps it. Without them, all stay. A stopped store keeps the time of its data,
and gets a generation only if DEST lacks some of it.

With --mirror, rclone also copies the generation to REMOTE, such as offsite:hapax-backups.
What is lost or damaged in DEST stays there. The --keep flags apply to both.

With --follow, the backup process keeps running. It adds a generation each hour, and archives
the new records of the log each second, so a restore lacks only seconds. That needs appendonly
yes. The archived log is called the tail. It allows point-in-time recovery (restore --until) to
any moment since the last two generations, or the last N of --keep-tail. At shutdown, stop the
server first.

` + progname.Server() + ` check DEST lists and verifies the generations, and restore DEST --dir NEW makes
a data directory from one. See docs/operating/backup.md.`,
		setup: func(c *call) func() error {
			var o backupOptions
			c.output, c.outputIs = &o.dest, "the backup directory"
			c.flags.Func("keep", "keep the newest `N` generations", positive(&o.Keep))
			c.flags.Func("keep-daily", "keep the last generation of each of `N` days (UTC)", positive(&o.KeepDaily))
			c.flags.Func("keep-weekly", "keep the last generation of each of `N` weeks (from Monday)", positive(&o.KeepWeekly))
			c.flags.Func("keep-tail", "with --follow: keep the archived log of the newest `N` generations (default 2)", positive(&o.KeepTail))
			c.flags.Func("mirror", "also keep the generations in this `REMOTE` of rclone, or directory", func(remote string) error {
				o.mirror = remote
				if remote == "" {
					return errors.New("it is empty")
				}
				return nil
			})
			c.flags.BoolVar(&o.follow, "follow", false, "keep running, and copy the new records of the log each second")
			c.flags.Func("every", "with --follow: the `TIME` between two generations (default 1h)", period(&o.every))
			c.flags.Func("mirror-every", "with --follow: the `TIME` between two uploads of new records (default 10s)", period(&o.mirrorEvery))
			c.flags.BoolVar(&o.Adopt, "adopt", false, "go on if DEST or REMOTE has the backups of another store or newer ones, or has lost its disk")
			c.flags.BoolVar(&o.allowStale, "allow-stale", false, "do not wait until a running node has all writes of its cluster")
			return func() error { return c.backup(&o) }
		},
	}
}

type backupOptions struct {
	backup.Options
	dest, mirror string
	allowStale   bool

	follow             bool
	every, mirrorEvery time.Duration // 0 without the flag
}

func (o *backupOptions) refuseConflicts() error {
	switch {
	case !o.follow && (o.every != 0 || o.mirrorEvery != 0):
		return errors.New("--every and --mirror-every need --follow")
	case !o.follow && o.KeepTail != 0:
		return errors.New("--keep-tail needs --follow. A single backup keeps as much of the tail as --follow was told to")
	case o.Keep+o.KeepDaily+o.KeepWeekly > 0 && o.KeepTail > max(o.Keep, 1):
		return fmt.Errorf("--keep-tail %[1]d needs --keep %[1]d or more, because a tail goes with its generation", o.KeepTail)
	case o.mirrorEvery != 0 && o.mirror == "":
		return errors.New("--mirror-every needs --mirror")
	case o.follow && o.Adopt:
		return errors.New("with --follow, --adopt would let any later store replace the backups. Run backup once with --adopt, and then with --follow")
	}
	return nil
}

func (c *call) backup(o *backupOptions) error {
	c.p.Stdout = withoutSecrets(c.p.Stdout, c.p.Args, c.p.Env)
	if err := o.refuseConflicts(); err != nil {
		return usageError{err}
	}
	places, err := c.backupPlaces(o)
	if err != nil {
		return err
	}
	o.SharesDisk, o.Pace = hostpath.DeviceOf(c.path) == hostpath.DeviceOf(o.dest), halfPace()
	if o.follow {
		return c.follow(o, places)
	}
	return c.backUpOnce(o, places)
}

const unnotedBackup = "note: the metric hapax_backup_age_seconds will not show this backup, and the next one cannot notice an unmounted disk: %v\n"

func (c *call) backUpOnce(o *backupOptions, places []string) error {
	disks, err := mountedDisks(c.path, places, o.Adopt)
	if err != nil {
		return err
	}
	o.Mirror = c.mirrorOf(context.Background(), o)
	dest := backup.Directory{FS: vfs.KeepingOwners(), Path: filepath.ToSlash(o.dest), Progress: c.p.progress()}
	var noteErr error
	o.Published = func(made *backup.Created) { noteErr = noteBackup(c.path, made, disks, places[:1]) }
	made, err := dest.Create(c.storeToBackUp(o.allowStale), o.Options)
	if errors.Is(err, backup.ErrStale) {
		return fmt.Errorf("%w. Back up another node, or add --allow-stale to take what this one has", err)
	}
	if errors.Is(err, backup.ErrNotStarted) { // as when a timer fires during a restore. Nothing is missing
		fmt.Fprintln(c.p.Stdout, "note:", err)
		return nil
	}
	err = explainOwner(err, o.dest)
	if made == nil {
		return err
	}
	printBackup(c.p.Stdout, o, made)
	if made.Mirrored != nil {
		noteErr = noteBackup(c.path, made, disks, places)
	}
	if noteErr == nil && err == nil {
		noteErr = backup.RemoveTailNote(c.path)
	}
	if noteErr != nil {
		fmt.Fprintf(c.p.Stdout, unnotedBackup, noteErr)
	}
	return err
}

// backupPlaces checks the paths. It returns DEST, and the mirror if that is a directory.
func (c *call) backupPlaces(o *backupOptions) ([]string, error) {
	if err := refuseRemote(c.words[1], "Back up to a directory, and add --mirror with a remote of rclone"); err != nil {
		return nil, err
	}
	places := []string{o.dest}
	if o.mirror != "" && !remoteName.MatchString(o.mirror) {
		o.mirror = c.p.path(o.mirror)
		places = append(places, o.mirror)
		if hostpath.IsBelow(hostpath.Resolved(o.mirror), hostpath.Resolved(o.dest)) || hostpath.IsBelow(hostpath.Resolved(o.dest), hostpath.Resolved(o.mirror)) {
			return nil, fmt.Errorf("the mirror %s and %s are one directory, or one is inside the other. Choose a mirror elsewhere", o.mirror, o.dest)
		}
		if found, _ := datadir.HasStore(vfs.ReadOnly(), o.mirror); found {
			return nil, fmt.Errorf("the mirror %s is a data directory. Give the mirror a directory of its own", o.mirror)
		}
	}
	if err := refuseSource(c.path, o.follow); err != nil {
		return nil, err
	}
	for _, place := range places {
		if err := refusePlace(c.path, place); err != nil {
			return nil, err
		}
	}
	return places, nil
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

// A backup waits about a minute for a node that is behind its cluster.
const (
	catchUpPause = 500 * time.Millisecond
	catchUpTries = 120
)

func (c *call) storeToBackUp(allowStale bool) *backup.Store {
	store := &backup.Store{FS: vfs.ReadOnly(), Dir: c.path, NowMilli: func() int64 {
		wallNano, _ := cmp.Or(c.p.Clocks, clock.System()).Read()
		return wallNano / 1e6
	}}
	if allowStale {
		return store
	}
	store.Wait = func(try int) bool {
		if try == catchUpTries/10 {
			fmt.Fprintln(c.p.Stderr, "waiting until this node has all writes of its cluster")
		}
		time.Sleep(catchUpPause)
		return try < catchUpTries
	}
	return store
}

// refuseSource returns an error unless dir has a store. With allowEmpty, it accepts an empty or missing directory,
// because the backup process may start before its server.
func refuseSource(dir string, allowEmpty bool) error {
	if kind, err := datadir.Identify(vfs.ReadOnly(), dir); allowEmpty && kind == datadir.Empty && err == nil {
		return nil
	}
	if _, err := os.Stat(dir); err != nil {
		return wrongPath(err)
	}
	if !hostpath.IsDir(dir) {
		return fmt.Errorf("%s is a file. Give the data directory of the server (dir)", dir)
	}
	if kind, err := datadir.Identify(vfs.ReadOnly(), dir); kind != datadir.Store {
		return cmp.Or(err, fmt.Errorf("%s is not a data directory of Hapax: it has no MANIFEST, no snapshot and no log. "+
			"Use the data directory of the server (dir). With appendonly no, run SAVE first", dir))
	}
	return nil
}

// refusePlace finds the mistakes in the path of the backups before anything is created.
func refusePlace(dir, dest string) error {
	if hostpath.IsInside(dest, dir) || hostpath.IsBelow(hostpath.Resolved(dest), hostpath.Resolved(dir)) {
		return fmt.Errorf("%s is inside the data directory %s, so the backups would be lost with it. Choose a directory outside, best on another disk", dest, dir)
	}
	if _, err := os.Stat(dest); err == nil && !hostpath.IsDir(dest) {
		return fmt.Errorf("%s is a file, but a backup is a directory. Choose another name", dest)
	}
	return nil
}

// backupDir returns the argument as a backup directory, on a read-only file system.
func (c *call) backupDir() *backup.Directory {
	return &backup.Directory{FS: vfs.ReadOnly(), Path: c.path, Progress: c.p.progress()}
}

func isBackupDir(dir string) bool {
	return (&backup.Directory{FS: vfs.ReadOnly(), Path: dir}).Exists()
}

func noteBackup(dir string, made *backup.Created, disks backup.Disks, places []string) error {
	for _, place := range places {
		if mount := hostpath.MountPointOf(place); mount != "/" {
			disks[mount] = made.TimeMilli
		}
	}
	if err := made.NoteIn(vfs.KeepingOwners(), dir, disks); err != nil {
		return err
	}
	return errors.Join(shareNote(dir, datadir.BackupName), shareNote(dir, datadir.BackupHistoryName))
}

// shareNote lets everybody read a note, because the server and the next backup may run as other users.
func shareNote(dir, name string) error { return os.Chmod(filepath.Join(dir, name), 0o644) }

func printBackup(w io.Writer, o *backupOptions, made *backup.Created) {
	for _, d := range made.Damaged {
		if d.IsOfPlaceholders() {
			fmt.Fprintf(w, "note: %s: %s. The backup has their keys, so their operations cannot run again. "+
				"Nothing needs repair, and this note ends after they expire\n", d.Reason, d.Cost)
			continue
		}
		cost := "The backup has every record nevertheless"
		if d.Cost != "" {
			cost = d.Cost + ". The backup has their keys, so their operations cannot run again"
		} else if d.GoodCopy != "" {
			cost = "The backup uses an earlier copy, which you can put in its place: " + d.GoodCopy
		}
		fmt.Fprintf(w, "DAMAGED in the store: %s: %s. %s. Run %s check on the data directory\n", d.File, d.Reason, cost, progname.Server())
	}
	fmt.Fprintf(w, "%s: generation %d, as of record %d. Copied %d of %d bytes\n", o.dest, made.Number, made.LastLSN, made.NewBytes, made.SizeBytes())
	if g := made.Group(); g != nil && !g.Alone {
		fmt.Fprintf(w, "it has %v. Back up the other groups too, and give %s check the directories of all\n", g, progname.Server())
	}
	printChanges(w, o.dest, made.Replaced, &made.Pruned)
	if made.Mirrored != nil {
		printMirrored(w, o.mirror, made.Mirrored)
	}
	if made.Unchanged {
		fmt.Fprintf(w, "note: the store is stopped, and generation %d already has all its records, so none was added\n", made.Number)
	}
	if made.Caveat != "" {
		fmt.Fprintln(w, "note:", made.Caveat)
	}
	if made.TookOver {
		fmt.Fprintln(w, "note: this store now continues the backups of the one that it was made from, and the original is refused. If this is only a drill, back up the original once with --adopt")
	}
	if made.MadeByCopy != 0 {
		fmt.Fprintf(w, "note: this data directory has no note of generation %d. If a copy of it writes to the same backups, stop that: restore takes the newest generation\n", made.MadeByCopy)
	}
	since := ""
	if made.PurgedMilli != 0 {
		since = " after " + backup.TimeText(made.PurgedMilli)
	}
	fmt.Fprintf(w, "if you have erased or deleted data%s, generation %d may still have it. To leave it out, run PURGE first\n", since, made.Number)
}

func printMirrored(w io.Writer, mirror string, m *backup.Mirrored) {
	fmt.Fprintf(w, "%s: generation %d", mirror, m.Newest.Number)
	if earlier := len(m.Added) - 1; earlier > 0 {
		fmt.Fprintf(w, ", and %d that it lacked", earlier)
	}
	fmt.Fprintf(w, ". Copied %d bytes\n", m.NewBytes)
	printChanges(w, mirror, m.Replaced, &m.Pruned)
}

// printChanges tells what happened to the earlier generations of a directory or a mirror.
func printChanges(w io.Writer, place string, replaced []string, p *backup.Pruned) {
	for _, file := range replaced {
		fmt.Fprintf(w, "replaced: %s was damaged or missing. Check the disk of %s\n", file, place)
	}
	for _, number := range p.Unlisted {
		fmt.Fprintf(w, "DAMAGED: the manifest of generation %d cannot be read. No space is freed until you or --keep remove it\n", number)
	}
	for _, number := range p.Unread {
		fmt.Fprintf(w, "DAMAGED: the manifest of generation %d in %s cannot be opened. No space is freed until you make it readable or remove it\n", number, place)
	}
	for _, number := range p.Incomplete {
		fmt.Fprintf(w, "DAMAGED: generation %d lacks files, so --keep does not count it\n", number)
	}
	for _, g := range p.Spared {
		fmt.Fprintf(w, "kept generation %d: %s\n", g.Number, g.Reason)
	}
	for _, number := range p.Removed {
		fmt.Fprintf(w, "removed generation %d\n", number)
	}
}

// positive returns the parser of a flag whose value is 1 or more.
func positive(to *int) func(string) error {
	return func(text string) (err error) {
		*to, err = strconv.Atoi(text)
		if err != nil || *to < 1 {
			return errors.New("it must be a whole number from 1 on")
		}
		return nil
	}
}

// period returns the parser of a flag whose value is a second or more.
func period(to *time.Duration) func(string) error {
	return func(text string) error {
		d, err := timetext.ParseDuration(text)
		if err != nil || d < time.Second {
			return errors.New("it must be a time from 1s on, such as 30s, 15m, 2h or 1d")
		}
		*to = d
		return nil
	}
}
