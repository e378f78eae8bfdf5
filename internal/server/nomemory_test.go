package server

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

const (
	nothingChanged = "-OOM the system gave no memory, nothing was changed\r\n"
	writtenStays   = "-OOM the system gave no memory. What the command or script has written so far stays."
)

// If the system refuses memory, the reply says truly what has happened, and the log has the same as the memory.
func TestSystemRefusesMemory(t *testing.T) {
	l := newLab(t)
	m, listener := l.session(), l.session()
	// {a} and {b} are in different shards. That of {b} will be full. A deadline changes the size of its entries.
	m.ask("SET {a}text old EX 100\r\nHSET {a}hash f v\r\nSET {b}text " + strings.Repeat("v", 304) + "\r\nSET {b}ttl " + strings.Repeat("v", 209) + " EX 100\r\nRPUSH {b}list 1 2 3\r\n")
	for _, k := range []string{"{a}stream", "{b}stream"} {
		m.ask("XADD " + k + " 1-1 f v\r\nXGROUP CREATE " + k + " g 0\r\n")
	}
	l.eng.Store.Pool().Map = func(int64) unsafe.Pointer { return nil }
	for i := 0; m.do("SET", fmt.Sprint("{b}", i), strings.Repeat("v", 3000)) != nothingChanged; {
		i++
	}
	for i := 0; m.do("SET", fmt.Sprint("{b}", i), strings.Repeat("v", 1000+100*i)) != nothingChanged; { // the last slabs
		i++
	}
	state := func(m *mem) (all string) {
		for _, k := range []string{"{a}text", "{a}new", "{a}hash", "{a}stream", "{a}list", "{b}text", "{b}ttl", "{b}new", "{b}list", "{b}stream"} {
			all += m.do("DUMP", k) + m.do("PEXPIRETIME", k)
		}
		return all
	}
	listener.ask("HELLO 3\r\nCLIENT TRACKING ON BCAST\r\n")
	big := strings.Repeat("v", 100_000)
	for _, request := range []string{
		"MSET {a}text new {a}new new {a}hash new {a}text again {b}new " + big, "MSETNX {a}new new {b}new " + big,
		"MSETEX 2 {a}text new {b}text " + big + " KEEPTTL", "MSETEX 2 {a}new new {b}text " + big + " EX 5",
		"EXPIRE {b}text 100", "PERSIST {b}ttl", "RENAME {a}hash {b}new",
		"XTRIM {b}stream MAXLEN 0", "XTRIM {b}stream MINID ~ 2", "XTRIM {b}stream MAXLEN 0 DELREF",
	} {
		before, last := state(m), l.eng.Last()
		require.Equal(t, nothingChanged, m.do(strings.Fields(request)...), "%.40s", request)
		require.Equal(t, before, state(m), "%.40s", request)
		require.Equal(t, last, l.eng.Last())
		require.Empty(t, listener.ask(""))
	}
	require.Contains(t, m.ask("MULTI\r\nSET {a}text first\r\n"+wire("MSET", "{a}text", "second", "{b}new", big)+"GET {a}text\r\nEXEC\r\n"),
		"*3\r\n+OK\r\n"+nothingChanged+"$5\r\nfirst\r\n")
	require.Contains(t, m.do("EVAL", "redis.call('SET', '{a}new', 1) redis.call('SET', '{b}new', ARGV[1])", "0", big), writtenStays)
	require.Contains(t, m.ask("XREADGROUP GROUP g c STREAMS {a}stream {b}stream > >\r\n"), writtenStays)

	want := state(m)
	require.NoError(t, l.eng.Close())
	l.eng = nil
	require.Equal(t, want, state(newLab(t, func(s *setup) { s.files = l.fs }).session()))
}
