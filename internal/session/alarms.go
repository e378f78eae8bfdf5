package session

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/base/alarm"
	"github.com/hapaxkv/hapax/internal/base/loglevel"
	"github.com/hapaxkv/hapax/internal/base/vfs"
	"github.com/hapaxkv/hapax/internal/shard"
)

// claimBytes is about the most that admission counts for a request that begins an operation.
const claimBytes = 2 << 10

// Alarms returns the reasons for which admission would refuse a new operation now. It is safe from any goroutine.
func (c *Instance) Alarms() (raised alarm.Set) {
	raise := func(a alarm.Set, is bool) {
		if is {
			raised |= a
		}
	}
	t, e := c.Tunables(), c.Engine
	raise(alarm.SaveFailed, c.WritesFail.Load())
	raise(alarm.NoReplicas, t.MinReplicas > 0 && (c.Cluster == nil || c.Cluster.Role().Serving) && c.GoodReplicas() < t.MinReplicas)
	raise(alarm.DirectoryGone, e.DirGone())
	if log := c.disk(); log != nil {
		raised |= logAlarms(log)
	}
	raise(alarm.OtherDisksFull, e.Group() != nil && e.Group().OthersFull())
	raise(alarm.MemoryFull, t.MaxMemory > 0 && e.Store.UsedBytes()+claimBytes > t.MaxMemory && (t.PolicyAtLimit() == shard.NoEviction || c.nothingToEvict.Load()))
	raise(alarm.AuditBehind, c.Audit != nil && c.Audit.Refusal() != nil)
	return raised
}

// logAlarms returns the alarms of a log that cannot get its next segment.
func logAlarms(log disk) (raised alarm.Set) {
	switch err := log.SpaceErr(); {
	case err == nil:
		return 0
	case errors.Is(err, vfs.ErrGone): // this outlasts the return of the directory, until the log's next attempt
		raised = alarm.DirectoryGone
	default:
		raised = alarm.DiskFull
	}
	if log.MayAppend(argBytes+grantBytes) != nil {
		raised |= alarm.ReserveUsedUp
	}
	return raised
}

// NoteAlarms logs changes of the alarms about disks, and tells command.Outages if DEDUP RENEW would work now. Only the
// tick calls it.
func (ex *Executor) NoteAlarms() {
	c := ex.instance
	const disks = alarm.DiskFull | alarm.OtherDisksFull | alarm.ReserveUsedUp
	before, now := c.loggedAlarms, c.Alarms()
	switch c.loggedAlarms = now & disks; {
	case c.loggedAlarms == before:
	case !now.Has(disks):
		c.Logf(loglevel.Warning, "There is disk space again: all writes are accepted")
	case now.Has(alarm.ReserveUsedUp):
		c.Logf(loglevel.Warning, "Refusing all writes, and no key expires: %v", ex.room(argBytes, false))
	case before == 0:
		c.Logf(loglevel.Warning, "Refusing writes that could grow the data; results and deletes still work: %v", ex.room(argBytes, true))
	case before.Has(alarm.ReserveUsedUp):
		c.Logf(loglevel.Warning, "Results and deletes work again; writes that could grow the data are still refused")
	}
	if !now.Stops(alarm.Renew) && ex.Decides() && ex.pauseNow() == nil && !c.Engine.Store.Suspended() {
		c.outages.Serving(ex.nowMilli, ex.ctx.OutageRules)
	}
}
