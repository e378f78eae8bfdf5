package connection

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/notify/tracking"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func TestRedirect(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	h.Sess.ID = 3
	host.Clients = []command.ClientInfo{{ID: 5, Resp: 2}}
	require.Equal(t, commandtest.ReplyError("ERR A client can only redirect to a single other client"),
		h.Reply("CLIENT", "TRACKING", "ON", "REDIRECT", "5", "REDIRECT", "5"))
	require.Equal(t, "OK", h.Reply("CLIENT", "TRACKING", "ON", "REDIRECT", "5"))
	require.Equal(t, int64(5), h.Reply("CLIENT", "GETREDIR"))
	h.Reply("GET", "a")
	h.Reply("SET", "a", "1")
	require.Equal(t, map[int64]string{5: "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\na\r\n"}, host.Delivered)

	host.Clients = nil
	h.Reply("GET", "a")
	h.Reply("SET", "a", "2")
	require.Equal(t, []any{"on", "broken_redirect"}, commandtest.At(h.Reply("CLIENT", "TRACKINGINFO"), "flags"))
	require.Equal(t, "RESET", h.Reply("RESET"))
	require.Equal(t, []any{"off"}, commandtest.At(h.Reply("CLIENT", "TRACKINGINFO"), "flags"))
}

func TestTooManyPrefixes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	args := []string{"CLIENT", "TRACKING", "ON", "BCAST"}
	for i := range tracking.MaxPrefixes {
		args = append(args, "PREFIX", fmt.Sprintf("%04d", i))
	}
	require.Equal(t, "OK", h.Reply(args...))
	require.Equal(t, commandtest.ReplyError("ERR A client can have at most 1000 prefixes"),
		h.Reply("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "x"))
}

// Only commands that read count, and with OPTIN only the one after CLIENT CACHING.
func TestWhatIsTracked(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	h.Proto(3)
	f := func(want string, commands ...string) {
		t.Helper()
		for _, c := range commands {
			h.Do(strings.Split(c, " ")...)
		}
		clear(host.Delivered)
		h.Plant("a", shard.Value{})
		require.Equal(t, want, host.Delivered[0])
	}
	const told = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n"
	f("", "GET a")
	f(told, "CLIENT TRACKING ON", "GET a")
	f("")
	f(told, "STRLEN a")
	f("", "GETEX a", "SET a 1")
	f("", "CLIENT TRACKING OFF", "CLIENT TRACKING ON OPTIN", "GET a")
	f(told, "CLIENT CACHING YES", "CLIENT ID", "GET a")
	f("", "CLIENT CACHING YES", "GET b", "GET a")
	f("", "CLIENT TRACKING OFF", "CLIENT TRACKING ON OPTOUT", "CLIENT CACHING NO", "GET a")
	f(told, "GET a")
	f(told, "CLIENT TRACKING OFF", "CLIENT TRACKING ON BCAST")
	f("", "RESET")
}

func TestTrackingInClientList(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	h.Sess.ID = 3
	line := func() string {
		host.Clients = []command.ClientInfo{{ID: 3, Tracking: h.Sess.Cache.Status()}}
		return h.Reply("CLIENT", "LIST").(string)
	}
	require.Contains(t, line(), " redir=-1 ")
	h.Reply("CLIENT", "TRACKING", "ON", "BCAST")
	require.Contains(t, line(), " redir=0 ")
	host.Clients = append(host.Clients, command.ClientInfo{ID: 5})
	h.Reply("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", "5")
	require.Contains(t, line(), " redir=5 ")
}
