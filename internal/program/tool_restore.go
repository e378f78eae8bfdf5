package program

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

const restoreTool = "restore"

var restoreCommand = subcommand{
	name: restoreTool,
	args: "BACKUP | SNAPSHOT | RDB --dir NEW",
	does: "Make a data directory from a backup, or from a file of Redis or Valkey (dump.rdb).",
	more: `A backup is a directory that hapax-server backup has written, or a copy of one .hsnap file.
restore checks every byte while it copies. Then you can start a server with --dir NEW.
NEW must be empty or must not exist. If restore is interrupted, run it again.

It reads RDB files of Redis and Valkey, with all databases, times to live and functions.
Hapax has no arrays and no types of modules. If the file has some, restore lists them and
makes no directory. With --skip-unknown it leaves them out.`,
	setup: func(c *toolCall) func() error {
		dir := c.flags.String("dir", "", "the new data `directory`")
		skip := c.flags.Bool("skip-unknown", false, "leave out what Hapax does not have")
		var o backup.RestoreOptions
		c.flags.Func("generation", "restore generation `N` of a backup directory, and not the newest", positive(&o.Generation))
		c.flags.BoolVar(&o.AllowLoss, "allow-loss", false, "go on if a result file is damaged in a backup directory")
		c.flags.BoolVar(&o.Drill, "drill", false, "make a store for a test, whose backups cannot take the place of the real ones")
		return func() error { return c.restore(*dir, *skip, o) }
	},
}

func (c *toolCall) restore(dir string, skipUnknown bool, o backup.RestoreOptions) error {
	if dir == "" {
		return usageError{errors.New("--dir is missing")}
	}
	if _, err := os.Stat(c.path); err != nil {
		if err := refuseRemote(c.words[0], "Fetch the backups first, as with rclone copy REMOTE DIRECTORY"); err != nil {
			return err
		}
	}
	if err := refuseRemote(dir, "Restore on the machine of the server"); err != nil {
		return err
	}
	dir = filepath.ToSlash(c.p.path(dir))
	switch {
	case isBackupDir(c.path):
		o.FS, o.Dir = vfs.KeepingOwners(), dir
		return c.restoreGeneration(o)
	case isDir(c.path):
		return fmt.Errorf("%s is a directory; give the one snapshot file to restore, or a directory that hapax-server backup has written", c.path)
	case o.Generation != 0:
		return usageError{fmt.Errorf("--generation needs a backup directory, and %s is none", c.path)}
	}
	if tool.IsRDB(vfs.ReadOnly(), c.path) {
		return c.restoreRDB(dir, skipUnknown)
	}
	info, err := tool.Restore(c.target(), vfs.KeepingOwners(), dir)
	if err != nil {
		return wrongPath(err)
	}
	fmt.Fprintf(c.p.stdout, "%s: restored %d keys as of record %d from %s\n", dir, info.Keys, info.LastLSN, c.path)
	slots, err := c.target().SlotsIn(c.path)
	c.printNextSteps(slots.Group(), o.Drill)
	return err
}

func (c *toolCall) restoreGeneration(o backup.RestoreOptions) error {
	if isInside(o.Dir, c.path) {
		return fmt.Errorf("%s is inside the backup directory %s. Choose a directory outside", o.Dir, c.path)
	}
	r, err := c.backupDir().Restore(o)
	if err != nil {
		return err
	}
	for _, file := range r.Damaged {
		fmt.Fprintf(c.p.stdout, "DAMAGED: %s was damaged in the backup directory\n", file)
	}
	if len(r.Damaged) > 0 || r.Lost() > 0 {
		fmt.Fprintf(c.p.stdout, c.p.named("DAMAGED: some records are unreadable. Their keys stay, so their operations cannot run again. hapax-server check %s --json lists them\n"), o.Dir)
	}
	if r.Unused > 0 && o.Generation == 0 {
		fmt.Fprintf(c.p.stdout, "note: %s has files of no generation (%d), so a backup or a copy was interrupted. "+
			"If it is a copy, it may lack a newer generation: finish the copy, and restore again\n", c.path, r.Unused)
	}
	_, err = fmt.Fprintf(c.p.stdout, "%s: restored generation %d of %s, as of record %d, from %s\n", o.Dir, r.Number, backup.TimeText(r.TimeMilli), r.LastLSN, c.path)
	c.printNextSteps(r.Group(), o.Drill)
	return err
}

// printNextSteps says how the data of one group among several gets back into service.
func (c *toolCall) printNextSteps(g *tool.GroupReport, drill bool) {
	if g == nil || g.Alone {
		return
	}
	first := "1. Stop all earlier nodes of this group for good. While one of them leads, the other groups refuse this one"
	if drill {
		first = "1. Restore all groups, and give the drill a cluster-secret of its own. With the real one, it can take the place of the real group"
	}
	fmt.Fprintf(c.p.stdout, `this is %v. To go on:
%s
2. Start this node with cluster-nodes and cluster-enabled yes, and its other nodes empty. If the other groups have new addresses, name one in cluster-join
3. It serves nothing until all groups have answered. Then run hapax cluster check
`, g, first)
}
