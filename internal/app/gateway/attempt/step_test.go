package attempt

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
)

func TestTheNextStepOfEachPosition(t *testing.T) {
	const (
		claim, now, connect, offer    = stepClaim, stepClaimNow, stepConnect, stepOffer
		release, anew, settle, giveUp = stepRelease, stepStartOver, stepSettle, stepReturn
	)
	type row struct{ unclaimed, claimed, unclaimedAndTakenOver, claimedAndTakenOver, keyIsBusy step }
	duringCall := map[upstream.Verdict]row{
		upstream.Unconnected:  {connect, connect, connect, connect, giveUp},
		upstream.Connected:    {now, offer, now, offer, anew},
		upstream.Lapsed:       {connect, release, connect, release, giveUp},
		upstream.NotSent:      {settle, settle, anew, anew, giveUp},
		upstream.NotBegun:     {settle, settle, anew, anew, giveUp},
		upstream.MayHaveBegun: {settle, settle, settle, settle, giveUp},
		upstream.Answered:     {settle, settle, settle, settle, giveUp},
	}
	beforeCall := row{claim, claim, claim, claim, giveUp}

	for verdict := upstream.Unconnected; verdict <= upstream.Answered; verdict++ {
		require.Contains(t, duringCall, verdict)
		for calling, r := range map[bool]row{true: duringCall[verdict], false: beforeCall} {
			for p, unhindered := range map[position]step{
				{}: r.unclaimed, {claimed: true}: r.claimed,
				{takenOver: true}: r.unclaimedAndTakenOver, {claimed: true, takenOver: true}: r.claimedAndTakenOver,
			} {
				for o, want := range map[obstacle]step{noObstacle: unhindered, keyIsBusy: r.keyIsBusy, streamBegan: anew, finalAnswer: giveUp} {
					p.calling, p.verdict, p.obstacle = calling, verdict, o
					require.Equal(t, want, p.next(), "%+v", p)
				}
			}
		}
	}
}
