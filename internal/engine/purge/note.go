package purge

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
)

// note is the content of datadir.PurgedName, from which the period until the next purge counts. No start depends on it.
type note struct {
	tMilli int64
	purged bool // tMilli is Status.UpToMilli. Otherwise it says nothing about the files
}

// sinceWord precedes the number of a note that is not purged.
const sinceWord = "since "

func hasStore(dir *datadir.Dir) bool {
	dir.Lock()
	defer dir.Unlock()
	return dir.HasManifest()
}

// readNote returns the zero note for a file that cannot be understood, so a purge is due.
func readNote(dir *datadir.Dir, nowMilli int64) (n note, found bool) {
	if !hasStore(dir) {
		return note{}, false
	}
	f, err := dir.FS().OpenRead(dir.Path(datadir.PurgedName))
	if err != nil {
		return note{}, false
	}
	defer f.Close() // only read from
	var text [32]byte
	size, _ := f.ReadAt(text[:], 0)
	number, since := strings.CutPrefix(strings.TrimSpace(string(text[:size])), sinceWord)
	tMilli, err := strconv.ParseInt(number, 10, 64)
	if err != nil || tMilli > nowMilli {
		return note{}, true
	}
	return note{tMilli, !since}, true
}

func (n note) write(dir *datadir.Dir) error {
	dir.Lock() // the kernel may report a failed sync of the directory only once, and the manifest must get it (I8)
	defer dir.Unlock()
	if !dir.HasManifest() {
		return nil
	}
	var text []byte
	if !n.purged {
		text = []byte(sinceWord)
	}
	return vfs.Replace(dir.FS(), dir.Path(datadir.PurgedName), func(f vfs.File) error {
		_, err := f.WriteAt(fmt.Appendln(text, n.tMilli), 0)
		return err
	})
}
