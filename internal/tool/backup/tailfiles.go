package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// tailNames returns the paths of the files in TailDir.
func (d *Directory) tailNames() ([]string, error) {
	names, err := datadir.List(d.FS, path.Join(d.Path, TailDir))
	for i, name := range names {
		names[i] = path.Join(TailDir, name)
	}
	return names, err
}

func (d *Directory) tails() (tails, error) {
	names, err := d.tailNames()
	return tailsIn(names), err
}

// partFiles is the partStore of a backup directory.
type partFiles struct {
	*Directory
	// incoming is the temporary name of a part while it is written. The backup process and a one-off backup may write
	// at the same time, so each has its own.
	incoming string
}

const trimmingName = "trimming" + vfs.TempSuffix

func (d *Directory) parts() partFiles { return partFiles{d, trimmingName} }

func (f partFiles) readPart(p part) ([]byte, error) {
	f.silentMeter().tick()
	packed, err := vfs.ReadSmall(f.FS, path.Join(f.Path, p.name()), p.sizeBytes+1)
	if err != nil {
		return nil, readError(p.name(), err)
	}
	return packed, nil
}

// putPart writes a part, and makes its name durable before it returns. Otherwise a power cut could keep a later part
// and lose this one.
func (f partFiles) putPart(p part, packed []byte) error {
	incoming := path.Join(f.Path, TailDir, f.incoming)
	_, err := writeVerified(f.FS, incoming, contentIn(packed), &meter{})
	if err == nil {
		err = f.FS.Rename(incoming, path.Join(f.Path, p.name()))
	}
	if err != nil {
		_ = f.FS.Remove(incoming) // err is the error to report
		return err
	}
	return f.FS.SyncDir(path.Dir(incoming))
}

func (f partFiles) removeParts(names []string) error {
	for _, name := range names {
		if err := f.FS.Remove(path.Join(f.Path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// pruneTails removes needless and unfinished parts, and joins small ones. The caller holds the lock of d. The lock of
// the tail is not needed.
func (d *Directory) pruneTails() error {
	names, err := d.tailNames()
	if err != nil || len(names) == 0 {
		return err
	}
	// Sync the manifests first. A killed backup may have left one that is not durable, and a power cut could lose it
	// after the parts that it made needless are gone.
	if err := d.FS.SyncDir(path.Join(d.Path, generationsDir)); err != nil {
		return err
	}
	generations, err := d.inventory()
	if err != nil {
		return err
	}
	if err := tailsIn(names).prune(d.parts(), generations); err != nil {
		return err
	}
	err = d.parts().removeParts(slices.DeleteFunc(names, func(name string) bool {
		return path.Base(name) != trimmingName && !isPartial(TailDir, path.Base(name))
	}))
	if err != nil {
		return err
	}
	return d.joinParts(generations)
}

// lastRecord identifies the last record of g. If g is only a snapshot, only the record's number is known.
func (d *Directory) lastRecord(g *Generation) (recordID, error) {
	id := recordID{lsn: g.LastLSN}
	if len(g.log) == 0 {
		return id, nil
	}
	records, err := d.readLogPart(g.log[len(g.log)-1], &meter{})
	if err != nil {
		return id, err
	}
	err = records.Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
		id = identifyRecord(lsn, tMilli, payload)
		return nil
	})
	return id, err
}

// endsWith reports whether other is the last record of g. own is that record as g knows it, and seenMilli is a time at
// which the store had the history that contains other. If a checksum is missing, times decide: the store must have had
// that history both before and after g was made. The marker file of the backup process proves "after" even if the clock
// was set back.
func (g *Generation) endsWith(own, other recordID, seenMilli int64) bool {
	if own.sum != 0 && other.sum != 0 {
		return own == other
	}
	return other.tMilli <= g.lastT && (g.TimeMilli <= seenMilli || g.hadTail)
}

// Continued says how far the tail has continued a generation.
type Continued struct {
	Reach
	Gap *Gap // or nil
	// Foreign says that the tail has later records, but of another history.
	Foreign bool
	// Cut says that the tail has later records, which are left out because of their time.
	Cut bool

	slots tool.SlotMap // after the last record
}

// Gap is a missing or damaged part.
type Gap struct {
	File, What string
	End        Reach // of the tail
	Last       bool  // no part comes after it, as when an upload was interrupted
}

// readTail passes the records that continue g to visit, part by part. Unless untilMilli is 0, it ends before the first
// record of that time. It takes no lock.
func (d *Directory) readTail(g *Generation, untilMilli int64, visit func(*draft) error) (Continued, error) {
	r := tailReader{from: d, generation: g, untilMilli: untilMilli, visit: visit, Reach: g.reach(), slots: g.slots}
	// A listing can miss a file that gets its name meanwhile, and a backup may replace a part. So a gap counts only if
	// a second listing has it too.
	for first := true; ; first = false {
		all, err := d.tails()
		before := r.LastLSN
		if err == nil {
			err = r.read(all.of(g))
		}
		if err != nil || r.Gap == nil || !first && r.LastLSN == before {
			return r.Continued, err
		}
	}
}

// tailReader is the state of one readTail.
type tailReader struct {
	Continued
	from       *Directory
	generation *Generation
	untilMilli int64
	visit      func(*draft) error
	end        recordID // of the last record that visit has got
}

func (r *tailReader) read(t tail) error {
	r.Gap = nil
	// Check the names and marker files first. The records alone can mislead: a copy that was adopted before its first
	// write ends with a record of the old history.
	if t.abandonedBy(r.generation) || t.contradicts(r.generation) {
		r.Foreign = true
		return nil
	}
	end := Reach{t.end.last, t.end.timeMilli}
	for _, p := range t.parts {
		if p.last <= r.LastLSN {
			continue
		}
		if p.after.lsn > r.LastLSN {
			if r.Gap == nil {
				r.Gap = &Gap{File: TailDir, What: fmt.Sprintf("the records %d to %d are missing", r.LastLSN+1, p.after.lsn), End: end}
			}
			r.Gap.Last = false
			break
		}
		next, err := p.readAfter(r.from.parts(), r.LastLSN)
		if damage, ok := errors.AsType[*damageError](err); ok {
			r.Gap = &Gap{File: p.name(), What: damage.err.Error(), End: end, Last: true}
			continue // another part may have the same records
		}
		if err == nil {
			err = r.take(next, end)
		}
		if err != nil || r.Foreign || r.Cut {
			return err
		}
	}
	return nil
}

// take passes next to visit, unless next belongs to another history.
func (r *tailReader) take(next *draft, end Reach) error {
	continues := next.after == r.end
	if r.LastLSN == r.generation.LastLSN {
		own, err := r.from.lastRecord(r.generation)
		if err != nil {
			return err
		}
		continues = r.generation.endsWith(own, next.after, end.TimeMilli)
	}
	r.Gap, r.Foreign = nil, !continues
	if !continues {
		return nil
	}
	if r.untilMilli != 0 && next.end.tMilli >= r.untilMilli {
		next, r.Cut = next.before(r.untilMilli), true
	}
	// An earlier part may have a later time, but then the clock was set back, and that time was wrong.
	r.end, r.Reach = next.end, Reach{next.last, next.timeMilli}
	if err := r.followSlots(next); err != nil {
		return err
	}
	return r.visit(next)
}

// followSlots keeps the map of slots current, because a slot may have moved since the generation.
func (r *tailReader) followSlots(next *draft) error {
	var record op.Op
	return next.records().Each(func(lsn journal.LSN, _ int64, payload []byte) error {
		if !hasCode(payload, op.Slots) {
			return nil
		}
		if err := cmp.Or(op.Decode(payload, &record), r.slots.Follow(&record)); err != nil {
			return fmt.Errorf("record %d of the tail: %w", lsn, err)
		}
		return nil
	})
}

// committedStart returns the generation from which a restore must start. That is normally g. But if g is of a node, the
// tail may show that a new leader has replaced g's last records. Then it is the newest earlier generation whose tail
// leads past them, because that has all acknowledged writes. generations has only readable ones, newest first.
func (d *Directory) committedStart(g *Generation, generations []listed) (*Generation, error) {
	all, err := d.tails()
	t := all.of(g)
	if err != nil || !g.ofNode() || t.abandonedBy(g) {
		return g, err
	}
	for _, start := range slices.Backward(all.generationsOf(t, generations)) {
		if start.number > g.Number || start.number < g.Number && t.unbrokenAfter(start.LastLSN) < min(g.LastLSN, t.end.last) {
			continue
		}
		got, err := d.readTail(start.Generation, 1, discard) // it ends at the first record
		if err != nil || !got.Foreign {
			return start.Generation, unlessDamage(err)
		}
	}
	return g, nil
}

// verifyTail is readTail for a caller that needs no records.
func (d *Directory) verifyTail(g *Generation) (Continued, error) {
	return d.readTail(g, 0, discard)
}

func discard(*draft) error { return nil }
