package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// Repair, step by step. Only this explicit command cuts off more than a torn tail (I9):
//
//   1. The log is read like in Open. If there is no damage, nothing is changed.
//   2. The log is read again up to the first frame that cannot be read (repairplan.go).
//    Everything before it stays.
//   3. What will be removed is copied to saveDir and synced: complete files, and the part that is
//    cut off a segment.
//   4. Files are removed, newest first, and the directory is synced. After a crash in this step,
//    the log ends at the same place, or Open still refuses it.
//   5. The segment that is cut is rewritten, and the new file replaces the old one at once. If
//    nothing stays, a new log is created at Options.FirstLSN.
//
// If the part before the damage ends before Options.FirstLSN, it is of no use. Then the
// log may begin after the damage instead, if consecutive valid frames there include that
// record (salvage.go). The part before them is removed in the same steps.

// RepairReport tells what Repair did.
type RepairReport struct {
	Damage      *DamageError // what was wrong; nil if nothing was
	BeginsLSN   journal.LSN  // first record of the log, if its beginning was cut off; else 0
	LastLSN     journal.LSN  // the last record that stays
	LostRecords int64        // readable records after LastLSN; they are lost with the cut
	LostLastLSN journal.LSN  // the last of the lost records
	Unreadable  bool         // there may have been more records after LastLSN, which cannot be read
	CutBytes    int64        // size of the removed data, without trailing zeros
	Saved       []string     // names of the copies in saveDir
}

// Repair makes a log readable again that Open refuses. It cuts the log off at the first
// damage. If the snapshot contains everything before the damage, it may instead keep what
// comes after the damage. Everything that it removes is first copied to saveDir. With an
// empty saveDir it changes nothing, and only reports what it would do.
//
// Repair does not change a log that Open accepts. It also refuses a log of a newer Hapax,
// and one that is not the log Options.LogID, and returns that error.
//
// Open accepts the result with the same options, unless ReachLSN is greater than LastLSN.
// After a crash or an error, Repair can run again. Earlier copies stay.
func Repair(o Options, saveDir string) (RepairReport, error) {
	o.setDefaults()
	report, err := Inspect(o, func(*Found) error { return nil }, nil)
	if err == nil {
		// An earlier repair may have failed to sync the directory.
		if saveDir != "" {
			if err := o.FS.SyncDir(o.Dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return RepairReport{}, fmt.Errorf("log directory: %w", err)
			}
		}
		return RepairReport{LastLSN: max(report.LastLSN, o.FirstLSN-1)}, nil
	}
	var damage *DamageError
	if !errors.As(err, &damage) || damage.Kind == DamageVersion {
		return RepairReport{}, err
	}
	p := &repairPlan{damage: damage}
	p.o = o
	p.apply = func(journal.LSN, int64, []byte) error { return nil }
	defer p.closeAll()
	if err := p.make(); err != nil {
		return RepairReport{}, err
	}
	out := RepairReport{Damage: damage, BeginsLSN: p.beginsLSN, LastLSN: p.last, LostRecords: p.lost,
		LostLastLSN: p.lostLast, Unreadable: p.unreadable}
	if saveDir == "" {
		return out, nil
	}
	if err := p.do(saveDir, &out); err != nil {
		return out, fmt.Errorf("repairing the log: %w", err)
	}
	return out, nil
}

// do does steps 3 to 5.
func (p *repairPlan) do(saveDir string, out *RepairReport) error {
	if len(p.cuts)+len(p.taken) > 0 {
		if err := p.o.FS.MkdirAll(saveDir); err != nil {
			return err
		}
	}
	for _, c := range p.cuts {
		if c.begin > segmentHeaderBytes {
			if err := p.saveWhole(c.file, saveDir, out); err != nil {
				return err
			}
		} else if c.to > c.from {
			if err := p.save(c.file, c.from, c.to, saveDir, cutName(c.file.name, c.from), out); err != nil {
				return err
			}
		}
	}
	for _, file := range p.taken {
		if err := p.saveWhole(file, saveDir, out); err != nil {
			return err
		}
	}
	if err := p.removeTaken(); err != nil {
		return err
	}
	for _, c := range slices.Backward(p.cuts) {
		s, err := p.rewrite(c.file, c.begin, c.keepTo, c.want, c.ended)
		if err != nil {
			return err
		}
		if err := s.file.Close(); err != nil {
			return err
		}
	}
	if !p.fresh {
		return nil
	}
	fresh := recovery{o: p.o}
	s, err := fresh.createFirst()
	if err != nil {
		return err
	}
	return s.file.Close()
}

func (p *repairPlan) saveWhole(file *segmentFile, dir string, out *RepairReport) error {
	end, err := lastNonZero(file.file, 0, file.size)
	if err != nil {
		return p.readError(file, 0, err)
	}
	return p.save(file, 0, end+1, dir, file.name, out)
}

func (p *repairPlan) save(file *segmentFile, from, to int64, dir, base string, out *RepairReport) error {
	name, err := p.o.copyPart(file.file, from, to, dir, base)
	if err != nil {
		return err
	}
	out.Saved = append(out.Saved, name)
	out.CutBytes += to - from
	return nil
}

func (p *repairPlan) removeTaken() error {
	if len(p.taken) == 0 {
		return nil
	}
	for _, file := range slices.Backward(p.taken) {
		if err := p.o.FS.Remove(p.o.path(file.name)); err != nil {
			return err
		}
	}
	return p.o.FS.SyncDir(p.o.Dir)
}
