package attempt

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/upstream"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

// longText needs a share of memory.
var longText = strings.Repeat("0123456789", 10_000)

// fill leaves nothing of a budget, not even for work that has begun.
func (g *gateway) fill(b *memory.Budget) (free func()) {
	one, two := newShare(b), newShare(b)
	require.True(g, one.GrowTo(g.Context(), memory.Begun, budgetBytes, 0))
	two.Force(budgetBytes)
	return func() {
		one.ShrinkTo(0)
		two.ShrinkTo(0)
	}
}

func TestWhatTheServiceGets(t *testing.T) {
	sent := []string{
		"Connection: hop", "Hop: 1", "Keep-Alive: 1", "Accept-Encoding: gzip", "Grpc-Accept-Encoding: gzip", "Grpc-Timeout: 1S",
		"Connect-Accept-Encoding: gzip", "Connect-Timeout-Ms: 1",
	}
	for _, c := range []struct {
		route string
		more  []string
		want  http.Header
	}{
		{hold, []string{"Te: gzip"}, http.Header{"Connect-Accept-Encoding": {"gzip"}, "Connect-Timeout-Ms": {"1"}}},
		{hold + ", grpc-rules: true", []string{"Te: gzip, Trailers", "User-Agent: curl"}, http.Header{"Te": {"trailers"}, "User-Agent": {"curl"}}},
	} {
		withGateway(t, c.route, func(g *gateway) {
			g.service.handle(answer(http.StatusOK, "Connection: hop", "Hop: 1"))
			p := g.newRequest(http.MethodPost, "a", append(c.more, sent...)...)
			require.NotContains(g, p.begin().ends(Answered).Response.Header, "Hop")
			maps.Copy(c.want, http.Header{"Accept-Encoding": {"identity"}, "Content-Length": {"1"}, OperationHeader: {p.Claim.ID}, FenceHeader: {"1"}})
			require.Equal(g, c.want, g.service.last.Load().Header)
		})
	}
}

func TestTheAnswerIsStoredAfterTheClientHasGot504AndLeft(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.handle(slowly(time.Minute, answer(http.StatusCreated)))
		p := g.newPayment().begin()
		time.Sleep(g.route.Timeout - time.Second)
		require.False(g, p.gotLate.Load())
		time.Sleep(2 * time.Second)
		require.True(g, p.gotLate.Load())
		p.leave()
		g.requireRetry(inProgress)
		p.ends(Answered)
		g.requireRetry(replayed)
	})
}

func TestAfterMaxWaitTheClientIsNotToldThatItsRequestStillRuns(t *testing.T) {
	forEach(t, map[string]string{hold + ", max-wait: 30s": unknown, lease + ", max-wait: 30s": runsAgain, strict + ", max-wait: 30s": notReplayable},
		func(g *gateway, retry string) {
			g.service.handle(slowly(time.Minute, answer(http.StatusCreated)))
			p := g.newPayment().begin()
			require.Equal(g, g.route.MaxWait, p.ends(TimedOut).Took)
			require.False(g, p.gotLate.Load())
			g.requireRetry(retry)
		})
}

func TestTheGatewayWaitsForItsServiceAfterTheLeaseHasEnded(t *testing.T) {
	forEach(t, map[string]struct{}{hold: {}, lease: {}}, func(g *gateway, _ struct{}) {
		g.service.handle(slowly(time.Minute, answer(http.StatusCreated)))
		g.store.cut(operation.Renew)
		g.pay(Answered)
		g.requireRetry(replayed)
	})
}

func TestOnlyLeaseModeHangsUpWhenItsClaimIsGone(t *testing.T) {
	forEach(t, map[string]Kind{hold: Answered, lease: Broken}, func(g *gateway, want Kind) {
		g.service.handle(slowly(time.Minute, answer(http.StatusCreated)))
		p := g.newPayment().begin()
		g.store.loseRecord()
		p.ends(want)
		require.EqualValues(g, 1, g.service.runs.Load())
		g.requireRetry(map[Kind]string{Answered: replayed, Broken: runsAgain}[want])
	})
}

func TestAWaitForMemoryDoesNotCountAgainstMaxWait(t *testing.T) {
	withGateway(t, hold+", timeout: 5s, max-wait: 5s", func(g *gateway) {
		g.service.handle(answer(http.StatusOK, "Body: "+longText))
		time.AfterFunc(ResponsePatience-time.Second, g.fill(&g.buffers))
		require.True(g, bodyOf(g.pay(Answered)) == longText)
		require.Equal(g, memory.CostOf(len("amount=1")+len(longText)), g.buffers.UsedBytes())
	})
}

func TestMaxWaitGoesOnAfterAWaitForMemory(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.handle(streaming(answer(http.StatusOK, "Body: "+longText), time.Hour, ""))
		require.Equal(g, g.route.MaxWait, g.pay(TimedOut).Took)
	})
}

func TestAResponseWithoutMemoryStaysInItsFileUntilTheStoreCanTakeIt(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		g.service.handle(answer(http.StatusOK, "Body: "+longText))
		g.fill(&g.buffers)
		free, usedBytes := g.fill(&g.writes), g.buffers.UsedBytes()
		p := g.newPayment().begin()
		time.Sleep(2 * ResponsePatience)
		require.Equal(g, usedBytes, g.buffers.UsedBytes())
		free()
		p.ends(Answered)
		require.True(g, string(g.replay().Body) == longText)
	})
}

func TestMaxWaitLimitsEachReadOfALongResponse(t *testing.T) {
	withGateway(t, hold+", max-response: 1KB", func(g *gateway) {
		g.service.handle(streaming(answer(http.StatusOK, "Body: "+longText), time.Hour, "too late"))
		p := g.newPayment().begin()
		start, whole := upstream.Take(p.ends(Answered).Response)
		require.False(g, whole)
		g.requireRetry(notReplayable)

		time.Sleep(2 * g.route.MaxWait) // a slow client
		rest, err := io.ReadAll(readerFunc(p.ReadOn))
		require.ErrorIs(g, err, errGivenUp)
		require.True(g, string(start)+string(rest) == longText)
	})
}

func TestTheRestOfALongResponseEndsWithItsAttempt(t *testing.T) {
	withGateway(t, hold+", max-response: 1KB", func(g *gateway) {
		g.service.handle(streaming(answer(http.StatusOK, "Body: "+longText), time.Hour, ""))
		p := g.newPayment().begin()
		p.ends(Answered)
		p.Close()
		require.Zero(g, g.service.openConnections())
	})
}

// Otherwise the route would keep each request in memory, until the gateway stops.
func TestTheContextOfACallEndsWithItsAttempt(t *testing.T) {
	withGateway(t, hold, func(g *gateway) {
		p := g.newPayment().begin()
		ctx := p.ends(Answered).Response.Request.Context()
		p.Close()
		require.Error(g, ctx.Err())
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
