package upstream

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// A server that is taken for gunicorn or puma could run a payment twice.
func TestAServerIsToldByItsRefusal(t *testing.T) {
	const named, dated = badRequest + "Server: other\r\n\r\n", badRequest + "Date: today\r\n\r\n"
	const gunicornsPage = "<h1><p>Bad Request</p></h1>"
	for refusal, want := range map[string]*server{
		gunicornRefusal: gunicorn,
		pumaRefusal:     puma,
		nodeRefusal:     node,
		goRefusal:       golang,
		proxyRefusal:    proxy,
		uvicornRefusal:  otherServer,
		nodeRefusal + `{"message":"Client Error"}`:           node,
		nodeRefusal + "Your browser sent an invalid request": haproxy,
		nodeRefusal + "other words":                          otherServer,
		named + gunicornsPage:                                otherServer,
		dated + gunicornsPage:                                otherServer,
		named + "400 Bad Request":                            otherServer,
		receipt + named:                                      otherServer,
		receipt + dated:                                      otherServer,
		receipt + empty(200):                                 otherServer,
	} {
		inBubble(t, serving(refusal, true, true, ""), func(t *testing.T, f *fake) {
			c, err := f.once.dial(t.Context())
			require.NoError(t, err)
			got, err := f.once.greet(c, newCall(t.Context(), f.once, "").Request)
			require.NoError(t, err)
			require.Equal(t, want.name, got.name, refusal)
		})
	}
}

// A server may queue the frame of a 100 while its handler runs.
func TestA100OverHTTP2IsNoReceipt(t *testing.T) {
	var h hearing
	h.continued.Store(true)
	require.False(t, h.answer(&http.Response{ProtoMajor: 2}, true).continued)
}
