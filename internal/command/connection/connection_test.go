package connection

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func TestPingAndEcho(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, "PONG", h.Reply("PING"))
	require.Equal(t, "a\r\nb", h.Reply("PING", "a\r\nb"))
	require.Equal(t, commandtest.ReplyError("ERR wrong number of arguments for 'ping' command"), h.Reply("PING", "a", "b"))
	require.Equal(t, "", h.Reply("ECHO", ""))
}

func TestSelect(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host()
	for index, want := range map[string]any{
		"15": "OK", "0": "OK",
		"16": commandtest.ReplyError("ERR DB index is out of range"), "-1": commandtest.ReplyError("ERR DB index is out of range"),
		"a": commandtest.ReplyError("ERR value is not an integer or out of range"), "99999999999999999999": commandtest.ReplyError("ERR value is not an integer or out of range"),
		"99999999999": commandtest.ReplyError("ERR value is out of range, value must between -2147483648 and 2147483647"),
	} {
		h.Sess.DB = 3
		require.Equal(t, want, h.Reply("SELECT", index), index)
		require.Equal(t, want == "OK", h.Sess.DB != 3, index)
	}
}

func TestHello(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host()
	h.Sess.Authenticated, h.Sess.ID = true, 42
	hello := h.Reply("HELLO")
	require.IsType(t, []any{}, hello)
	require.Equal(t, int64(2), commandtest.At(hello, "proto"))

	hello = h.Reply("HELLO", "3", "SETNAME", "me")
	require.IsType(t, commandtest.ReplyMap{}, hello, "the reply is in the new protocol already")
	require.Equal(t, commandtest.ReplyMap{
		"server", "redis", "version", "7.4.0", "proto", int64(3), "id", int64(42),
		"mode", "standalone", "role", "master", "modules", []any{},
	}, hello)
	require.Equal(t, "me", h.Sess.Name)
	require.Equal(t, 3, h.Sess.Proto)
	require.IsType(t, []any{}, h.Reply("HELLO", "2", "setname", ""))
	require.Empty(t, h.Sess.Name)
}

// TestHelloIsAllOrNothing checks that a HELLO with an error changes neither protocol, name
// nor user.
func TestHelloIsAllOrNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		want string
		args []string
	}{
		{"NOPROTO unsupported protocol version", []string{"4"}},
		{"NOPROTO unsupported protocol version", []string{"1", "rubbish"}},
		{"ERR Protocol version is not an integer or out of range", []string{"x"}},
		{"ERR Syntax error in HELLO option 'foo'", []string{"3", "SETNAME", "new", "foo"}},
		{"ERR Syntax error in HELLO option 'AUTH'", []string{"3", "AUTH", "default"}},
		{"ERR Syntax error in HELLO option 'SETNAME'", []string{"3", "SETNAME"}},
		{"ERR Client names cannot contain spaces, newlines or special characters.", []string{"3", "AUTH", "default", "pw", "SETNAME", "a b"}},
		{"WRONGPASS invalid username-password pair or user is disabled.", []string{"3", "AUTH", "default", "no", "SETNAME", "new"}},
		{"WRONGPASS invalid username-password pair or user is disabled.", []string{"3", "AUTH", "other", "pw"}},
		{string(errHelloNoAuth), []string{"3", "SETNAME", "new"}},
		{string(errHelloNoAuth), nil},
	} {
		h := newHarness(t)
		h.Host().Users.Require("pw")
		h.Sess.Name = "old"
		require.Equal(t, commandtest.ReplyError(c.want), h.Reply(append([]string{"HELLO"}, c.args...)...), "%q", c.args)
		require.Equal(t, command.Session{Name: "old", Proto: 2, User: h.Ctx.Users.Default}, h.Sess, "%q", c.args)
		require.NotEqual(t, 3, h.Out.Proto)
	}
	h := newHarness(t)
	h.Host().Users.Require("pw")
	require.IsType(t, commandtest.ReplyMap{}, h.Reply("HELLO", "3", "auth", "default", "pw"))
	require.True(t, h.Sess.Authenticated)
}

func TestAuth(t *testing.T) {
	t.Parallel()
	f := func(password string, before, after bool, want any, args ...string) {
		t.Helper()
		h := newHarness(t)
		h.Host().Users.Require(password)
		h.Sess.Authenticated = before
		require.Equal(t, want, h.Reply(append([]string{"AUTH"}, args...)...))
		require.Equal(t, after, h.Sess.Authenticated)
	}
	wrong := commandtest.ReplyError(errWrongPass)
	f("pw", false, true, "OK", "pw")
	f("pw", false, true, "OK", "default", "pw")
	f("pw", false, false, wrong, "no")
	f("pw", false, false, wrong, "")
	f("pw", false, false, wrong, "default", "no")
	f("pw", false, false, wrong, "other", "pw")
	f("pw", true, true, wrong, "no") // a failure does not log the client out
	f("", true, true, commandtest.ReplyError(errNoPass), "x")
	f("", true, true, "OK", "default", "x")
	f("", true, true, wrong, "other", "x")
	f("pw", false, false, commandtest.ReplyError("ERR syntax error"), "a", "b", "c")
}

func TestReset(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.Host().Users.Require("pw")
	h.Sess = command.Session{ID: 5, LibName: "lib", LibVer: "1", Name: "me", DB: 3, User: h.Ctx.Users.Default, Authenticated: true,
		Reply: command.ReplyOff, NoEvict: true, NoTouch: true, Proto: 3, LastWrite: 9}
	require.Equal(t, "RESET", h.Reply("RESET"))
	require.Equal(t, command.Session{ID: 5, LibName: "lib", LibVer: "1", User: h.Ctx.Users.Default, Proto: 2, LastWrite: 9}, h.Sess)
	require.Equal(t, 2, h.Out.Proto)

	h.Host() // without a password every client is authenticated
	require.Equal(t, "RESET", h.Reply("RESET"))
	require.True(t, h.Sess.Authenticated)
}

func TestQuit(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, "OK", h.Reply("QUIT", "whatever"))
	require.True(t, h.Sess.CloseAfter)
}

func TestClientNames(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, commandtest.ReplyNull{}, h.Reply("CLIENT", "GETNAME"))
	require.Equal(t, "OK", h.Reply("CLIENT", "SETNAME", "me!"))
	require.Equal(t, "me!", h.Reply("CLIENT", "GETNAME"))
	for _, bad := range []string{"a b", "a\n", "\x00", "é", "a\x7f"} {
		require.Equal(t, commandtest.ReplyError(errClientName), h.Reply("CLIENT", "SETNAME", bad), "%q", bad)
		require.Equal(t, "me!", h.Sess.Name)
	}
	long := strings.Repeat("n", maxNameBytes)
	require.Equal(t, "OK", h.Reply("CLIENT", "SETNAME", long))
	require.Equal(t, commandtest.ReplyError(errLongName), h.Reply("CLIENT", "SETNAME", long+"n"))
	require.Equal(t, commandtest.ReplyError(errLongName), h.Reply("CLIENT", "SETINFO", "LIB-VER", long+"n"))
	require.Equal(t, commandtest.ReplyError(errLongName), h.Reply("HELLO", "2", "SETNAME", long+"n"))
	require.Equal(t, "OK", h.Reply("CLIENT", "SETNAME", ""))
	h.Proto(3)
	require.Equal(t, commandtest.ReplyNull{}, h.Reply("CLIENT", "GETNAME"))
	require.Equal(t, "_\r\n", string(h.Out.Buf))
}

func TestClientSetInfo(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, "OK", h.Reply("CLIENT", "SETINFO", "Lib-Name", "go(1)"))
	require.Equal(t, "OK", h.Reply("CLIENT", "SETINFO", "LIB-VER", "1.2"))
	require.Equal(t, commandtest.ReplyError("ERR Unrecognized option 'foo'"), h.Reply("CLIENT", "SETINFO", "foo", "x"))
	require.Equal(t, commandtest.ReplyError("ERR lib-ver cannot contain spaces, newlines or special characters."),
		h.Reply("CLIENT", "SETINFO", "lib-ver", "1 2"))
	require.Equal(t, "go(1) 1.2", h.Sess.LibName+" "+h.Sess.LibVer)
	require.Equal(t, "OK", h.Reply("CLIENT", "SETINFO", "LIB-NAME", ""))
	require.Empty(t, h.Sess.LibName)
}

func TestClientSwitches(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Equal(t, "OK", h.Reply("CLIENT", "NO-EVICT", "ON"))
	require.Equal(t, "OK", h.Reply("CLIENT", "NO-TOUCH", "on"))
	require.True(t, h.Sess.NoEvict && h.Sess.NoTouch)
	require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply("CLIENT", "NO-EVICT", "x"))
	require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply("CLIENT", "NO-TOUCH", "x"))
	require.True(t, h.Sess.NoEvict && h.Sess.NoTouch)
	require.Equal(t, "OK", h.Reply("CLIENT", "NO-EVICT", "off"))
	require.Equal(t, "OK", h.Reply("CLIENT", "NO-TOUCH", "OFF"))
	require.False(t, h.Sess.NoEvict || h.Sess.NoTouch)
}

func TestClientReply(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.Nil(t, h.Reply("CLIENT", "REPLY", "SKIP"))
	require.Equal(t, command.ReplySkipNext, h.Sess.Reply)
	require.Nil(t, h.Reply("CLIENT", "REPLY", "OFF"))
	require.Nil(t, h.Reply("CLIENT", "REPLY", "SKIP"))
	require.Equal(t, command.ReplyOff, h.Sess.Reply, "SKIP doesn't turn replies on after the next")
	require.Equal(t, "OK", h.Reply("CLIENT", "REPLY", "ON"))
	require.Equal(t, command.ReplyOn, h.Sess.Reply)
	require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply("CLIENT", "REPLY", "MAYBE"))
}

func TestClientUnblock(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	host := h.Host()
	require.Equal(t, int64(1), h.Reply("CLIENT", "UNBLOCK", "7"))
	require.False(t, host.WithError)
	require.Equal(t, int64(0), h.Reply("CLIENT", "UNBLOCK", "8", "ERROR"))
	require.True(t, host.WithError)
	require.Equal(t, int64(1), h.Reply("CLIENT", "UNBLOCK", "7", "timeout"))
	require.False(t, host.WithError)
	require.Equal(t, []int64{7, 8, 7}, host.Unblocked)
	require.Equal(t, commandtest.ReplyError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"), h.Reply("CLIENT", "UNBLOCK", "x", "y"))
	require.Equal(t, commandtest.ReplyError("ERR value is not an integer or out of range"), h.Reply("CLIENT", "UNBLOCK", "x"))
	require.Equal(t, commandtest.ReplyError("ERR unknown subcommand or wrong number of arguments for 'UNBLOCK'. Try CLIENT HELP."), h.Reply("CLIENT", "UNBLOCK", "1", "ERROR", "z"))
	require.Len(t, host.Unblocked, 3)
}

// threeClients are connections 1, 2 and 3; the harness is 2.
func threeClients(h *commandtest.Harness) *commandtest.FakeHost {
	f := h.Host()
	h.Sess.ID = 2
	for id := int64(1); id <= 3; id++ {
		f.Clients = append(f.Clients, command.ClientInfo{
			ID: id, Addr: "10.0.0.1:" + strings.Repeat("1", int(id)), LAddr: "10.0.0.9:6379", FD: 7, Flags: "N",
			Cmd: "get", User: "default", Resp: 2, Type: "normal", AgeSec: 10 * id,
		})
	}
	return f
}

func TestClientLine(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	f := threeClients(h)
	f.Clients[1] = command.ClientInfo{ID: 2, Addr: "1.2.3.4:5", LAddr: "[::1]:6", FD: 8, Name: "n", AgeSec: 9, IdleSec: 1, Flags: "beT",
		DB: 4, QBuf: 26, QBufFree: 20448, ArgvMem: 10, OBL: 1, OLL: 2, OMem: 3, TotMem: 22298, Cmd: "client|info",
		User: "default", Resp: 3, LibName: "l", LibVer: "v", Multi: -1, Type: "normal"}
	const want = "id=2 addr=1.2.3.4:5 laddr=[::1]:6 fd=8 name=n age=9 idle=1 flags=beT db=4 sub=0 psub=0 ssub=0 multi=-1 " +
		"qbuf=26 qbuf-free=20448 argv-mem=10 multi-mem=0 rbs=3 rbp=3 obl=1 oll=2 omem=3 tot-mem=22298 events=rw " +
		"cmd=client|info user=default redir=-1 resp=3 lib-name=l lib-ver=v\n"
	require.Equal(t, want, h.Reply("CLIENT", "INFO"))
	h.Proto(3)
	require.Equal(t, commandtest.Verbatim(want), h.Reply("CLIENT", "INFO"))
	require.Contains(t, h.Reply("CLIENT", "LIST"), want)
}

func TestClientList(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	threeClients(h)
	ids := func(args ...string) (ids string) {
		t.Helper()
		text := h.Reply(append([]string{"CLIENT", "LIST"}, args...)...).(string)
		for line := range strings.Lines(text) {
			require.True(t, strings.HasSuffix(line, "\n"))
			ids += line[len("id="):strings.IndexByte(line, ' ')]
		}
		return ids
	}
	require.Equal(t, "123", ids())
	require.Equal(t, "123", ids("TYPE", "Normal"))
	require.Equal(t, "", ids("type", "slave"))
	require.Equal(t, "", ids("type", "pubsub"))
	require.Equal(t, "13", ids("ID", "3", "1", "99"))
	for want, args := range map[string][]string{
		"ERR Unknown client type 'x'": {"TYPE", "x"},
		"ERR Invalid client ID":       {"ID", "1", "x"},
	} {
		require.Equal(t, commandtest.ReplyError(want), h.Reply(append([]string{"CLIENT", "LIST"}, args...)...))
	}
	for _, args := range [][]string{{"foo"}, {"TYPE"}, {"ID"}, {"TYPE", "normal", "ID", "1"}} {
		require.Equal(t, commandtest.ReplyError("ERR syntax error"), h.Reply(append([]string{"CLIENT", "LIST"}, args...)...), "%q", args)
	}
}

func TestClientKill(t *testing.T) {
	t.Parallel()
	f := func(want any, killed []int64, self bool, args ...string) {
		t.Helper()
		h := newHarness(t)
		host := threeClients(h)
		require.Equal(t, want, h.Reply(append([]string{"CLIENT", "KILL"}, args...)...))
		require.Equal(t, killed, host.Killed)
		require.Equal(t, self, h.Sess.CloseAfter)
	}
	// The old form may close its own connection.
	f("OK", []int64{1}, false, "10.0.0.1:1")
	f("OK", nil, true, "10.0.0.1:11")
	f(commandtest.ReplyError("ERR No such client"), nil, false, "10.0.0.1:9")
	f(commandtest.ReplyError("ERR No such client"), nil, false, "")

	f(int64(2), []int64{1, 3}, false, "TYPE", "normal")
	f(int64(3), []int64{1, 3}, true, "TYPE", "normal", "SKIPME", "no")
	f(int64(2), []int64{1, 3}, false, "SKIPME", "YES")
	f(int64(1), []int64{3}, false, "ID", "3")
	f(int64(0), nil, false, "ID", "2")
	f(int64(1), nil, true, "ID", "2", "SKIPME", "NO")
	f(int64(1), []int64{3}, false, "addr", "10.0.0.1:111", "laddr", "10.0.0.9:6379")
	f(int64(0), nil, false, "addr", "")
	f(int64(0), nil, false, "laddr", "x", "user", "default")
	f(int64(1), []int64{3}, false, "maxage", "25")
	f(int64(2), []int64{1, 3}, false, "user", "default", "maxage", "10")
	f(int64(0), nil, false, "type", "master")

	f(commandtest.ReplyError("ERR client-id should be greater than 0"), nil, false, "ID", "x")
	f(commandtest.ReplyError("ERR client-id should be greater than 0"), nil, false, "ID", "0")
	f(commandtest.ReplyError("ERR maxage is not an integer or out of range"), nil, false, "MAXAGE", "x")
	f(commandtest.ReplyError("ERR maxage should be greater than 0"), nil, false, "MAXAGE", "0")
	f(commandtest.ReplyError("ERR Unknown client type 'x'"), nil, false, "TYPE", "x")
	f(commandtest.ReplyError("ERR No such user 'x'"), nil, false, "USER", "x")
	f(commandtest.ReplyError("ERR syntax error"), nil, false, "SKIPME", "maybe")
	f(commandtest.ReplyError("ERR syntax error"), nil, false, "USER", "default", "ID")
	f(commandtest.ReplyError("ERR syntax error"), nil, false, "foo", "bar")
}
