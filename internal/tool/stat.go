package tool

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// StatReport is the result of Stat.
type StatReport struct {
	Path      string            `json:"path"`
	InUse     bool              `json:"in_use"`
	Manifest  *datadir.Manifest `json:"-"`                   // see MarshalJSON
	Snapshots []SnapshotStat    `json:"snapshots,omitempty"` // newest first
	Segments  []wal.SegmentInfo `json:"-"`
	Log       *LogReport        `json:"log,omitempty"`
	Codes     []CodeStat        `json:"opcodes,omitempty"` // records of the log, in the order of their opcodes
	Disk      []DiskStat        `json:"disk,omitempty"`
	DiskBytes int64             `json:"disk_bytes"`
	Loads     string            `json:"a_start_loads,omitempty"`
	Error     string            `json:"error,omitempty"` // the error at which the reading stopped
}

// SnapshotStat describes one snapshot. Error is only about its header, index and footer.
type SnapshotStat struct {
	File     string
	Info     snapshot.Info
	AgeMilli int64
	Error    string
}

// CodeStat counts the records of one opcode.
type CodeStat struct {
	Code    op.Code `json:"code"`
	Name    string  `json:"name"`
	Records int64   `json:"records"`
	Bytes   int64   `json:"bytes"` // size of their payloads
}

// DiskStat is the disk usage of one directory.
type DiskStat struct {
	Dir   string `json:"dir"`
	Files int    `json:"files"`
	Bytes int64  `json:"bytes"`
}

// Stat describes a data directory or a snapshot file. If it cannot read something, the
// report says so. It needs nowMilli to compute ages.
func Stat(t *Target, nowMilli int64) (*StatReport, error) {
	dir, err := t.isStoreDir()
	if err != nil {
		return nil, err
	}
	r := &StatReport{Path: t.Path}
	if !dir {
		s := t.statSnapshot(t.Path, t.Path, nowMilli)
		r.Snapshots, r.Error = []SnapshotStat{s}, s.Error
		r.DiskBytes = s.Info.SizeBytes
		return r, nil
	}
	r.InUse = t.inUse()
	t.statDisk(r)
	t, release := t.Pinned()
	defer release()
	if r.Manifest, err = datadir.ReadManifest(t.FS, t.Path); err != nil {
		r.Error = t.advised(nil, err).Error()
		return r, nil
	}
	if r.Manifest != nil {
		for _, ref := range r.Manifest.Snapshots {
			file := snapshotFile(ref)
			s := t.statSnapshot(path.Join(t.Path, file), file, nowMilli)
			r.Snapshots = append(r.Snapshots, s)
		}
	}
	t.statLog(r)
	return r, nil
}

func (t *Target) statSnapshot(full, file string, nowMilli int64) SnapshotStat {
	s := SnapshotStat{File: file}
	info, err := t.openSnapshot(full)
	if err != nil {
		s.Error = err.Error()
		return s
	}
	s.Info, s.AgeMilli = info, max(nowMilli-info.LastT, 0)
	return s
}

func (t *Target) openSnapshot(file string) (info snapshot.Info, err error) {
	err = t.withSnapshot(file, func(r *snapshot.Reader) error {
		// The footer counts the lists of ages as entries, so only a load knows the number of keys. Damage
		// in the blocks is for check to report.
		_ = r.Load(ignore{}, snapshot.LoadOptions{Progress: t.progress(path.Base(file))})
		info = r.Info()
		return nil
	})
	return info, err
}

// statLog reads the log from the oldest snapshot on, and counts the records that a start
// would read.
func (t *Target) statLog(r *StatReport) {
	first, newest := journal.LSN(0), -1
	for i := range r.Snapshots {
		if r.Snapshots[i].Error == "" {
			first = r.Snapshots[i].Info.LastLSN
			if newest < 0 {
				newest = i
			}
		}
	}
	base := journal.LSN(0)
	if newest >= 0 {
		base = r.Snapshots[newest].Info.LastLSN
	}
	counts := map[op.Code]*CodeStat{}
	log := LogReport{BaseLSN: first}
	behind := int64(0) // records after the newest snapshot, which a start reads
	part := t.logAfter(r.Manifest, first)
	report, err := t.eachRecord(part, func(at *wal.Found, o *op.Op) error {
		c := counts[o.Code]
		if c == nil {
			c = &CodeStat{Code: o.Code, Name: CodeName(o.Code)}
			counts[o.Code] = c
		}
		c.Records++
		c.Bytes += int64(len(at.Payload))
		if log.FirstLSN == 0 {
			log.FirstLSN = at.LSN
		}
		if at.LSN > base {
			behind++
		}
		log.Records++
		log.LastLSN = at.LSN
		return nil
	})
	if err != nil {
		r.Error = t.advised(r.Manifest, err).Error()
	} else {
		log.LastLSN = max(report.LastLSN, base) // the log may not exist yet
	}
	log.Segments, log.Frames, log.LastT, log.TornTail = report.Segments, report.Frames, report.LastT, report.CutBytes
	log.Node = newNodeReport(r.Manifest, part)
	r.Log, r.Segments = &log, report.Files
	for _, c := range counts {
		r.Codes = append(r.Codes, *c)
	}
	slices.SortFunc(r.Codes, func(a, b CodeStat) int { return int(a.Code) - int(b.Code) })
	if err == nil {
		r.Loads = loads(r, newest, behind, log.LastLSN)
	}
}

// loads describes what a start would load.
func loads(r *StatReport, newest int, behind int64, last journal.LSN) string {
	from := counted(behind, "record") + " of the log"
	if newest >= 0 {
		s := &r.Snapshots[newest]
		from = fmt.Sprintf("%s (%s, as of record %d), then %s", s.File, counted(s.Info.Keys, "key"), s.Info.LastLSN, from)
	}
	return fmt.Sprintf("%s, up to record %d", from, last)
}

// statDisk adds up the sizes of the files. It ignores files that disappear meanwhile.
func (t *Target) statDisk(r *StatReport) {
	for _, dir := range []string{"", results.DirName, datadir.SnapshotDir, datadir.WALDir} {
		names, err := list(t.FS, path.Join(t.Path, dir))
		if err != nil {
			continue
		}
		d := DiskStat{Dir: path.Join(".", dir)}
		for _, name := range names {
			file := path.Join(t.Path, dir, name)
			if _, err := t.FS.List(file); err == nil {
				continue // a directory
			}
			if size, err := t.size(file); err == nil {
				d.Files++
				d.Bytes += size
			}
		}
		r.DiskBytes += d.Bytes
		if d.Files > 0 {
			r.Disk = append(r.Disk, d)
		}
	}
}

func (t *Target) size(file string) (size int64, err error) {
	f, err := t.FS.Open(file)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return f.Size()
}
