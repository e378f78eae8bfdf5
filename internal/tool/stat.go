package tool

import (
	"cmp"
	"errors"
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
	Group     *GroupReport      `json:"group,omitempty"`
	Disk      []DiskStat        `json:"disk,omitempty"`
	DiskBytes int64             `json:"disk_bytes"`
	Loads     string            `json:"a_start_loads,omitempty"`
	Error     string            `json:"error,omitempty"` // the error at which the reading stopped
}

// SnapshotStat describes one snapshot.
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
		info, err := t.verify(t.FS, t.Path)
		r.Snapshots, r.DiskBytes = []SnapshotStat{newSnapshotStat(t.Path, reading{info, err}, nowMilli)}, info.SizeBytes
		var slots SlotMap
		if err == nil {
			slots, err = t.SlotsIn(t.Path)
		}
		if r.Group = slots.Group(); err != nil {
			r.Error = err.Error()
		}
		return r, nil
	}
	r.InUse = t.inUse()
	t.statDisk(r)
	t, release := t.Pinned()
	defer release()
	if t, err = t.surveyed(); err != nil {
		r.Error = t.advised(err).Error()
		return r, nil
	}
	r.Manifest = t.version.Manifest
	read := map[uint64]reading{}
	for _, ref := range t.version.Assumed().Snapshots {
		info, err := t.verify(t.FS, path.Join(t.Path, ref.File()))
		if err == nil {
			err = ref.Check(ref.File(), info)
		}
		read[ref.ID] = reading{info, err}
		r.Snapshots = append(r.Snapshots, newSnapshotStat(ref.File(), read[ref.ID], nowMilli))
	}
	start := t.chooseBase(read)
	if t.finishForecast(&start); start.refusal == nil {
		r.Loads = start.loads()
	}
	if err := cmp.Or(start.refusal, t.statLog(r)); err != nil {
		r.Error = t.advised(err).Error()
	}
	return r, nil
}

func newSnapshotStat(file string, read reading, nowMilli int64) SnapshotStat {
	var damage *snapshot.DamageError
	switch {
	case errors.As(read.err, &damage) && !damage.Newer: // without its advice, because a start may not need the file
		return SnapshotStat{File: file, Error: "damaged: " + datadir.Reason(read.err)}
	case read.err != nil:
		return SnapshotStat{File: file, Error: read.err.Error()}
	}
	return SnapshotStat{File: file, Info: read.info, AgeMilli: max(nowMilli-read.info.LastT, 0)}
}

// statLog reads the log from the oldest intact snapshot on that it continues.
func (t *Target) statLog(r *StatReport) error {
	var first journal.LSN
	var oldest *datadir.SnapshotRef
	for i, ref := range t.version.Bases() {
		if ref != nil && r.Snapshots[i].Error == "" {
			oldest, first = ref, ref.LastLSN
		}
	}
	var slots SlotMap
	var slotsErr error
	if oldest != nil {
		slots, slotsErr = t.SlotsIn(path.Join(t.Path, oldest.File()))
	}
	counts := map[op.Code]*CodeStat{}
	log := LogReport{BaseLSN: first}
	part := t.version.LogFrom(oldest)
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
		log.Records++
		log.LastLSN = at.LSN
		return slots.Follow(o)
	})
	if err == nil {
		log.LastLSN = max(report.LastLSN, first) // the log may not exist yet
	}
	log.Segments, log.Frames, log.LastT, log.TornTail = report.Segments, report.Frames, report.LastT, report.CutBytes
	log.Node = newNodeReport(r.Manifest, part)
	r.Log, r.Segments, r.Group = &log, report.Files, slots.Group()
	for _, c := range counts {
		r.Codes = append(r.Codes, *c)
	}
	slices.SortFunc(r.Codes, func(a, b CodeStat) int { return int(a.Code) - int(b.Code) })
	return cmp.Or(err, slotsErr)
}

// statDisk adds up the sizes of the files. It ignores files that disappear meanwhile.
func (t *Target) statDisk(r *StatReport) {
	for _, dir := range []string{"", results.DirName, datadir.SnapshotDir, datadir.WALDir} {
		names, err := datadir.List(t.FS, path.Join(t.Path, dir))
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
