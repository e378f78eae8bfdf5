package session

import (
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// In a cluster with several groups, a request runs only if this group holds its slot (I16). routeToGroup looks without a
// lock, and finds the reply. A move may freeze the slot just after that, so servesLocked looks again.

const (
	errNotJoined  = command.Error("CLUSTERDOWN This group has not joined its cluster yet")
	errDoubted    = command.Error("CLUSTERDOWN This group was restored and waits for the others, or is no part of the cluster any more")
	errNeedsSlots = command.Error("CLUSTERDOWN This group is one of several, and needs cluster-enabled yes")
	errUnserved   = command.Error("CLUSTERDOWN Hash slot not served. Run hapax cluster check")
	errNotInDrill = command.Error("CLUSTERDOWN This is a drill, and the group of this slot is not in it. Restore that group with --drill, and name both in cluster-join")
	errOverdue    = command.Error("CLUSTERDOWN This slot is on its way from a group that does not answer")
	errForeignKey = command.Error("ERR Script attempted to access a non local key in a cluster node")

	errHandOver = command.Error("the slot is about to arrive") // never sent
)

// routeToGroup returns nil if the group serves a request that uses data, otherwise the reply. It returns errHandOver if
// the request must wait (see awaitSlots).
func (ex *Executor) routeToGroup(s *Session, writes bool, slots command.Slots) error {
	o, role := ex.instance.Engine.Store.Ownership(), &ex.role
	switch {
	case ex.loading:
		return nil
	case o == nil && role.Joins && (role.Serving || role.Fresh):
		return errNotJoined
	case o == nil, ex.standing.Refusal != nil:
		return ex.standing.Refusal
	case !role.Slots && !o.State.Alone():
		return errNeedsSlots
	}
	doubted := o.Doubted || uint64(o.State.Consensus) != role.Consensus
	if !doubted && (!slots.Any || o.Holds(slots.First)) {
		return nil
	}
	ex.dependOn(s, o) // a redirect says that the decision is committed
	owner := o.State.Group(o.State.Runs.At(int(slots.First)).Owner)
	switch arrives := slots.Any && o.Imports(slots.First) && o.State.Import.Ready; {
	case slots.Any && !arrives && owner.ID != o.State.Self && !owner.Gone:
		if !owner.Located() {
			return errNotInDrill
		}
		return moved(slots.First, owner.Contact(), s.state.TLS)
	case role.Waits:
		return errUndecided
	case !role.Serving: // the leader may know more
		return ex.elsewhere(s, writes, slots)
	case doubted:
		return errDoubted
	case !arrives:
		return errUnserved
	case ex.standing.Overdue:
		return errOverdue
	}
	return errHandOver
}

func moved(slot uint16, to slotmap.Node, tls bool) error {
	if tls && to.TLSPort != 0 {
		to.Port = to.TLSPort
	}
	return command.Error("MOVED " + strconv.Itoa(int(slot)) + " " + to.Host + ":" + strconv.Itoa(to.Port))
}

// dependOn makes the reply wait until the map is durable (I5).
func (ex *Executor) dependOn(s *Session, o *shard.Ownership) {
	ex.observed, s.need = max(ex.observed, o.LSN), max(s.need, o.LSN)
}

// servesLocked tells whether r, whose shards are locked, may run. A request with all shards may use keys that it has not
// named, so it waits for the end of any freeze.
func (ex *Executor) servesLocked(s *Session, r *request, o *shard.Ownership) bool {
	if reads, writes := s.usesData(r); !reads && !writes {
		return true
	}
	ex.dependOn(s, o)
	if ex.tx.HoldsAll() && ex.instance.Engine.Store.Frozen() {
		return false
	}
	slots := s.slotsOf(r)
	return !slots.Any || ex.tx.Serves(slots.First)
}

// awaitSlots stops the session until the slots may be in another state. The request stays in the input, and is dispatched
// again then.
func (ex *Executor) awaitSlots(s *Session, cmd *command.Command, handOver bool) {
	s.lastCmd = cmd
	c, store := ex.instance, ex.instance.Engine.Store
	s.blockForScript(0, func() bool {
		o := store.Ownership()
		if handOver {
			return o == nil || o.State.Import == nil || !o.State.Import.Ready || c.Groups.Standing().Overdue || !c.Cluster.Role().Serving
		}
		return !store.Frozen()
	})
}

// foreignKey returns an error if a call of a script has a key in a slot of another group.
func (ex *Executor) foreignKey(keys []shard.Key) error {
	if ex.tx.Ownership() != nil {
		for i := range keys {
			if !ex.tx.Serves(keys[i].Slot) {
				return errForeignKey
			}
		}
	}
	return nil
}

// SlotsChanged makes the requests go on that wait for slots, or for an order to the group.
func (c *Instance) SlotsChanged() {
	c.keyWaits.CallBarred()
	c.Server.Signal()
}

// slotsLost is called when the group holds some slots no longer. The shards are locked. For clients that wait, watch or
// cache, this is like a change of the leader.
func (c *Instance) slotsLost(tx *shard.Tx) {
	c.watches.MarkAll()
	c.keyWaits.CallAll()
	c.endShardChannels()
	c.caches.Changed([]shard.Change{{Key: nil}}, nil, tx.Observed())
}

// MaxMemoryBytes and the next four methods are for package groups.
func (c *Instance) MaxMemoryBytes() int64   { return c.Tunables().MaxMemory }
func (c *Instance) Audited() bool           { return c.Audit != nil }
func (c *Instance) Discarded(sizeBytes int) { c.trim.Dropped(int64(sizeBytes)) }
func (c *Instance) GraceUntilMilli() int64  { return c.outages.Grace().UntilMilli }

func (c *Instance) Missed(fromMilli, graceUntilMilli int64) {
	c.outages.Missed(fromMilli, c.Engine.Clock.NowMilli(), graceUntilMilli, c.Tunables().outageRules())
}
