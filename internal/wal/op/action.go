package op

// Action is what a Note says about the record after it. The numbers are part of the
// format.
type Action uint8

// The transitions that Hapax's own commands write.
const (
	IdemAcquired   Action = 1
	IdemCompleted  Action = 2
	OnceFirst      Action = 3
	DedupClaimed   Action = 4
	DedupTakeover  Action = 5
	DedupAccepted  Action = 6
	DedupAbandoned Action = 7
	DedupRenewed   Action = 8
	IdemRan        Action = 9

	// OtherCommand: the command of Op.Command removes, replaces or edits records. See change.go.
	OtherCommand Action = 255

	lastAction = IdemRan
)

// ReconcilerPeer begins the peer of a Note if a reconciler has settled the claim. So the log needs no Action for that.
const ReconcilerPeer = "reconciler@"

// actions are the names in dumps and audit lines.
var actions = [...]struct{ command, outcome string }{
	IdemAcquired:   {"idem.begin", "acquired"},
	IdemCompleted:  {"idem.complete", "completed"},
	OnceFirst:      {"once", "first"},
	DedupClaimed:   {"dedup.claim", "claimed"},
	DedupTakeover:  {"dedup.claim", "takeover"},
	DedupAccepted:  {"dedup.accept", "accepted"},
	DedupAbandoned: {"dedup.abandon", "abandoned"},
	DedupRenewed:   {"dedup.renew", "renewed"},
	IdemRan:        {"idem.run", "completed"},
}

// Command is the command and action that was called, such as "dedup.claim"; "" for an
// unknown Action.
func (a Action) Command() string {
	if int(a) >= len(actions) {
		return ""
	}
	return actions[a].command
}

// Outcome is its result, such as "takeover"; "" for an unknown Action.
func (a Action) Outcome() string {
	if int(a) >= len(actions) {
		return ""
	}
	return actions[a].outcome
}
