package tool

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
)

// lines collects text that is then written at once.
type lines struct{ strings.Builder }

func (l *lines) add(format string, args ...any) {
	fmt.Fprintf(&l.Builder, format, args...)
	l.WriteByte('\n')
}

func (l *lines) write(w io.Writer) error {
	_, err := io.WriteString(w, l.String())
	return err
}

// WriteText writes the report for people. The last line begins with "good" or "damaged".
func (r *CheckReport) WriteText(w io.Writer) error {
	var l lines
	l.addManifest(r.Manifest, r.InUse)
	for _, s := range r.Snapshots {
		if s.Good {
			l.add("%s: intact, %s", s.File, snapshotText(&s.Info))
		}
	}
	if g := r.Log; g != nil {
		l.add("log: %s", logText(g))
		l.addNode(g.Node)
	}
	l.addGroup(r.Group)
	if r.Idem != nil {
		l.addIdem(r.Idem)
	}
	if r.Dedup != nil {
		l.addDedup(r.Dedup)
	}
	if r.Audit != nil {
		l.addAudit(r.Audit)
	}
	for _, note := range r.Notes {
		l.add("note: %s", note)
	}
	for _, p := range r.Problems {
		l.add("DAMAGED: %s", p.text())
	}
	switch {
	case len(r.Problems) > 0:
		l.add("damaged: %s", counted(len(r.Problems), "problem"))
	case !r.Good():
		l.add("damaged: the files are intact, but their history has %s", r.brokenText())
	default:
		l.add("good")
	}
	return l.write(w)
}

func (l *lines) addManifest(m *datadir.Manifest, inUse bool) {
	if m != nil {
		log := "no log"
		if m.LogID != 0 {
			log = fmt.Sprintf("log %016x from segment %d on", m.LogID, m.FirstSegment)
		}
		l.add("%s: %s, synced up to %s %d", datadir.ManifestName, log, numbered(m), m.ReachLSN)
	}
	if inUse {
		l.add("note: a server is using this directory; its last writes may be missing here or look unfinished")
	}
}

// numbered returns what the numbers in the log of m count. In a cluster, a node's own log has other
// numbers than the records of the store.
func numbered(m *datadir.Manifest) string {
	if m.OfNode() {
		return "position"
	}
	return "record"
}

func (l *lines) addNode(n *NodeReport) {
	if n != nil {
		l.add("node %s of cluster %s: the last entry is %d of term %d, committed up to entry %d", n.Node, n.Cluster, n.Entry, n.Term, n.Committed)
	}
}

func (p *Problem) text() string {
	where := p.File
	if p.Line > 0 {
		where = fmt.Sprintf("%s, line %d", p.File, p.Line)
	}
	if p.Offset >= 0 {
		where = fmt.Sprintf("%s, offset %d", p.File, p.Offset)
	}
	text := p.What
	if where != "" {
		text = where + ": " + text
	}
	if p.Do != "" {
		text += "\n  " + p.Do
	}
	return text
}

func snapshotText(i *snapshot.Info) string {
	text := fmt.Sprintf("%s as of record %d, %s, %s, T %s", counted(i.Keys, "key"), i.LastLSN,
		counted(i.Records, "log record"), sizeText(i.SizeBytes), milliTime(i.LastT))
	if i.Libraries == 1 {
		text += ", 1 function library"
	} else if i.Libraries > 1 {
		text += fmt.Sprintf(", %d function libraries", i.Libraries)
	}
	if i.ElementBlocks > 0 {
		text += fmt.Sprintf(", %s of elements", counted(i.ElementBlocks, "block"))
	}
	if i.Fence > 0 {
		text += fmt.Sprintf(", fences up to %d", i.Fence)
	}
	return text
}

func logText(g *LogReport) string {
	if g.Records == 0 {
		return fmt.Sprintf("%s, no records after record %d", counted(g.Segments, "segment"), g.BaseLSN)
	}
	return fmt.Sprintf("%s, %s in %s, LSN %d to %d, T %s", counted(g.Segments, "segment"), counted(g.Records, "record"),
		counted(g.Frames, "frame"), g.FirstLSN, g.LastLSN, milliTime(g.LastT))
}

func (l *lines) addIdem(r *IdemReport) {
	l.add("IDEM: %d begun, %d completed, %d live at the end, %d removed or changed by other commands, %s",
		r.Begun, r.Completed, r.Live, r.Removed, counted(r.Broken, "broken rule"))
	l.addFindings(&r.Findings)
}

func (l *lines) addDedup(r *DedupReport) {
	l.add("DEDUP: %d claimed, %d of them taken over, %d renewed, %d accepted, %d abandoned or deleted, fences up to %d",
		r.Claimed, r.TakenOver, r.Renewed, r.Accepted, r.Released, r.GreatestFence)
	if r.Erased > 0 {
		l.add("DEDUP: %d erased", r.Erased)
	}
	l.add("DEDUP: %d live at the end, %d removed or changed by other commands, %s", r.Live, r.Removed, counted(r.Broken, "broken rule"))
	l.addFindings(&r.Findings)
}

// brokenText returns the names of the commands whose rules are broken.
func (r *CheckReport) brokenText() string {
	var parts []string
	if r.Idem != nil && r.Idem.Broken > 0 {
		parts = append(parts, counted(r.Idem.Broken, "broken rule")+" of IDEM")
	}
	if r.Dedup != nil && r.Dedup.Broken > 0 {
		parts = append(parts, counted(r.Dedup.Broken, "broken rule")+" of DEDUP")
	}
	return strings.Join(parts, " and ")
}

func (l *lines) addFindings(r *Findings) {
	for _, x := range r.Removals {
		if x.Key == nil {
			l.add("  removed: %s: db %d: %s", x.Place.text(), x.DB, x.How)
			continue
		}
		l.add("  removed: %s: db %d key %q: %s", x.Place.text(), x.DB, x.Key, x.How)
	}
	if len(r.Removals) == maxListed {
		l.add("  only the first %d are listed", maxListed)
	}
	for _, v := range r.Violations {
		if v.Key == nil {
			l.add("  BROKEN: %s: %s", v.Place.text(), v.Rule)
			continue
		}
		before := ""
		if v.Before > 0 {
			before = fmt.Sprintf("; it replaced record %d", v.Before)
		}
		l.add("  BROKEN: %s: db %d key %q: %s%s", v.Place.text(), v.DB, v.Key, v.Rule, before)
	}
	if len(r.Violations) == maxListed {
		l.add("  only the first %d are listed", maxListed)
	}
}

func (p *Place) text() string {
	if p.Offset > 0 {
		return fmt.Sprintf("record %d at %s in %s, frame at offset %d", p.LSN, milliTime(p.TMilli), p.File, p.Offset)
	}
	return fmt.Sprintf("record %d at %s in %s", p.LSN, milliTime(p.TMilli), p.File)
}

// WriteText writes the report for people.
func (r *StatReport) WriteText(w io.Writer) error {
	var l lines
	l.addManifest(r.Manifest, r.InUse)
	for _, s := range r.Snapshots {
		if s.Error != "" {
			l.add("%s: %s", s.File, s.Error)
			continue
		}
		l.add("%s: %s, %s old", s.File, snapshotText(&s.Info), ageText(s.AgeMilli))
	}
	if g := r.Log; g != nil {
		l.add("log: %s", logText(g))
		l.addNode(g.Node)
		for _, s := range r.Segments {
			if s.Skipped {
				l.add("  %s: from %s %d, not needed, %s", s.Name, numbered(r.Manifest), s.FirstLSN, sizeText(s.SizeBytes))
				continue
			}
			if s.Frames == 0 {
				l.add("  %s: empty, %s", s.Name, sizeText(s.SizeBytes))
				continue
			}
			l.add("  %s: from %s %d, %s in %s, %s of %s", s.Name, numbered(r.Manifest), s.FirstLSN, counted(s.Records, "record"),
				counted(s.Frames, "frame"), sizeText(s.UsedBytes), sizeText(s.SizeBytes))
		}
		for _, c := range r.Codes {
			l.add("  %s (%d): %s, %s", c.Name, c.Code, counted(c.Records, "record"), sizeText(c.Bytes))
		}
		if g.TornTail > 0 {
			l.add("  unfinished write at the end: %s", sizeText(g.TornTail))
		}
	}
	l.addGroup(r.Group)
	for _, d := range r.Disk {
		l.add("disk: %s: %s in %s", d.Dir, sizeText(d.Bytes), counted(d.Files, "file"))
	}
	l.add("disk: %s in total", sizeText(r.DiskBytes))
	if r.Loads != "" {
		l.add("a start loads %s", r.Loads)
	}
	if r.Error != "" {
		l.add("DAMAGED: %s", r.Error)
	}
	return l.write(w)
}

func ageText(milli int64) string {
	return (time.Duration(milli) * time.Millisecond).Round(time.Second).String()
}
