package subcommand

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

var (
	// remoteName matches what rclone takes for a remote. It also matches URLs, and the host:path of scp.
	remoteName = regexp.MustCompile(`^[^/]*:|^[^/]*,[\w-]+=.*:`)
	// timeInName matches names such as backup-2027-01-15T08:00.
	timeInName = regexp.MustCompile(`^[^/:]*\d\d:\d\d`)
)

// refuseRemote returns an error if an argument that must be a local path names a place on another machine.
func refuseRemote(word, advice string) error {
	if !remoteName.MatchString(word) || timeInName.MatchString(word) {
		return nil
	}
	return fmt.Errorf("%s is a URL or a remote, but this must be a local directory. %s. For a directory with this name, write ./%[1]s", word, advice)
}

// mountedDisks returns the disks that the data directory dir has noted, and an error if that of a place has gone.
func mountedDisks(dir string, places []string, adopt bool) (backup.Disks, error) {
	disks := backup.ReadDisks(vfs.ReadOnly(), dir)
	for _, place := range places {
		if err := refuseUnmounted(place, disks, adopt); err != nil {
			return disks, err
		}
	}
	return disks, nil
}

// refuseUnmounted returns an error if earlier backups went to a disk above place, and nothing is mounted there now. It
// forgets that disk if the backups have moved, or with adopt.
func refuseUnmounted(place string, disks backup.Disks, adopt bool) error {
	for mount, milli := range disks {
		if !hostpath.IsBelow(hostpath.Resolved(place), mount) || hostpath.IsBelow(hostpath.MountPointOf(place), mount) {
			continue
		}
		if !adopt && (&backup.Directory{FS: vfs.ReadOnly(), Path: place}).NewestMilli() < milli {
			return fmt.Errorf("no disk is mounted at %s, but the backup of %s went to one there. Nothing was written to %s. "+
				"Mount the disk. If it is gone for good, run this once with --adopt", mount, backup.TimeText(milli), place)
		}
		delete(disks, mount)
	}
	return nil
}

// explainOwner is for files that another user has left in dest, such as root with an earlier release.
func explainOwner(err error, dest string) error {
	var failed *fs.PathError
	if !errors.Is(err, fs.ErrPermission) || !errors.As(err, &failed) || !hostpath.IsBelow(failed.Path, dest) {
		return err
	}
	return fmt.Errorf("%w. The user of the backups must own their directory. As root, run: mkdir -p %[2]s && chown -R %[3]d %[2]s", failed, dest, os.Geteuid())
}
