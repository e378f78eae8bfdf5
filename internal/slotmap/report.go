package slotmap

// Report is the reply to CLUSTER GROUPS, as JSON. It describes the group of the node that was asked.
type Report struct {
	// State is never nil. A group that no other one has joined describes itself as the owner of all slots.
	State *State `json:"state"`
	// Joining: the group has cluster-join or was restored, and has not found its cluster yet. It serves no slots.
	Joining bool `json:"joining,omitempty"`
	// Leads: the node is the leader. Otherwise State may be old, and the fields after Leftovers are empty.
	Leads bool `json:"leads"`

	Keys      int64 `json:"keys"`
	SizeBytes int64 `json:"size_bytes"` // about what a move of all its keys would send
	Leftovers int64 `json:"leftovers"`  // keys in slots that it neither holds nor imports

	// MemoryBytes is what its keys take in memory. The free bytes are -1 if they have no known limit.
	MemoryBytes     int64 `json:"memory_bytes"`
	FreeMemoryBytes int64 `json:"free_memory_bytes"`
	FreeDiskBytes   int64 `json:"free_disk_bytes"`

	Sending *Progress `json:"sending,omitempty"` // the move that it is the source of, until the decision
	// Problems say why it serves nothing, cannot join, or does not reach other groups.
	Problems []string `json:"problems,omitempty"`
	// DifferentPasswords names the users without a password that all nodes accept. Unlike Problems, they stop no move.
	DifferentPasswords []string `json:"different_passwords,omitempty"`
	// LacksJoin: the group is one of several, and one of its nodes has no cluster-join that names another group.
	LacksJoin bool `json:"lacks_join,omitempty"`
}

// Progress is how far a source has come.
type Progress struct {
	Move
	Frozen     bool  `json:"frozen,omitempty"`
	SentBytes  int64 `json:"sent_bytes"`
	TotalBytes int64 `json:"total_bytes"` // an estimate
}

// StuckSlotFormat begins the error of CLUSTER MOVESLOTS, after ERR, if only this slot is the obstacle.
const StuckSlotFormat = "Slot %d cannot move:"

// SlowTarget is in the error of CLUSTER MOVESLOTS if the target could not store the rest of a move while its slots were frozen.
const SlowTarget = " was not ready within "

// ClockRefusal begins the error of CLUSTER MOVESLOTS, after ERR, if the clocks of the two groups differ too much.
const ClockRefusal = "the clock of "
