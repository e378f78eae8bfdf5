package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// keepsBodies is a transport that lets a test read a request's body too.
type keepsBodies struct {
	http.RoundTripper
	bodies chan io.Reader
}

func (k keepsBodies) RoundTrip(r *http.Request) (*http.Response, error) {
	all, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	k.bodies <- r.Body
	r.Body = io.NopCloser(strings.NewReader(string(all)))
	return k.RoundTripper.RoundTrip(r)
}

// http.Transport reads a body once more after its end, and breaks the response off if that fails. Under load, this read
// can come after the response has begun. Here it always does.
func TestAPassedBodyStillEndsAfterItsResponseHasBegun(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	g := newGateway(t, &redis.Options{Addr: newStore(t).Addr}, s.URL, oneRoute("pass: true"))
	transport := keepsBodies{g.firstRoute().plain.Transport, make(chan io.Reader, 1)}
	g.firstRoute().plain.Transport = transport
	g.runPatiently()
	c, r := g.open(postHead + "Content-Length: 2\r\n\r\nhi")
	defer c.Close()
	res, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	require.Equal(t, 200, res.StatusCode)
	_, err = (<-transport.bodies).Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
}
