package subcommand

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/tool"
)

// refuseRedis returns an error if a tool is called with a path that holds files of Redis or
// Valkey. Only restore reads such files, and only RDB files.
func (s *command) refuseRedis(path string) error {
	fsys := vfs.ReadOnly()
	if s.readsRDB && tool.IsRDB(fsys, path) {
		return nil
	}
	if what := tool.Foreign(fsys, path); what != "" {
		return fmt.Errorf("%s is %s, which %s %s cannot read. %s", path, what, progname.Server(), s.name, tool.HowToCopy)
	}
	found, err := datadir.HasStore(fsys, path)
	if found || err != nil {
		return nil // the tool itself will report the error
	}
	if files := tool.ForeignIn(fsys, path, "dump.rdb", "appendonlydir", "appendonly.aof"); len(files) > 0 {
		return fmt.Errorf("%s is a directory of Redis or Valkey, with %s in it, which %s %s cannot read. %s",
			path, strings.Join(files, ", "), progname.Server(), s.name, tool.HowToCopy)
	}
	return nil
}

// refusePart returns an error if file is a part of a store other than a snapshot. Without
// this check, such a file would look like a damaged snapshot.
func refusePart(file string) error {
	if info, err := os.Stat(file); err != nil || info.IsDir() {
		return nil // the tool itself will report the error
	}
	for _, dir := range []string{path.Dir(file), path.Dir(path.Dir(file))} {
		found, err := datadir.HasStore(vfs.ReadOnly(), dir)
		if err == nil && found && hostpath.BelongsToStore(dir, file) && path.Dir(file) != path.Join(dir, datadir.SnapshotDir) {
			return fmt.Errorf("%s is not a snapshot, but a part of the data directory %s. "+
				"Use that directory, or a file in its snapshot directory", file, dir)
		}
	}
	return nil
}

// refuseBackupDir returns an error if the first argument is a backup directory, and this tool cannot read one.
func (s *command) refuseBackupDir(dir string) error {
	switch {
	case s.readsBackups || !isBackupDir(dir):
		return nil
	case s.name == "backup":
		return fmt.Errorf("%s is a backup directory. Give the data directory first, and the backup directory second", dir)
	}
	return fmt.Errorf("%s is a backup directory. Make a data directory from it with %s restore, and use that", dir, progname.Server())
}

// wrongPath makes the error for a missing path easier to read.
func wrongPath(err error) error {
	var pathError *os.PathError
	if errors.As(err, &pathError) && errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: there is no such file or directory", pathError.Path)
	}
	return err
}
