package gateway

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoClientGetsTheOutcomeInATrailer(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		prefix := http.TrailerPrefix
		if r.URL.RawQuery == "announced" {
			prefix = ""
			w.Header().Set("Trailer", outcomeHeader+", Checksum")
		}
		_, _ = io.WriteString(w, "paid")
		w.(http.Flusher).Flush()
		w.Header().Set(prefix+outcomeHeader, "nothing-done")
		w.Header().Set(prefix+"Checksum", "7")
	})
	g := start(t, s, `routes:
- {upstream: UPSTREAM, path: /stored, scope: shared}
- {upstream: UPSTREAM, path: /streamed, scope: shared, max-response: 1}
- {upstream: UPSTREAM, path: /passed, pass: true}`)
	for _, protocol := range []string{"1", "2"} {
		for _, path := range []string{"/stored", "/stored", "/streamed", "/passed"} {
			for _, query := range []string{"", "?announced"} {
				r, err := http.NewRequest(http.MethodPost, g.url+path+query, nil)
				require.NoError(t, err)
				r.Header.Set("Idempotency-Key", protocol+path+query)
				res, err := g.client.Do(r)
				answerOf(res, err).is(t, 200, "paid")
				require.Equal(t, http.Header{"Checksum": {"7"}}, res.Trailer, "HTTP/%s %s", protocol, r.URL)
			}
		}
		g.useHTTP2()
	}
	require.EqualValues(t, 12, s.runs.Load(), "a trailer frees no key")
	g.logged("Hapax-Outcome in a trailer has no effect")
}
