package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hapaxkv/hapax/internal/wal"
)

// refuseOutdated is for an older copy that was put over the directory, and for a copy that was made while the server ran.
// A start would load the older store, and remove the newer snapshots. The log is synced before a snapshot gets its name
// (I5), so after a crash it leads to each of its snapshots, even to one that the manifest does not name yet.
func (v *Version) refuseOutdated() error {
	later, found := v.laterSnapshot()
	if !found {
		return nil
	}
	reached := false
	_, err := v.LogFrom(v.Bases()[0]).Replay(func(f *wal.Found) error {
		if reached = f.LSN >= later.LastLSN; reached {
			return fs.ErrExist // the rest does not matter
		}
		return nil
	}, nil)
	if reached || err != nil && !errors.As(err, new(*wal.DamageError)) {
		return nil // whoever reads the log gets its errors
	}
	v.Manifest = nil
	return &ManifestError{File: path.Join(v.Dir, ManifestName), Outdated: true, Reason: fmt.Sprintf(
		"the file is older than %s, and its log does not lead to record %d of that snapshot. "+
			"Perhaps an older copy was put over this directory, or it was copied while the server ran", later.File(), later.LastLSN)}
}

// laterSnapshot returns the newest snapshot of the store's log that was taken after the manifest was written. It goes by T
// too, because a repair lowers ReachLSN on purpose.
func (v *Version) laterSnapshot() (later SnapshotRef, found bool) {
	m := v.Manifest
	all, _ := ListSnapshots(v.FS, v.Dir) // whoever needs one gets this error
	for _, ref := range all {
		if m.LogID == 0 || m.NamesFile(ref.Name()) {
			continue
		}
		info, _, err := readEnds(v.FS, v.Dir, ref)
		if err == nil && info.LogID == m.LogID && info.LastLSN > max(m.ReachLSN, later.LastLSN) && info.LastT > m.ReachT {
			ref.LastLSN = info.LastLSN
			later, found = ref, true
		}
	}
	return later, found
}
