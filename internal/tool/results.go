package tool

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// resolver gives a sink the records of a checkpoint in place of their references. It leaves out those that
// cannot be read, and remembers them.
type resolver struct {
	snapshot.Sink
	dir    *results.Dir
	cache  *results.Cache
	failed []*results.Error // the first error of each file
	lost   lostKeys
}

// ResultFiles returns the result files of the target, which is a data directory or a snapshot file in one. Close them.
func (t *Target) ResultFiles() (*results.Dir, error) {
	if dir, err := t.isStoreDir(); dir || err != nil {
		return results.NewDir(t.FS, t.Path), err
	}
	return results.NewDir(t.FS, path.Join(path.Dir(t.Path), "..")), nil
}

// newResolver returns a resolver for the checkpoint with this path. Set its Sink, and close its dir.
func (t *Target) newResolver(file string) *resolver {
	dir := results.NewDir(t.FS, path.Join(path.Dir(file), ".."))
	return &resolver{dir: dir, cache: dir.NewCache(), lost: lostKeys{}}
}

// Entries implements snapshot.Sink; it is called from one goroutine.
func (r *resolver) Entries(ops []op.Op) error {
	snapshot.Resolve(ops, r.cache, func(o *op.Op, err error) {
		r.lost[dbKey{o.DB, string(o.Key)}] = r.note(err).File
	})
	return r.Sink.Entries(slices.DeleteFunc(ops, func(o op.Op) bool { return o.Type == results.EntryType }))
}

// Record implements snapshot.Sink. A checkpoint has the record of a key only if it came after the key's entry.
func (r *resolver) Record(lsn journal.LSN, tMilli int64, o *op.Op) error {
	if o.Code.OfKey() {
		r.lost.follow(o)
	}
	return r.Sink.Record(lsn, tMilli, o)
}

func (r *resolver) note(err error) (failed *results.Error) {
	errors.As(err, &failed) // the package has no other errors
	if !slices.ContainsFunc(r.failed, func(e *results.Error) bool { return e.ID == failed.ID }) {
		r.failed = append(r.failed, failed)
	}
	return failed
}

// readRecords is readSnapshot for a sink that needs the values. r has what could not be read from result files.
func (t *Target) readRecords(file string, sink func(i *snapshot.Info) snapshot.Sink) (info snapshot.Info, r *resolver, err error) {
	r = t.newResolver(file)
	defer r.dir.Close()
	info, err = t.readSnapshot(file, func(i *snapshot.Info) snapshot.Sink {
		if r.Sink = sink(i); !i.Checkpoint {
			return r.Sink
		}
		files, _ := t.filesOf(file) // the caller has just opened it
		for _, f := range files {
			if err := r.dir.Check(f); err != nil {
				r.note(err)
			}
		}
		return r
	})
	return info, r, err
}

// filesOf returns the result files that a checkpoint needs.
func (t *Target) filesOf(file string) (files []results.Info, err error) {
	err = t.withSnapshot(file, func(r *snapshot.Reader) error { files = r.Files(); return nil })
	return files, err
}

// err returns an error if a result file is not intact.
func (r *resolver) err() error {
	var all []error
	lost := r.lost.sorted()
	for _, failed := range r.failed {
		all = append(all, fmt.Errorf("%s: %s%s", failed.File, failed.Reason, describeLost(lost, failed.File)))
	}
	return errors.Join(all...)
}

// takeUnusedResults moves away the result files that only a removed checkpoint needed. A start would delete them.
func (r *repair) takeUnusedResults(kept []datadir.SnapshotRef) error {
	ids, err := results.NewDir(r.FS, r.Path).List()
	if err != nil || len(ids) == 0 {
		return err
	}
	for _, ref := range kept {
		files, err := r.filesOf(path.Join(r.Path, ref.File()))
		if err != nil {
			return err
		}
		ids = slices.DeleteFunc(ids, func(id uint32) bool {
			return slices.ContainsFunc(files, func(f results.Info) bool { return f.ID == id })
		})
	}
	for _, id := range ids {
		if err := r.takeAway(path.Join(results.DirName, results.Name(id))); err != nil {
			return err
		}
	}
	return nil
}

// errCheckpoint is the error of a restore from a checkpoint.
var errCheckpoint = errors.New("this is a checkpoint, which needs the result files of its server, so it is no backup. Run SAVE, and copy the .hsnap file")
