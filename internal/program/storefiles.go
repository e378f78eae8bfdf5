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

// imageVolume is where the container image keeps its data.
const imageVolume = "/data"

// explainStoreOwner adds the next step to an error that denies access to the store in dir.
func explainStoreOwner(err error, dir string) error {
	var failed *fs.PathError
	if !errors.As(err, &failed) || !belongsToStore(dir, failed.Path) && !isBelow(dir, failed.Path) {
		return err
	}
	dir, _ = filepath.Abs(dir) // root may run the command in another directory
	denied, chown := errors.Is(failed, fs.ErrPermission), fmt.Sprintf("chown -R %d %s", os.Geteuid(), dir)
	inImage := ""
	if !isBelow(dir, imageVolume) {
		inImage = ". In Hapax's container image, add --dir " + imageVolume + " instead"
	}
	switch {
	case errors.Is(failed, syscall.EROFS):
		return fmt.Errorf("%w. Make %s writable%s", err, dir, inImage)
	case !denied:
		return err
	case dir == "/":
		return fmt.Errorf("%w. Choose a data directory with --dir", err)
	case !isDir(dir):
		return fmt.Errorf("%w. Run as root: mkdir -p %s && %s%s", err, dir, chown, inImage)
	}
	// By default dir is the working directory, which may be somebody's home.
	return fmt.Errorf("%w. If this directory is not for Hapax alone, choose another with --dir. Otherwise run as root: %s", err, chown)
}

// MakeDir creates the directory of an embedded server, which only its own user may enter.
func MakeDir(dir string) error {
	return explainStoreOwner(os.MkdirAll(dir, 0o700), filepath.Clean(dir))
}
