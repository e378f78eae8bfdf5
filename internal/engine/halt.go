package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine/replica"
)

const maxHaltedBytes = 4 << 10

// HaltedError means that the log of this node contradicts that of its cluster. Its text says what to do.
type HaltedError string

// Error implements error.
func (e HaltedError) Error() string { return string(e) }

// halt adds advice to an error about such a contradiction, and leaves it for the next start. It returns other
// errors unchanged.
func (e *Engine) halt(node uint64, err error) error {
	var advice string
	switch {
	case errors.Is(err, replica.ErrOlderCopy):
		advice = "With these files, the node could help the cluster to forget acknowledged writes. " +
			"Move the directory away, and start the node with an empty one: it copies the data of the others"
	case errors.Is(err, replica.ErrForked):
		advice = "Probably a node was started from an older copy of its directory, and operations have run twice. " +
			"Keep this directory: hapax-server dump shows its last writes. " +
			"Compare them with the cluster, then start the node with another, empty directory"
	default:
		return err
	}
	text := fmt.Sprintf("%v. %s", err, advice)
	saved := vfs.Replace(e.opts.FS, path.Join(e.opts.Dir, datadir.HaltedName), func(f vfs.File) error {
		_, err := f.WriteAt([]byte(haltedPrefix(node)+text+"\n"), 0)
		return err
	})
	if saved != nil {
		text += fmt.Sprintf(". Do not start it with this directory again: the next start will not know of this (%v)", saved)
	}
	return HaltedError(e.opts.Dir + ": " + text)
}

func haltedPrefix(node uint64) string { return fmt.Sprintf("node %016x: ", node) }

// CheckHalted returns the error with which this node has halted before, or nil. After repair --new-cluster, the
// directory belongs to another node, and the file does not count.
func CheckHalted(fsys vfs.FS, dir string, node uint64) error {
	text, err := vfs.ReadSmall(fsys, path.Join(dir, datadir.HaltedName), maxHaltedBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if why, ok := strings.CutPrefix(string(text), haltedPrefix(node)); ok {
		return HaltedError(dir + ": " + strings.TrimSpace(why))
	}
	return nil
}
