package attempt

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/clientkit/operation"
)

const (
	streamed = hold + ", stream: true, stream-format: http"
	endless  = hold + ", stream: true, stream-end: never"
	events   = "Content-Type: text/event-stream"
)

// head is a status and its headers.
type head struct {
	status int
	lines  []string
}

func headOf(status int, lines ...string) *head { return &head{status, lines} }

func TestOnlyAResponseThatWillBeStoredIsStreamed(t *testing.T) {
	for h, streams := range map[*head]bool{
		headOf(200): true, headOf(201, OutcomeHeader+": done"): true, headOf(205): false, headOf(429): false, headOf(500, OutcomeHeader+": done"): false,
		headOf(200, OutcomeHeader+": nothing-done"): false, headOf(200, OutcomeHeader+": unknown"): false,
		headOf(200, "Content-Length: 4"): false, headOf(200, "Content-Type: application/grpc-web"): false,
	} {
		for route, want := range map[string]bool{streamed: streams, hold: false} {
			withGateway(t, route, func(g *gateway) {
				g.service.handle(streaming(answer(h.status, h.lines...), time.Minute, ""))
				p := g.newPayment().begin()
				require.Equal(g, want, p.streamed.Load(), h)
				require.Equal(g, "paid", bodyOf(p.ends(Answered)))
			})
		}
	}
}

func TestOnlyAStreamBreaksInASilence(t *testing.T) {
	for h, want := range map[*head]Kind{headOf(200): TimedOut, headOf(200, "Content-Length: 5"): Answered, headOf(500): Answered} {
		withGateway(t, streamed+", stream-idle: 10s", func(g *gateway) {
			g.service.handle(streaming(answer(h.status, h.lines...), time.Minute, "!"))
			g.pay(want)
		})
	}
}

func TestWhichResponsesBreakWithoutTheirLastLine(t *testing.T) {
	const route = endless
	for h, want := range map[*head]Kind{
		headOf(200, events): Broken, headOf(200, "Content-Type: Application/JSONL ; charset=utf-8"): Broken, headOf(200, events, "Content-Encoding: none"): Broken,
		headOf(200, events, "Content-Encoding: none, GZIP"): Answered, headOf(200, "Content-Type: application/json"): Answered,
		headOf(204, events): Answered, headOf(400, events): Answered, headOf(200, events, OutcomeHeader+": nothing-done"): Answered,
	} {
		t.Run(fmt.Sprint(*h), func(t *testing.T) {
			withGateway(t, route, func(g *gateway) {
				g.service.handle(answer(h.status, h.lines...))
				g.pay(want)
			})
		})
	}
	for route, method := range map[string]string{route: http.MethodHead, streamed: http.MethodPost} {
		withGateway(t, route, func(g *gateway) {
			g.service.handle(answer(http.StatusOK, events))
			g.newRequest(method, "").begin().ends(Answered)
		})
	}
}

func TestAPromptCountsUntilTheServiceHasReadIt(t *testing.T) {
	withGateway(t, streamed, func(g *gateway) {
		g.service.handle(func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			_, _ = control.EnableFullDuplex(), control.Flush()
			time.Sleep(2 * time.Second)
			prompt, _ := io.ReadAll(r.Body)
			streaming(answer(http.StatusOK, "Body: "+string(prompt)), 2*time.Second, "")(w, r)
		})
		p := g.newRequest(http.MethodPost, longText)
		p.Buffer.Force(memory.CostOf(len(longText)))
		p.begin()
		require.True(g, p.streamed.Load())
		require.NotZero(g, g.buffers.UsedBytes())
		time.Sleep(3 * time.Second)
		require.Zero(g, g.buffers.UsedBytes())
		require.True(g, bodyOf(p.ends(Answered)) == longText)
		require.Equal(g, memory.CostOf(len(longText)), g.buffers.UsedBytes(), "the response counts")
	})
}

func TestFollowersEndNormallyOnlyIfTheWholeResponseIsStored(t *testing.T) {
	const largest = ", max-response: 4032KB"
	many := strings.Split(strings.Repeat("\na: 1", 10_000), "\n")[1:] // the record has a length beside each
	for name, c := range map[string]struct {
		route   string
		respond http.HandlerFunc
		kind    Kind
		want    bool
	}{
		"stored":           {hold, answer(http.StatusOK), Answered, true},
		"released":         {hold, answer(http.StatusUnauthorized), Answered, false},
		"broken":           {hold, crash, Broken, false},
		"too long":         {hold + ", max-response: 3", answer(http.StatusOK), Answered, false},
		"too many headers": {hold + largest, answer(http.StatusOK, append(many, "Body: "+strings.Repeat("a", 4032<<10))...), Answered, false},
	} {
		t.Run(name, func(t *testing.T) {
			withGateway(t, c.route, func(g *gateway) {
				g.service.handle(c.respond)
				o := g.pay(c.kind)
				require.Equal(g, operation.Recorded, o.State)
				require.Equal(g, c.want, o.IsReplayable())
				require.Equal(g, c.want, g.retry() == replayed)
			})
		})
	}
}
