package all

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

func TestLookupInAnyCase(t *testing.T) {
	t.Parallel()
	for _, c := range Commands.All() {
		mixed := []byte(c.Name)
		for i := range mixed {
			if i%2 == 0 {
				mixed[i] = strings.ToUpper(c.Name)[i]
			}
		}
		for _, name := range []string{c.Name, strings.ToUpper(c.Name), string(mixed)} {
			require.Same(t, c, Commands.Lookup([]byte(name)), name)
		}
		require.NotSame(t, c, Commands.Lookup([]byte(c.Name[1:])))
	}
	// Bytes that setting bit 5 turns into letters.
	for _, name := range []string{"", "GE\x14", "ge\x54\x00", "g\x45\x74 ", strings.Repeat("g", 1000), "\x00", "get\x00"} {
		require.Nil(t, Commands.Lookup([]byte(name)), "%q", name)
	}
	require.Nil(t, Commands.Lookup([]byte("\x07\x05\x14")), "GET without bits 5 and 6")
	// Names whose first eight bytes are equal.
	for _, name := range []string{"incrbyflyyy", "randomkex", "pexpireax"} {
		require.Nil(t, Commands.Lookup([]byte(name)), name)
	}
	for _, c := range Commands.All() {
		longer := []byte(c.Name)
		for range 2000 { // with so many lengths, some lookups begin at the right slot
			longer = append(longer, 'q')
			require.Nil(t, Commands.Lookup(longer))
		}
	}
}

func TestResolveErrors(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 200)
	f := func(want string, words ...string) {
		t.Helper()
		_, err := Commands.Resolve(commandtest.Args(words...))
		require.EqualError(t, err, want)
	}
	f("ERR unknown command 'foo', with args beginning with: ", "foo")
	f("ERR unknown command 'foo', with args beginning with: 'a' 'b' ", "foo", "a", "b")
	f("ERR unknown command 'foo', with args beginning with: 'c  d' 'e' ", "foo", "c\r\nd", "e\x00f")
	f("ERR unknown command 'f', with args beginning with: 'a' ", "f\x00oo", "a")
	f("ERR unknown command '"+long[:128]+"', with args beginning with: ", long)
	f("ERR unknown command 'f', with args beginning with: '"+long[:100]+"' '"+long[:25]+"' ", "f", long[:100], long, "z")
	f("ERR unknown subcommand 'foo'. Try CLIENT HELP.", "client", "foo", "bar")
	f("ERR unknown subcommand '"+long[:128]+"'. Try CONFIG HELP.", "cOnfig", long)
	f("ERR wrong number of arguments for 'client' command", "CLIENT")
	f("ERR wrong number of arguments for 'get' command", "GET")
	f("ERR wrong number of arguments for 'get' command", "GET", "a", "b")
	f("ERR wrong number of arguments for 'client|id' command", "CLIENT", "ID", "x")
	f("ERR wrong number of arguments for 'mset' command", "mset", "a")
}

func TestResolveFinds(t *testing.T) {
	t.Parallel()
	f := func(want string, words ...string) {
		t.Helper()
		c, err := Commands.Resolve(commandtest.Args(words...))
		require.NoError(t, err)
		require.Equal(t, want, c.FullName())
	}
	f("get", "Get", "k")
	f("command", "COMMAND")
	f("command|count", "COMMAND", "cOUNT")
	f("client|no-evict", "client", "NO-EVICT", "on")
	f("object|encoding", "object", "encoding", "k")
}

func TestKeysOfEveryShape(t *testing.T) {
	t.Parallel()
	f := func(want string, words ...string) {
		t.Helper()
		row := Commands.Find(commandtest.Args(words...))
		var got []string
		for _, k := range command.AppendKeys(nil, row, commandtest.Args(words...)) {
			require.Equal(t, shard.MakeKey(k.Bytes), k)
			got = append(got, string(k.Bytes))
		}
		require.Equal(t, want, strings.Join(got, " "))
	}
	f("k", "get", "k")
	f("a c", "mset", "a", "1", "c", "2")
	f("a c", "mset", "a", "1", "c") // refused by its handler
	f("a", "mset", "a")
	f("", "mset")
	f("", "get")
	f("a b", "lcs", "a", "b", "idx")
	f("a", "lcs", "a")
	f("a b", "copy", "a", "b", "db", "1")
	f("a", "copy", "a")
	f("a b c", "del", "a", "b", "c")
	f("k", "object", "encoding", "k")
	f("k", "memory", "usage", "k", "samples", "1")
	f("", "memory", "usage")
	f("k", "idem", "k", "begin", "f", "o", "1")
	f("k", "dedup", "k", "info")
	f("a b", "msetex", "2", "a", "1", "b", "2", "nx")
	f("a", "msetex", "1", "a", "1", "b", "2")
	for _, count := range []string{"3", "0", "-1", "x", "", "9223372036854775807"} {
		f("", "msetex", count, "a", "1", "b", "2") // refused by its handler
	}
	f("l d", "sort", "l", "by", "store", "LIMIT", "0", "store", "Store", "d", "desc")
	f("l e", "sort", "l", "store", "store", "store", "e")
	f("l", "sort", "l", "get", "store", "store")
	f("l", "sort", "l", "limit", "store", "d")
	f("l", "sort_ro", "l", "store", "d")
	f("", "msetex", "1")
	f("", "msetex")
	f("", "ping", "k")
	f("", "client", "kill", "k")
}

func TestOddKeySpecs(t *testing.T) {
	t.Parallel()
	f := func(want string, spec command.KeySpec) {
		t.Helper()
		var got []string
		for _, k := range command.AppendKeys(nil, &command.Command{Keys: []command.KeySpec{spec}}, commandtest.Args("c", "1", "2", "3", "4")) {
			got = append(got, string(k.Bytes))
		}
		require.Equal(t, want, strings.Join(got, " "), "%+v", spec)
	}
	f("1 2 3 4", command.KeySpec{Begin: 1, Last: -1, Step: 1})
	f("1 3", command.KeySpec{Begin: 1, Last: -1, Step: 2})
	f("1 2 3", command.KeySpec{Begin: 1, Last: -2, Step: 1})
	f("1 2 3 4", command.KeySpec{Begin: 1, Last: 99, Step: 1})
	f("", command.KeySpec{Begin: 9, Last: 9, Step: 1})
	f("", command.KeySpec{Begin: 3, Last: 2, Step: 1})
	f("", command.KeySpec{Begin: 1, Last: -9, Step: 1})
	f("1 2", command.KeySpec{Begin: 1, Last: 2, Step: 0})
	f("1 2", command.KeySpec{Begin: 1, Last: 2, Step: -3})
}

func TestLookupAllocatesNothing(t *testing.T) {
	request := commandtest.Args("sEt", "key", "value")
	sub := commandtest.Args("object", "ENCODING", "key")
	keys := make([]shard.Key, 0, 8)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		for _, r := range [][][]byte{request, sub} {
			row, err := Commands.Resolve(r)
			if err != nil {
				t.Fatal(err)
			}
			keys = command.AppendKeys(keys[:0], row, r)
		}
		if Commands.Lookup(request[1]) != nil {
			t.Fatal("found a command called key")
		}
	}))
	require.Len(t, keys, 1)
}

func BenchmarkResolve(b *testing.B) {
	requests := [][][]byte{commandtest.Args("GET", "k"), commandtest.Args("set", "k", "v"), commandtest.Args("IDEM", "k", "BEGIN", "f", "o", "1")}
	b.ReportAllocs()
	for i := range b.N {
		if _, err := Commands.Resolve(requests[i%len(requests)]); err != nil {
			b.Fatal(err)
		}
	}
}
