package engine

import (
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// ResultOptions say whether completed records move to result files. With the zero value they do not, and a
// start brings back those that have.
type ResultOptions struct {
	OnDisk bool // it needs Options.Log
	// AfterBytes is how much memory such records may take before they move. So a small store has
	// no result files. With 0, even the shortest records move.
	AfterBytes int64
	OpenFiles  int // how many descriptors reads may take. 0: results.MaxOpenFiles
	// KeepsOpen keeps the newest files open, even if nobody reads them. If the directory is removed, a rescue can read only open files.
	KeepsOpen bool

	withoutLog bool // OnDisk holds without Options.Log
}

func (o *Options) movesResults() bool { return o.Results.OnDisk && (o.Log || o.Results.withoutLog) }

// queueFromBytes is shard.Options.QueueFromBytes.
func (o *Options) queueFromBytes() int {
	switch {
	case !o.movesResults():
		return 0
	case o.Results.AfterBytes <= 0:
		return 1
	}
	return shard.MovableBytes
}

// ResultStatus is for INFO.
type ResultStatus struct {
	Records, RecordBytes int64 // on disk, before compression
	Files, FileBytes     int64
	Reads, ReadErrors    int64 // for commands and for the log
	DamagedFiles         int64 // that are still needed
	CheckedFiles         int64 // by the background check
	Moving               bool  // records are on their way to a file, from memory or from another file
}

// ReadResult reads a record that is on disk. It may wait for the disk. Safe from any goroutine.
func (e *Engine) ReadResult(ref results.Ref, key []byte) ([]byte, error) {
	return e.results.Read(ref, key)
}

// ReadResultInto is ReadResult for a large record. The value is a part of buf, if that has ref.RoomBytes.
func (e *Engine) ReadResultInto(buf []byte, ref results.Ref, key []byte) ([]byte, error) {
	return e.results.ReadInto(buf, ref, key)
}

// ReadCachedResult is ReadResult if that is quick and needs no disk. Otherwise it returns false. It may use the memory of buf.
func (e *Engine) ReadCachedResult(buf []byte, ref results.Ref, key []byte) ([]byte, bool) {
	return e.results.ReadCached(buf, ref, key)
}

// ResultStatus returns the current numbers. Safe from any goroutine.
func (e *Engine) ResultStatus() ResultStatus {
	p := e.Store.Placement()
	st := ResultStatus{Records: p.OnDisk, RecordBytes: p.OnDiskBytes, DamagedFiles: int64(len(e.results.DamagedFiles()))}
	st.Moving = e.Mover.Status().Busy
	st.FileBytes, _ = e.results.Totals()
	st.Files, st.Reads, st.ReadErrors, st.CheckedFiles = e.results.Counts()
	return st
}
