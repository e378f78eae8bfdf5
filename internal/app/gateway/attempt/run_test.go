package attempt

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

func TestARequestRunsOnceAndItsReplayNeedsNoService(t *testing.T) {
	forEach(t, map[string]string{hold: "1", lease: "1", strict: "0"}, func(g *gateway, fence string) {
		p := g.newPayment()
		o := p.begin().ends(Answered)
		require.Equal(g, operation.Recorded, o.State)
		require.Equal(g, "paid", bodyOf(o))
		require.NoError(g, errors.Join(o.Err, o.Remark))
		require.Equal(g, p.Claim.ID, g.service.last.Load().Header.Get(OperationHeader))
		require.Equal(g, fence, g.service.last.Load().Header.Get(FenceHeader))

		time.Sleep(time.Minute)
		g.service.down.Store(true)
		require.Equal(g, "paid", string(g.pay(Replayed).Stored.Body))
		require.False(g, p.gotLate.Load())
		require.EqualValues(g, 1, g.service.runs.Load())
	})
}

func TestTheNextRequestUsesTheSameConnection(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.handle(answer(http.StatusUnauthorized))
		g.pay(Answered)
		g.pay(Answered)
		require.EqualValues(g, 1, g.service.dials.Load())
	})
}

func TestNothingIsSentWithoutAGrant(t *testing.T) {
	refusal := errors.New("refused")
	withGateway(t, hold, func(g *gateway) {
		mend := g.store.cut(operation.Claim)
		require.Equal(g, operation.Unavailable, g.pay(Denied).State)
		require.Equal(g, operation.Unavailable, g.newDelivery().begin().ends(Denied).State)
		mend()

		unadmitted, unconfirmed := g.newPayment(), g.newPayment()
		unadmitted.Claim.Admit = func() error { return refusal }
		require.Equal(g, refusal, unadmitted.begin().ends(Refused).Err)
		unconfirmed.Confirm = func() error { return refusal }
		require.Equal(g, refusal, unconfirmed.begin().ends(Refused).Err)
		require.Zero(g, g.service.runs.Load())

		g.requireRetry(runsAgain)
		require.Equal(g, operation.KeyReused, g.newRequest(http.MethodPut, "").begin().ends(Denied).State)
		require.Zero(g, g.service.runs.Load())
	})
}

func TestARecordThatIsNoResponseIsNeitherReplayedNorRun(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		p := g.newPayment()
		op, _ := p.Claim.Begin()
		_, err := op.End(operation.Finished, []byte("no response"))
		require.NoError(g, err)
		require.Equal(g, operation.Unavailable, p.begin().ends(Denied).State)
	})
}

func TestASlowConfirmationKeepsTheLease(t *testing.T) {
	withGateway(t, lease, func(g *gateway) {
		p := g.newPayment()
		p.Confirm = func() error {
			time.Sleep(time.Minute)
			return nil
		}
		p.begin()
		time.Sleep(45 * time.Second)
		g.requireRetry(inProgress)
		p.ends(Answered)
	})
}

// If the gateway crashed while it connects, the retry would meet the same.
func TestWhoHoldsAClaimWhileConnecting(t *testing.T) {
	for route, want := range map[string]struct {
		retry string
		first Kind
	}{hold: {runsAgain, Replayed}, strict: {runsAgain, Replayed}, lease: {inProgress, Answered}} {
		withGateway(t, route, func(g *gateway) {
			g.service.connectsIn(time.Second)
			p := g.newPayment().begin()
			g.requireRetry(inProgress)
			time.Sleep(2 * ConnectPatience)
			g.requireRetry(want.retry)
			p.ends(want.first)
			require.Equal(g, want.first == Answered, g.service.runs.Load() == 1)
		})
	}
}

func TestARequestClaimsAgainWhenItHasConnectedEvenIfItsClientHasLeft(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.connectsIn(time.Second)
		p := g.newPayment().begin()
		p.leave()
		p.ends(Answered)
		require.Equal(g, "2", g.service.last.Load().Header.Get(FenceHeader))
		require.EqualValues(g, 1, g.spans.Load())
		g.requireRetry(replayed)
	})
}

func TestAClaimThatIsBeingReleasedSendsNothing(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.store.delays[operation.Release] = time.Second
		g.service.connectsIn(2 * ConnectPatience)
		g.pay(Answered)
		require.Equal(g, "2", g.service.last.Load().Header.Get(FenceHeader))
		g.requireRetry(replayed)
	})
}

func TestAProtectedClaimIsKeptWhileConnecting(t *testing.T) {
	withGateway(t, strict, func(g *gateway) {
		g.store.protects = true
		g.service.connectsIn(time.Second)
		g.pay(Answered)
		require.Equal(g, 1, g.store.granted())
		g.requireRetry(replayed)
	})
}

func TestWhetherADeliveryClaimsBeforeItConnects(t *testing.T) {
	forEach(t, map[string]int{hold: 0, strict: 0, lease: 1}, func(g *gateway, grants int) {
		g.service.connectsIn(time.Second)
		p := g.newDelivery().begin()
		require.Equal(g, grants, g.store.granted())
		p.ends(Answered)
		require.Equal(g, 1, g.store.granted())
	})
}

func TestOnlyAClientWaitsForAServiceThatRestarts(t *testing.T) {
	forEach(t, map[string]struct{}{hold: {}, strict: {}, lease: {}}, func(g *gateway, _ struct{}) {
		g.service.down.Store(true)
		require.False(g, g.newDelivery().begin().isRunning())
		require.Equal(g, operation.NeverBegan, g.pay(Unreachable).Ending)

		time.Sleep(time.Minute)
		p := g.newPayment().begin()
		time.Sleep(time.Second)
		g.service.down.Store(false)
		p.ends(Answered)
	})
}

func TestARequestThatTheServiceDeclinesRunsLater(t *testing.T) {
	withGateway(t, strict+", upstream: 'h2c://127.0.0.1:1'", func(g *gateway) {
		g.service.refuseStreams(g.T)
		require.Equal(g, operation.NeverBegan, g.pay(Declined).Ending)
		g.pay(Declined)
	})
}

// A service with one thread could answer neither the other attempt nor the reconciler's question.
func TestNoConnectionIsOpenWhileAClaimWaits(t *testing.T) {
	withGateway(t, hold+", wait: 1m", func(g *gateway) {
		other := g.peer()
		other.service.handle(slowly(10*time.Second, answer(http.StatusCreated)))
		other.newPayment().begin()
		p := g.newDelivery().begin()
		require.True(g, p.isRunning())
		require.Zero(g, g.service.openConnections())
		p.ends(Replayed)
	})
}

func TestNoConnectionIsOpenWhileTheReconcilerIsAsked(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.handle(crash)
		g.pay(Broken)
		time.Sleep(operation.DefaultReconcileAfter)
		g.service.handle(answer(http.StatusCreated))
		g.route.Operations.Reconcile = func(context.Context, string, operation.Record) operation.Verdict {
			if g.service.open.Load() > 0 {
				return operation.Verdict{}
			}
			return operation.Verdict{Kind: operation.NotDone}
		}
		g.newDelivery().begin().ends(Answered)
		require.EqualValues(g, len("amount=1"), g.service.last.Load().ContentLength)
	})
}

// lapsing begins a payment whose lease ends while it connects. It returns before the connection is open.
func (g *gateway) lapsing() *payment {
	g.service.connectsIn(40 * time.Second)
	g.store.cut(operation.Renew)
	p := g.newPayment().begin()
	g.service.connectsIn(0)
	time.Sleep(35 * time.Second)
	return p
}

func TestAfterALapseTheStoreDecidesAnew(t *testing.T) {
	withGateway(t, lease, func(g *gateway) {
		g.lapsing().ends(Answered)
		require.Equal(g, "2", g.service.last.Load().Header.Get(FenceHeader))
		require.EqualValues(g, 1, g.service.runs.Load())
	})
	withGateway(t, lease, func(g *gateway) {
		p := g.lapsing()
		g.requireRetry(runsAgain)
		p.ends(Replayed)
		require.Zero(g, g.service.runs.Load())
	})
	withGateway(t, lease, func(g *gateway) {
		p := g.lapsing()
		g.store.cut(operation.Release)
		require.Equal(g, operation.Unavailable, p.ends(Denied).State)
		require.Zero(g, g.service.runs.Load())
	})
}

func TestARequestThatLosesItsKeyWhileItConnectsClaimsAgain(t *testing.T) {
	withGateway(t, lease, func(g *gateway) {
		g.service.connectsIn(time.Minute)
		p := g.newPayment().begin()
		g.store.loseRecord()
		g.requireRetry(runsAgain)
		p.ends(Replayed)
		require.Zero(g, g.service.runs.Load())
	})
}

func TestAPanicLeavesNoKeyInProgress(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		p := g.newPayment()
		defer close(p.done)
		p.Confirm = func() error { panic("a fault") }
		require.Panics(g, func() { p.Run(nil) })
		p.Close()
		g.requireRetry(unknown)
	})
}
