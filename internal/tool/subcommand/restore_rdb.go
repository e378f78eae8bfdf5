package subcommand

import (
	"errors"
	"fmt"
	"path"
	"runtime"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/tool/fromrdb"
)

// restoreRDB makes a data directory from an RDB file of Redis or Valkey.
func (c *call) restoreRDB(dir string, skipUnknown, drill bool) error {
	const firstSnapshot = 1
	if err := tool.EmptyFor(vfs.KeepingOwners(), dir, firstSnapshot); err != nil {
		return err
	}
	content, unmap, err := vfs.Map(c.path)
	if err != nil {
		return err
	}
	defer unmap()
	// A goroutine that waits for a sync keeps its processor for up to 10 ms, and here one nearly always does.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1))
	progress := c.p.progress()
	now := clock.New(clock.System(), nil).NowMilli()
	store, err := fromrdb.Read(c.path, content, now, func(done, total int64) {
		progress("reading "+path.Base(c.path), done, total)
	})
	if err != nil {
		return err
	}
	if len(store.LeftOut) > 0 && !skipUnknown {
		c.printLeftOut("Hapax does not have:", store.LeftOut)
		return errors.New("nothing was written. To leave these out, add --skip-unknown")
	}
	info, err := tool.NewStore(vfs.KeepingOwners(), dir, firstSnapshot, func(file string) (info snapshot.Info, err error) {
		err = vfs.Replace(vfs.KeepingOwners(), file, func(f vfs.File) error {
			info, err = store.Write(f, firstSnapshot, func(done, total int64) {
				progress("writing "+path.Base(file), done, total)
			})
			return err
		})
		if err != nil {
			return info, err
		}
		// The note has no time, so that a move from Redis causes no warning about lost writes.
		return info, datadir.Restored{Drill: drill}.Write(vfs.KeepingOwners(), dir)
	})
	if err != nil {
		return err
	}
	c.printLeftOut("left out:", store.LeftOut)
	expired := ""
	if store.Expired > 0 {
		expired = fmt.Sprintf(", without %d that had expired", store.Expired)
	}
	_, err = fmt.Fprintf(c.p.Stdout, "%s: restored %d keys from %s%s\n", dir, info.Keys, c.path, expired)
	return err
}

func (c *call) printLeftOut(head string, all []fromrdb.LeftOut) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(c.p.Stdout, head)
	for _, l := range all {
		fmt.Fprintf(c.p.Stdout, "  %s\n", l)
	}
}
