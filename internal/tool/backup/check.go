package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/progname"
	"github.com/hapaxkv/hapax/internal/base/timetext"
	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/tool"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// CheckReport is the result of Check.
type CheckReport struct {
	Path        string              `json:"path"`
	Passed      bool                `json:"good"`
	Generations []CheckedGeneration `json:"generations"`    // the newest first
	Tail        *Reach              `json:"tail,omitempty"` // how far it continues the newest generation
	// TailGroup is the group at the end of the tail, if its slots have changed since the newest generation.
	TailGroup *tool.GroupReport `json:"tail_group,omitempty"`
	// Spans are the times that a restore with --until reaches exactly, the newest first. Single generations are left out.
	Spans    []Span    `json:"spans,omitempty"`
	Problems []Problem `json:"problems,omitempty"`

	slots *slotmap.State // that a restore gets, from the newest generation and the tail
	next  *Generation    // that add has got last
}

// CheckedGeneration describes one generation. If its manifest is damaged, only the number is known.
type CheckedGeneration struct {
	Number    int         `json:"number"`
	Intact    bool        `json:"intact"` // all its files are what was written
	TimeMilli int64       `json:"time_ms"`
	LastLSN   journal.LSN `json:"last_lsn"`
	SizeBytes int64       `json:"bytes"`
	Lost      int         `json:"unreadable_records"` // already in the store
	// Superseded says that the next generation is of a restored store, of another one, or has another log.
	Superseded bool              `json:"superseded,omitempty"`
	Group      *tool.GroupReport `json:"group,omitempty"`

	slots *slotmap.State
}

// Problem is one thing that is wrong with a file.
type Problem struct {
	File string `json:"file"`
	What string `json:"what"`
	Do   string `json:"do"`
}

// Good reports whether every generation is intact, and has all its records.
func (r *CheckReport) Good() bool { return r.Passed }

// Check reads every file of every generation, and the tail. It takes no lock, so a backup can run meanwhile.
func (d *Directory) Check() (*CheckReport, error) {
	all, err := d.generations()
	if err != nil {
		return nil, err
	}
	faults, err := d.verifyAll(all)
	if err != nil {
		return nil, err
	}
	r := &CheckReport{Path: d.Path}
	for _, g := range all {
		if _, err := d.readManifest(g.number); !errors.Is(err, fs.ErrNotExist) { // otherwise it was pruned meanwhile
			r.add(g, faults)
		}
	}
	if len(r.Generations) == 0 {
		r.problem(generationsDir, "there is no generation", "run "+progname.Server()+" backup")
	} else if later, name, _ := d.unfinishedAfter(r.Generations[0].Number); name != "" { // generations has just listed them
		r.problem(name, fmt.Sprintf("the copy of generation %d has not finished", later), "copy this directory again")
	}
	if err := r.addTail(d, all); err != nil {
		return nil, err
	}
	r.Passed = len(r.Problems) == 0
	return r, nil
}

// verifyAll checks each file of these generations. It maps the file to its fault, or to nil if it is intact.
func (d *Directory) verifyAll(all []listed) (map[object]error, error) {
	faults, m := map[object]error{}, d.meter("checking", 0)
	for _, g := range all {
		if errors.Is(g.err, errUnread) {
			return nil, tool.EnvironmentError(g.err)
		}
		if g.err != nil {
			continue
		}
		for _, o := range g.objects() {
			if _, seen := faults[o]; !seen {
				faults[o], m.totalBytes = nil, m.totalBytes+o.sizeBytes
			}
		}
	}
	for o := range faults {
		faults[o] = d.verify(o, m)
		if err := tool.EnvironmentError(faults[o]); err != nil {
			return nil, err
		}
	}
	return faults, nil
}

func (r *CheckReport) add(g listed, faults map[object]error) {
	if g.err != nil {
		r.problem(manifestName(g.number), g.err.Error(), "put a good copy of the file in its place, or use another generation")
		r.Generations = append(r.Generations, CheckedGeneration{Number: g.number})
		return
	}
	c := CheckedGeneration{Number: g.number, Intact: true, TimeMilli: g.TimeMilli, LastLSN: g.LastLSN, SizeBytes: g.SizeBytes(), Lost: g.Lost()}
	c.Group, c.slots = g.Group(), g.slots.State
	c.Superseded, r.next = r.next != nil && !r.next.origin.follows(g.origin), g.Generation
	for _, o := range g.objects() {
		if err := faults[o]; err != nil {
			c.Intact = false
			r.problem(fileName(o), err.Error(), "copy this directory again if it is a copy. "+
				"Otherwise run "+progname.Server()+" backup, which replaces the file if the store still has it, or use an intact generation")
		}
	}
	for _, f := range g.results {
		if f.lost > 0 {
			r.problem(fileName(f.object), fmt.Sprintf("%s was already damaged in the store. Unreadable records: %d", resultName(f.id), f.lost),
				"repair the store: see docs/operating/failures.md. The backup has the keys of these records, so their operations cannot run again")
		}
	}
	r.Generations = append(r.Generations, c)
}

// addTail verifies each part, and that the newest generation continues with them.
func (r *CheckReport) addTail(d *Directory, generations []listed) error {
	do := "copy this directory again if it is a copy. Otherwise run " + progname.Server() + " backup, because a new generation needs no earlier part"
	all, err := d.tails()
	if err != nil {
		return err
	}
	for _, t := range all {
		for _, p := range t.parts {
			_, err := p.readAfter(d.parts(), p.last)
			switch damage, damaged := errors.AsType[*damageError](err); {
			case errors.Is(err, fs.ErrNotExist): // it was pruned meanwhile
			case damaged:
				r.problem(p.name(), damage.err.Error(), do)
			case err != nil:
				return err
			}
		}
	}
	r.addSpans(all, generations)
	if len(generations) == 0 || generations[0].err != nil {
		return nil
	}
	newest := generations[0]
	start, err := d.committedStart(newest.Generation, readableOf(generations))
	if err != nil {
		return err
	}
	got, err := d.verifyTail(start)
	if got.LastLSN > start.LastLSN {
		r.Tail = &got.Reach
	}
	r.slots = got.slots.State
	if !reflect.DeepEqual(got.slots.Group(), newest.Group()) {
		r.TailGroup = got.slots.Group()
	}
	// A gap is no fault if a later generation has made the parts needless meanwhile.
	switch {
	case d.newest().Number != newest.number:
	case got.Gap != nil:
		r.problem(got.Gap.File, got.Gap.What, do)
	case got.Foreign && start.ofNode() && !all.of(start).abandonedBy(start):
		r.problem(manifestName(start.Number), "a new leader has replaced the last records of this generation, so a restore lacks the tail", do)
	case all.lacksTail(start):
		r.problem(TailDir, fmt.Sprintf("generation %d had a tail, but its parts are missing, so a restore lacks the later writes", start.Number),
			"copy this directory again, with its hidden directory "+TailDir+". If it is no copy, run "+progname.Server()+" backup")
	}
	return unlessDamage(err) // add has reported the damage of a generation
}

// addSpans needs the problems of all generations and parts.
func (r *CheckReport) addSpans(all tails, generations []listed) {
	damaged := map[string]bool{}
	for _, p := range r.Problems {
		damaged[p.File] = true
	}
	intact := slices.DeleteFunc(slices.Clone(generations), func(g listed) bool {
		return !slices.ContainsFunc(r.Generations, func(c CheckedGeneration) bool { return c.Number == g.number && c.Intact })
	})
	for _, c := range slices.Backward(all.without(damaged).chains(intact)) {
		if c.hasTail {
			r.Spans = append(r.Spans, c.Span)
		}
	}
}

// problem adds a problem to the report, unless the file already has one.
func (r *CheckReport) problem(file, what, do string) {
	if !slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.File == file }) {
		r.Problems = append(r.Problems, Problem{file, what, do})
	}
}

// WriteText writes the report for people. Its last line says whether the backups are good.
func (r *CheckReport) WriteText(w io.Writer) error {
	b := r.appendFindings(nil)
	if len(r.Generations) > 0 && r.Generations[0].Group != nil && r.Generations[0].Group.Groups > 1 {
		b = append(b, "note: this is one group of several. To see whether any slot is in no backup, give check the directories of all groups\n"...)
	}
	verdict := "good"
	if !r.Good() {
		verdict = "damaged"
	}
	_, err := fmt.Fprintf(w, "%s%s\n", b, verdict)
	return err
}

func (r *CheckReport) appendFindings(b []byte) []byte {
	if r.Tail != nil {
		b = fmt.Appendf(b, "tail: intact up to %s, as of record %d", TimeText(r.Tail.TimeMilli), r.Tail.LastLSN)
		if r.TailGroup != nil {
			b = fmt.Appendf(b, ", %v", r.TailGroup)
		}
		b = append(b, '\n')
	}
	for _, g := range r.Generations {
		state := "intact"
		if !g.Intact {
			state = "damaged"
		} else if g.Lost > 0 {
			state = fmt.Sprintf("intact except for unreadable records (%d)", g.Lost)
		}
		b = fmt.Appendf(b, "generation %d: %s", g.Number, state)
		if g.TimeMilli != 0 {
			b = fmt.Appendf(b, ", %s, as of record %d, %d bytes", TimeText(g.TimeMilli), g.LastLSN, g.SizeBytes)
		}
		if g.Group != nil {
			b = fmt.Appendf(b, ", %v", g.Group)
		}
		if g.Superseded {
			b = append(b, ", the last before a restore or another store or log"...)
		}
		b = append(b, '\n')
	}
	for _, s := range r.Spans {
		b = fmt.Appendf(b, "point-in-time recovery: from %s to %s\n", timetext.FormatMilli(s.FromMilli), timetext.FormatMilli(s.ToMilli))
	}
	for _, p := range r.Problems {
		b = fmt.Appendf(b, "DAMAGED: %s: %s\n  to go on, %s\n", p.File, p.What, p.Do)
	}
	return b
}

// TimeText formats the time of a generation.
func TimeText(milli int64) string { return time.UnixMilli(milli).UTC().Format(time.RFC3339) }
