package sim

import (
	"cmp"
	"strconv"
	"strings"
)

// The model of DEDUP for the linearizability checker. Leases last longer than these tests, so T
// does not matter. Fences must grow.

// linearClaim is the state of a DEDUP key.
type linearClaim struct {
	state byte   // as in dedupRecord
	token string // "?" if the reply was lost
	fence int64  // the greatest fence that a client got, even if the key was deleted since
	claimOptions
	claimResult
}

// untoldMark is the beginning of a reply that was lost.
const untoldMark = "~"

// step reports whether the command can have this reply, and returns the next state. The reply
// is "" if none came.
func (s linearClaim) step(args []string, reply string) (bool, linearClaim) {
	switch {
	case args[0] == "DELEX":
		want := ":0\r\n"
		if s.state != 0 {
			want = ":1\r\n"
		}
		return reply == "" || reply == want, linearClaim{fence: s.fence}
	case args[0] != "DEDUP":
		panic("the checker knows no " + args[0])
	case args[2] == "CLAIM":
		return s.claim(optionsOf(args), reply)
	}
	want, next := s.settle(args)
	return reply == "" || reply == want, next
}

func (s linearClaim) claim(o claimOptions, reply string) (bool, linearClaim) {
	reply, untold := strings.CutPrefix(reply, untoldMark)
	token, fence, ok := claimReply(reply)
	refuses := func(beginning string) (bool, linearClaim) {
		return untold || reply == "" || strings.HasPrefix(reply, beginning), s
	}
	next := s
	switch {
	case s.conflicts(o):
		return refuses(array(bulk("conflict")))
	case s.state == isAccepted:
		return refuses(s.duplicate(o))
	case s.state == isReleased && s.sameAttempt(o):
		return refuses("-" + staleAttempt)
	case s.state != isClaimed:
		o.fingerprint = cmp.Or(o.fingerprint, s.fingerprint)
		next = linearClaim{state: isClaimed, token: "?", fence: s.fence, claimOptions: o}
	case !s.sameAttempt(o):
		return refuses("*2\r\n$8\r\ninflight\r\n:")
	case s.token != "?":
		return untold || reply == "" || token == s.token && fence == s.fence, s
	}
	switch { // the claim is new, or its attempt learns the token only now
	case reply == "":
		return true, next
	case untold && fence <= s.fence:
		return true, s // the command never ran: there was a crash, and then other claims
	}
	next.token, next.fence = token, fence
	return ok && fence > s.fence, next
}

// claimReply returns token and fence of the reply to a successful CLAIM.
func claimReply(reply string) (token string, fence int64, ok bool) {
	lines := strings.Split(reply, "\r\n")
	if len(lines) != 7 || lines[0] != "*3" || lines[2] != "claimed" {
		return "", 0, false
	}
	fence, err := strconv.ParseInt(strings.TrimPrefix(lines[5], ":"), 10, 64)
	return lines[4], fence, err == nil
}

func (s linearClaim) settle(args []string) (want string, next linearClaim) {
	switch action := args[2]; {
	case s.token != args[3], s.state == isReleased, s.state == isAccepted && action == "RENEW":
		return "-" + staleToken + "\r\n", s
	case s.state == isAccepted:
		return "-" + settledAlready + "\r\n", s
	case action == "ACCEPT":
		s.state, s.claimResult = isAccepted, resultOf(args)
	case action == "ABANDON" && s.outlivesAbandon():
		s.state = isReleased
	case action == "ABANDON":
		s = linearClaim{fence: s.fence}
	}
	return ":1\r\n", s
}
