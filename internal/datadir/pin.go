package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
)

// Another process pins a store by opening its files: the system keeps a removed file until its last reader has closed
// it. So a pin needs no write permission and no help from the server, works with servers of all releases, and ends with
// its process. Until then the files take disk space, also those that the server has removed.

// PinnedSet is the files of a store at one moment. They stay as they are while a server goes on in the directory.
type PinnedSet struct {
	// FS has the manifest, the snapshots that it names, their result files, and the log, under their usual paths. All
	// other paths lead to the file system below. It is safe from any goroutine.
	vfs.FS
	// Manifest is nil if the directory has none.
	Manifest *Manifest

	dir      string
	listings map[string][]string       // by directory
	held     map[string]vfs.File       // by path
	unheld   map[string]bool           // result files for which no descriptor was left
	results  map[uint64][]results.Info // by snapshot
	end      wal.End                   // zero if the log has no clean end
}

// PinnedFile is one file of a set.
type PinnedFile struct {
	Name      string // below the data directory
	SizeBytes int64  // that it must have
}

// ErrNotPinned means that the server has removed a file which the set could not keep open.
var ErrNotPinned = errors.New("the server has removed this file meanwhile, and this process could not keep it open. Raise ulimit -n, or try again")

const (
	// pinTries is how often Pin begins again because the server has replaced the manifest, or was writing a frame.
	pinTries = 10
	// spareFiles is how many descriptors a set leaves to the rest of the process.
	spareFiles = results.MaxOpenFiles + 32
)

// Pin returns the store in dir with every write that was acknowledged before the call. A server may be running. Pin checks
// only the manifest: whoever reads a missing or damaged file gets the same error as without a pin. Close the result.
func Pin(fsys vfs.FS, dir string) (*PinnedSet, error) {
	for try := 1; ; try++ {
		s := &PinnedSet{FS: fsys, dir: dir, listings: map[string][]string{}, held: map[string]vfs.File{},
			unheld: map[string]bool{}, results: map[uint64][]results.Info{}}
		whole, err := s.open()
		if err == nil && whole && (s.findEnd() || try >= pinTries) {
			return s, nil
		}
		s.Close()
		if err != nil {
			return nil, err
		}
		if try >= 2*pinTries {
			return nil, fmt.Errorf("%s: the server replaces its files more quickly than they can be opened. Try again", dir)
		}
	}
}

// open opens all files. A server removes one only after it has replaced the manifest. So the set is whole if the
// manifest names the same snapshots afterwards.
func (s *PinnedSet) open() (whole bool, err error) {
	s.hold(ManifestName)
	if s.Manifest, err = ReadManifest(s, s.dir); err != nil {
		return false, err
	}
	m := cmp.Or(s.Manifest, &Manifest{})
	s.list(SnapshotDir) // before the log, which must lead to each of them
	for _, name := range s.list(WALDir) {
		s.hold(path.Join(WALDir, name))
	}
	s.list(ResultDir)
	ids := map[uint32]bool{}
	for _, ref := range m.Snapshots {
		s.hold(ref.File())
		s.results[ref.ID], _ = ResultFilesOf(s, s.dir, ref) // whoever reads the snapshot gets this error
		for _, f := range s.results[ref.ID] {
			ids[f.ID] = true
		}
	}
	s.holdResults(slices.Sorted(maps.Keys(ids)))
	now, err := ReadManifest(s.FS, s.dir)
	return err == nil && slices.EqualFunc(m.Snapshots, cmp.Or(now, &Manifest{}).Snapshots, func(a, b SnapshotRef) bool { return a.ID == b.ID }), err
}

// list remembers the names in a directory. After an error, each later List asks the file system.
func (s *PinnedSet) list(dir string) []string {
	dir = path.Join(s.dir, dir)
	names, err := s.FS.List(dir)
	if err == nil {
		s.listings[dir] = names
	}
	return names
}

// hold opens a file below the directory. It returns false if the process has no descriptor left.
func (s *PinnedSet) hold(name string) bool {
	name = path.Join(s.dir, name)
	f, err := s.FS.OpenRead(name)
	if err == nil {
		s.held[name] = f
	}
	return !vfs.IsBusy(err)
}

// holdResults opens as many result files as it can. It begins with the oldest, because these are removed first. The
// others are opened when they are read.
func (s *PinnedSet) holdResults(ids []uint32) {
	for i, id := range ids {
		if s.hold(resultName(id)) {
			continue
		}
		for _, id := range ids[max(i-spareFiles, 0):] {
			name := path.Join(s.dir, resultName(id))
			if f := s.held[name]; f != nil {
				_ = f.Close() // only read from
			}
			delete(s.held, name)
			s.unheld[name] = slices.Contains(s.listings[path.Dir(name)], path.Base(name))
		}
		return
	}
}

func resultName(id uint32) string { return path.Join(ResultDir, results.Name(id)) }

// findEnd makes the log end where it ends now. It returns false if another try may find a clean end.
func (s *PinnedSet) findEnd() bool {
	o := wal.Options{FS: s, Dir: path.Join(s.dir, WALDir)}
	if s.Manifest != nil {
		o.FirstSegment = s.Manifest.FirstSegment
	}
	var err error
	s.end, err = wal.FindEnd(o)
	return !errors.Is(err, wal.ErrNoEnd)
}

// Files returns a snapshot of the manifest, followed by the result files that it needs. These never change.
func (s *PinnedSet) Files(ref SnapshotRef) []PinnedFile {
	files := []PinnedFile{{ref.File(), ref.SizeBytes}}
	for _, f := range s.results[ref.ID] {
		files = append(files, PinnedFile{resultName(f.ID), f.SizeBytes})
	}
	return files
}

// List implements vfs.FS.
func (s *PinnedSet) List(dir string) ([]string, error) {
	if names, listed := s.listings[path.Clean(dir)]; listed {
		return slices.Clone(names), nil
	}
	return s.FS.List(dir)
}

// Open implements vfs.FS. The file can only be read.
func (s *PinnedSet) Open(name string) (vfs.File, error) { return s.OpenRead(name) }

// OpenRead implements vfs.FS.
func (s *PinnedSet) OpenRead(name string) (vfs.File, error) {
	f := s.held[path.Clean(name)]
	if f == nil {
		f, err := s.FS.OpenRead(name)
		if errors.Is(err, fs.ErrNotExist) && s.unheld[path.Clean(name)] {
			err = &fs.PathError{Op: "open", Path: name, Err: ErrNotPinned}
		}
		return f, err
	}
	if from, ok := s.end.ZerosFrom(path.Base(name)); ok {
		return cutFile{sharedFile{f}, from}, nil
	}
	return sharedFile{f}, nil
}

// Close releases the files.
func (s *PinnedSet) Close() {
	for _, f := range s.held {
		_ = f.Close() // only read from
	}
}

// sharedFile stays open for the next reader.
type sharedFile struct{ vfs.File }

func (sharedFile) Close() error { return nil }

// cutFile is a segment without the frames that were written after the pin.
type cutFile struct {
	sharedFile
	zerosFrom int64
}

// ReadAt implements vfs.File.
func (f cutFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	clear(b[min(max(f.zerosFrom-offset, 0), int64(n)):n])
	return n, err
}

// ResultFilesOf returns the result files that a snapshot in the data directory dir refers to.
func ResultFilesOf(fsys vfs.FS, dir string, ref SnapshotRef) ([]results.Info, error) {
	if !ref.Checkpoint {
		return nil, nil
	}
	_, files, err := readEnds(fsys, dir, ref)
	return files, err
}

// readEnds reads header, index and footer of a snapshot.
func readEnds(fsys vfs.FS, dir string, ref SnapshotRef) (info snapshot.Info, files []results.Info, err error) {
	name := path.Join(dir, ref.File())
	f, err := fsys.OpenRead(name)
	if err != nil {
		return info, nil, err
	}
	defer f.Close() // only read from
	reader, err := snapshot.Open(f, name)
	if err != nil {
		return info, nil, err
	}
	return reader.Info(), reader.Files(), nil
}
