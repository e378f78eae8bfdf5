package mover

import (
	"maps"
	"slices"
)

// Round is the work that a checkpoint waits for before it begins. It moves the records in memory, or the checkpoint would
// write them too. Then it copies the files that are sparse or displaced, or that a purge or a repair wants to be
// replaced. One goroutine at a time steps it.
type Round struct {
	m           *Mover
	copyDamaged bool
	next        func() error // begins the next part; nil after the last
	awaited     []*job
}

// NewRound touches no file. With copyDamaged, it copies damaged files whatever they cost: other nodes refuse such a file,
// even if no key needs the damaged part.
func (m *Mover) NewRound(copyDamaged bool) *Round {
	r := &Round{m: m, copyDamaged: copyDamaged}
	if m.o.Moves {
		r.next = r.flush
	}
	return r
}

// Step does one step of the mover, for whichever job has its turn.
func (r *Round) Step() (done bool, err error) {
	m := r.m
	m.work.Lock()
	defer m.work.Unlock()
	for _, j := range r.awaited {
		if j.err != nil {
			return false, j.err
		}
		if !j.over {
			m.step()
			return false, nil
		}
		if !j.fromMemory() {
			m.setLost(j.lost)
		}
	}
	if r.awaited = nil; r.next == nil {
		return true, nil
	}
	return false, r.next()
}

func (r *Round) flush() error {
	r.m.takeQueued(0)
	r.m.hasten()
	r.awaited, r.next = slices.Clone(r.m.jobs), r.copy
	return nil
}

func (r *Round) copy() error {
	m := r.m
	r.next = nil
	m.hasten()
	m.finishBatch() // a file looks sparse while its keys get their references
	wanted := m.o.Results.Displaced()
	m.mu.Lock()
	maps.Copy(wanted, m.stale)
	maps.Copy(wanted, m.damaged)
	m.mu.Unlock()
	files := m.filesToCopy(wanted, true)
	if r.copyDamaged && files != nil {
		for _, id := range m.o.Results.DamagedFiles() {
			files[id] = true
		}
	}
	if len(files) == 0 {
		return nil
	}
	if err := m.seal(); err != nil { // or the copies could go to a file that is copied
		return err
	}
	r.awaited = []*job{{pick: m.o.Store.PickFrom(files), files: files}}
	m.add(r.awaited[0])
	return nil
}

// Abandon stops the copying, because no checkpoint follows.
func (r *Round) Abandon() {
	r.m.work.Lock()
	defer r.m.work.Unlock()
	for _, j := range r.awaited {
		if !j.fromMemory() {
			r.m.remove(j, nil)
		}
	}
}

// Flush moves all completed records now. The mover logs what fails.
func (m *Mover) Flush() {
	m.work.Lock()
	defer m.work.Unlock()
	m.takeQueued(0)
	for m.hasten(); m.step(); {
	}
}

// MarkStale returns the result files that a purge must replace, and makes rounds copy them until ForgetStale. No other
// file has, or will ever get, a record that was removed before the call.
func (m *Mover) MarkStale() (map[uint32]bool, error) {
	m.work.Lock()
	defer m.work.Unlock()
	if err := m.seal(); err != nil { // the running batch may have such a record in its buffers
		return nil, err
	}
	files, err := m.o.Results.WithDeadRecords(m.o.Store.LiveBytes())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stale = files
	return files, err
}

// ForgetStale is called when the purge has ended.
func (m *Mover) ForgetStale() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stale = nil
}

// FreesResults tells whether the disk is full, and checkpoints would free space by removing a result file.
func (m *Mover) FreesResults() bool {
	o := &m.o
	return o.Journal.SpaceErr() != nil && (len(o.Store.LiveBytes()) < len(o.Results.All()) || len(m.filesToCopy(nil, false)) > 0)
}

// filesToCopy is resultset.Set.ToCopy for the space that the disk has.
func (m *Mover) filesToCopy(wanted map[uint32]bool, merge bool) map[uint32]bool {
	o := &m.o
	if o.Journal.Log() == nil || !o.Moves {
		return nil
	}
	return o.Results.ToCopy(o.Store.LiveBytes(), wanted, merge, o.Disk.CopyLimits())
}
