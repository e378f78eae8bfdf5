package command

import (
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/slotmap"
)

// Groups is this node's part in a cluster with several groups. All of it is safe from any goroutine, and locks no shard.
type Groups interface {
	// Report describes the group. The store must be loaded.
	Report() slotmap.Report
	// Standing takes no lock, and allocates nothing.
	Standing() *Standing
	// Move gives the first slots of the range to another group: as many as make one move. Its result is the last of them.
	Move(slots slotmap.Range, to slotmap.ID, by shard.Witness) Order
	// Forget removes a group for ever: this one if it has no slots, or another one that does not answer. That
	// needs loseSlots if the group owns some.
	Forget(id slotmap.ID, loseSlots bool) Order
	// Take makes this group the owner of slots that no group has.
	Take(slots slotmap.Range, by shard.Witness) Order
}

// Order tells whether an operator's request has ended. Only the leader carries it out. The error is a complete error
// reply. When it ends, blocked clients are signalled.
type Order func() (over bool, result int, err error)

// Standing is what a leader knows about its slots besides the map.
type Standing struct {
	Refusal error // why the group serves nothing, whatever its map says, or nil
	Overdue bool  // the verdict on the slots that it imports takes too long for clients to wait
}
