package replica

// A follower that has lost records of its store takes a snapshot of the leader in place of its own ones. The consensus
// knows nothing of it: the node has applied the entry with which that snapshot ends, and it keeps all later entries
// and its promises. So it goes on voting and storing entries, and it gives up nothing that it could still read.
//
//  1. It asks the leader for a snapshot that reaches FirstForRepair, as a node without space does (space.go).
//  2. It fetches and checks the file. Meanwhile its own snapshots release no entries.
//  3. The next start begins with that snapshot. This is the moment of change.
//  4. It loads its store again.

// FirstForRepair returns the entry that the leader's snapshot must reach. This node still has all entries after it.
func (g *Group) FirstForRepair() uint64 {
	first, _ := g.storage.FirstIndex() // it cannot fail
	return first - 1
}

// Repairing tells whether this node is in step 2 or 3.
func (g *Group) Repairing() bool { return g.repairing.Load() }

// beginRepair is called before any snapshot is fetched. One that ends with a later entry is for the consensus.
func (g *Group) beginRepair(m Meta) {
	if m.Index > g.applier.index.Load() || !g.o.Host.Damaged() {
		return
	}
	g.repairing.Store(true)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.repairEnd = m.LSN
}

// repair does steps 3 and 4.
func (a *applier) repair(m Meta) error {
	g := a.g
	if g.leads.Load() { // only the applier makes it lead, so it cannot begin to after this
		g.repairing.Store(false)
		return nil
	}
	a.reloading.Store(true) // no snapshot starts any more
	defer a.reloading.Store(false)
	g.o.Host.EndSnapshot()
	done, err := g.rebase(m)
	if g.repairing.Store(false); !done {
		return err
	}
	if err = a.reload(); err == nil {
		g.o.Host.Repaired()
	}
	return err
}

// rebase does step 3. It returns false if this node has released entries that must follow m.
func (g *Group) rebase(m Meta) (done bool, err error) {
	g.writing.Lock()
	defer g.writing.Unlock()
	if term, err := g.storage.Term(m.Index); err != nil || term != m.Term {
		return false, nil
	}
	position, err := g.positionAfter(m.Point)
	if err != nil {
		return false, err
	}
	if err := g.Release(m.Point); err != nil {
		return false, err
	}
	if err := g.o.Host.Install(m, position); err != nil {
		return false, err
	}
	g.Offer(m)
	return true, nil
}
