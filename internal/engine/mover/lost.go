package mover

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Lost is a record that a pass should have copied from a damaged file, and could not read.
type Lost struct {
	DB            int
	Key           []byte
	DeadlineMilli int64
	Ref           results.Ref
}

// leastLostBytes is how much of lost records a pass lists, because a repair brings them into memory. In a large store the
// limit is an eighth of the entries, or a missing file would need many checkpoints.
const leastLostBytes = 32 << 20

// SetDamaged takes the result files that the next passes must copy for a repair. The caller must not change the map any more.
func (m *Mover) SetDamaged(files map[uint32]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.damaged = files; files == nil {
		m.lost = nil
	}
}

// TakeLost returns the records of these files that the last finished pass could not read, or the first of them.
func (m *Mover) TakeLost() (lost []Lost) {
	m.mu.Lock()
	defer m.mu.Unlock()
	lost, m.lost = m.lost, nil
	return lost
}

func (m *Mover) repairs(file uint32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.damaged[file]
}

func (m *Mover) setLost(lost []Lost) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.damaged != nil {
		m.lost = lost
	}
}

func (p *Pass) noteLost(o *op.Op, ref results.Ref) {
	if p.lostBytes < max(leastLostBytes, p.plannedBytes/8) && p.m.repairs(ref.File) {
		p.lost = append(p.lost, Lost{o.DB, bytes.Clone(o.Key), o.DeadlineMilli, ref})
		p.lostBytes += int64(ref.ValueBytes)
	}
}
