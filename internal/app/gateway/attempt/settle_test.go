package attempt

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/clientkit/operation"
	"github.com/hapaxkv/hapax/internal/clientkit/stored"
)

func TestAClientGetsNoAnswerThatItsRetryMayContradict(t *testing.T) {
	const aborted = OutcomeHeader + ": unknown"
	for name, c := range map[string]struct {
		route   string
		respond http.HandlerFunc
		want    Kind
	}{
		"a result":                 {hold, answer(http.StatusCreated), Unrecorded},
		"a refusal":                {hold, answer(http.StatusUnauthorized), Answered},
		"a refusal in strict mode": {strict, answer(http.StatusUnauthorized), Unrecorded},
		"an unknown outcome":       {strict, answer(http.StatusOK, aborted), Answered},
	} {
		t.Run(name, func(t *testing.T) {
			withGateway(t, c.route, func(g *gateway) {
				g.service.handle(c.respond)
				g.store.cut(operation.Complete, operation.Release)
				require.Equal(g, operation.NotRecorded, g.pay(c.want).State)
			})
		})
	}
}

func TestWhatAClientGetsIfAnotherRequestHasTakenItsKey(t *testing.T) {
	for _, c := range []struct {
		status      int
		otherMethod string
		want        Kind
		state       operation.Outcome
	}{
		{http.StatusOK, http.MethodPost, Unrecorded, operation.OwnershipLost},
		{http.StatusUnauthorized, http.MethodPost, Unrecorded, operation.OwnershipLost}, // it would say that nothing was done
		{http.StatusOK, http.MethodPut, Answered, operation.KeyReused},                  // no retry can get another answer
	} {
		withGateway(t, hold, func(g *gateway) {
			g.service.handle(slowly(time.Second, answer(c.status)))
			p := g.newPayment().begin()
			g.store.loseRecord()
			g.peer().newRequest(c.otherMethod, "amount=1").begin().ends(Answered)
			o := p.ends(c.want)
			require.Equal(g, c.state, o.State)
			require.False(g, o.IsReplayable())
		})
	}
}

func TestStrictModeStoresWhyThereIsNoResponse(t *testing.T) {
	withGateway(t, strict, func(g *gateway) {
		g.service.handle(answer(http.StatusTooManyRequests))
		g.pay(Answered)
		require.Equal(g, &stored.Response{Status: http.StatusTooManyRequests, Reason: stored.Excluded}, g.replay())
	})
}

func TestTheGatewaySaysWhyAnOutcomeIsUnknown(t *testing.T) {
	const route = endless + ", unknown-on: [502], stream-idle: 1m"
	hanging := slowly(time.Hour, crash)
	for want, c := range map[operation.FailureKind]struct {
		respond http.HandlerFunc
		kind    Kind
		detail  string
	}{
		operation.FailedAsDeclared: {answer(http.StatusOK, OutcomeHeader+": unknown"), Answered, "200"},
		operation.FailedWithStatus: {answer(http.StatusBadGateway), Answered, "502"},
		operation.FailedConnection: {crash, Broken, ""},
		operation.FailedByTimeout:  {hanging, TimedOut, ""},
		operation.FailedByShutdown: {hanging, Broken, ""},
		operation.FailedBySilence:  {streaming(answer(http.StatusOK), time.Hour, ""), TimedOut, ""},
		operation.FailedWithoutEnd: {answer(http.StatusOK, events), Broken, ""},
	} {
		withGateway(t, route, func(g *gateway) {
			g.service.handle(c.respond)
			p := g.newPayment().begin()
			if want == operation.FailedByShutdown {
				g.abort()
			}
			p.ends(c.kind)
			kind, detail := g.store.whyUnknown()
			require.Equal(g, want, kind)
			require.Equal(g, c.detail, detail)
			g.requireRetry(unknown)
		})
	}
}

// The request that follows a redirect finds its own operation only through the redirect's record.
func TestARedirectIsKeptForAsLongAsAnUnknownOutcome(t *testing.T) {
	const kept = ", retention: 1h"
	forEach(t, map[string]string{hold + kept: replayed, "scope: authorization, key-from: digest, methods: POST" + kept: runsAgain}, func(g *gateway, retry string) {
		g.service.handle(answer(http.StatusTemporaryRedirect, "Location: /elsewhere"))
		g.pay(Answered)
		time.Sleep(2 * g.route.Retention)
		g.requireRetry(retry)
	})
}

func TestWhatIsStoredOfAnAnswer(t *testing.T) {
	whole := func(header http.Header, body string) *stored.Response {
		header.Set("Content-Type", "text/plain")
		return &stored.Response{Status: http.StatusOK, Header: header, Body: []byte(body)}
	}
	onlyStatus := &stored.Response{Status: http.StatusOK, Reason: stored.TooLarge}
	for _, c := range []struct {
		route, body string
		question    bool
		want        *stored.Response
	}{
		{hold, "paid", false, whole(http.Header{"Own": {"1"}}, "paid")},
		{hold + ", max-response: 3", "paid", false, onlyStatus},
		{github, "paid", false, onlyStatus},
		{github, "", false, whole(http.Header{}, "")},
		{github, "paid", true, whole(http.Header{"Own": {"1"}}, "paid")},
		{github + ", duplicates: replay", "paid", false, whole(http.Header{}, "paid")},
		{github + ", duplicates: replay, max-response: 3", "paid", false, onlyStatus},
	} {
		withGateway(t, c.route, func(g *gateway) {
			g.service.handle(answer(http.StatusOK, "Body: "+c.body, "Content-Type: text/plain", "Own: 1", "Set-Cookie: a=1", OutcomeHeader+": done"))
			p := g.newPayment()
			p.Question = c.question
			p.begin().ends(Answered)
			require.Equal(g, string(c.want.Encode()), string(g.replay().Encode()), c.route)
		})
	}
}

func TestTrailersAreReplayedButDecideNothing(t *testing.T) {
	for word, remark := range map[string]error{"": nil, "done": nil, "nothing-done": errOutcomeInTrailer} {
		withGateway(t, hold, func(g *gateway) {
			g.service.handle(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Trailer", "Sum, Unsent, Set-Cookie, "+OutcomeHeader)
				_, _ = io.WriteString(w, "paid")
				addHeaders(w.Header(), []string{"Sum: 7", "Set-Cookie: a=1", OutcomeHeader + ": " + word})
			})
			o := g.pay(Answered)
			require.ErrorIs(g, o.Remark, remark)
			for _, h := range []http.Header{o.Response.Header, g.replay().Header} {
				require.Equal(g, "7", FoldedTrailer(h, "Sum"))
				h.Set("Content-Length", "4")
				UnfoldTrailers(h)
				delete(h, "Date")
				require.Equal(g, http.Header{"Content-Type": {"text/plain; charset=utf-8"}, http.TrailerPrefix + "Sum": {"7"}}, h)
			}
		})
	}
}
