package all

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func TestMissing(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"VADD": true, "vadd": true, "json.set": true, "FT.SEARCH": true, "memory|Malloc-Stats": true,
		"get": false, "idem": false, "nosuch": false, "nosuch.set": false, ".": false, "": false, "client|list": false,
	} {
		require.Equal(t, want, command.Missing(name), name)
	}
	for _, c := range everyRow() {
		require.False(t, command.Missing(c.FullName()), "%s is in the table, so take it off the list", c.FullName())
	}
}

func TestMissingCommandSaysSo(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	f := func(want string, args ...string) {
		t.Helper()
		require.Equal(t, commandtest.ReplyError(want), h.Reply(args...))
	}
	f("ERR unknown command 'VSim', with args beginning with: 'k' 'v' (Hapax does not have VSIM)", "VSim", "k", "v")
	f("ERR unknown command 'vadd', with args beginning with: (Hapax does not have VADD)", "vadd")
	f("ERR unknown command 'JSON.SET', with args beginning with: 'k' (Hapax does not have JSON.SET)", "JSON.SET", "k")
	f("ERR unknown command 'XDAD', with args beginning with: 'k' ", "XDAD", "k")
	f("ERR unknown subcommand 'malloc-stats'. Try MEMORY HELP. (Hapax does not have MEMORY MALLOC-STATS)", "memory", "malloc-stats")
	f("ERR unknown subcommand 'puase'. Try CLIENT HELP.", "client", "puase", "1")
}

// A rule may name what only Redis has. A typing mistake is an error, because it may leave a command allowed.
func TestRulesNameMissingCommands(t *testing.T) {
	t.Parallel()
	users := acl.NewUsers(Commands.Catalog())
	for _, rule := range []string{"+psync", "+replconf", "+replconf|ack", "-MIGRATE", "-module|load", "-hotkeys|get", "+json.get", "-@search", "+debug|sleep"} {
		require.NoError(t, users.Set("bob", []string{rule}))
	}
	for _, rule := range []string{"+replcnof", "-module|laod", "-hotkeys|gte", "+jsno.get", "-@serach", "-flushal", "-conifg|set.", "+|"} {
		require.ErrorContains(t, users.Set("bob", []string{rule}), "Unknown command or category", rule)
	}
}
