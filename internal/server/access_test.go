package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
)

const denied = "-NOPERM No permissions to access a key\r\n"

// as returns a session that is logged in as bob, who has these rules.
func (l *lab) as(rules string) *mem {
	l.t.Helper()
	require.NoError(l.t, l.srv.instance.Users.Set("bob", strings.Fields("reset on >x "+rules)))
	m := l.session()
	require.Equal(l.t, "+OK\r\n", m.do("AUTH", "bob", "x"))
	return m
}

func TestDeniedRequests(t *testing.T) {
	l := newLab(t)
	m := l.as("+@all -@dangerous +sort ~a* &news")
	f := func(want string, args ...string) {
		t.Helper()
		require.Equal(t, want, m.do(args...), "%q", args)
	}
	f("+OK\r\n", "SET", "a", "1")
	f(denied, "SET", "b", "1")
	f(denied, "MGET", "a", "b")
	f("-NOPERM User bob has no permissions to run the 'keys' command\r\n", "KEYS", "*")
	f("-NOPERM User bob has no permissions to run the 'config|get' command\r\n", "CONFIG", "GET", "port")
	f("-NOPERM No permissions to access a channel\r\n", "SUBSCRIBE", "news", "other")
	f("-NOPERM No permissions to access a channel\r\n", "PUBLISH", "other", "x")
	f("-ERR BY option of SORT denied due to insufficient ACL permissions.\r\n", "SORT", "a", "BY", "b*")
	f("-ERR GET option of SORT denied due to insufficient ACL permissions.\r\n", "SORT", "a", "GET", "b*")
	f("+RESET\r\n", "RESET")
	f("+OK\r\n", "SET", "b", "1")
	counters := l.stats().Counters
	require.Equal(t, []int64{2, 2, 2}, []int64{counters[command.CommandsDenied], counters[command.KeysDenied], counters[command.ChannelsDenied]})
}

// A queued command is checked when it is queued, and again when it runs.
func TestAccessInTransactions(t *testing.T) {
	l := newLab(t)
	m := l.as("+@all ~a")
	require.Equal(t, "+OK\r\n"+denied+"-EXECABORT Transaction discarded because of previous errors.\r\n",
		m.ask("MULTI\r\nSET b 1\r\nEXEC\r\n"))
	require.Equal(t, "+OK\r\n+QUEUED\r\n+QUEUED\r\n", m.ask("MULTI\r\nSET a 1\r\nPING\r\n"))
	require.NoError(t, l.srv.instance.Users.Set("bob", []string{"resetkeys"}))
	require.Equal(t, "*2\r\n-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "+
		"This command is no longer allowed for the following reason: no permission to touch the specified keys\r\n+PONG\r\n", m.do("EXEC"))
	require.Equal(t, "$-1\r\n", l.session().do("GET", "a"))
}

func TestLostRightsCloseConnections(t *testing.T) {
	l := newLab(t)
	admin := l.session()
	m := l.as("+@all ~* &news &a*")
	m.do("SUBSCRIBE", "news")
	m.do("PSUBSCRIBE", "a*")
	admin.do("ACL", "SETUSER", "bob", "-get", "resetchannels", "&news", "&a*")
	require.False(t, m.Closed(), "its subscriptions are still allowed")
	admin.do("ACL", "SETUSER", "bob", "resetchannels", "&news", "&*a*")
	require.True(t, m.Closed(), "its pattern is not")

	m = l.as("+@all ~*")
	require.Equal(t, ":1\r\n", admin.do("ACL", "DELUSER", "bob"))
	require.True(t, m.Closed())

	m = l.as("+@all ~*")
	require.Equal(t, ":1\r\n", m.do("ACL", "DELUSER", "bob"), "who deletes itself gets the reply")
	require.True(t, m.Closed())
}

func TestWaitingCommandLosesItsRight(t *testing.T) {
	l := newLab(t)
	m := l.as("+@all ~a")
	require.Empty(t, m.do("BLPOP", "a", "0"))
	admin := l.session()
	admin.do("ACL", "SETUSER", "bob", "resetkeys")
	admin.do("RPUSH", "a", "x")
	require.Equal(t, denied, m.ask(""))
	require.Equal(t, ":1\r\n", admin.do("LLEN", "a"))
}

func TestFailedLoginsWait(t *testing.T) {
	l := newLab(t)
	l.srv.instance.Users.Require("secret")
	m := l.session()
	for range 5 {
		require.Contains(t, m.do("AUTH", "wrong"), "-WRONGPASS")
	}
	require.Empty(t, m.do("AUTH", "secret"))
	require.Contains(t, l.session().do("PING"), "-NOAUTH", "others are answered")
	l.clock.AdvanceMilli(50)
	require.Equal(t, "+OK\r\n", m.ask(""))
	require.Equal(t, "+PONG\r\n", m.do("PING"))
	l.clock.AdvanceMilli(60_001)
	require.Equal(t, "+OK\r\n", m.do("AUTH", "secret"))

	m.ask("MULTI\r\n" + strings.Repeat("AUTH wrong\r\n", 5) + "AUTH secret\r\n")
	require.NotContains(t, m.do("EXEC"), "+OK", "a transaction is no way around it")
}

// Behind a proxy, all clients have one address.
func TestFailedLoginsOfOneUserLetOthersIn(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.do("ACL", "SETUSER", "bob", "on", ">b")
	m.do("ACL", "SETUSER", "eve", "on", ">e")
	for range 5 {
		require.Contains(t, m.do("AUTH", "bob", "wrong"), "-WRONGPASS")
	}
	require.Equal(t, "+OK\r\n", m.do("AUTH", "eve", "e"))
	require.Contains(t, m.do("HELLO", "2", "AUTH", "eve", "e"), "standalone")
	require.Empty(t, m.do("HELLO", "2", "AUTH", "eve", "e", "SETNAME", "n", "AUTH", "bob", "b"), "the last name counts")
	l.clock.AdvanceMilli(50)
	require.Contains(t, m.ask(""), "standalone")
}

// No secret is shown to those who watch the server.
func TestSecretsAreNotShown(t *testing.T) {
	l := newLab(t)
	m, watcher := l.session(), l.session()
	watcher.do("MONITOR")
	m.do("ACL", "SETUSER", "bob", "on", ">hidden")
	m.do("AUTH", "bob", "hidden")
	m.do("HELLO", "3", "AUTH", "bob", "hidden")
	m.do("HELLO", "4", "AUTH", "bob", "hidden")
	m.do("HELLO", "3", "SETNAME", "a b", "AUTH", "bob", "hidden")
	m.do("AUTH", "bob", "hidden too")
	shown := watcher.ask("") + l.logs.String() + l.session().do("ACL", "LOG")
	require.Contains(t, shown, "(redacted)")
	require.NotContains(t, shown, "hidden")
}

// A scan shows names, so it needs the right to read every key.
func TestScanOfRecordsNeedsEveryKey(t *testing.T) {
	m := newLab(t).session()
	m.do("ACL", "SETUSER", "bob", "on", "nopass", "+idem", "+dedup", "~order:*")
	m.do("AUTH", "bob", "x")
	require.Contains(t, m.do("IDEM", "order:1", "BEGIN", "fp", "me", "60000"), "acquired")
	for _, command := range []string{"IDEM", "DEDUP"} {
		require.Equal(t, "-NOPERM No permissions to access a key\r\n", m.do(command, "SCAN", "0"))
	}
	m.do("AUTH", "default", "x")
	require.Contains(t, m.do("IDEM", "SCAN", "0"), "order:1")
}

// Connections on other loops close too, while they are idle.
func TestDeletedUserIsDisconnected(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		admin := l.dial()
		require.Equal(t, "+OK", admin.do("ACL", "SETUSER", "bob", "on", "nopass", "+@all", "&*"))
		connect := func(subscribes bool) (all []*peer) {
			for range 4 {
				p := l.dial()
				require.Equal(t, "+OK", p.do("AUTH", "bob", "x"))
				if subscribes {
					p.subscribe("a")
				}
				all = append(all, p)
			}
			return all
		}
		idle, subscribers := connect(false), connect(true)
		require.Equal(t, "+OK", admin.do("ACL", "SETUSER", "bob", "resetchannels"))
		for _, p := range subscribers {
			p.expectEnd()
		}
		require.Equal(t, "+PONG", idle[0].do("PING"))
		require.Equal(t, ":1", admin.do("ACL", "DELUSER", "bob"))
		for _, p := range idle {
			p.expectEnd()
		}
	})
}
