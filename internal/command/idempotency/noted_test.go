package idempotency

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

func TestTheNoteNamesTheReconciler(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Sess.User, h.Sess.Addr, h.Ctx.Audited = &acl.User{Name: "alice"}, "10.0.0.7:4711", true
	for word, action := range map[string]op.Action{"ACCEPT": op.DedupAccepted, "ABANDON": op.DedupAbandoned} {
		token, _ := claims(h, word, "5", "HOLD")
		h.Ctx.NowMilli += 5
		records := h.Written(func() { require.Equal(t, ":1", h.Do("DEDUP", word, word, token, "RECONCILED")) })
		require.Equal(t, op.Op{Code: op.Note, Action: action, Key: []byte("alice"), Value: []byte("reconciler@10.0.0.7:4711")}, records[0].Op)
	}
}

// The log has a note before the record of each transition, with the user who made it, and
// no other notes. While the audit cannot accept transitions, all of them are refused, and
// commands on other keys still work.
func TestEveryTransitionIsNoted(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Sess.User, h.Sess.Addr = &acl.User{Name: "alice"}, "10.0.0.7:4711"
	token := func(reply string) string { return strings.Split(reply, "\r\n")[4] }

	h.Ctx.Audited = true
	var lost, held, accepted string
	transitions := []struct {
		action op.Action
		code   op.Code // opcode of the record after the note
		do     func() string
	}{
		{op.IdemAcquired, op.IdempotencyPut, func() string { return h.Do("IDEM", "i", "BEGIN", "f", "o", "60000") }},
		{op.IdemCompleted, op.IdempotencyPut, func() string { return h.Do("IDEM", "i", "COMPLETE", "f", "o", "r") }},
		{op.OnceFirst, op.Put, func() string { return h.Do("ONCE", "once", "60000") }},
		{op.DedupClaimed, op.DedupPut, func() string {
			reply := h.Do("DEDUP", "d", "CLAIM", "5")
			if reply[0] == '*' {
				lost = token(reply)
			}
			return reply
		}},
		{op.DedupTakeover, op.DedupPut, func() string {
			h.Ctx.NowMilli += 10
			reply := h.Do("DEDUP", "d", "CLAIM", "60000")
			if reply[0] == '*' {
				held = token(reply)
			}
			return reply
		}},
		{op.DedupRenewed, op.DedupPut, func() string { return h.Do("DEDUP", "d", "RENEW", held, "60000") }},
		{op.DedupAbandoned, op.Delete, func() string { return h.Do("DEDUP", "d", "ABANDON", held) }},
		{op.DedupClaimed, op.DedupPut, func() string {
			reply := h.Do("DEDUP", "d", "CLAIM", "60000")
			if reply[0] == '*' {
				accepted = token(reply)
			}
			return reply
		}},
		{op.DedupAccepted, op.DedupPut, func() string { return h.Do("DEDUP", "d", "ACCEPT", accepted) }},
	}
	full := command.Error("MISCONF The audit file is full")
	for _, tr := range transitions {
		h.Ctx.Unaudited = full
		h.RequireSilent(func() { require.Equal(t, "-"+string(full), tr.do(), tr.action.Outcome()) })
		h.Ctx.Unaudited = nil
		records := h.Written(func() { require.NotEqual(t, byte('-'), tr.do()[0]) })
		require.Len(t, records, 2, tr.action.Outcome())
		require.Equal(t, op.Op{Code: op.Note, Action: tr.action, Key: []byte("alice"), Value: []byte("10.0.0.7:4711")}, records[0].Op)
		require.Equal(t, tr.code, records[1].Code)
		require.Equal(t, records[0].Unit, records[1].Unit, "a crash could part them")
	}

	h.Ctx.Unaudited = full
	h.RequireSilent(func() {
		require.Contains(t, h.Do("IDEM", "i", "BEGIN", "f", "o", "60000"), "completed")
		require.Equal(t, ":1", h.Do("IDEM", "i", "COMPLETE", "f", "o", "r"))
		require.Equal(t, ":0", h.Do("ONCE", "once", "60000"))
		require.Contains(t, h.Do("DEDUP", "d", "CLAIM", "60000"), "duplicate")
		require.Equal(t, errSettled, h.Do("DEDUP", "d", "ACCEPT", accepted))
		require.Equal(t, stale, h.Do("DEDUP", "d", "ACCEPT", lost))
	})
	for _, args := range [][]string{{"LIMIT", "l", "5", "60000"}, {"SET", "k", "v"}, {"DEL", "k"}} {
		records := h.Written(func() { require.NotEqual(t, byte('-'), h.Do(args...)[0]) })
		require.Len(t, records, 1, "%q is not the audit's", args)
	}
}

func TestNoResultIsErasedWhileTheAuditIsFull(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	token, _ := claims(h, "k", "60000")
	require.Equal(t, ":1", h.Do("DEDUP", "k", "ACCEPT", token, "RESULT", "receipt"))
	full := command.Error("MISCONF The audit file is full")
	h.Sess.User, h.Ctx.Audited, h.Ctx.Unaudited = &acl.User{Name: "alice"}, true, full
	h.RequireSilent(func() { require.Equal(t, "-"+string(full), h.Do("DEDUP", "k", "ERASE")) })
	h.Ctx.Unaudited = nil
	require.Equal(t, ":1", h.Do("DEDUP", "k", "ERASE"))
}
