//go:build integration

package deploy

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestStreamsThatEndTogetherStayBelowTheMemoryLimit(t *testing.T) {
	const limitBytes = 256 << 20
	m, g := startStreamingUnder(t, inCgroup(t, 2, limitBytes)...)
	open := openStreams(t, g, 1000, 100<<10)
	wantPeakBelow(g.Server, "the gateway with open streams", limitBytes)
	endTogether(m, open)
	wantPeakBelow(g.Server, "the gateway", limitBytes)
}

func TestOpenStreamsKeepNoPromptsInMemory(t *testing.T) {
	const streams, promptBytes = 400, 400 << 10
	m, g := startStreamingUnder(t, "env", "GOGC=100")
	client, prompt := &http.Client{Transport: harness.WebClient.Transport}, strings.Repeat("x", promptBytes)
	for i := range streams {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, g.URL(), strings.NewReader(prompt))
		r.Header.Set("Idempotency-Key", strconv.Itoa(i))
		res, err := client.Do(r)
		harness.WantEqual(t, nil, err)
		harness.WantEqual(t, http.StatusOK, res.StatusCode)
		defer m.Finish(strconv.Itoa(i))
	}
	wantPeakBelow(g.Server, "the gateway with open streams", 150<<20)
}
