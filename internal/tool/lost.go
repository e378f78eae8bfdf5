package tool

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// LostRecord is a key whose record cannot be read from its result file.
type LostRecord struct {
	DB int `json:"db"`
	keyJSON
	File string `json:"file"`

	key string
}

// lostKeys are the keys with such records. Operators delete what check lists, so a key must leave
// as soon as the log gives it another value.
type lostKeys map[dbKey]string // the result file

type dbKey struct {
	db  int
	key string
}

// follow applies a record of the log.
func (l lostKeys) follow(o *op.Op) {
	if len(l) == 0 {
		return
	}
	switch o.Code {
	case op.Put, op.IdempotencyPut, op.DedupPut, op.Delete:
		delete(l, dbKey{o.DB, string(o.Key)})
	case op.Take:
		delete(l, dbKey{o.DB2, string(o.Value)})
	case op.FlushDB, op.FlushAll:
		maps.DeleteFunc(l, func(k dbKey, _ string) bool { return o.Code == op.FlushAll || k.db == o.DB })
	case op.SwapDB:
		before, other := maps.Clone(l), map[int]int{o.DB: o.DB2, o.DB2: o.DB}
		clear(l)
		for k, file := range before {
			if db, swapped := other[k.db]; swapped {
				k.db = db
			}
			l[k] = file
		}
	}
}

func (l lostKeys) sorted() (all []LostRecord) {
	for k, file := range l {
		all = append(all, LostRecord{k.db, newKeyJSON([]byte(k.key)), file, k.key})
	}
	slices.SortFunc(all, func(a, b LostRecord) int { return cmp.Or(a.DB-b.DB, strings.Compare(a.key, b.key)) })
	return all
}

// describeLost says which records the damage of a file costs, or returns "".
func describeLost(all []LostRecord, file string) string {
	const shown = 3
	var keys []string
	n := 0
	for _, l := range all {
		if l.File != file {
			continue
		}
		if n++; n <= shown {
			keys = append(keys, fmt.Sprintf("%.64q", l.key))
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("; %s cannot be read, such as %s", counted(n, "record"), strings.Join(keys, ", "))
}

// resultProblems reports the result files that a checkpoint could not read. Each file is reported once.
func (r *CheckReport) resultProblems(resolved *resolver) {
	for _, failed := range resolved.failed {
		if !slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.File == failed.File }) {
			r.problem(failed.File, failed.Offset, failed.Reason, "no key has lost its record. Run BGREWRITEAOF twice, so that no checkpoint needs this part")
		}
	}
}

// nameLost completes these problems after the log was read.
func (t *Target) nameLost(r *CheckReport) {
	do := "commands that need these records get an error, and new backups may lack them. Put a good copy of the file in its place, " +
		"or copy the records from a backup: see docs/operating/failures.md. If you delete the keys, their operations can run again. --json lists all keys"
	if t.version.OfNode {
		do = "let the node run. It fetches the data from the other nodes as soon as it needs such a record, as for a GET of one of these keys"
	}
	r.Lost = r.lost.sorted()
	for i := range r.Problems {
		if p, costs := &r.Problems[i], describeLost(r.Lost, r.Problems[i].File); costs != "" {
			p.What, p.Do = p.What+costs, do
		}
	}
}
