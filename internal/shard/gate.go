package shard

// A script that takes long is suspended now and then, so that others can be served. Its transaction
// goes on: nobody may see what it has written, or change anything before its records are in the log (I1).
// So it closes the gate before it unlocks the shards. Whoever has locked a shard looks at the gate,
// and if it is closed, unlocks the shard again and comes back later. The gate opens at End.

// LockForScript is LockKeys for a transaction that may need more shards later. It also locks the first
// shard. So there is only one such transaction at a time, and nobody else can close the gate.
func (tx *Tx) LockForScript(keys []Key) bool { return tx.lockMany(1, keys) }

// Holds returns true if LockForScript has locked the shards of keys. HoldsAll does so for all shards.
func (tx *Tx) Holds(keys []Key) bool {
	for i := range keys {
		if n := int(keys[i].Slot) >> tx.store.shift; tx.locked[n/64]&(1<<(n%64)) == 0 {
			return false
		}
	}
	return true
}

func (tx *Tx) HoldsAll() bool { return tx.all }

// LockRest locks all shards after LockForScript. To keep the order (I6), it unlocks those of the keys for a
// moment. So tx must not have used them yet.
func (tx *Tx) LockRest() {
	if tx.all {
		return
	}
	tx.locked[0] &^= 1
	tx.unlock()
	tx.locked[0] = 1
	tx.lockFrom(1)
}

// CloseGate closes the gate and locks all shards. The gate hides what tx has written so far. Call Next before.
func (tx *Tx) CloseGate() {
	tx.store.gate.Store(tx)
	tx.LockRest()
}

// Suspend unlocks the shards after CloseGate. Resume locks them again. In between, tx must not be used.
func (tx *Tx) Suspend() {
	for i := range tx.store.shards {
		tx.store.shards[i].mu.Unlock()
	}
}

func (tx *Tx) Resume() {
	for i := range tx.store.shards {
		tx.store.shards[i].mu.Lock()
	}
}

// Exclusive calls f under the locks of all shards. It does not wait for a suspended transaction, which has
// no records in the log yet.
func (s *Store) Exclusive(f func()) {
	for i := range s.shards {
		s.shards[i].mu.Lock()
	}
	defer func() {
		for i := range s.shards {
			s.shards[i].mu.Unlock()
		}
	}()
	f()
}

// Suspended returns true while the gate is closed.
func (s *Store) Suspended() bool { return s.gate.Load() != nil }

// bars returns true if tx may not use the shards that it has locked. tx is nil for other users.
func (s *Store) bars(tx *Tx) bool {
	by := s.gate.Load()
	if by == nil || by == tx {
		return false
	}
	s.turnedAway.Store(true)
	return true
}

// TakeTurnedAway returns true if somebody has found the gate closed since the last call.
func (s *Store) TakeTurnedAway() bool { return s.turnedAway.Swap(false) }

// Barred returns true if the gate is closed, to a caller that will come back later.
func (s *Store) Barred() bool { return s.bars(nil) }

// barred returns true if tx may use no shard. It is asked before a shard is locked, so that nobody
// waits for the next slice of a script, and again afterwards, because the gate may have closed.
func (tx *Tx) barred() bool {
	tx.Barred = tx.Barred || !tx.follows && tx.store.bars(tx)
	return tx.Barred
}

// enter returns true if tx may use the shards that it has locked. Otherwise it unlocks them.
func (tx *Tx) enter() bool {
	if tx.barred() {
		tx.unlock()
		return false
	}
	tx.notBeforeMark()
	return true
}
