package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Damage is a file that is damaged in the store.
type Damage struct {
	File, Reason string
	Cost         string // the records that the backup lacks, or ""
	GoodCopy     string // its intact copy in the backup directory, or ""
}

// survey finds the files from which the most complete backup can be made. It only reads.
type survey struct {
	from    *source
	to      *Directory
	earlier []listed

	files   map[uint32]storeFile // result files that were read
	damaged []Damage
}

// storeFile is a file to copy.
type storeFile struct {
	resultFile // of a snapshot, only the object
	fs         vfs.FS
	path       string
}

func sizeOf(files []storeFile) (n int64) {
	for _, f := range files {
		n += f.sizeBytes
	}
	return n
}

// selection is a snapshot and its result files, or nothing if the log is the whole store.
type selection struct {
	base    *datadir.SnapshotRef
	info    snapshot.Info
	file    storeFile
	results []storeFile
	lost    tool.LostKeys
}

func (s *selection) files() []storeFile {
	if s.base == nil {
		return nil
	}
	return append([]storeFile{s.file}, s.results...)
}

// choose takes the newest snapshot. If that is damaged or lacks records, the older one and the log may have more.
func (s *survey) choose() (best *selection, err error) {
	for i, base := range s.from.bases() {
		found, failed := s.read(base)
		if damage := (*snapshot.DamageError)(nil); errors.As(failed, &damage) && !damage.Newer {
			s.note(path.Join(datadir.SnapshotDir, base.Name()), damage.Reason)
			failed = fmt.Errorf("%s is damaged: %s. If the server runs, BGREWRITEAOF writes a new one. Otherwise run hapax-server check %s", damage.File, damage.Reason, s.from.dir)
		} else if failed != nil && i == 0 {
			return nil, failed
		}
		if failed == nil && i > 0 {
			failed = s.from.readLog(base, func(*wal.Found) error { return nil })
		}
		if err := tool.EnvironmentError(failed); err != nil {
			return nil, err
		}
		if err = cmp.Or(err, failed); failed == nil && (best == nil || found.lost.Len() < best.lost.Len()) {
			best = found
		}
		if best != nil && best.lost.Len() == 0 {
			break
		}
	}
	if best == nil {
		return nil, err
	}
	return best, nil
}

func (s *survey) note(file, reason string) {
	if !slices.ContainsFunc(s.damaged, func(d Damage) bool { return d.File == file }) {
		s.damaged = append(s.damaged, Damage{File: file, Reason: reason})
	}
}

func (s *survey) read(base *datadir.SnapshotRef) (*selection, error) {
	found := &selection{base: base}
	if base == nil {
		return found, nil
	}
	found.file = storeFile{fs: s.from, path: path.Join(s.from.dir, datadir.SnapshotDir, base.Name())}
	f, err := salvaging{s.from}.OpenRead(found.file.path) // a missing or unreadable snapshot is a damaged one
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	reader, err := snapshot.Open(f, found.file.path)
	if err != nil {
		return nil, err
	}
	if found.info = reader.Info(); found.info.ID != base.ID || found.info.LastLSN != base.LastLSN || found.info.SizeBytes != base.SizeBytes {
		return nil, &snapshot.DamageError{File: found.file.path, Reason: "this is not the snapshot that the manifest names"}
	}
	m := s.to.meter("reading the store", base.SizeBytes)
	for _, info := range reader.Files() {
		m.totalBytes += info.SizeBytes
	}
	for _, info := range reader.Files() {
		file, err := s.readResults(info, m)
		if err != nil {
			return nil, err
		}
		found.results = append(found.results, file)
	}
	if err := s.findLost(found, reader); err != nil {
		return nil, err
	}
	found.file.object, err = contentOf(s.from, found.file.path, m).identify(io.Discard)
	return found, err
}

// readResults names a result file by its content. It unpacks the file only if no earlier backup has found it intact.
func (s *survey) readResults(info results.Info, m *meter) (f storeFile, err error) {
	if f, known := s.files[info.ID]; known {
		return f, nil
	}
	dir := results.NewDir(salvaging{s.from}, s.from.dir)
	defer dir.Close()
	f = storeFile{resultFile{id: info.ID}, salvaging{s.from}, dir.PathOf(info.ID)}
	if f.object, err = contentOf(f.fs, f.path, m).identify(io.Discard); err != nil {
		return f, err
	}
	if f.sizeBytes != info.SizeBytes || !slices.Contains(s.intactCopies(info), f.object) {
		err = dir.Check(info)
		for scanner := dir.Scan(info); err == nil && !scanner.Done(); {
			err = scanner.Next(func(*results.Record, results.Ref) {})
			m.tick()
		}
	}
	if failed := (*results.Error)(nil); errors.As(err, &failed) && failed.Damaged {
		if f.damaged, err = true, nil; f.sizeBytes == 0 {
			failed.Reason = "the file is missing or empty"
		}
		s.note(failed.File, failed.Reason)
	}
	if err == nil {
		s.files[info.ID] = f
	}
	return f, err
}

// intactCopies returns the files with this number and size that were intact in earlier generations, the newest first.
func (s *survey) intactCopies(info results.Info) (all []object) {
	for _, g := range s.earlier {
		i, found := slices.BinarySearchFunc(g.results, info.ID, func(f resultFile, id uint32) int { return cmp.Compare(f.id, id) })
		if found && !g.results[i].damaged && g.results[i].sizeBytes == info.SizeBytes {
			all = append(all, g.results[i].object)
		}
	}
	return all
}

// findLost verifies the snapshot, and finds the records that cannot be read. For a damaged result file it takes
// an earlier copy if that has every record. Otherwise --keep would remove the last good copy.
func (s *survey) findLost(found *selection, reader *snapshot.Reader) error {
	inStore := slices.Clone(found.results)
	for i, info := range reader.Files() {
		copies := s.intactCopies(info)
		if !inStore[i].damaged || len(copies) == 0 {
			continue
		}
		if err := s.to.verify(copies[0], s.to.silentMeter()); err == nil {
			found.results[i] = storeFile{resultFile{id: info.ID, object: copies[0]}, s.to.FS, s.to.pathOf(copies[0])}
		} else if err := tool.EnvironmentError(err); err != nil {
			return err
		}
	}
	for again := true; again; {
		if err := s.load(found, reader, inStore); err != nil {
			return err
		}
		again = false
		for i, f := range found.results {
			if f.path != inStore[i].path && found.lost.Count(resultName(f.id)) > 0 { // another file with that number
				found.results[i], again = inStore[i], true
			}
		}
	}
	return nil
}

func resultName(id uint32) string { return path.Join(results.DirName, results.Name(id)) }

func (s *survey) load(found *selection, reader *snapshot.Reader, inStore []storeFile) error {
	sink, view := &lostSink{doubtful: map[uint32]bool{}}, redirecting{to: map[string]storeFile{}}
	for i, f := range inStore {
		sink.doubtful[f.id], view.to[f.path] = f.damaged, found.results[i]
	}
	dir := results.NewDir(view, s.from.dir)
	defer dir.Close()
	sink.cache = dir.NewCache()
	m := s.to.silentMeter()
	err := reader.Load(sink, snapshot.LoadOptions{Progress: func(int64, int64) { m.tick() }})
	found.lost = sink.lost
	return err
}

// redirecting opens other files than those that are named. It can do nothing else.
type redirecting struct {
	vfs.FS
	to map[string]storeFile
}

func (r redirecting) OpenRead(name string) (vfs.File, error) {
	if f, found := r.to[name]; found {
		return f.fs.OpenRead(f.path)
	}
	return emptyFile{}, nil
}

// placeholders stands for the file of lost records that have none.
const placeholders = datadir.SnapshotDir

// lostSink reads the records that a snapshot has in doubtful result files, and remembers those that it cannot read.
type lostSink struct {
	cache    *results.Cache
	doubtful map[uint32]bool
	lost     tool.LostKeys
}

func (s *lostSink) Entries(ops []op.Op) error {
	for i := range ops {
		o := &ops[i]
		if o.Type != results.EntryType {
			if results.IsPlaceholder(o.Value) {
				s.lost.Add(o, placeholders)
			}
			continue
		}
		if ref, ok := results.ParseRef(o.Value); ok && (s.doubtful[ref.File] || ref == ref.Lost()) {
			if _, err := s.cache.Read(ref, o.Key); tool.EnvironmentError(err) != nil {
				return err
			} else if err != nil {
				s.lost.Add(o, resultName(ref.File))
			}
		}
	}
	return nil
}

// Record is given the record of a key only if that came after the key's entry.
func (s *lostSink) Record(_ journal.LSN, _ int64, o *op.Op) error {
	if o.Code.OfKey() {
		s.lost.Follow(o)
	}
	return nil
}

func (*lostSink) Elements(*op.Op) error           { return nil }
func (*lostSink) Library(*op.Op) error            { return nil }
func (*lostSink) Taken(journal.LSN, *op.Op) error { return nil }
func (*lostSink) Pieces([]snapshot.Piece) error   { return nil }
