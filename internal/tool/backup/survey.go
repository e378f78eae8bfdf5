package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Damage is a file that is damaged in the store.
type Damage struct {
	File, Reason string
	Cost         string // the records that the backup lacks, or ""
	GoodCopy     string // its intact copy in the backup directory, or ""
}

// IsOfPlaceholders reports whether d stands for results that were missing before the store was restored. No file is
// damaged then, and there is nothing to repair.
func (d Damage) IsOfPlaceholders() bool { return d.File == placeholders && d.Reason == lackedResults }

const lackedResults = "results were already missing from the rescue or SAVE from which this store was restored"

// survey finds the files from which the most complete backup can be made. It only reads.
type survey struct {
	from    *source
	to      *Directory
	earlier []listed

	files   map[uint32]storeFile // result files that were read
	damaged []Damage
	best    *selection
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
	slots   tool.SlotMap // at the end of the snapshot
}

func (s *selection) files() []storeFile {
	if s.base == nil {
		return nil
	}
	return append([]storeFile{s.file}, s.results...)
}

// errLacksRecords makes Load go on to the next base, as after damage.
var errLacksRecords = &snapshot.DamageError{Reason: "some records cannot be read"}

// choose takes what a start would load. If that lacks records, an older base and the log may have more.
func (s *survey) choose() (*selection, error) {
	v := *s.from.version
	v.FS = salvaging{v.FS} // a sector that cannot be read stops a start, but must not stop the backups
	var outside error
	base, err := v.Load(datadir.Loader{Read: s.read, Rejected: func(rejected *datadir.Snapshot, why error) {
		damage := (*snapshot.DamageError)(nil)
		switch outside = cmp.Or(outside, tool.EnvironmentError(why)); {
		case errors.Is(why, errLacksRecords):
		case errors.As(why, &damage):
			s.note(rejected.Ref.File(), damage.Reason)
		default:
			for _, f := range rejected.Lost {
				s.note(f.File, f.Reason)
			}
		}
	}})
	if err == nil && base.Ref == nil {
		err = s.consider(&selection{})
	}
	if err := cmp.Or(outside, tool.EnvironmentError(err)); err != nil {
		return nil, err
	}
	if damage := (*snapshot.DamageError)(nil); s.best == nil && errors.As(err, &damage) && !damage.Newer {
		err = fmt.Errorf("%s is damaged: %s. If the server runs, BGREWRITEAOF writes a new one. Otherwise run %s check %s", damage.File, damage.Reason, progname.Server(), s.from.dir)
	}
	if s.best == nil {
		return nil, err
	}
	return s.best, nil
}

// consider keeps found if it has more records than the newer bases. It returns nil if none is missing.
func (s *survey) consider(found *selection) error {
	if s.best != nil {
		if err := s.from.version.LogFrom(found.base).Verify(); err != nil {
			return err
		}
	}
	if s.best == nil || found.lost.Len() < s.best.lost.Len() {
		s.best = found
	}
	if s.best.lost.Len() > 0 {
		return errLacksRecords
	}
	return nil
}

func (s *survey) note(file, reason string) {
	if !slices.ContainsFunc(s.damaged, func(d Damage) bool { return d.File == file }) {
		s.damaged = append(s.damaged, Damage{File: file, Reason: reason})
	}
}

func (s *survey) read(base *datadir.Snapshot) (err error) {
	found := &selection{base: &base.Ref, info: base.Info(), file: storeFile{fs: s.from, path: base.Path}}
	m := s.to.meter("reading the store", base.Ref.SizeBytes)
	for _, info := range base.Files() {
		m.totalBytes += info.SizeBytes
	}
	for _, info := range base.Files() {
		file, err := s.readResults(info, m)
		if err != nil {
			return err
		}
		found.results = append(found.results, file)
	}
	if err := s.findLost(found, base.Reader); err != nil {
		return err
	}
	if found.file.object, err = contentOf(s.from, base.Path, m).identify(io.Discard); err != nil {
		return err
	}
	return s.consider(found)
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
	found.lost, found.slots = sink.lost, sink.slots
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
// It also keeps the map of slots.
type lostSink struct {
	cache    *results.Cache
	doubtful map[uint32]bool
	lost     tool.LostKeys
	slots    tool.SlotMap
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
	return s.slots.Follow(o)
}

func (s *lostSink) Slots(o *op.Op) error { return s.slots.Follow(o) }

func (*lostSink) Elements(*op.Op) error           { return nil }
func (*lostSink) Library(*op.Op) error            { return nil }
func (*lostSink) Taken(journal.LSN, *op.Op) error { return nil }
func (*lostSink) Pieces([]snapshot.Piece) error   { return nil }
