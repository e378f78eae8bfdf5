package program

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/server/config"
)

// dirGuard keeps those who are created before the engine from writing to a data directory that is no longer its own.
type dirGuard struct{ eng atomic.Pointer[engine.Engine] }

func (g *dirGuard) fs() vfs.FS {
	return vfs.Guarded(vfs.OS(), func() error {
		if eng := g.eng.Load(); eng != nil {
			return eng.CheckDir()
		}
		return nil
	})
}

// rescueDir returns engine.Options.RescueDir. The dir of an embedded store stays relative, so it follows a working directory
// that is renamed. But nobody can create anything in one that was removed. Then the path that dir had at the start counts.
func rescueDir(dir string) func() string {
	atStart, unknown := filepath.Abs(dir)
	return func() string {
		if _, err := os.Getwd(); unknown == nil && errors.Is(err, fs.ErrNotExist) {
			return atStart
		}
		return dir
	}
}

func reservedError(directive, name string) error {
	return fmt.Errorf("%s %s: this name is reserved for the store. Choose another name", directive, name)
}

// refuseReservedFiles keeps the server's messages and its pid out of the store's files. Earlier releases have accepted a
// name such as results/server.log, which does no harm, so it looks only at the data directory itself.
func (p *process) refuseReservedFiles(cfg *config.Config) error {
	dir := hostpath.Resolved(cfg.Text("dir"))
	for _, directive := range []string{"logfile", "pidfile"} {
		name := p.optionalPath(cfg.Text(directive))
		if name != "" && filepath.Dir(hostpath.Resolved(name)) == dir && hostpath.BelongsToStore(dir, hostpath.Resolved(name)) {
			return reservedError(directive, name)
		}
	}
	return nil
}
