package program

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/server/config"
)

// belongsToStore reports whether the store in dir has a file of this name, or may create one. Whoever writes another file
// there would overwrite it, or break the lock.
func belongsToStore(dir, name string) bool {
	reserved := func(dir, name string) bool {
		below, err := filepath.Rel(dir, name)
		return err == nil && datadir.Reserved(filepath.ToSlash(below))
	}
	return reserved(dir, name) || reserved(resolved(dir), resolved(name)) // wal may be a link, and so may name
}

func reservedError(directive, name string) error {
	return fmt.Errorf("%s %s: this name is reserved for the store. Choose another name", directive, name)
}

// refuseReservedFiles keeps the server's messages and its pid out of the store's files. Earlier releases have accepted a
// name such as results/server.log, which does no harm, so it looks only at the data directory itself.
func (p *process) refuseReservedFiles(cfg *config.Config) error {
	dir := resolved(cfg.Text("dir"))
	for _, directive := range []string{"logfile", "pidfile"} {
		name := p.optionalPath(cfg.Text(directive))
		if name != "" && filepath.Dir(resolved(name)) == dir && belongsToStore(dir, resolved(name)) {
			return reservedError(directive, name)
		}
	}
	return nil
}

// explainStoreOwner is for files that root has left in the directory of this user. It says nothing about the directory of
// somebody else, which may be / or a home.
func explainStoreOwner(err error, dir string) error {
	var failed *fs.PathError
	var owner syscall.Stat_t
	if !errors.As(err, &failed) || !errors.Is(failed, fs.ErrPermission) || !belongsToStore(dir, failed.Path) ||
		syscall.Stat(dir, &owner) != nil || int(owner.Uid) != os.Geteuid() {
		return err
	}
	return fmt.Errorf("%w. If root has run the server or a tool on this directory, run as root: chown -R %d %s", err, os.Geteuid(), dir)
}
