package engine

import (
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// ResultOptions say whether completed records move to result files. With the zero value they do not, and a
// start brings back those that have.
type ResultOptions struct {
	OnDisk bool // it needs Options.Log
	// AfterBytes is how much memory such records may take before the first one moves. So a small store has
	// no result files. With 0, even the shortest records move.
	AfterBytes int64
	OpenFiles  int // how many descriptors reads may take. 0: results.MaxOpenFiles
}

// ResultStatus is for INFO.
type ResultStatus struct {
	Records, RecordBytes int64 // on disk, before compression
	Files, FileBytes     int64
	Reads, ReadErrors    int64 // for commands and for the log
	DamagedFiles         int64 // that are still needed
	CheckedFiles         int64 // by the background check
}

// ReadResult reads a record that is on disk. It may wait for the disk. Safe from any goroutine.
func (e *Engine) ReadResult(ref results.Ref, key []byte) ([]byte, error) {
	return e.results.Read(ref, key)
}

// ReadCachedResult is ReadResult if that is quick and needs no disk. Otherwise it returns false.
func (e *Engine) ReadCachedResult(ref results.Ref, key []byte) ([]byte, bool) {
	return e.results.ReadCached(ref, key)
}

// ResultStatus returns the current numbers. Safe from any goroutine.
func (e *Engine) ResultStatus() ResultStatus {
	p := e.Store.Placement()
	st := ResultStatus{Records: p.OnDisk, RecordBytes: p.OnDiskBytes, DamagedFiles: int64(len(e.results.DamagedFiles()))}
	st.FileBytes, _ = e.results.Totals()
	st.Files, st.Reads, st.ReadErrors, st.CheckedFiles = e.results.Counts()
	return st
}
