package upstream

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func newPlain(t *testing.T, s Service) *Plain {
	p := NewPlain(s, 1)
	t.Cleanup(p.usual.CloseIdleConnections)
	return p
}

func passing(s Service, header http.Header) *http.Request {
	return &http.Request{Method: http.MethodPost, URL: &url.URL{Scheme: s.Scheme(), Host: s.URL.Host}, Header: header}
}

func pass(t *testing.T, p *Plain, s Service, header http.Header) *http.Response {
	t.Helper()
	res, err := p.RoundTrip(passing(s, header))
	require.NoError(t, err)
	return res
}

func TestARequestThatPassesIsNotRepeated(t *testing.T) {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		f := newFake(t, false, likeGo)
		s, key := f.once.service, make(chan string, 1)
		p := newPlain(t, s)
		bodyOf(t, pass(t, p, s, http.Header{})) // net/http repeats only on a connection that it has used before
		f.next <- func(_ *fake, _ net.Conn, r *http.Request) bool { key <- r.Header.Get(name); return false }
		_, err := p.RoundTrip(passing(s, http.Header{name: {"k"}}))
		require.Error(t, err, name)
		require.Equal(t, "k", <-key)
	}
}

func TestAServerErrorOverHTTP2IsAnAnswer(t *testing.T) {
	l := startGo(t, func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.Proto, 500) }).Listener
	o := onceFor(t, "h2c", l)
	require.Equal(t, "HTTP/2.0\n", bodyOf(t, pay(t, o)))
	require.Equal(t, "HTTP/2.0\n", bodyOf(t, pass(t, newPlain(t, o.service), o.service, http.Header{})))
}

// echoing switches protocols, and sends back all that it has read when the client has ended its half.
func echoing(_ *fake, c net.Conn, _ *http.Request) bool {
	fmt.Fprint(c, switched)
	all, _ := io.ReadAll(c)
	_, _ = c.Write(all)
	return false
}

func upgrade(t *testing.T, s Service) *http.Response {
	res := pass(t, newPlain(t, s), s, http.Header{"Connection": {"Upgrade"}, "Upgrade": {"echo"}})
	t.Cleanup(func() { res.Body.Close() })
	return res
}

func TestAnUpgradeTakesHTTP1AlsoToAServiceWithHTTP2(t *testing.T) {
	s := newFake(t, false, echoing).once.service
	s.URL.Scheme = "h2c"
	require.Equal(t, http.StatusSwitchingProtocols, upgrade(t, s).StatusCode)
}

func TestAnUpgradeOverTLSCanBeHalfClosed(t *testing.T) {
	res := upgrade(t, newFake(t, true, echoing).once.service)
	fmt.Fprint(res.Body.(io.Writer), "hello")
	require.NoError(t, res.Body.(interface{ CloseWrite() error }).CloseWrite())
	require.Equal(t, "hello", bodyOf(t, res))
}

const switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"

func TestAURLWithoutAPortHasThatOfItsScheme(t *testing.T) {
	for scheme, want := range map[string]string{"http": "shop:http", "h2c": "shop:http", "https": "shop:https"} {
		require.Equal(t, want, Service{URL: &url.URL{Scheme: scheme, Host: "shop"}}.hostPort())
	}
}
