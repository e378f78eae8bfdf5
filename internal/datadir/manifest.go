package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/replica"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// UnfinishedRestore is the text of the manifest while a restore fills the directory. No release takes it for a manifest.
const UnfinishedRestore = "hapax-server restore has not finished\n"

// ErrUnfinishedRestore means that a directory has this text in place of its manifest.
var ErrUnfinishedRestore = errors.New("a restore into this directory has not finished")

const (
	// manifestVersion is that of a manifest that names a checkpoint. Others have the oldest version that can say
	// what they say: 2 for a node of a cluster, and 1 for a standalone server.
	manifestVersion = 3
	// MaxManifestBytes is far more than a manifest needs. A larger file is not read.
	MaxManifestBytes = 32 << 10
	maxSnapshots     = 2
)

// Manifest is what the next start needs to know. It also shows whether files or records
// are missing.
type Manifest struct {
	LogID        uint64      // 0 if there is no log yet
	FirstSegment uint64      // the oldest segment that is needed, 1 or more
	ReachLSN     journal.LSN // the log was synced up to here
	ReachT       int64       // T was at least this
	Identity     Identity    // of a node of a cluster
	Snapshots    []SnapshotRef
}

// OfNode tells whether m is that of a node of a cluster. m may be nil.
func (m *Manifest) OfNode() bool { return m != nil && m.Identity != Identity{} }

// Names tells whether m names snapshot id.
func (m *Manifest) Names(id uint64) bool {
	return slices.ContainsFunc(m.Snapshots, func(s SnapshotRef) bool { return s.ID == id })
}

// NamesFile tells whether m names the file with this name in SnapshotDir. A checkpoint and its conversion have one number.
func (m *Manifest) NamesFile(name string) bool {
	return slices.ContainsFunc(m.Snapshots, func(s SnapshotRef) bool { return s.Name() == name })
}

// Identity is who a node is. Both numbers are random and never used twice, so a node that lost its
// disk comes back as another one.
type Identity struct{ Cluster, Node uint64 }

// Entry is the state of the cluster at the moment of a node's snapshot.
type Entry struct {
	replica.Meta
	// The node's own log is needed from here on.
	Position journal.LSN `json:"position"`
}

// SnapshotRef names a snapshot. The newest comes first. The second one is kept as a
// reserve until there is a newer one.
type SnapshotRef struct {
	ID         uint64
	LastLSN    journal.LSN
	SizeBytes  int64
	Entry      *Entry // only in a cluster
	Checkpoint bool   // it needs result files
}

// Check returns an error if the file with this name and content is not snapshot s.
func (s SnapshotRef) Check(name string, info snapshot.Info) error {
	if info.ID == s.ID && info.LastLSN == s.LastLSN && info.SizeBytes == s.SizeBytes && info.Checkpoint == s.Checkpoint {
		return nil
	}
	return &snapshot.DamageError{File: name, Reason: fmt.Sprintf(
		"this is snapshot %d with %d bytes up to record %d, but the manifest names snapshot %d with %d bytes up to record %d",
		info.ID, info.SizeBytes, info.LastLSN, s.ID, s.SizeBytes, s.LastLSN)}
}

// ManifestError says why a manifest was rejected.
type ManifestError struct {
	File    string
	Line    int // from 1; 0 is the whole file
	Reason  string
	Newer   bool // written by a newer version
	Missing bool
	// Outdated says that the directory has a newer snapshot than the manifest and its log know.
	Outdated bool
}

// Error implements error.
func (e *ManifestError) Error() string {
	where := e.File
	if e.Line > 0 {
		where = fmt.Sprintf("%s, line %d", e.File, e.Line)
	}
	if e.Newer {
		return fmt.Sprintf("%s: %s. Nothing was changed. To go on, start the newer Hapax that wrote it", where, e.Reason)
	}
	if e.Outdated {
		return fmt.Sprintf("%s: %s. Nothing was changed. To go on, see what %s repair can keep. "+
			"To go back to an older copy on purpose, put it into an empty directory", where, e.Reason, progname.Server())
	}
	return fmt.Sprintf("%s: %s. Nothing was changed. To go on, put the file back from a backup of the whole directory, "+
		"or copy the directory and try %s repair", where, e.Reason, progname.Server())
}

// ReadManifest reads the manifest of dir. It returns nil without an error if there is
// none.
func ReadManifest(fsys vfs.FS, dir string) (*Manifest, error) {
	name := path.Join(dir, ManifestName)
	f, err := fsys.OpenRead(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	text, err := readSmall(f, name)
	if closed := f.Close(); err == nil && closed != nil {
		err = fmt.Errorf("manifest: %w", closed)
	}
	if err != nil {
		return nil, err
	}
	if string(text) == UnfinishedRestore {
		return nil, fmt.Errorf("%s: %w. Run %s restore again", dir, ErrUnfinishedRestore, progname.Server())
	}
	m, line, err := parseManifest(string(text))
	if err != nil {
		return nil, &ManifestError{File: name, Line: line, Reason: err.Error(), Newer: errors.Is(err, errNewerManifest)}
	}
	return m, nil
}

func readSmall(f vfs.File, name string) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if size > MaxManifestBytes {
		return nil, &ManifestError{File: name, Reason: fmt.Sprintf("it has %d bytes, but a manifest has at most %d", size, MaxManifestBytes)}
	}
	text := make([]byte, size)
	if size > 0 {
		if _, err := f.ReadAt(text, 0); err != nil {
			return nil, fmt.Errorf("manifest: %w", err)
		}
	}
	return text, nil
}

var (
	errNewerManifest = errors.New("it was written by a newer version of Hapax")
	castagnoli       = crc32.MakeTable(crc32.Castagnoli)
)

// encode returns the text of m. Each manifest has only one valid text.
func (m *Manifest) encode() string {
	var b strings.Builder
	version, ofNode := 1, m.OfNode()
	if slices.ContainsFunc(m.Snapshots, func(s SnapshotRef) bool { return s.Checkpoint }) {
		version = 3
	} else if ofNode {
		version = 2
	}
	fmt.Fprintf(&b, "hapax-manifest %d\n", version)
	fmt.Fprintf(&b, "log-id %016x\n", m.LogID)
	fmt.Fprintf(&b, "first-segment %d\n", m.FirstSegment)
	fmt.Fprintf(&b, "reach-lsn %d\n", m.ReachLSN)
	fmt.Fprintf(&b, "reach-t %d\n", m.ReachT)
	if ofNode {
		fmt.Fprintf(&b, "node %016x %016x\n", m.Identity.Cluster, m.Identity.Node)
	}
	for _, s := range m.Snapshots {
		word := "snapshot"
		if s.Checkpoint {
			word = "checkpoint"
		}
		fmt.Fprintf(&b, "%s %d %d %d\n", word, s.ID, s.LastLSN, s.SizeBytes)
		if ofNode {
			text, _ := json.Marshal(s.Entry) // numbers and strings only
			fmt.Fprintf(&b, "entry %s\n", text)
		}
	}
	fmt.Fprintf(&b, "crc32c %08x\n", crc32.Checksum([]byte(b.String()), castagnoli))
	return b.String()
}

// parseManifest parses a manifest. If it fails, it returns the number of the line. The
// version comes before the checksum, so that a newer manifest is reported as newer, and
// not as damaged.
func parseManifest(text string) (m *Manifest, line int, err error) {
	lines := strings.SplitAfter(text, "\n")
	version := 0
	if n, _ := fmt.Sscanf(lines[0], "hapax-manifest %d\n", &version); n != 1 {
		return nil, 1, errors.New("this is not a manifest of Hapax")
	}
	if version > manifestVersion {
		return nil, 1, fmt.Errorf("%w (format %d, the newest known is %d)", errNewerManifest, version, manifestVersion)
	}
	if lines[len(lines)-1] != "" || len(lines) < 7 {
		return nil, len(lines), errors.New("its end is missing")
	}
	lines = lines[:len(lines)-1]
	m = &Manifest{}
	fields := []manifestField{
		{"log-id %x\n", []any{&m.LogID}},
		{"first-segment %d\n", []any{&m.FirstSegment}},
		{"reach-lsn %d\n", []any{(*uint64)(&m.ReachLSN)}},
		{"reach-t %d\n", []any{&m.ReachT}},
	}
	if version == 2 || version > 2 && strings.HasPrefix(lines[1+len(fields)], "node ") {
		fields = append(fields, manifestField{"node %x %x\n", []any{&m.Identity.Cluster, &m.Identity.Node}})
	}
	for i, l := range lines[1 : len(lines)-1] {
		ok := false
		if i < len(fields) {
			n, _ := fmt.Sscanf(l, fields[i].format, fields[i].to...)
			ok = n == len(fields[i].to)
		} else {
			ok = m.parseSnapshot(l)
		}
		if !ok {
			return nil, 2 + i, fmt.Errorf("%q is not what belongs here", strings.TrimSpace(l))
		}
	}
	// Comparing the texts checks the checksum, and that each number is written in its
	// only valid form.
	if m.encode() != text {
		return nil, len(lines), errors.New("the checksum is wrong")
	}
	return m, 0, m.check()
}

type manifestField struct {
	format string
	to     []any
}

// parseSnapshot parses a line about a snapshot, or about the entry that the last one ends with.
func (m *Manifest) parseSnapshot(line string) bool {
	if text, ok := strings.CutPrefix(line, "entry "); ok && len(m.Snapshots) > 0 {
		return json.Unmarshal([]byte(text), &m.Snapshots[len(m.Snapshots)-1].Entry) == nil
	}
	var s SnapshotRef
	var word string
	n, _ := fmt.Sscanf(line, "%s %d %d %d\n", &word, &s.ID, (*uint64)(&s.LastLSN), &s.SizeBytes)
	s.Checkpoint = word == "checkpoint"
	m.Snapshots = append(m.Snapshots, s)
	return n == 4 && (s.Checkpoint || word == "snapshot")
}

// check rejects a manifest that no engine writes, even if its checksum is right.
func (m *Manifest) check() error {
	if m.FirstSegment == 0 {
		return errors.New("segments are counted from 1")
	}
	if len(m.Snapshots) > maxSnapshots {
		return fmt.Errorf("it names %d snapshots, at most %d are kept", len(m.Snapshots), maxSnapshots)
	}
	for i, s := range m.Snapshots {
		if s.ID == 0 {
			return errors.New("snapshots are counted from 1")
		}
		if (s.Entry != nil) != m.OfNode() {
			return errors.New("a node of a cluster must know with which entry a snapshot ends")
		}
		if i > 0 && (s.ID >= m.Snapshots[i-1].ID || s.LastLSN > m.Snapshots[i-1].LastLSN) {
			return errors.New("the newer snapshot must come first")
		}
	}
	return nil
}

// Write replaces the manifest of dir. If it fails, the next start may find the old or the
// new one, so both must be true of the files in dir.
func (m *Manifest) Write(fsys vfs.FS, dir string) error {
	if err := m.check(); err != nil {
		return fmt.Errorf("manifest: %w", err)
	}
	name := path.Join(dir, ManifestName)
	temp := name + vfs.TempSuffix
	if err := writeText(fsys, temp, m.encode()); err != nil {
		_ = fsys.Remove(temp) // nobody reads it; err is the error to report
		return fmt.Errorf("manifest: %w", err)
	}
	if err := fsys.Rename(temp, name); err != nil {
		if !vfs.IsNoSpace(err) && !errors.Is(err, vfs.ErrGone) {
			return &UncertainError{fmt.Errorf("manifest: %w", err)}
		}
		_ = fsys.Remove(temp) // as above
		return fmt.Errorf("manifest: %w", err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return &UncertainError{fmt.Errorf("manifest: %w", err)}
	}
	return nil
}

func writeText(fsys vfs.FS, name, text string) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(text), 0)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// UncertainError means that a rename or the sync of a directory failed, and it is unknown
// which manifest the next start will find. A rename that failed because the disk is full
// changes nothing, so it does not give this error.
type UncertainError struct{ Err error }

// Error implements error.
func (e *UncertainError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *UncertainError) Unwrap() error { return e.Err }
