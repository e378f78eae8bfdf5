package mover

import (
	"math"
	"slices"
	"time"
)

const (
	// lateNano is how long a job waits after it has taken the queues, because most retries come soon.
	lateNano = int64(2 * time.Second)
	// quietNano is how long the mover hurries after memory has pressed it.
	quietNano = int64(5 * time.Second)
	// leastPressBytes keeps a start from syncing for each record.
	leastPressBytes = 1 << 20
	// mostExcessBytes is how far KeepUp and KeepUpWithLoad let waiting records exceed maxmemory.
	mostExcessBytes = 16 << 20
	// recompressPauseNano is the pause after hurried files did not fit on the disk.
	recompressPauseNano = int64(time.Minute)
	// deadLookPauseNano is the pause between two looks for dead files, each of which locks every shard.
	deadLookPauseNano = int64(5 * time.Second)
)

// limits say how much memory waiting records may take.
type limits struct {
	takeBytes  int64 // a job takes them from the queues
	pressBytes int64 // it does not wait any longer
	mostBytes  int64 // more would take the store far over maxmemory
}

// limits grow with the store, so that it has some hundreds of sorted runs, and a SAVE finds the block of each in its cache.
// Near maxmemory they leave most of the free memory to the records that arrive during a batch.
func (m *Mover) limits() limits {
	takeBytes := m.o.AfterBytes
	if takeBytes > 0 {
		takeBytes = max(takeBytes, 4*m.o.Store.Placement().OnDisk)
	}
	pressBytes := max(min(takeBytes, 1<<60)/2*3, leastPressBytes)
	mostBytes := int64(math.MaxInt64)
	if most := m.maxMemoryBytes.Load(); most > 0 {
		otherBytes := m.o.Store.UsedBytes() - m.WaitingBytes()
		pressBytes = min(pressBytes, max((most-otherBytes)/3, most/32, 1))
		mostBytes = max(most-otherBytes, min(most/16, mostExcessBytes))
	}
	return limits{min(takeBytes, pressBytes/3*2), pressBytes, mostBytes}
}

// WaitingBytes returns about how much memory the records take that will move. It locks no shard.
func (m *Mover) WaitingBytes() int64 {
	return min(m.o.Store.QueuedBytes()+m.takenBytes.Load(), m.o.Store.Placement().MovableBytes)
}

func (m *Mover) hurry()        { m.hurriesUntilNano.Store(m.o.Clock.MonoNano() + quietNano) }
func (m *Mover) hurries() bool { return m.o.Clock.MonoNano() < m.hurriesUntilNano.Load() }

// pressed tells whether too many records wait. Then the mover hurries for a while.
func (m *Mover) pressed() bool {
	if m.WaitingBytes() < m.limits().pressBytes {
		return false
	}
	m.hurry()
	return true
}

// plan adds the jobs that are due. No batch is running.
func (m *Mover) plan(nowNano int64) {
	if m.o.Store.QueuedBytes() > 0 && m.WaitingBytes() >= m.limits().takeBytes && !slices.ContainsFunc(m.jobs, (*job).fromMemory) {
		m.takeQueued(nowNano + lateNano)
	}
	switch {
	case m.pressed():
		m.hasten()
	case len(m.jobs) == 0 && !m.hurries() && nowNano >= m.recompressNano:
		m.planRecompression(nowNano)
	}
}

func (m *Mover) takeQueued(dueNano int64) {
	pick := m.o.Store.TakeQueued()
	m.takenBytes.Add(pick.QueuedBytes)
	m.add(&job{pick: pick, dueNano: dueNano})
}

// hasten makes all jobs due. A recompression can wait, and goes on later with the records that are left.
func (m *Mover) hasten() {
	for _, j := range slices.Clone(m.jobs) {
		if j.dueNano = 0; j.recompresses {
			m.remove(j, nil)
		}
	}
}

// planRecompression copies hurried files if that is worth the two checkpoints that remove them.
func (m *Mover) planRecompression(nowNano int64) {
	hurried, sizeBytes := m.o.Results.Hurried()
	if sizeBytes <= max(m.o.AfterBytes/2, m.LeanBytes()/4) || m.o.Results.HasReplaced() {
		return
	}
	m.recompressNano = nowNano + recompressPauseNano
	if files := m.filesToCopy(hurried, false); len(files) > 0 && m.files.Seal() == nil {
		m.recompressNano = 0
		m.add(&job{pick: m.o.Store.PickFrom(files), files: files, recompresses: true})
	}
}

// lookForDeadFiles keeps resultset.Set.DeadBytes up to date.
func (m *Mover) lookForDeadFiles() {
	m.work.Lock()
	defer m.work.Unlock()
	nowNano := m.o.Clock.MonoNano()
	if nowNano < m.deadLookNano {
		return
	}
	m.deadLookNano = nowNano + deadLookPauseNano
	if sizeBytes, _ := m.o.Results.Totals(); sizeBytes > 0 {
		m.o.Results.NoteDead(m.o.Store.LiveBytes())
	}
}

// LeanBytes returns about how large a checkpoint of the store would be. It locks no shard.
func (m *Mover) LeanBytes() int64 { return m.o.Store.Memory().UnpackedBytes() - m.WaitingBytes() }
