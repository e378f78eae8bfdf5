package hostpath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hapaxkv/hapax/internal/datadir"
)

// BelongsToStore reports whether the store in dir has a file of this name, or may create one. Whoever writes another file
// there would overwrite it, or break the lock.
func BelongsToStore(dir, name string) bool {
	reserved := func(dir, name string) bool {
		below, err := filepath.Rel(dir, name)
		return err == nil && datadir.Reserved(filepath.ToSlash(below))
	}
	return reserved(dir, name) || reserved(Resolved(dir), Resolved(name)) // wal may be a link, and so may name
}

// imageVolume is where the container image keeps its data.
const imageVolume = "/data"

// ExplainStoreOwner adds the next step to an error that denies access to the store in dir.
func ExplainStoreOwner(err error, dir string) error {
	var failed *fs.PathError
	if !errors.As(err, &failed) || !BelongsToStore(dir, failed.Path) && !IsBelow(dir, failed.Path) {
		return err
	}
	dir, _ = filepath.Abs(dir) // root may run the command in another directory
	denied, chown := errors.Is(failed, fs.ErrPermission), fmt.Sprintf("chown -R %d %s", os.Geteuid(), dir)
	inImage := ""
	if !IsBelow(dir, imageVolume) {
		inImage = ". In Hapax's container image, add --dir " + imageVolume + " instead"
	}
	switch {
	case errors.Is(failed, syscall.EROFS):
		return fmt.Errorf("%w. Make %s writable%s", err, dir, inImage)
	case !denied:
		return err
	case dir == "/":
		return fmt.Errorf("%w. Choose a data directory with --dir", err)
	case !IsDir(dir):
		return fmt.Errorf("%w. Run as root: mkdir -p %s && %s%s", err, dir, chown, inImage)
	}
	// By default dir is the working directory, which may be somebody's home.
	return fmt.Errorf("%w. If this directory is not for Hapax alone, choose another with --dir. Otherwise run as root: %s", err, chown)
}
