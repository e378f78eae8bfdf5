package all

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

var refused = "-" + command.ErrProtected.Error()

func refusalOf(request []string) string {
	if slices.Contains([]string{"flushdb", "flushall", "swapdb"}, strings.ToLower(request[0])) {
		return flushRefused
	}
	return refused
}

// protected returns a harness with idem-protect and a live record of IDEM under i, of DEDUP under d.
func protected(t *testing.T) *commandtest.Harness {
	h := newHarness(t)
	h.Ctx.Protection = command.ProtectRecords
	require.Equal(t, "*1\r\n$8\r\nacquired", h.Do("IDEM", "i", "BEGIN", "f", "o", "60000"))
	require.Contains(t, h.Do("DEDUP", "d", "CLAIM", "60000"), "claimed")
	return h
}

// Every write command of the table is refused for a key with a record, and changes nothing.
func TestEveryWriteCommandLeavesRecords(t *testing.T) {
	t.Parallel()
	h := protected(t)
	// Commands whose keys are not at a fixed position, or that need none.
	special := map[string][]string{
		"sort": {"l", "STORE", "KEY"}, "georadius": {"g", "1", "1", "1", "m", "STORE", "KEY"},
		"georadiusbymember": {"g", "m", "1", "m", "STORE", "KEY"},
		"flushall":          {}, "flushdb": {}, "swapdb": {"0", "1"},
	}
	tested := 0
	for _, c := range everyRow() {
		if c.Flags&command.Write == 0 || c.KeepsRecords || len(c.Sub) > 0 {
			continue
		}
		if c.Name == "xreadgroup" { // as in Redis, it only reads its keys, which are no records
			continue
		}
		if strings.HasPrefix(c.FullName(), "function|") || c.Name == "purge" { // they write no keys
			continue
		}
		names := strings.Split(c.FullName(), "|")
		args, isSpecial := special[c.Name]
		if !isSpecial {
			args = make([]string, max(c.Arity, -c.Arity)-len(names)+2)
			for i := range args {
				args[i] = "KEY"
			}
			if c.Arity > 0 {
				args = args[:c.Arity-len(names)]
			}
			for _, k := range c.Keys {
				if k.Counted {
					args[k.Begin-1] = "1"
				}
			}
		}
		for _, key := range []string{"i", "d"} {
			request := slices.Clone(names)
			for _, arg := range args {
				if arg == "KEY" {
					arg = key
				}
				request = append(request, arg)
			}
			h.RequireSilent(func() { require.Equal(t, refusalOf(request), h.Do(request...), "%q", request) })
		}
		tested++
	}
	require.Greater(t, tested, 80)
}

// A command with several keys changes none of them, and one that touches no record works.
func TestProtectionIsExact(t *testing.T) {
	t.Parallel()
	h := protected(t)
	h.Do("SET", "s", "v")
	h.Do("SET", "t", "v")
	for _, request := range [][]string{
		{"DEL", "s", "i"}, {"MSET", "s", "1", "d", "2"}, {"RENAME", "s", "i"}, {"RENAME", "i", "s"}, {"MOVE", "i", "1"},
		{"COPY", "s", "i", "REPLACE"}, {"EXPIRE", "i", "1"}, {"PERSIST", "d"}, {"GETDEL", "d"}, {"SETRANGE", "i", "4", "x"},
	} {
		h.RequireSilent(func() { require.Equal(t, refused, h.Do(request...), "%q", request) })
	}
	require.Equal(t, ":1", h.Do("COPY", "i", "copy"), "a copy leaves the record")
	require.Equal(t, ":1", h.Do("DEL", "s"))
	require.Equal(t, "*1\r\n$7\r\npending", h.Do("IDEM", "i", "BEGIN", "f", "o", "1"))
	require.Equal(t, ":1", h.Do("IDEM", "i", "COMPLETE", "f", "o", "r"))
	require.Equal(t, ":1", h.Do("ONCE", "o", "60000"))
	require.Equal(t, ":1", h.Do("DEL", "o"), "that is how ONCE is taken back")

	// Records in another database.
	h.Sess.DB = 1
	h.Do("SET", "i", "v")
	require.Equal(t, refused, h.Do("COPY", "i", "i", "DB", "0", "REPLACE"))
	require.Equal(t, flushRefused, h.Do("FLUSHALL"))
	require.Equal(t, flushRefused, h.Do("SWAPDB", "1", "0"))
	require.Equal(t, "+OK", h.Do("SWAPDB", "1", "2"))
	require.Equal(t, "+OK", h.Do("FLUSHDB"))

	// Expired records protect nothing, and other values that begin like one neither.
	h.Ctx.NowMilli += 3_000_000_000
	h.Do("SET", "like", "\xf1ID")
	require.Equal(t, "+OK", h.Do("FLUSHALL"))
}

// A user with the rule skip-idem-protect can change records as if nothing protected them.
func TestUserMayChangeRecords(t *testing.T) {
	t.Parallel()
	requests := [][]string{
		{"SET", "i", "v"}, {"DEL", "d"}, {"EXPIRE", "i", "1"}, {"PERSIST", "d"}, {"RENAME", "s", "i"}, {"MOVE", "d", "1"},
		{"COPY", "s", "i", "REPLACE"}, {"FLUSHDB"}, {"FLUSHALL"}, {"SWAPDB", "0", "1"},
	}
	for _, request := range requests {
		h := protected(t)
		h.Do("SET", "s", "v")
		require.Equal(t, refusalOf(request), h.Do(request...), "the user default has no such right")
		require.Equal(t, "+OK", h.Do("ACL", "SETUSER", "default", "skip-idem-protect"))
		require.NotEmpty(t, h.Written(func() { require.NotContains(t, h.Do(request...), "-", "%q", request) }))
	}
	h := protected(t)
	h.Do("ACL", "SETUSER", "default", "skip-idem-protect")
	h.Do("ACL", "SETUSER", "default", "idem-protect")
	require.Equal(t, refused, h.Do("DEL", "i"), "the right can be taken away")
}
