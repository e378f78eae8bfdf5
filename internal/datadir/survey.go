package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Version is a directory as Survey has found it. Load chooses the snapshot to begin with, and LogFrom has the records
// after it. Together they are what a start loads.
type Version struct {
	FS   vfs.FS
	Dir  string
	Kind Kind
	// Manifest is nil if the directory has no intact one.
	Manifest *Manifest
	// OfNode says that the store is that of a node of a cluster. This is known without a manifest too.
	OfNode bool
	// Halted is the reason why this node must not take part any more, or nil. Its files can be read all the same.
	Halted error
}

// Survey says what dir is. It changes nothing, and reads no snapshot. An error is the reason why a start refuses the
// directory, and the version then has what is known so far. To survey a directory that a server uses, pass a PinnedSet.
func Survey(fsys vfs.FS, dir string) (v *Version, err error) {
	v = &Version{FS: fsys, Dir: dir}
	if v.Kind, err = Identify(fsys, dir); v.Kind != Store {
		return v, err
	}
	aside, err := UnfinishedAside(fsys, dir)
	if aside != "" {
		v.OfNode, err = true, fmt.Errorf("%s belongs to %w to %s. Start it with cluster-nodes, as before", dir, ErrUnfinishedAside, aside)
	}
	if err != nil {
		return v, err
	}
	if v.Manifest, err = ReadManifest(fsys, dir); v.Manifest != nil {
		if v.OfNode = v.Manifest.OfNode(); v.OfNode {
			v.Halted = v.readHalted()
			return v, nil
		}
		if err := v.refuseOutdated(); err != nil {
			return v, err
		}
		return v, v.refuseCopiedSnapshot()
	}
	if v.OfNode = v.hasNodeLog(); err != nil {
		return v, err
	}
	return v, v.withoutManifest()
}

// refuseCopiedSnapshot is for a user who restores as with Redis: start the new server, stop it, and copy a snapshot into
// place. A start would remove that file and go on empty. No crash leaves this state, because the log is synced before a
// snapshot gets its name (I5).
func (v *Version) refuseCopiedSnapshot() error {
	if m := v.Manifest; m.LogID == 0 || m.ReachLSN > 0 || len(m.Snapshots) > 0 && m.Snapshots[0].LastLSN > 0 {
		return nil
	}
	all, _ := ListSnapshots(v.FS, v.Dir) // whoever needs one gets this error
	for _, ref := range all {
		if info, _, err := readEnds(v.FS, v.Dir, ref); err != nil || info.LastLSN == 0 {
			continue
		}
		if _, err := v.LogFrom(nil).Replay(func(*wal.Found) error { return fs.ErrExist }, nil); err != nil {
			return nil // the log has a record, or damage that its reader reports
		}
		v.Kind = Stray
		return fmt.Errorf("the store in %s is empty, but %s is a snapshot of another store, which a start does not load. "+
			"On an empty store, operations would run again. Nothing was changed. To use its data, %s. Otherwise move the file away",
			v.Dir, ref.File(), restoreAdvice(path.Join(v.Dir, ref.File())))
	}
	return nil
}

// Foreign returns the snapshots that somebody has copied into the store, and what to do. They end after lastLSN, the last
// record that a start has loaded, or are of another log and have a later number than the manifest knows. One with an earlier
// number may be that from which the store was restored.
func (v *Version) Foreign(lastLSN journal.LSN) (names []string, advice string) {
	m := v.Assumed()
	all, _ := ListSnapshots(v.FS, v.Dir) // whoever needs one gets this error
	for _, ref := range slices.Backward(all) {
		if m.NamesFile(ref.Name()) {
			continue
		}
		info, _, err := readEnds(v.FS, v.Dir, ref)
		later := len(m.Snapshots) == 0 || ref.ID > m.Snapshots[0].ID
		if err == nil && (info.LastLSN > lastLSN || later && info.LogID != m.LogID && info.LogID != 0) {
			names, advice = append(names, ref.Name()), restoreAdvice(path.Join(v.Dir, ref.File()))
		}
	}
	return names, advice
}

// withoutManifest accepts only a log that is the whole store. It is from an early release, or from a first start that was
// interrupted (I9).
func (v *Version) withoutManifest() error {
	part, segments, err := findParts(v.FS, v.Dir)
	var why string
	switch {
	case err != nil:
		return err
	case part != "":
		why = "there is " + part
	case len(segments) > 0 && segments[0] != 1:
		why = "the log does not begin with its first segment"
	case v.OfNode:
		why = "its log is that of a node"
	default:
		return nil
	}
	return &ManifestError{File: path.Join(v.Dir, ManifestName), Missing: true, Reason: "the file is missing, but the directory is not new: " + why}
}

// hasNodeLog tells whether a node of a cluster has written the log. It may read the whole log.
func (v *Version) hasNodeLog() bool {
	var record op.Raft
	err := wal.Salvage(wal.Options{FS: v.FS, Dir: path.Join(v.Dir, WALDir)}, func(f *wal.Found) error {
		if op.DecodeRaft(f.Payload, &record) == nil {
			return op.ErrRaft
		}
		return nil
	})
	return errors.Is(err, op.ErrRaft)
}

// Assumed returns the manifest that a start goes by, also if there is none.
func (v *Version) Assumed() Manifest {
	if v.Manifest == nil {
		return Manifest{FirstSegment: 1}
	}
	m := *v.Manifest
	if m.LogID == 0 && len(m.Snapshots) > 0 {
		// A log that begins after a snapshot never has segment 1. So if the log
		// begins there, it is complete from its first record on.
		m.FirstSegment = max(m.FirstSegment, 2)
	}
	return m
}

// ErrUnfinishedAside means that only a start of the node can go on with the directory.
var ErrUnfinishedAside = errors.New("a node of a cluster that was moving its damaged files")

// UnfinishedAside returns the directory to which a node was moving its damaged files when it stopped, or "".
func UnfinishedAside(fsys vfs.FS, dir string) (string, error) {
	names, err := fsys.List(dir)
	if i := slices.IndexFunc(names, isAsideMarker); i >= 0 {
		return path.Join(dir, strings.TrimSuffix(names[i], UnfinishedSuffix)), nil
	}
	return "", err
}

// WithoutManifest says how to go on with the directory of a node that has no intact manifest, if no other node is left.
func WithoutManifest(dir string) string {
	return fmt.Sprintf("Run %s restore with the newest file in %s. %s dump %s --from salvage shows the later records, which are lost then",
		progname.Server(), path.Join(dir, SnapshotDir), progname.Server(), dir)
}

const maxHaltedBytes = 4 << 10

// HaltedError means that the log of a node contradicts that of its cluster. Its text says what to do.
type HaltedError string

// Error implements error.
func (e HaltedError) Error() string { return string(e) }

// HaltedPrefix begins the text of the file HaltedName.
func HaltedPrefix(node uint64) string { return fmt.Sprintf("node %016x: ", node) }

// readHalted returns the error with which this node has halted before, or nil. After repair --new-cluster, the
// directory belongs to another node, and the file does not count.
func (v *Version) readHalted() error {
	text, err := vfs.ReadSmall(v.FS, path.Join(v.Dir, HaltedName), maxHaltedBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if why, ok := strings.CutPrefix(string(text), HaltedPrefix(v.Manifest.Identity.Node)); ok {
		return HaltedError(v.Dir + ": " + strings.TrimSpace(why))
	}
	return nil
}
