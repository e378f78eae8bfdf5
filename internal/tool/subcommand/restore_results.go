package subcommand

import (
	"fmt"
	"path/filepath"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir/hostpath"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

// This file has restore --results-from.

func (c *call) restoreAndFill(info snapshot.Info, dir, resultsFrom string, o backup.RestoreOptions) (*backup.Filled, error) {
	from := &backup.Directory{FS: vfs.ReadOnly(), Path: filepath.ToSlash(c.p.path(resultsFrom)), Progress: c.p.progress()}
	if !from.Exists() {
		if err := refuseRemote(resultsFrom, "Fetch the backups first, as with rclone copy REMOTE DIRECTORY"); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%s lacks results, but %s is no backup directory, or cannot be read. Nothing was changed. "+
			"If you have no backup, leave out --results-from", c.path, resultsFrom)
	}
	if hostpath.IsInside(dir, from.Path) {
		return nil, fmt.Errorf("%s is inside the backup directory %s. Choose a directory outside", dir, resultsFrom)
	}
	return from.RestoreAndFill(c.target(), info, backup.FillOptions{FS: vfs.KeepingOwners(), Dir: dir, Generation: o.Generation,
		Drill: o.Drill, FullLists: o.FullLists, MaxMemoryBytes: c.p.MemoryLimit.DataBytes()})
}

func (c *call) printFilled(f *backup.Filled, dir, resultsFrom string) {
	w, upTo := c.p.Stdout, backup.TimeText(f.Tail.TimeMilli)
	fmt.Fprintf(w, "took %d results from generation %d of %s, which has the writes up to %s\n", f.Taken, f.Generation, resultsFrom, upTo)
	for _, file := range f.Damaged {
		fmt.Fprintf(w, "DAMAGED: %s is damaged or missing in the backup directory. Try another copy, or an earlier --generation\n", file)
	}
	if gap := f.Tail.Gap; gap != nil {
		fmt.Fprintf(w, "DAMAGED: %s: %s. The tail was read only up to there\n", gap.File, gap.What)
	}
	if f.Taken > 0 {
		fmt.Fprintf(w, "note: data that was erased after %s may be back. Erase it again\n", upTo)
	}
	if f.Missing.Count == 0 {
		return
	}
	c.warnOfMissingResults(int64(f.Missing.Count), dir, whyResultsAreMissing(f, resultsFrom))
	for _, line := range f.Missing.Lines {
		fmt.Fprintf(w, "  %s\n", line)
	}
	if more := f.Missing.Count - len(f.Missing.Lines); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
	fmt.Fprintln(w, lostWebhooksNote)
}

// whyResultsAreMissing also says where else they may be.
func whyResultsAreMissing(f *backup.Filled, resultsFrom string) string {
	switch {
	case f.TailFrom != 0:
		return fmt.Sprintf("The tail after generation %d was pruned, so try a later --generation. The tail begins with generation %d", f.Generation, f.TailFrom)
	case f.LacksTail:
		return fmt.Sprintf("Generation %d had a tail, but its parts are missing. If this is a copy, copy the hidden directory %s too, and restore again. "+
			"Otherwise try a later --generation", f.Generation, backup.TailDir)
	case f.Taken == 0 && len(f.Damaged) == 0 && f.Tail.Gap == nil:
		return fmt.Sprintf("No record of the backup fits. Check that %s is a backup of this store and group, or try an earlier --generation", resultsFrom)
	}
	return "The backup has no completed record of these operations"
}

func (c *call) warnOfMissingResults(n int64, dir, advice string) {
	fmt.Fprintf(c.p.Stdout, "WARNING: missing results: %d. Their keys answer BADRECORD, so their operations cannot run again. %s check %s --json lists them. "+
		"%s. See docs/operating/rescue.md#if-results-are-missing\n", n, progname.Server(), dir, advice)
}
