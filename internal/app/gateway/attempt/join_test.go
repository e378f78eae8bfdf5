package attempt

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/live"
	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const joinable = streamed + ", stream-join: true"

// aStream sends its head after a second, and ends ten seconds later.
var aStream = slowly(time.Second, streaming(answer(http.StatusOK), 10*time.Second, "!"))

// publish announces a stream for the request of p. Nobody can join one that has lapsed.
func (p *payment) publish(lapsed bool) {
	feed, first := live.NewFeed(&memory.File{})
	p.g.Cleanup(first.Close)
	p.Lobby.Publish(*p.StreamName, feed, http.StatusOK, nil, func() bool { return lapsed })
}

func TestARetryJoinsAsSoonAsTheStreamHasItsHead(t *testing.T) {
	withGateway(t, joinable, func(g *gateway) {
		g.service.handle(aStream)
		first, early := g.newPayment().begin(), g.newPayment().begin()
		require.True(g, early.isRunning())
		time.Sleep(time.Second)
		require.False(g, early.isRunning())
		early.ends(Joined).Stream.Close()

		g.store.cut(operation.Claim, operation.Look)
		g.pay(Joined).Stream.Close()
		first.ends(Answered)
		require.EqualValues(g, 1, g.service.runs.Load())
	})
}

func TestAStreamWakesARetryThatWaitsForAnotherGateway(t *testing.T) {
	withGateway(t, joinable, func(g *gateway) {
		other := g.peer()
		other.service.handle(slowly(5*time.Second, answer(http.StatusUnauthorized)))
		refused, waiting := other.newPayment().begin(), g.newPayment().begin()
		refused.ends(Answered)
		g.service.handle(aStream)
		streamer := g.newPayment().begin() // between two claims of the retry
		waiting.ends(Joined).Stream.Close()
		require.True(g, streamer.isRunning())
	})
}

func TestARetryThatCannotJoinWaitsOn(t *testing.T) {
	withGateway(t, joinable, func(g *gateway) {
		g.service.handle(slowly(time.Second, answer(http.StatusOK)))
		g.newPayment().begin()
		retry := g.newPayment().begin()
		retry.publish(true)
		retry.ends(Replayed)
	})
}

func TestARetryWhoseClientHasLeftDoesNotJoin(t *testing.T) {
	withGateway(t, joinable, func(g *gateway) {
		p := g.newPayment()
		p.Claim.Admit = func() error {
			p.leave()
			p.publish(false)
			return nil
		}
		p.begin().ends(Denied)
	})
}

// The quota asks the store in the context of the claim's request.
func TestAStreamEndsOnlyTheWaitOfAClaim(t *testing.T) {
	withGateway(t, joinable, func(g *gateway) {
		p, overQuota := g.newPayment(), errors.New("over the quota")
		p.Claim.Admit = func() error {
			p.publish(false)
			time.Sleep(time.Millisecond) // whatever the stream wakes has its turn
			return errors.Join(overQuota, p.Claim.Request.Context().Err())
		}
		require.EqualError(g, p.begin().ends(Refused).Err, overQuota.Error())
	})
	withGateway(t, joinable, func(g *gateway) {
		p := g.newPayment()
		p.Claim.Admit = func() error {
			p.publish(true)
			return nil
		}
		time.AfterFunc(time.Second, g.store.cut(operation.Complete))
		require.Equal(g, operation.Recorded, p.begin().ends(Answered).State)
		require.Equal(g, 1, g.store.granted())
	})
}
