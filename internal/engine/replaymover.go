package engine

import "github.com/hapaxkv/hapax/internal/engine/mover"

// replayMover moves completed records to disk while a replay goes on, as a running server does while clients write. Moving
// takes half of a replay's processor time, and waits for syncs too.
//
// A batch begins when half as many records wait as a start allows, and the replay waits at the full amount. Old and new
// records then share slabs, which took 2 MB more with results of 1 KB. So near maxmemory the replay stops for each batch.
//
// It is for the goroutine of the replay.
type replayMover struct {
	mover  *mover.Mover
	inline bool // the replay does all moving itself

	// began says that the replay has reached the limit once. Until then nothing moves, because a start that has moved
	// records takes a checkpoint.
	began bool
	ended chan struct{} // is closed when the batch ends. nil if there is none
}

// keepUp returns when no more records wait than a start allows, or the mover has failed. It tells whether a batch has ended.
func (r *replayMover) keepUp() (moved bool) {
	m := r.mover
	if r.ended != nil {
		select {
		case <-r.ended:
		default:
			if m.WaitingBytes() <= m.LoadLimitBytes() {
				return false
			}
		}
		r.wait()
		moved = true
	}
	if m.KeepUpWithLoad() {
		r.began, moved = true, true
	}
	// The replay takes the records itself. If the goroutine did, WaitingBytes would miss them for a moment.
	if r.began && !r.inline && m.WaitingBytes() > m.LoadLimitBytes()/2 && !m.NearMaxMemory() && m.TakeWaiting() {
		ended := make(chan struct{})
		r.ended = ended
		go func() {
			defer close(ended)
			m.MoveTaken()
		}()
	}
	return moved
}

// wait returns when no batch runs.
func (r *replayMover) wait() {
	if r.ended != nil {
		<-r.ended
		r.ended = nil
	}
}
