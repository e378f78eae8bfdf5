package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Dump calls show for each record of the tails that the filter accepts, the oldest first. It goes on after a damaged
// part, and reports that at the end.
func (d *Directory) Dump(filter *tool.Filter, show func(*tool.Item) error) error {
	all, err := d.tails()
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return fmt.Errorf("%s is a backup directory without a tail, and dump shows only the tail. %s. "+
			"To see a generation, make a data directory from it with %s restore, and dump that", d.Path, DumpTheStore(), progname.Server())
	}
	var damage error
	for _, t := range all {
		err := d.eachPart(t, func(_ part, err error) {
			if !errors.Is(err, fs.ErrNotExist) { // otherwise it was pruned meanwhile
				damage = errors.Join(damage, err)
			}
		}, func(p part, next *draft) error { return showPart(p, next, filter, show) })
		if err != nil {
			return err
		}
	}
	return damage
}

// eachPart passes each record of t to visit once, part by part. It goes on after a gap. It calls unread for a part that
// is damaged or has gone.
func (d *Directory) eachPart(t tail, unread func(part, error), visit func(part, *draft) error) error {
	var visited journal.LSN // parts may overlap
	for _, named := range t.parts {
		if named.last <= visited {
			continue
		}
		p := named
		next, err := p.readAfter(d.parts(), max(visited, p.after.lsn))
		if errors.Is(err, fs.ErrNotExist) {
			p = d.joinedInto(p)
			next, err = p.readAfter(d.parts(), max(visited, p.after.lsn))
		}
		switch {
		case errors.Is(err, fs.ErrNotExist), isDamage(err):
			unread(named, err)
			continue
		case err == nil:
			err = visit(p, next)
		}
		if err != nil {
			return err
		}
		visited = p.last
	}
	return nil
}

// DumpTheStore says where to find the recent writes that a backup directory has no tail for.
func DumpTheStore() string {
	return "To find a recent write, such as a FLUSHALL, run " + progname.Server() + " dump --from log on the data directory of the server, or of any node of its cluster"
}

// TailHasEnded reports whether the newest generation is of a node, and no tail reaches that generation. The directory
// may still have an old tail, from when the node was a standalone server.
func (d *Directory) TailHasEnded() bool {
	listing, _ := d.generations()
	generations := readableOf(listing)
	all, _ := d.tails()
	if len(generations) == 0 || generations[0].origin.cluster == 0 {
		return false
	}
	newest := generations[0]
	return !slices.ContainsFunc(all, func(t tail) bool { return t.end.last >= newest.LastLSN || t.end.timeMilli >= newest.TimeMilli })
}

func showPart(p part, records *draft, filter *tool.Filter, show func(*tool.Item) error) error {
	var record op.Op
	name := p.name()
	return records.records().Each(func(lsn journal.LSN, tMilli int64, payload []byte) error {
		if err := op.Decode(payload, &record); err != nil {
			return fmt.Errorf("%s: record %d: %w", name, lsn, err)
		}
		if !filter.Accepts(lsn, &record) {
			return nil
		}
		return show(&tool.Item{File: name, LSN: lsn, TMilli: tMilli, Op: &record})
	})
}
