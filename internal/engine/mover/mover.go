// Package mover moves completed records from memory to result files, and from sparse result files to new ones. It does so in
// a Pass over all keys, which is a part of a checkpoint.
//
// What it promises: A record leaves memory, or its old file, only after it was read back from a synced file (I15). A key whose
// record cannot be read keeps its reference.
//
// What it assumes: One pass runs at a time. Its caller calls Adopt only after the manifest names the checkpoint.
//
// What it never does: start a checkpoint, or decide that an old file may be removed.
package mover

import (
	"maps"
	"sync"

	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/engine/space"
	"github.com/hapaxkv/hapax/internal/engine/storelog"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Options configures New.
type Options struct {
	Store      *shard.Store
	Journal    *storelog.Journal
	Results    *resultset.Set
	Disk       *space.Disk
	Moves      bool // otherwise a pass only writes the references that exist
	MovesShort bool // also records below shard.MovableBytes
}

// Mover chooses the records that move. It is safe from any goroutine.
type Mover struct {
	o Options

	mu      sync.Mutex
	stale   map[uint32]bool
	damaged map[uint32]bool
	lost    []Lost // by the last pass
}

// New touches no file.
func New(o Options) *Mover { return &Mover{o: o} }

// Moves tells whether completed records move to disk.
func (m *Mover) Moves() bool { return m.o.Moves }

// SummaryOf returns the summary of a value that should move to disk, or kind None.
func (m *Mover) SummaryOf(key []byte, v *shard.Value, greatestFence int64) results.Summary {
	if len(v.Bytes) < shard.MovableBytes && !m.o.MovesShort || v.Raw || !v.IsRecord() {
		return results.Summary{}
	}
	return results.Summarize(key, v.Bytes, greatestFence)
}

// SetStale takes the result files that the next passes must copy for a purge. The caller must not change the map any more.
func (m *Mover) SetStale(files map[uint32]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stale = files
}

// FreesResults tells whether the disk is full, and checkpoints would free space by removing a result file.
func (m *Mover) FreesResults() bool {
	o := &m.o
	return o.Journal.SpaceErr() != nil && (len(o.Store.LiveBytes()) < len(o.Results.All()) || len(m.filesToCopy(false, nil)) > 0)
}

// filesToCopy returns the result files whose records a pass should move, as far as there is space for the copies.
// With all, that includes those whose copies free little space, and the hurried ones.
func (m *Mover) filesToCopy(all bool, hurried map[uint32]bool) map[uint32]bool {
	o := &m.o
	if o.Journal.Log() == nil || !o.Moves {
		return nil
	}
	wanted := map[uint32]bool{}
	if all {
		maps.Copy(wanted, hurried)
		m.mu.Lock()
		maps.Copy(wanted, m.stale)
		maps.Copy(wanted, m.damaged)
		m.mu.Unlock()
	}
	return o.Results.ToCopy(o.Store.LiveBytes(), wanted, all, o.Disk.CopyLimits())
}
