package backup

import (
	"errors"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/clock"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/engine"
	"github.com/hapaxkv/hapax/internal/engine/snapshotter"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// This file adds the operations after the time of a point-in-time recovery to the restored store.

// KeepOptions are for a restore that keeps later operations.
type KeepOptions struct {
	NowMilli       int64 // no record counts as expired at a later time, because the store's clock may have been wrong
	MaxMemoryBytes int64 // of the process, or 0
}

// Kept describes the later operations that a restore has kept.
type Kept struct {
	tool.Kept
	UpToMilli int64        // the end of the backups
	Holes     []Span       // times before that for which the backups have no log
	Flushes   []tool.Flush // that the restore has repeated, because they came before its time
}

// WholeUpToMilli returns the time before which no operation is missing. Those in a hole are in no list.
func (k *Kept) WholeUpToMilli() int64 {
	if len(k.Holes) > 0 {
		return k.Holes[0].FromMilli
	}
	return k.UpToMilli
}

// keepOperations amends the store that m describes, and returns its new manifest.
func (r *restore) keepOperations(m *datadir.Manifest) (*datadir.Manifest, error) {
	later, err := r.laterLog(m)
	if err != nil {
		return nil, err
	}
	files := unpublished{r.FS, r.Dir}
	if err := m.Write(files, r.Dir); err != nil {
		return nil, err
	}
	store := &tool.Target{FS: files, Path: r.Dir}
	kept := &Kept{}
	if kept.Flushes, err = tool.Flushes(store); err != nil {
		return nil, err
	}
	databases, err := countDatabases(store, m, later)
	if err != nil {
		return nil, err
	}
	now := clock.NewManual(min(later.endMilli(), r.Keep.NowMilli))
	o := engine.Options{FS: files, Dir: r.Dir, Databases: databases, Clock: clock.New(now, nil), Rules: snapshotter.Rules{MaxMemoryBytes: r.Keep.MaxMemoryBytes}}
	err = engine.Amend(o, func(a *engine.Amendment) error {
		keeper := tool.NewKeeper(a, r.Restored.Tail.slots, r.FullLists)
		err := later.each(keeper.Add)
		kept.Kept = keeper.Finish()
		return err
	})
	if err != nil {
		return nil, err
	}
	kept.Holes, kept.UpToMilli = later.holes(), max(later.endMilli(), r.Restored.Tail.TimeMilli)
	r.Restored.Kept = kept
	if m, err = datadir.ReadManifest(files, r.Dir); err != nil {
		return nil, err
	}
	return m, r.removeReplaced(m)
}

// removeReplaced removes the snapshot and the log that the snapshot of m replaces. The first start removes needless
// result files.
func (r *restore) removeReplaced(m *datadir.Manifest) error {
	for _, dir := range []string{datadir.SnapshotDir, datadir.WALDir} {
		if err := r.clearDir(dir, m.Snapshots[0].Name()); err != nil {
			return err
		}
	}
	return r.FS.Remove(path.Join(r.Dir, unpublishedName))
}

// countDatabases returns how many databases the store and the later log need. A backup does not have that setting.
func countDatabases(store *tool.Target, m *datadir.Manifest, later *laterLog) (n int, err error) {
	for _, ref := range m.Snapshots {
		f, err := store.FS.OpenRead(path.Join(store.Path, ref.File()))
		if err != nil {
			return 0, err
		}
		reader, err := snapshot.Open(f, ref.Name())
		if err = errors.Join(err, f.Close()); err != nil {
			return 0, err
		}
		n = reader.Info().Databases
	}
	count := func(_ int64, o *op.Op) error {
		n = max(n, o.DB+1, o.DB2+1)
		return nil
	}
	err = tool.Dump(store, tool.SourceLog, &tool.Filter{DB: -1}, func(it *tool.Item) error { return count(it.TMilli, it.Op) })
	if err == nil {
		err = later.each(count)
	}
	return n, err
}

const unpublishedName = datadir.ManifestName + ".unfinished"

// unpublished shows the directory of a running restore as a stopped store. Its manifest has another name on disk, so
// that no server accepts the directory before it has the later operations. The restore holds the lock already.
type unpublished struct {
	vfs.FS
	dir string
}

func (u unpublished) onDisk(name string) string {
	if name == path.Join(u.dir, datadir.ManifestName) {
		return path.Join(u.dir, unpublishedName)
	}
	return name
}

func (u unpublished) Open(name string) (vfs.File, error)     { return u.FS.Open(u.onDisk(name)) }
func (u unpublished) OpenRead(name string) (vfs.File, error) { return u.FS.OpenRead(u.onDisk(name)) }
func (u unpublished) Rename(from, to string) error           { return u.FS.Rename(from, u.onDisk(to)) }
func (u unpublished) Lock(string) (io.Closer, error)         { return io.NopCloser(strings.NewReader("")), nil }

// laterLog is what the tails have after the last restored record, also behind holes.
type laterLog struct {
	from        *Directory
	restored    *Restored
	lastT       int64 // of the restored records
	all         tails
	newest      *Generation
	generations []listed        // of the store and of those that were restored after it, newest first
	unread      map[string]bool // the names of parts that are damaged, have gone, or are of an unrelated store
}

func (r *restore) laterLog(m *datadir.Manifest) (*laterLog, error) {
	all, err := r.from.tails()
	l := &laterLog{from: r.from, restored: &r.Restored, lastT: m.ReachT, all: all, newest: r.generations[0].Generation, unread: map[string]bool{}}
	// --adopt can put the backups of an unrelated store into the directory. Its responses are not for our callers.
	related := []origin{r.Restored.origin}
	for _, g := range slices.Backward(r.generations) {
		if slices.ContainsFunc(related, g.origin.sameStore) || g.number > r.Restored.Number && g.restoredMilli != 0 {
			related, l.generations = append(related, g.origin), slices.Insert(l.generations, 0, g)
			continue
		}
		for _, name := range (tails{all.of(g.Generation)}).partNames() {
			l.unread[name] = true
		}
	}
	return l, err
}

// each calls visit for each record, oldest first.
func (l *laterLog) each(visit func(tMilli int64, o *op.Op) error) error {
	var record op.Op
	for _, t := range l.all.without(l.unread) {
		// Only the tail that continues the generation has the same numbers as the restored records.
		continues := t.tailID == l.all.of(l.restored.Generation).tailID && !l.restored.Tail.Foreign
		for len(t.parts) > 1 && t.parts[1].after.lsn >= t.parts[0].last && t.parts[1].after.sum != 0 && t.parts[1].after.tMilli < l.lastT {
			t.parts = t.parts[1:] // it has only earlier records
		}
		err := l.from.eachPart(t, func(p part, _ error) { l.unread[p.name()] = true }, func(_ part, next *draft) error {
			return next.records().Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
				if continues && lsn <= l.restored.Tail.LastLSN || !continues && tMilli <= l.lastT {
					return nil
				}
				if err := op.Decode(payload, &record); err != nil {
					return err
				}
				return visit(tMilli, &record)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// endMilli returns the time at which the backups end.
func (l *laterLog) endMilli() int64 {
	endMilli := max(l.newest.TimeMilli, l.all.endAfter(l.newest).TimeMilli)
	if l.all.lastSince() > l.newest.Number { // the first generation of that tail is missing
		endMilli = max(endMilli, l.all[len(l.all)-1].end.timeMilli)
	}
	return endMilli
}

// holes returns the times after the restored records for which each has found no log.
func (l *laterLog) holes() (holes []Span) {
	chains := l.all.without(l.unread).chains(l.generations)
	own := slices.IndexFunc(chains, func(c chain) bool { return slices.Contains(c.generations, l.restored.Number) })
	coveredMilli := max(l.restored.Tail.TimeMilli, chains[own].ToMilli)
	for _, c := range chains[own+1:] {
		if c.FromMilli > coveredMilli {
			holes = append(holes, Span{coveredMilli, c.FromMilli})
		}
		coveredMilli = max(coveredMilli, c.ToMilli)
	}
	if endMilli := l.endMilli(); endMilli > coveredMilli {
		holes = append(holes, Span{coveredMilli, endMilli})
	}
	return holes
}
