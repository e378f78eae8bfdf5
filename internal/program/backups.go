package program

import (
	"path/filepath"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/server/config"
	"github.com/hapaxkv/hapax/internal/tool/backup"
)

// lastBackup reads what the backup tool has noted in the data directory.
func lastBackup(dir string) command.Backup {
	tailMilli, followed := backup.ReadTailNote(dir)
	return command.Backup{
		UpToMilli: max(backup.ReadLast(vfs.ReadOnly(), dir).TimeMilli, tailMilli), Continuous: followed,
		Expected: followed || backup.Expected(vfs.ReadOnly(), dir),
	}
}

// markUnlogged tells backups that the server writes no log. By the files alone, it could be idle or still loading.
// It returns the function that ends it.
func markUnlogged(cfg *config.Config, log *logger) (end func()) {
	dir := cfg.Text("dir")
	if m, _ := datadir.ReadManifest(vfs.ReadOnly(), dir); cfg.Bool("appendonly") || m == nil { // the start reports the error
		return func() {}
	}
	lock, err := vfs.OS().Lock(filepath.Join(dir, datadir.NoLogLockName))
	if err != nil {
		log.warning("Backups will not say that they lack the writes since this start. Run SAVE before each backup: %v", err)
		return func() {}
	}
	return func() { _ = lock.Close() }
}

// announceRestore warns at the first start on a restored store, and notes that start. before is the note as it was before
// the recovery, which notes the start itself if it begins a quarantine.
func announceRestore(dir string, before datadir.Restored, nowMilli int64, log *logger) {
	if before.UpToMilli == 0 || before.StartedMilli != 0 {
		return
	}
	log.warning("This store was restored from a backup, and %s", backup.LossAfter(before.UpToMilli))
	if r := datadir.ReadRestored(vfs.ReadOnly(), dir); r == before {
		r.StartedMilli, r.Resume = nowMilli, false
		_ = r.Write(vfs.OS(), dir) // otherwise the next start warns again
	}
}
