package gateway

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// allowingHosts is a service that answers only for *.example, as Django does with ALLOWED_HOSTS. Its users are named
// after their cookie and the host.
func allowingHosts(w http.ResponseWriter, r *http.Request) {
	switch cookie := r.Header.Get("Cookie"); {
	case !strings.HasSuffix(r.Host, ".example"):
		w.WriteHeader(http.StatusBadRequest)
	case cookie == "":
		w.WriteHeader(http.StatusUnauthorized)
	case r.URL.RequestURI() == "/whoami?v=1" && r.Method == http.MethodGet:
		w.Header().Set("Hapax-Caller", cookie+"@"+r.Host)
	default:
		w.Header()[outcomeHeader] = r.Header["Say"]
		fmt.Fprint(w, "receipt of ", cookie, " at ", r.Host)
	}
}

func TestTheUpstreamNamesTheCaller(t *testing.T) {
	t.Parallel()
	overTCP, withHTTP2 := newService(t, allowingHosts), newServiceWithHTTP2(t, allowingHosts)
	withTLS := unstartedService(t, allowingHosts)
	trust := startWithTLS(t, withTLS, true)
	onSocket, socket := unstartedService(t, allowingHosts), filepath.Join(testserver.SocketDir(t), "s")
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	onSocket.Listener.Close()
	onSocket.Listener = listener
	onSocket.Start()
	store := newStore(t)
	for i, c := range []struct{ upstream, settings string }{
		{overTCP.URL, ""}, {withHTTP2.h2cURL(), ""}, {withTLS.URL, trust}, {"unix:" + socket, ""},
	} {
		g := startOn(t, store, c.upstream, oneRoute(fmt.Sprint("scope: 'auth:/whoami?v=1', prefix: p", i, ", service: s", i, c.settings)))
		g.pay("k", "Host: a.example", "Cookie: ann").is(t, 200, "receipt of ann at a.example")
		g.pay("k", "Host: a.example", "Cookie: bob").is(t, 200, "receipt of bob at a.example")
		g.pay("k", "Host: b.example", "Cookie: ann").is(t, 200, "receipt of ann at b.example")
		require.Equal(t, "true", g.pay("k", "Host: a.example", "Cookie: ann").header.Get("Idempotency-Replayed"))
		g.pay("k", "Host: a.example").is(t, 401, "invalid-credentials")
	}
}

func TestTheQuestionHasTheRewrittenHostToo(t *testing.T) {
	t.Parallel()
	hosts := make(chan string, 2)
	s := newService(t, func(w http.ResponseWriter, r *http.Request) {
		hosts <- r.Host
		w.Header().Set("Hapax-Caller", "ann")
	})
	start(t, s, oneRoute("scope: 'auth:/whoami', rewrite-host: true")).pay("k", "Host: a.example").is(t, 200, "")
	own := s.Listener.Addr().String()
	require.Equal(t, []string{own, own}, []string{<-hosts, <-hosts})
}

func TestAPathInPlaceOfTheURLKeepsTheRecords(t *testing.T) {
	t.Parallel()
	s := newService(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Hapax-Caller", "ann") })
	g := start(t, s, oneRoute("scope: 'auth:"+s.URL+"/whoami'"))
	g.pay("k").is(t, 200, "")
	g.reload(s, oneRoute("scope: 'auth:/whoami'"))
	g.logged("msg=Reloaded")
	require.Equal(t, "true", g.pay("k").header.Get("Idempotency-Replayed"))
}

func TestAfter400TheLogNamesTheHost(t *testing.T) {
	t.Parallel()
	s := newService(t, allowingHosts)
	advice := "400.* may refuse the Host " + s.Listener.Addr().String() + ". Allow that name"
	g := start(t, s, oneRoute("scope: 'auth:"+s.URL+"/whoami?v=1'"))
	g.pay("k", "Host: a.example", "Cookie: ann").is(t, 503, "auth-unavailable")
	g.logged(advice + ".*auth:/PATH")

	g = start(t, s, oneRoute(shared+", reconcile: /reconcile, reconcile-after: 10ms"))
	g.pay("k", "Host: a.example", "Cookie: ann", "Say: unknown")
	until(t, func() bool {
		g.pay("k", "Host: a.example")
		return strings.Contains(g.out.String(), "said=unsure")
	})
	require.Regexp(t, "said=unsure.*"+advice, g.out.String())
}

func TestTheRoutesTimeoutEndsAQuestion(t *testing.T) {
	t.Parallel()
	s, _, _ := held(t)
	g := start(t, s, oneRoute("scope: 'auth:/whoami', timeout: 10ms"))
	answered := g.inBackground(func() answer { return g.pay("k") })
	until(t, func() bool { return len(answered) > 0 })
	(<-answered).is(t, 503, "#auth-unavailable")
}
