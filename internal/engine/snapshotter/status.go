package snapshotter

import "github.com/hapaxkv/hapax/internal/engine/cause"

// Activity describes the running snapshot. A conversion hides the checkpoints that run beside it.
type Activity struct {
	Running    bool
	Cause      cause.Cause
	Checkpoint bool // it leaves no file to copy
}

// Status is for INFO and LASTSAVE.
type Status struct {
	Activity
	View View

	Started       int64 // how many were started; also the number of the running or last one
	Rewrites      int64 // those of them that count as BGREWRITEAOF
	Ended         int64 // how many ended, successful or not
	LastErr       error // of the last one that ended, nil if successful; ErrCancelled is no failure
	LastGood      int64 // number of the last successful one
	LastSaved     int64 // the same of those that left a file to copy
	LastSaveErr   error // LastErr of those that had to write everything. A checkpoint does not clear it
	LastSaveMilli int64 // T of LastSaved, or of the start of the process
	LastTookMilli int64 // -1 before the first ended
	RunningMilli  int64 // of the running one
	KeysDone      int64 // of the running one
	KeysTotal     int64 // estimate from its beginning
	Changes       int64 // records since LastSaved or the loaded snapshot, without the marks at the end
	LastSizeBytes int64 // of the newest snapshot
	LastKeys      int64
	MaxPauseMicro int64 // longest time that a piece held a shard's lock, in the running or last one
	LogBytes      int64 // of the log after the newest snapshot
}

// Status returns the current numbers.
func (s *Scheduler) Status() Status {
	last := s.o.Store.BeforeMarks(s.o.Journal.Last())
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.status
	st.Activity, st.View = s.activity(), s.view()
	st.Changes = int64(last - min(s.newest, last))
	st.LogBytes = s.o.Journal.BytesFrom(s.needed)
	st.LastSaveMilli, st.LastSizeBytes = s.planner.savedMilli, s.planner.lastSizeBytes
	if c := s.conversion; c != nil {
		st.RunningMilli = (s.o.Clock.MonoNano() - c.startNano) / 1e6
		st.KeysDone, st.KeysTotal = c.keysDone.Load(), c.keysTotal
	} else if r := s.run; r != nil {
		st.RunningMilli = (s.o.Clock.MonoNano() - r.startNano) / 1e6
		st.KeysDone, st.KeysTotal = r.keysDone.Load(), r.keysTotal
		st.MaxPauseMicro = r.maxPauseNano.Load() / 1000
	}
	return st
}

// activity is called with mu held.
func (s *Scheduler) activity() Activity {
	switch r, c := s.run, s.conversion; {
	case c != nil:
		return Activity{Running: true, Cause: c.cause}
	case r != nil:
		return Activity{Running: true, Cause: r.cause, Checkpoint: r.checkpoint && !r.saves}
	}
	return Activity{}
}
