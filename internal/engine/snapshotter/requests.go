package snapshotter

import (
	"cmp"
	"slices"

	"github.com/hapaxkv/hapax/internal/engine/cause"
)

// Commands ask for snapshots with the causes Save, BgSave and Rewrite. One that cannot start may be scheduled. It starts in
// the moment in which nothing runs any more, so no other snapshot can take the number that its client waits for.

// requests is what commands wait for. Scheduler.mu guards it.
type requests struct {
	scheduled []cause.Cause // one snapshot serves all of them
	refused   error         // why that could not start, until the next one does

	// The number of the snapshot that a scheduled BGSAVE gets, and LASTSAVE until that one has ended.
	promised       int64
	savedUpToMilli int64
}

func (q *requests) has(why cause.Cause) bool { return slices.Contains(q.scheduled, why) }

// View is the state of the snapshots as commands show it.
type View struct {
	Running          cause.Cause // None, Save, BgSave or Rewrite
	Automatic        bool        // no client has asked for the running snapshot
	Started          int64
	SaveScheduled    bool
	RewriteScheduled bool
	LastSaveMilli    int64
}

// asCommand returns the command that the running snapshot counts as.
func (a Activity) asCommand() cause.Cause {
	switch {
	case !a.Running:
		return cause.None
	case a.Cause == cause.Save:
		return cause.Save
	case a.Checkpoint, a.Cause.Purpose() == cause.ForUpkeep:
		return cause.Rewrite
	}
	return cause.BgSave
}

// automatic tells whether a snapshot runs that no client has asked for.
func (a Activity) automatic() bool { return a.Running && a.Cause != a.asCommand() }

// admitsSaves tells whether a snapshot runs that is no reason to refuse a save. A client cannot foresee an automatic
// snapshot, and a checkpoint is no backup.
func (a Activity) admitsSaves() bool { return a.automatic() || a.Checkpoint }

// Request is Start for a command.
//
// A save that meets an automatic snapshot or a checkpoint is scheduled, and counts as begun. It cannot share the running
// snapshot, which lacks the latest writes. Cancelling a checkpoint instead would let frequent saves waste its work.
func (s *Scheduler) Request(why cause.Cause) (number int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case why == cause.Rewrite || !s.activity().admitsSaves():
		return s.start(why, false, nil)
	case why == cause.BgSave && s.requests.has(why):
		return 0, ErrRunning
	}
	return s.schedule(why), nil
}

// Schedule starts a snapshot for a command as soon as none runs, and returns the number that it will have.
func (s *Scheduler) Schedule(why cause.Cause) (number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.schedule(why)
}

func (s *Scheduler) schedule(why cause.Cause) (number int64) {
	q := &s.requests
	if number = s.status.Started + 1; why == cause.BgSave {
		q.promised, q.savedUpToMilli = number, s.view().LastSaveMilli
	}
	if q.refused = nil; !q.has(why) {
		q.scheduled = append(q.scheduled, why)
	}
	s.startScheduled() // the running snapshot may have ended by now
	return number
}

// Unschedule takes back scheduled requests with these causes.
func (s *Scheduler) Unschedule(causes ...cause.Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.requests
	q.scheduled = slices.DeleteFunc(q.scheduled, func(why cause.Cause) bool { return slices.Contains(causes, why) })
	if slices.Contains(causes, cause.BgSave) {
		q.promised = 0
	}
}

// startScheduled starts the scheduled snapshot, unless one is running. A save serves a rewrite too. mu is held.
func (s *Scheduler) startScheduled() {
	q := &s.requests
	if len(q.scheduled) == 0 || s.activity().Running {
		return
	}
	why := slices.Min(q.scheduled)
	q.scheduled = nil
	if _, err := s.start(why, false, nil); err != nil {
		s.o.Warnf("The scheduled snapshot could not begin: %v", err)
		q.refused, q.promised = err, 0
	}
}

// Over returns whether the save with this number has ended, and its error.
// If a later snapshot succeeded, there is no error, because that one has all the data. Checkpoints do not count.
func (s *Scheduler) Over(number int64) (over bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch st := &s.status; {
	case st.Started < number:
		return s.requests.refused != nil, s.requests.refused
	case st.Ended < number:
		return false, nil
	case st.LastSaved >= number:
		return true, nil
	}
	return true, cmp.Or(s.status.LastSaveErr, ErrNotReady) // without an error, it was refused and a checkpoint got its number
}

// view is called with mu held.
func (s *Scheduler) view() View {
	q, a := &s.requests, s.activity()
	v := View{Running: a.asCommand(), Automatic: a.automatic(), Started: s.status.Started, LastSaveMilli: s.planner.savedMilli,
		SaveScheduled: q.has(cause.BgSave), RewriteScheduled: q.has(cause.Rewrite)}
	// After BGSAVE, backup scripts copy the newest file as soon as INFO shows no save, or LASTSAVE changes.
	if v.SaveScheduled && a.admitsSaves() {
		v.Running = cause.BgSave
	}
	if s.status.Ended < q.promised {
		v.LastSaveMilli = q.savedUpToMilli
	}
	return v
}
