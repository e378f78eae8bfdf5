package tool

import (
	"cmp"
	"fmt"
	"path"

	"github.com/hapaxkv/hapax/internal/datadir"
	"github.com/hapaxkv/hapax/internal/snapshot"
	"github.com/hapaxkv/hapax/internal/wal"
	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// forecast is what a start would do with a directory.
type forecast struct {
	datadir.Base
	records int64 // of the log after the base
	lastLSN journal.LSN
	refusal error
}

// reading is the result of reading a whole snapshot.
type reading struct {
	info snapshot.Info
	err  error
}

// chooseBase is the first half of a forecast, for a tool that has read all snapshots of the manifest. read has them by
// their numbers.
func (t *Target) chooseBase(read map[uint64]reading) (f forecast) {
	f.Base, f.refusal = t.version.Load(datadir.Loader{Read: func(s *datadir.Snapshot) error { return read[s.Ref.ID].err }})
	if f.Ref != nil {
		f.Info = read[f.Ref.ID].info // with the exact number of keys
	}
	f.refusal = cmp.Or(t.version.Halted, f.refusal)
	return f
}

// finishForecast reads the log after the base.
func (t *Target) finishForecast(f *forecast) {
	if f.refusal != nil {
		return
	}
	report, err := t.eachRecord(t.version.LogFrom(f.Ref), func(_ *wal.Found, o *op.Op) error {
		f.records++
		return new(SlotMap).Follow(o)
	})
	f.lastLSN, f.refusal = max(report.LastLSN, f.Info.LastLSN), datadir.ExplainLog(err, f.Newer)
}

// loads describes what the start loads.
func (f *forecast) loads() string {
	from := counted(f.records, "record") + " of the log"
	if f.Ref != nil {
		from = fmt.Sprintf("%s (%s, as of record %d), then %s", f.Ref.File(), counted(f.Info.Keys, "key"), f.Info.LastLSN, from)
	}
	return fmt.Sprintf("%s, up to record %d", from, f.lastLSN)
}

// load is Version.Load for a tool that reads the snapshot once. It passes each candidate to the result of sink, and calls
// undo if that one cannot be used.
func (t *Target) load(sink func(*snapshot.Info) snapshot.Sink, undo func()) (datadir.Base, error) {
	if t.version.Halted != nil {
		t.warn("this node refuses to start, and its data may differ from that of its cluster: %v", t.version.Halted)
	}
	base, err := t.version.Load(datadir.Loader{
		Read: func(s *datadir.Snapshot) error {
			return s.Load(sink(new(s.Info())), snapshot.LoadOptions{Progress: t.progress(path.Base(s.Path))})
		},
		Rejected: func(*datadir.Snapshot, error) { undo() },
	})
	if err == nil && base.Newer != nil {
		t.warn("%s cannot be used (%s). As in a start, its data is read from %s instead",
			t.version.Manifest.Snapshots[0].File(), datadir.Reason(base.Newer), sourceText(base.Ref))
	}
	return base, err
}

// sourceText names a base and the log after it.
func sourceText(base *datadir.SnapshotRef) string {
	if base == nil {
		return "the whole log"
	}
	return base.File() + " and the log after it"
}

func (t *Target) warn(format string, args ...any) {
	if t.Warn != nil {
		t.Warn(fmt.Sprintf(format, args...))
	}
}
