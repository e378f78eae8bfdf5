package mover

import (
	"bytes"

	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// Lost is a record that a round should have copied from a damaged file, and could not read.
type Lost struct {
	DB            int
	Key           []byte
	DeadlineMilli int64
	Ref           results.Ref
}

// leastLostBytes is how much of lost records a round lists, because a repair brings them into memory. In a large store the
// limit is an eighth of its memory, or a missing file would need many checkpoints.
const leastLostBytes = 32 << 20

// SetDamaged takes the result files that the next rounds must copy for a repair. The caller must not change the map any more.
func (m *Mover) SetDamaged(files map[uint32]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.damaged = files; files == nil {
		m.lost = nil
	}
}

// TakeLost returns the records of these files that the last finished round could not read, or the first of them.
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

func (m *Mover) noteLost(j *job, r *shard.Picked) {
	if m.repairs(r.Ref.File) && (j.lostBytes < leastLostBytes || j.lostBytes < m.o.Store.UsedBytes()/8) {
		j.lost = append(j.lost, Lost{r.DB, bytes.Clone(r.Key), r.DeadlineMilli, r.Ref})
		j.lostBytes += int64(r.Ref.ValueBytes)
	}
}
