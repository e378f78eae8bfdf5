package engine

import (
	"cmp"
	"math"

	"github.com/hapaxkv/hapax/internal/engine/resultset"
	"github.com/hapaxkv/hapax/internal/shard"
)

// planner chooses the next snapshot. It reads no clock, no file and no shard, and takes no lock: all that it knows comes
// with its calls.
type planner struct {
	rules   CheckpointRules
	results ResultOptions // OnDisk only if records really move

	soon          Cause // somebody has asked for a snapshot
	savedMilli    int64 // T of the last file that a user can copy, or of the start
	endedMilli    int64 // T at the end of the last snapshot
	lastSizeBytes int64 // of the newest snapshot

	snapshots   backoff
	conversions backoff // a failed conversion delays no checkpoint
	retrySaves  bool    // the snapshot that failed last was to leave a file to copy
	lackedRoom  bool    // it could not fit on the disk

	expiredRuns    int   // consecutive ones with CauseExpired that removed no file
	unmovableBytes int64 // of records that the last checkpoint had to leave in memory

	busyMilli    int64 // T when the log last grew quickly
	busyLogBytes int64 // its length then
	leftHurried  bool  // the last snapshot has copied hurried files. It takes another one to remove them
}

// sizes is what the store has in memory and on disk.
type sizes struct {
	shard.Placement
	leanBytes int64 // about how large a checkpoint would be
	usedBytes int64 // what counts against maxmemory
}

// situation is what the planner knows about the present.
type situation struct {
	sizes
	nowMilli int64
	changes  int64 // records since the last file that a user can copy
	logBytes int64 // after the newest snapshot

	resultBytes, resultValueBytes int64 // of all result files, and of their records before compression
	hurriedBytes                  int64 // see resultset/hurried.go

	converting   bool // a conversion is running
	fits         bool // the disk has room for a snapshot
	freesLog     bool // the disk is full, and snapshots would remove a part of the log
	freesResults bool // the same for result files

	leads       bool
	memberWaits bool // another node cannot begin with the newest snapshot
	olderNodes  bool // another node cannot use a checkpoint
}

// plan is what a snapshot will be.
type plan struct {
	cause      Cause
	checkpoint bool  // it refers to result files, see package mover
	saves      bool  // somebody needs one file with everything
	hurryBytes int64 // see mover.Pass.FallsBehind
	serves     Cause // the request that it has taken over
}

// converts tells whether a conversion follows the snapshot.
func (p plan) converts() bool { return p.checkpoint && p.saves }

// outcome is how a snapshot has ended.
type outcome struct {
	nowMilli          int64
	automatic         bool
	cancelled, failed bool
	lackedRoom        bool

	// Only after a success.
	sizeBytes, unmovableBytes int64
	removedFiles, tookHurried bool
}

// backoff is a pause that doubles after each failure.
type backoff struct {
	failures   int
	untilMilli int64
}

const (
	retryFirstMilli = 5_000
	retryMostMilli  = 5 * 60_000

	// These pauses after a snapshot keep one that does not help from running again and again.
	memoryPauseMilli  = 200
	expiredPauseMilli = 60_000 // only after two for dead files, because it takes two to remove one

	// A server is quiet if its log has not grown by a quarter of LogMinBytes in this time. By default that is about 2,000 operations a second.
	quietMilli = 5_000
)

func (b *backoff) fail(nowMilli int64) {
	b.untilMilli = nowMilli + min(int64(retryFirstMilli)<<min(b.failures, 10), retryMostMilli)
	b.failures++
}

// ask makes a snapshot due. If one is running, another one follows it. Any snapshot serves all requests, except those of
// other nodes, which ask again.
func (p *planner) ask(cause Cause) {
	if p.soon == NoCause || p.soon.purpose() == forNode || p.soon.ShortensLog() && cause.purpose() == forStart {
		p.soon = cause
	}
}

// next returns why a snapshot should start now, or NoCause. None is running.
func (p *planner) next(s *situation) Cause {
	p.unmovableBytes = min(p.unmovableBytes, s.MovableBytes)
	if s.logBytes > p.busyLogBytes+p.rules.LogMinBytes/4 {
		p.busyMilli, p.busyLogBytes = s.nowMilli, s.logBytes
	}
	if p.soon.purpose() == forNode && !s.leads {
		p.soon = NoCause // the node in need asks the new leader
	}
	if p.lackedRoom && s.fits {
		p.lackedRoom, p.snapshots.untilMilli = false, 0 // writes may be refused until the retry, so it does not wait
	}
	if s.nowMilli < p.snapshots.untilMilli {
		return NoCause
	}
	maySave := !s.converting && s.nowMilli >= p.conversions.untilMilli
	for _, cause := range []Cause{p.soon, when(s.memberWaits, CauseMember), when(p.ruleIsDue(s), CauseRule)} {
		if cause != NoCause && (maySave || !p.saves(cause, s.olderNodes)) {
			return cause
		}
	}
	return p.upkeep(s)
}

func when(due bool, cause Cause) Cause {
	if due {
		return cause
	}
	return NoCause
}

func (p *planner) ruleIsDue(s *situation) bool {
	for _, rule := range p.rules.Save {
		if s.changes >= max(rule.Changes, 1) && s.nowMilli-p.savedMilli > rule.Seconds*1000 {
			return true
		}
	}
	return false
}

// upkeep returns why the log, the memory or the disk needs a snapshot now, or NoCause.
func (p *planner) upkeep(s *situation) Cause {
	growthBytes := p.growthBytes(s.sizes)
	movable, most := s.MovableBytes-p.unmovableBytes, p.rules.MaxMemoryBytes
	nearLimit := most > 0 && movable >= most/16 && s.usedBytes >= most/4*3
	switch {
	case p.rules.LogGrowthPercent == 0:
		return NoCause
	case s.logBytes > 0 && s.logBytes >= growthBytes || s.freesLog:
		return CauseGrowth
	case s.nowMilli < p.endedMilli+memoryPauseMilli:
		return NoCause
	case p.results.OnDisk && movable > 0 && (movable >= max(growthBytes, p.results.AfterBytes) || nearLimit):
		return CauseMemory
	case p.expiredRuns >= 2 && s.nowMilli < p.endedMilli+expiredPauseMilli:
		return NoCause
	case s.freesResults || s.resultBytes >= growthBytes && s.OnDiskBytes < s.resultValueBytes/resultset.SparseDivisor:
		return CauseExpired
	}
	return when(s.nowMilli >= p.busyMilli+quietMilli && (s.hurriedBytes > growthBytes/4 || p.leftHurried), CauseHurried)
}

// saves tells whether a snapshot with this cause must leave one file with everything.
func (p *planner) saves(cause Cause, olderNodes bool) bool {
	return cause.purpose() == forUser || cause.purpose() == forNode && olderNodes || cause == CauseRetry && p.retrySaves
}

// begin returns the plan of a snapshot that starts now.
func (p *planner) begin(cause Cause, s sizes, olderNodes bool) plan {
	next := plan{cause: cause, saves: p.saves(cause, olderNodes), checkpoint: p.needsResultFiles(s) || cause == CauseMemory,
		hurryBytes: p.hurryBytes(s)}
	if next.saves || !p.saves(p.soon, olderNodes) {
		next.serves, p.soon = p.soon, NoCause
	}
	return next
}

// ended takes the outcome of a snapshot. A failed one is tried again after a pause, if it had started automatically or
// there are save rules. With save rules, writes may be refused until a snapshot succeeds. Then there are no changes, so no
// rule would start one.
func (p *planner) ended(was plan, o outcome) {
	p.endedMilli, p.busyLogBytes, p.leftHurried = o.nowMilli, 0, o.tookHurried
	if was.cause != CauseHurried {
		p.busyMilli = o.nowMilli // next has not seen the log meanwhile
	}
	if p.expiredRuns++; was.cause != CauseExpired || o.removedFiles {
		p.expiredRuns = 0
	}
	if !o.failed && !o.cancelled {
		p.lastSizeBytes, p.snapshots, p.lackedRoom = o.sizeBytes, backoff{}, false
		if was.checkpoint {
			p.unmovableBytes = o.unmovableBytes
		}
		return
	}
	p.soon = cmp.Or(p.soon, was.serves)
	hasRules := len(p.rules.Save) > 0
	if !o.automatic && (o.cancelled || !hasRules) {
		return
	}
	p.snapshots.fail(o.nowMilli)
	p.lackedRoom = o.lackedRoom
	if o.failed && (was.cause.purpose() != forNode || hasRules) {
		p.retrySaves = was.saves && was.cause.purpose() != forNode || p.retrySaves && p.soon == CauseRetry
		p.ask(CauseRetry)
	}
}

// saved takes the end of a conversion, or of a snapshot that needs none. lastT is that of its file.
func (p *planner) saved(lastT int64) { p.savedMilli, p.conversions = lastT, backoff{} }

// needsResultFiles tells whether the store has records on disk, or enough to move.
func (p *planner) needsResultFiles(s sizes) bool {
	return s.OnDisk > 0 || p.results.OnDisk && max(s.MovableBytes-p.unmovableBytes, 0) >= p.results.AfterBytes
}

// growthBytes returns how long the log may get. It is measured by the next snapshot if that is a checkpoint: after a start
// from a snapshot with all values, the records in memory would otherwise grow to the size of all on disk.
func (p *planner) growthBytes(s sizes) int64 {
	sizeBytes := p.lastSizeBytes
	if p.needsResultFiles(s) {
		sizeBytes = min(sizeBytes, s.leanBytes+p.unmovableBytes)
	}
	return max(p.rules.LogMinBytes, sizeBytes/100*p.rules.LogGrowthPercent)
}

// hurryBytes returns how much memory completed records may take before a checkpoint stops to pause. That is a quarter
// more than starts one.
func (p *planner) hurryBytes(s sizes) int64 {
	limit := min(max(p.growthBytes(s), p.results.AfterBytes), math.MaxInt64/2)
	if most := p.rules.MaxMemoryBytes; most > 0 {
		limit = min(limit, max(most/4*3-s.leanBytes, most/16))
	}
	return p.unmovableBytes + limit + limit/4
}

// outlivedAfter returns after how many bytes of log two more snapshots would have followed one of this size.
func (p *planner) outlivedAfter(sizeBytes int64) int64 {
	return 3 * max(p.rules.LogMinBytes, sizeBytes/100*max(p.rules.LogGrowthPercent, 100))
}
