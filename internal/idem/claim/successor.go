package claim

// successorMark ends the token of a successor. Because it is part of the token, it survives renewals, failovers and
// moves. The other 96 bits stay random. One random token in 2^32 has this ending by
// chance, which costs a retry.
const successorMark = "\x5e\xc0\x2d\x00"

// Succeeds tells whether a claim with this outcome follows an owner that may have died. That is a takeover, or a held
// claim of a record that a reconciler may have released.
func Succeeds(s *Stored, q *Request, outcome Claiming) bool {
	return outcome == ClaimTakeover || outcome == ClaimNew && s.Live && q.Hold
}

// MarkSuccessor changes the new token of a claim that [Succeeds].
func (r *Record) MarkSuccessor() { copy(r.Token[TokenBytes-len(successorMark):], successorMark) }

// Successor tells whether the owner of r may have spent a grace period before it began its work.
func (r *Record) Successor() bool {
	return string(r.Token[TokenBytes-len(successorMark):]) == successorMark
}
