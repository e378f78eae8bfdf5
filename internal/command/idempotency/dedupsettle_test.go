package idempotency

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// A crash leaves both records or none (I1).
func TestLongRetentionIsARecordAndADeadline(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Sess.User, h.Ctx.Audited = &acl.User{Name: "alice"}, true
	token, _ := claims(h, "k", "1000", "LABEL", "alice")
	accept := strings.Fields("DEDUP k ACCEPT " + token + " RESULT paid RETAIN 34560000000")
	untilMilli := h.Ctx.NowMilli + claim.MaxAcceptedRetainMilli

	h.Host().NoDeletes = command.Error("MISCONF The disk is full")
	h.RequireSilent(func() { require.Equal(t, "-MISCONF The disk is full", h.Do(accept...)) })
	h.Host().NoDeletes = nil

	records := h.Written(func() { require.Equal(t, ":1", h.Do(accept...)) })
	require.Len(t, records, 4)
	require.Equal(t, op.DedupAccepted, records[0].Action)
	r, err := claim.Decode(records[1].Value)
	require.NoError(t, err)
	require.EqualValues(t, claim.MaxRetainMilli, r.RetainMilli)
	require.Equal(t, r.DeadlineMilli(), records[1].DeadlineMilli)
	require.Equal(t, "dedup.retain", records[2].Command)
	require.Equal(t, op.Op{Code: op.SetDeadline, Key: []byte("k"), DeadlineMilli: untilMilli}, records[3].Op)
	require.Equal(t, records[0].Unit, records[3].Unit)
	v, _ := h.Value("k")
	require.Equal(t, untilMilli, v.DeadlineMilli)
}
