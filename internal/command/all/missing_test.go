package all

import (
	"bufio"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/commandtest"
)

func TestMissing(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"XNACK": true, "xnack": true, "json.set": true, "FT.SEARCH": true, "memory|Malloc-Stats": true,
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
	f("ERR unknown command 'XNack', with args beginning with: 'k' 'v' (Hapax does not have XNACK yet)", "XNack", "k", "v")
	f("ERR unknown command 'vadd', with args beginning with: (Hapax does not have VADD yet)", "vadd")
	f("ERR unknown command 'JSON.SET', with args beginning with: 'k' (Hapax does not have JSON.SET yet)", "JSON.SET", "k")
	f("ERR unknown command 'XDAD', with args beginning with: 'k' ", "XDAD", "k")
	f("ERR unknown subcommand 'malloc-stats'. Try MEMORY HELP. (Hapax does not have MEMORY MALLOC-STATS yet)", "memory", "malloc-stats")
	f("ERR unknown subcommand 'puase'. Try CLIENT HELP.", "client", "puase", "1")
}

// Every command of a real Redis is either in the table or in the list of missing ones.
func TestEveryCommandOfRedisIsKnown(t *testing.T) {
	t.Parallel()
	conn := commandtest.DialRedis(t)
	for _, name := range commandtest.AskRedis(t, conn, bufio.NewReader(conn), "COMMAND", "LIST").([]any) {
		container, _, _ := strings.Cut(name.(string), "|")
		if command.Missing(container) {
			continue
		}
		require.True(t, command.Missing(name.(string)) || Commands.Named([]byte(name.(string))) != nil, name)
	}
}
