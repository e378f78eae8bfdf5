package mover

import (
	"slices"
	"time"

	"github.com/hapaxkv/hapax/internal/base/budget"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// A batch, step by step:
//
//  1. gather, many times: copy some records under their shard's lock. Then, without the lock, compress and write them.
//  2. sync: sync the files.
//  3. adopt, many times: read a block back, and give its keys their references (I15).
//
// A power cut needs no care at any step, because no checkpoint names these files yet.

const (
	// pieceBytes is about how much step 1 visits under one lock. In a simulation, a few records must be many steps.
	pieceBytes       = 32 << 10
	inlinePieceBytes = 256
	mostBatchBytes   = 64 << 20
	// leastRecordBytes is the least that a record counts in a batch, which keeps a reference for each one on the heap.
	leastRecordBytes = 512

	retryFirstNano = int64(time.Second)
	retryMostNano  = int64(30 * time.Second)
)

// job is some records that move.
type job struct {
	pick         *shard.Pick
	files        map[uint32]bool // that it copies. nil: its records are in memory
	recompresses bool
	dueNano      int64

	cache     *results.Cache
	lost      []Lost
	lostBytes int64

	over bool
	err  error
}

func (j *job) fromMemory() bool { return j.files == nil }

// batch is the part of a job that shares one sync. The zero value is none.
type batch struct {
	job       *job
	step      func() error // the next one
	mayHurry  bool         // the disk has space for the quick compression
	nowMilli  int64
	leftBytes int64

	staged []stagedRecord
	buffer []byte // their keys and values
}

// stagedRecord is a record whose bytes are in batch.buffer.
type stagedRecord struct {
	shard.Picked
	keyBytes, valueBytes int
}

func (m *Mover) add(j *job) {
	m.jobs = append(m.jobs, j)
	m.busy.Store(true)
}

// remove ends a job. If its batch is running, that ends with what it has gathered.
func (m *Mover) remove(j *job, err error) {
	if j.over {
		return
	}
	j.over, j.err, j.cache = true, err, nil
	m.jobs = slices.DeleteFunc(m.jobs, func(other *job) bool { return other == j })
	m.takenBytes.Add(-j.pick.QueuedBytes)
	m.busy.Store(len(m.jobs) > 0)
}

// step is Step. m.work is held.
func (m *Mover) step() (worked bool) {
	if m.batch.job == nil && !m.begin() {
		return false
	}
	if err := m.batch.step(); err != nil {
		m.fail(err)
	}
	return true
}

func (m *Mover) finishBatch() {
	for m.batch.job != nil {
		m.step()
	}
}

// begin begins a batch of the first job that is due.
func (m *Mover) begin() bool {
	if !m.o.Moves {
		return false
	}
	nowNano := m.o.Clock.MonoNano()
	if !m.pauses() {
		m.plan(nowNano)
	}
	i := slices.IndexFunc(m.jobs, func(j *job) bool { return j.dueNano <= nowNano })
	if i < 0 {
		return false
	}
	j := m.jobs[i]
	m.jobs = append(slices.Delete(m.jobs, i, i+1), j)
	m.batch = batch{job: j, step: m.gather, nowMilli: m.o.Clock.NowMilli(), leftBytes: m.batchBytes()}
	if !j.fromMemory() {
		m.batch.leftBytes /= 4 // records in memory wait meanwhile
	}
	m.files.Begin()
	m.batch.mayHurry = !j.recompresses && m.grantedBytes() >= m.o.ComingBytes()
	return true
}

func (m *Mover) batchBytes() int64 { return min(m.limits().pressBytes, mostBatchBytes) }

func (m *Mover) grantedBytes() int64 { return m.o.Disk.Budget().Grant(budget.Checkpoint) }

// pauses tells whether the mover still waits after a failure.
func (m *Mover) pauses() bool { return m.o.Clock.MonoNano() < m.retryNano && !m.gainedSpace() }

// gainedSpace tells whether the pause after a full disk may end early. Memory may be full too by now, which stops new
// operations. It asks for more space than the failed batch had, because a quota does not show in the free space.
func (m *Mover) gainedSpace() bool {
	return m.lacksSpace.Load() && m.grantedBytes()-m.batchBytes() >= max(m.failedGrantBytes, 0)
}

// gather does step 1.
func (m *Mover) gather() error {
	b, j := &m.batch, m.batch.job
	if j.over || j.pick.Done() || b.leftBytes <= 0 {
		b.step = m.sync
		return nil
	}
	limitBytes := pieceBytes
	if m.o.Inline {
		limitBytes = inlinePieceBytes
	}
	b.staged, b.buffer = b.staged[:0], b.buffer[:0]
	j.pick.Next(limitBytes, func(r *shard.Picked) {
		b.staged = append(b.staged, stagedRecord{*r, len(r.Key), len(r.Value)})
		b.buffer = append(append(b.buffer, r.Key...), r.Value...)
	})
	rest, movedBytes, codec := b.buffer, 0, results.Small
	if b.mayHurry && m.hurries() {
		codec = results.Quick
	}
	for i := range b.staged {
		s := &b.staged[i]
		s.Key, s.Value, rest = rest[:s.keyBytes], rest[s.keyBytes:][:s.valueBytes], rest[s.keyBytes+s.valueBytes:]
		if !j.fromMemory() && !m.read(j, &s.Picked) {
			continue
		}
		if err := m.files.Add(&s.Picked, s.DeadlineMilli-b.nowMilli, codec); err != nil {
			return err
		}
		movedBytes += max(len(s.Value), leastRecordBytes)
	}
	b.leftBytes -= int64(max(movedBytes, limitBytes)) // a walk that finds nothing takes time too
	return nil
}

// read gives a record on disk its value. If that fails, the key stays as it is, because the file may be put back.
func (m *Mover) read(j *job, r *shard.Picked) (ok bool) {
	if j.cache == nil {
		j.cache = m.o.Results.NewCache()
	}
	var err error
	if r.Value, err = j.cache.Read(r.Ref, r.Key); err != nil {
		m.o.Results.Report(err)
		m.noteLost(j, r)
	}
	return err == nil
}

// sync does step 2.
func (m *Mover) sync() error {
	m.batch.step = m.adopt
	return m.files.Sync()
}

// adopt does step 3.
func (m *Mover) adopt() error {
	done, err := m.files.Adopt(m.o.Store)
	if !done {
		return err
	}
	j := m.batch.job
	m.files.End()
	m.batch, m.failures, m.retryNano = batch{}, 0, 0
	m.batches.Add(1)
	m.lacksSpace.Store(false)
	if j.pick.Done() {
		m.finish(j, nil)
	}
	return nil
}

// finish ends a job that has had its chance.
func (m *Mover) finish(j *job, err error) {
	if j.recompresses {
		m.o.Results.Recompressed(j.files, m.o.Store.LiveBytes())
	}
	m.remove(j, err)
}

// fail ends all jobs, and makes the mover pause.
func (m *Mover) fail(err error) {
	if m.failures == 0 {
		m.o.Warnf("Completed records cannot be moved to a result file, so they stay where they are: %v", err)
	}
	m.lacksSpace.Store(vfs.IsNoSpace(err))
	m.retryNano = m.o.Clock.MonoNano() + min(retryFirstNano<<min(m.failures, 10), retryMostNano)
	m.failures++
	if j := m.batch.job; !j.fromMemory() {
		m.finish(j, err)
	}
	m.abandon(err)
	m.failedGrantBytes = m.grantedBytes()
}

// abandon ends the batch and all jobs at once. Their records in memory are queued again.
func (m *Mover) abandon(err error) {
	m.files.End()
	m.batch = batch{}
	if takenBytes := m.takenBytes.Load(); takenBytes > 0 {
		m.o.Store.Requeue(takenBytes)
	}
	for len(m.jobs) > 0 {
		m.remove(m.jobs[0], err)
	}
}
