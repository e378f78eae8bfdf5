package op

// A Note with the action OtherCommand names a command other than IDEM and DEDUP that changes
// their records. Releases before it stop at an unknown opcode or action, and would take a known
// action for a transition. So this Note is encoded as the removal of a library that cannot exist,
// which they apply without effect. Everything above Append and Decode sees only the Note.

const (
	// MaxCommandBytes limits the name of the command in a Note.
	MaxCommandBytes = 32

	// changeMark begins the name of that library. Names of real libraries have only letters, digits
	// and underscores.
	changeMark = 0
)

func appendChangeNote(dst []byte, o *Op) []byte {
	var buf [1 + 1 + MaxCommandBytes + 2*(2+MaxNoteBytes)]byte
	name := append(append(buf[:0], changeMark, byte(len(o.Command))), o.Command...)
	name = appendBytes(appendBytes(name, o.Key), o.Value)
	return append(appendBytes(append(dst, byte(Library), 0), name), 0)
}

// isChangeNote tells whether o, which was decoded as a Library, is such a Note.
func isChangeNote(o *Op) bool { return len(o.Value) == 0 && len(o.Key) > 0 && o.Key[0] == changeMark }

// decodeChangeNote turns o into the Note that its name holds.
func decodeChangeNote(o *Op) error {
	r := reader{b: o.Key[1:]}
	command, user, peer := r.bytes(), r.bytes(), r.bytes()
	switch {
	case r.err != nil:
		return r.err
	case len(r.b) != 0:
		return errLong
	case len(command) > MaxCommandBytes || len(user) > MaxNoteBytes || len(peer) > MaxNoteBytes:
		return errNote
	}
	*o = Op{Code: Note, Action: OtherCommand, Command: string(command), Key: user, Value: peer}
	return nil
}

// Noted returns the names of what a Note says: the command or action, and its outcome.
func (o *Op) Noted() (command, outcome string) {
	if o.Action == OtherCommand {
		return o.Command, "changed"
	}
	return o.Action.Command(), o.Action.Outcome()
}
