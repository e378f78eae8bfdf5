package idempotency

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

const lapsed = "*1\r\n$6\r\nlapsed"

func challenge(h *commandtest.Harness, key, attempt string) string {
	return h.Do("DEDUP", key, "CLAIM", "30000", "ATTEMPT", attempt+"-0123456789abcdef", "GRACE", "3000")
}

// endedLease returns a harness in which the lease of the key k has just ended.
func endedLease(t *testing.T) *commandtest.Harness {
	h := newHarness(t)
	claims(h, "k", "1000")
	h.Ctx.NowMilli += 1000
	return h
}

func TestGraceEndsOnTheMillisecond(t *testing.T) {
	t.Parallel()
	h := endedLease(t)
	h.RequireSilent(func() {
		require.Equal(t, lapsed, challenge(h, "k", "a"))
		h.Ctx.NowMilli += 999
		require.Equal(t, "*2\r\n$8\r\ninflight\r\n:3000", challenge(h, "k", "b"))
		h.Ctx.NowMilli++
		require.Equal(t, lapsed, challenge(h, "k", "b"), "the waiter was silent for a second")
		require.Equal(t, "*2\r\n$8\r\ninflight\r\n:2000", challenge(h, "k", "a"))
		h.Ctx.NowMilli += 120_000
		require.Equal(t, lapsed, challenge(h, "k", "b"), "an outage counts as one second")
		h.Ctx.NowMilli += 999
		require.Equal(t, lapsed, challenge(h, "k", "b"))
	})
	h.Ctx.NowMilli++
	require.Regexp(t, claimedReply, challenge(h, "k", "b"))
	require.EqualValues(t, 1, h.Ctx.Count[command.DedupChallenges])
	require.EqualValues(t, 4, h.Ctx.Count[command.DedupLapsed])
}

// Claims that came with WAIT before the network failed run again during the outage.
func TestGraceIgnoresWokenClaims(t *testing.T) {
	t.Parallel()
	h := endedLease(t)
	h.Ctx.Since = commandtest.StartMilli
	for i := range 10 {
		require.Equal(t, lapsed, challenge(h, "k", strconv.Itoa(i)))
		h.Ctx.NowMilli += 1000
	}
}

func TestGraceStandsStillWhileRenewalsAreRefused(t *testing.T) {
	t.Parallel()
	h := endedLease(t)
	require.Equal(t, lapsed, challenge(h, "k", "a"))
	h.Ctx.Refused = command.Error("MISCONF the disk is full")
	for range 10 {
		h.Ctx.NowMilli += 1000
		require.Equal(t, "-MISCONF the disk is full", challenge(h, "k", "a"))
	}
	h.Ctx.Refused = nil
	require.Equal(t, lapsed, challenge(h, "k", "a"))
}

// With more ended leases than the table holds, each still gets its whole grace, and each is taken over in the end.
func TestGraceWithAFullTable(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	const leases = command.MaxChallenges + 10
	for i := range leases {
		h.Do("DEDUP", strconv.Itoa(i), "CLAIM", "2")
	}
	h.Ctx.NowMilli += 2
	firstLapsed, taken := map[int]int64{}, map[int]bool{}
	for round := 0; len(taken) < leases; round++ {
		require.Less(t, round, 12, "the waiters keep each other from finishing")
		for i := range leases {
			if taken[i] {
				continue
			}
			switch reply := challenge(h, strconv.Itoa(i), "a"); {
			case reply == lapsed && firstLapsed[i] == 0:
				firstLapsed[i] = h.Ctx.NowMilli
			case reply[1] == '3':
				taken[i] = true
				require.EqualValues(t, 3000, h.Ctx.NowMilli-firstLapsed[i])
			}
		}
		if round == 0 {
			require.Len(t, firstLapsed, command.MaxChallenges)
		}
		h.Ctx.NowMilli += 750
	}
}

const heldBack = "*2\r\n$8\r\ninflight\r\n:1000"

// waitOut lets an attempt wait for the whole grace, and returns the reply that ends the wait.
func waitOut(t *testing.T, h *commandtest.Harness, attempt string) string {
	for range 3 {
		require.Equal(t, lapsed, challenge(h, "k", attempt))
		h.Ctx.NowMilli += 1000
	}
	return challenge(h, "k", attempt)
}

// deadSuccessor returns a harness in which the lease of an owner that had taken over has just ended.
func deadSuccessor(t *testing.T) *commandtest.Harness {
	h := endedLease(t)
	require.Regexp(t, claimedReply, waitOut(t, h, "successor"))
	h.Ctx.NowMilli += 30_000
	return h
}

func TestAfterTwoDeadOwnersTheNextAttemptActsAtOnce(t *testing.T) {
	t.Parallel()
	h := deadSuccessor(t)
	for owner := range 2 {
		h.RequireSilent(func() {
			require.Equal(t, heldBack, waitOut(t, h, "waiter"))
			h.Ctx.NowMilli += claim.HoldBackMilli - 1
			require.Equal(t, heldBack, challenge(h, "k", "waiter"))
		})
		require.Regexp(t, claimedReply, challenge(h, "k", strconv.Itoa(owner)))
		h.Ctx.NowMilli += 30_000
	}
}

// In hold mode, an owner follows a dead one after a reconciler has released the record.
func TestAfterTwoDeadOwnersOfAHeldClaimTheNextAttemptActsAtOnce(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	hold := func(attempt string) string {
		return h.Do("DEDUP", "k", "CLAIM", "30000", "HOLD", "FINGERPRINT", "f", "ATTEMPT", attempt+"-0123456789abcdef", "GRACE", "3000")
	}
	waitForOwner := func(attempt string) string {
		h.Ctx.NowMilli += 30_000
		for range 3 {
			require.Equal(t, lapsed, hold(attempt))
			h.Ctx.NowMilli += 1000
		}
		return hold(attempt)
	}
	token := strings.Split(hold("first"), "\r\n")[4]
	require.Contains(t, waitForOwner("second"), "unknown")
	require.Equal(t, ":1", h.Do("DEDUP", "k", "ABANDON", token, "RECONCILED"))
	require.Regexp(t, claimedReply, hold("second"))

	require.Equal(t, heldBack, waitForOwner("waiter"))
	require.Contains(t, hold("next"), "unknown")
}

func TestAnAttemptThatAsksForEverGetsItsClaim(t *testing.T) {
	t.Parallel()
	h := deadSuccessor(t)
	require.Equal(t, heldBack, waitOut(t, h, "waiter"))
	for range claim.HoldBackMilli / 60_000 {
		require.Equal(t, heldBack, challenge(h, "k", "waiter"))
		h.Ctx.NowMilli += 60_000
	}
	require.Regexp(t, claimedReply, challenge(h, "k", "waiter"))
}

func TestAnAttemptThatHasNotWaitedIsNotHeldBack(t *testing.T) {
	t.Parallel()
	h := deadSuccessor(t)
	for i := range 3 {
		require.Equal(t, lapsed, challenge(h, "k", strconv.Itoa(i)))
		h.Ctx.NowMilli += 1000
	}
	require.Regexp(t, claimedReply, challenge(h, "k", "last"))
}

func TestATakeoverWithoutGraceHoldsNobodyBack(t *testing.T) {
	t.Parallel()
	h := endedLease(t)
	claims(h, "k", "1000")
	h.Ctx.NowMilli += 1000
	require.Regexp(t, claimedReply, waitOut(t, h, "waiter"))
}

// The next attempt finds no challenge, because other leases have pushed it out. It must not be held back in its turn.
func TestABusyTableDoesNotHoldBackEachRetry(t *testing.T) {
	t.Parallel()
	h := deadSuccessor(t)
	require.Equal(t, heldBack, waitOut(t, h, "first"))
	h.Ctx.NowMilli += 1000
	for i := range int64(command.MaxChallenges) {
		h.Ctx.Challenges.GiveUp(&claim.Record{MomentMilli: i}, h.Ctx.NowMilli)
	}
	require.Regexp(t, claimedReply, waitOut(t, h, "second"))
}
