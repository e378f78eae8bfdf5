package auditfile

import "github.com/hapaxkv/hapax/internal/wal/op"

// The outcomes of lines that are about no key.
const (
	outcomeFlushed    = "flushed"
	outcomeFlushedAll = "flushed_all"
	outcomeSwapped    = "swapped"
	outcomeSlots      = "slots_changed"
)

// changeOutcomes says what a command other than IDEM and DEDUP has done to their records, by the
// opcode that it wrote.
var changeOutcomes = map[op.Code]string{
	op.Delete:      "removed",
	op.Put:         "replaced",
	op.Take:        "replaced",
	op.Splice:      "edited",
	op.SetDeadline: "redated",
	op.FlushDB:     outcomeFlushed,
	op.FlushAll:    outcomeFlushedAll,
	op.SwapDB:      outcomeSwapped,
}

// describeChange makes l the line for record o of such a command. It returns the key that was changed.
func (l *line) describeChange(command string, o *op.Op) (key []byte) {
	l.Action, l.Outcome = legible(command), changeOutcomes[o.Code]
	switch o.Code {
	case op.Slots:
		l.Outcome, l.Change, l.Fence = outcomeSlots, legible(string(o.Key[:min(len(o.Key), maxKeyBytes)])), 0
		return nil
	case op.SwapDB:
		l.OtherDB = o.DB2
	case op.Take:
		l.DB = o.DB2
		return o.Value
	}
	return o.Key
}

// ByOtherCommand tells whether a command other than IDEM, ONCE and DEDUP made the transition. A change of
// the slots is none: every release that knows it writes its line.
func (t *Transition) ByOtherCommand() bool {
	for _, outcome := range changeOutcomes {
		if t.Outcome == outcome {
			return true
		}
	}
	return false
}
