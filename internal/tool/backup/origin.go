package backup

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Restore takes the newest generation, and --keep removes the oldest. So only one store at a time may write to a directory
// or a mirror. A restore makes a new store, which may take the place of the old one once: if the old one has made no backup
// since. From then on the old one is refused.

// origin tells stores apart. A field is 0 if the store has no such id.
type origin struct {
	store   uint64 // outlasts the other two, see Last
	log     uint64
	cluster uint64
}

// origin returns the ids of the store. A store without a log has none, so it gets one from its snapshot.
func (s *source) origin(info *snapshot.Info) origin {
	o := origin{log: s.manifest.LogID, cluster: s.manifest.Identity.Cluster}
	o.store = cmp.Or(s.last.store, o.cluster, o.log, xxhash.Sum64(fmt.Append(nil, info.HashSecrets)))
	return o
}

// continues reports whether o and before have the same log, or are nodes of the same cluster.
func (o origin) continues(before origin) bool {
	return o.log != 0 && o.log == before.log || o.cluster != 0 && o.cluster == before.cluster
}

// follows is like continues, but is also true for the same store without a log.
func (o origin) follows(before origin) bool { return o == before || o.continues(before) }

// sameStore reports whether both have an id in common.
func (o origin) sameStore(other origin) bool {
	return slices.ContainsFunc([]uint64{o.store, o.log, o.cluster}, func(id uint64) bool {
		return id != 0 && (id == other.store || id == other.log || id == other.cluster)
	})
}

const adoptAdvice = "No generation was added or removed there. " +
	"To back up this store, use another directory. With --adopt, it continues the generations there, and --keep removes the earlier ones. " +
	"Never use --adopt on the store of a drill"

// lastNodeAdvice is for a store that has got a new id. Only the node that made the backups knows that they are its own.
const lastNodeAdvice = "After repair --new-cluster, run this once with --adopt"

// rescueAdvice names the file, because an empty store gets the same refusal as a rescued one, and must not use --adopt.
const rescueAdvice = "After restoring rescue.hsnap, run once with --adopt"

// RefusedError says that a backup must not be made. Trying again does not help.
type RefusedError struct{ error }

func (e RefusedError) Unwrap() error { return e.error }

// behindError says that the newest generation has more records than the store.
type behindError struct{ error }

// applicant is a store that wants to write to a backup directory or a mirror.
type applicant struct {
	dir      string
	origin   origin
	lastLSN  journal.LSN
	restored restorePoint
	ofNode   bool
	tail     tailID // that its backup process copies, or zero
}

// applicantAt describes a store whose log ends with this record.
func (s *Store) applicantAt(m *datadir.Manifest, lastLSN journal.LSN) *applicant {
	src := source{manifest: *m, notes: readNotes(s.FS, s.Dir, m.LogID, s.NowMilli())}
	return &applicant{dir: s.Dir, origin: src.origin(&snapshot.Info{}), lastLSN: lastLSN, restored: src.history.restored, ofNode: m.OfNode()}
}

// atAnyRecord returns a copy of c that, if it is a node, is never refused for being behind. A node's committed records
// can end before its own last generation, or before that of another node. Create still compares the records, after it
// has waited for the node.
func (c applicant) atAnyRecord() applicant {
	if c.ofNode {
		c.lastLSN = endOfLog
	}
	return c
}

func (c *creation) admit(place string, there contents) error {
	if c.Adopt {
		return nil
	}
	who := applicant{c.from.dir, c.origin, c.LastLSN, c.from.history.restored, c.from.ofNode(), c.tail}
	takesOver, err := who.admit(place, there)
	c.TookOver = c.TookOver || takesOver
	return err
}

// admit returns an error if the store must not continue the backups in a place. It protects them from
// a timer that runs on an empty store, on the store of a drill, or on a machine that was replaced.
func (c *applicant) admit(place string, there contents) (takesOver bool, err error) {
	refuse := func(format string, args ...any) (bool, error) {
		return false, RefusedError{fmt.Errorf(format, args...)}
	}
	earlier := readableOf(there.all)
	if len(earlier) == 0 {
		return false, nil
	}
	newest, dir := earlier[0].Generation, c.dir
	own := slices.IndexFunc(earlier, func(g listed) bool { return c.origin.continues(g.origin) })
	if own < 0 {
		own = slices.IndexFunc(earlier, func(g listed) bool { return c.origin.sameStore(g.origin) })
	}
	restored, end, tag := c.restored, there.tails.endAfter(newest), c.origin.cluster>>32
	switch {
	case own == 0 && c.ofNode && c.tail.log == newest.origin.log && c.tail.since <= newest.Number:
		// The tail shows that the node was not rolled back. If it has fewer records than the generation, the missing
		// ones were never committed.
		return false, nil
	case own == 0 && c.lastLSN < newest.LastLSN:
		return false, RefusedError{behindError{fmt.Errorf("%s ends with record %d, but generation %d in %s already has record %d. %s",
			dir, c.lastLSN, newest.Number, place, newest.LastLSN, adoptAdvice)}}
	case own == 0 && c.lastLSN < end.LastLSN:
		return refuse("%s ends with record %d, but the tail in %s already has record %d. %s", dir, c.lastLSN, place, end.LastLSN, adoptAdvice)
	case own > 0:
		return refuse("another store has taken the place of %s in %s: generation %d is the last of this store, and %d is of the other one. "+
			"No generation was added or removed there. If the other store has replaced this one, stop these backups. "+
			"If it is only a drill, stop its backups, and run this one once with --adopt", dir, place, earlier[own].Number, newest.Number)
	case own == 0:
		return false, nil
	case restored.sameStore(newest.origin) && end.TimeMilli <= restored.timeMilli,
		tag == tagOf(newest.origin.store, newest.TimeMilli), tag == tagOf(newest.origin.store, end.TimeMilli):
		return true, nil
	case restored.sameStore(newest.origin):
		return refuse("%s was restored from a backup, but %s has a later one of the original store: generation %d, with the writes up to %s. That store may still be in use. %s",
			dir, place, newest.Number, TimeText(end.TimeMilli), adoptAdvice)
	case c.ofNode:
		return refuse("%s has the backups of another store than %s. %s. %s. If this cluster was made from a standalone server, back up the node that had its data first. %s",
			place, dir, lastNodeAdvice, rescueAdvice, adoptAdvice)
	}
	return refuse("%s has the backups of another store than %s. %s. %s. If this server should have their data, stop it and restore them. %s",
		place, dir, lastNodeAdvice, rescueAdvice, adoptAdvice)
}

// NewClusterID returns the id for a cluster that is founded with the store in dir. The upper half of the id names the
// store's last generation, so that any node may continue those backups. The id must carry that, because only the
// founder's directory has notes about backups, and the other nodes begin empty.
func NewClusterID(fsys vfs.FS, dir string) uint64 {
	last, h := ReadLast(fsys, dir), readHistory(fsys, dir)
	upper := tagOf(last.store, max(last.TimeMilli, h.newestMilli))
	switch {
	case last.store == 0:
		upper = 1 + rand.Uint64N(1<<31-1)
	case h.newestMilli == 0 && h.restored.store != 0:
		upper = tagOf(h.restored.store, h.restored.timeMilli)
	}
	return upper<<32 | uint64(rand.Uint32())
}

// tagOf names a generation by 31 bits, and is never 0.
func tagOf(store uint64, timeMilli int64) uint64 {
	return 1 + xxhash.Sum64(fmt.Appendf(nil, "%016x %d", store, timeMilli))%(1<<31-1)
}

// madeByCopy detects that a copy of this data directory may write to the same backups. It returns the number of the
// newest generation if that has this store's log but the data directory has no note of it, and otherwise 0. A copy has
// all ids of the original, so this is the only sign. A backup that could not write its note leaves the same sign, so it
// is no reason to refuse.
func (c *creation) madeByCopy(earlier []listed) int {
	notedMilli := max(c.from.last.TimeMilli, c.from.history.newestMilli)
	if len(earlier) == 0 || c.from.ofNode() || notedMilli == 0 || !c.origin.follows(earlier[0].origin) || earlier[0].TimeMilli <= notedMilli {
		return 0
	}
	return earlier[0].Number
}
