package functions

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/redisversion"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

const limitBytes = 2 << 20

// follower gets its libraries as records, and suspends each run as often as it can. A tick takes 1 ms.
type follower struct {
	lua.Host
	t      *testing.T
	store  *shard.Store
	set    *Set
	ticks  int
	kills  bool
	frozen bool // ticks take no time
	logged string
}

func (f *follower) Tick() lua.Verdict {
	if !f.frozen {
		f.ticks++
	}
	if f.kills {
		return lua.Kill
	}
	return lua.Yield
}
func (f *follower) Suspend()               {}
func (f *follower) Seconds() float64       { return float64(f.ticks) / 1000 }
func (f *follower) Log(_ int, text string) { f.logged += text }

func newFollower(t *testing.T) *follower {
	f := &follower{t: t, store: shard.NewStore(shard.Options{})}
	f.set = NewSet(f, limitBytes, redisversion.Default)
	t.Cleanup(func() { f.store.Close() })
	return f
}

// text returns a library with one function, which has the name of the library.
func text(name, atLoad, atCall string) string {
	return fmt.Sprintf("#!lua name=%s\n%s redis.register_function('%[1]s', function() %[3]s end)", name, atLoad, atCall)
}

func (f *follower) put(name, atLoad, atCall string) {
	l := shard.Library{Name: name, Code: text(name, atLoad, atCall), Functions: 1}
	require.NoError(f.t, f.store.Apply(journal.LSN(1), l.Op()))
}

func (f *follower) update() error { return f.set.Update(f.store.NewTx().Libraries()) }

func (f *follower) call(name string) string {
	require.NoError(f.t, f.update())
	function := f.set.Function([]byte(name))
	if function == nil {
		return "not found"
	}
	var out resp.Writer
	require.NoError(f.t, f.set.Machine().Run(function.Chunk, nil, nil, &out))
	return strings.TrimSpace(string(out.Buf))
}

func heapBytes() int {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc)
}

// Wherever a library hides what it keeps, the memory stays limited (I12).
func TestGrowthIsLimited(t *testing.T) {
	for _, hidden := range []string{
		"big", "{[big] = 1}", "{x = big}", "setmetatable({}, {big})", "function() return big end", "big:sub(1, 1)",
		"big:gsub('x+', 'y')", "big:gmatch('y')", "('y'):gmatch(big)", "big:sub(1, 1):gmatch('y')",
		"coroutine.create(function() return big end)", "coroutine.wrap(function() return big end)",
		"loadstring('return 1', big)", "loadstring(('x=y '):rep(500))", "{big:byte(1, 7000)}",
	} {
		t.Run(hidden, func(t *testing.T) {
			before := heapBytes()
			f := newFollower(t)
			f.put("f", "local t = {}", "local big = ('x'):rep(1e5) t[#t + 1] = "+hidden)
			for range 100 {
				f.call("f")
			}
			require.Less(t, heapBytes()-before, 2*limitBytes)
		})
	}
}

// Garbage does not count, and a value that is kept in many places counts once.
func TestVariablesLast(t *testing.T) {
	f := newFollower(t)
	f.put("f", "local t, big = {}, ('x'):rep(5e5)", "t[#t + 1] = {t, big, (big .. #t):sub(-2)} return #t .. t[1][3]")
	for range 49 {
		f.call("f")
	}
	f.put("other", "", "")
	require.Equal(t, "$4\r\n50x0", f.call("f"))
	require.Empty(t, f.logged)
}

func TestCoroutineEndsWithItsCall(t *testing.T) {
	f := newFollower(t)
	f.put("f", "local c", "c = c or coroutine.create(function() while true do coroutine.yield(1) end end) return (select(2, coroutine.resume(c)))")
	require.Equal(t, ":1", f.call("f"))
	require.Contains(t, f.call("f"), "cannot resume dead coroutine")
}

func TestHostileLibraryIsRefused(t *testing.T) {
	f := newFollower(t)
	c := f.set.NewChange(Append)
	require.Equal(t, errTimeout, c.Add(text("f", "while true do end", "")))
	f.frozen = true // a collection takes any number of ticks
	for atLoad, want := range map[string]string{
		"local s = 'x' while true do s = s .. s end":                  "not enough memory",
		strings.Repeat("do end ", 10_000):                             "not enough memory",
		"local function f() return 1 + f() end f()":                   "stack overflow",
		"for i = 1, 1e9 do redis.register_function(i, redis.log) end": "not enough memory",
	} {
		require.ErrorContains(t, c.Add(text("f", atLoad, "")), want)
	}
	const large = "local s = ('x'):rep(15e5)"
	require.NoError(t, c.Add(text("f", large, "return s")))
	require.Equal(t, errTooLarge, c.Add(text("g", large, "return s")))
}

// A library that the leader has accepted also loads on a node that is slower, or whose functions
// keep more.
func TestStoredLibraryLoads(t *testing.T) {
	f := newFollower(t)
	f.put("f", "local s", "s = ('x'):rep(15e5)")
	f.call("f")
	f.put("g", "local s = ('x'):rep(1e6) for i = 1, 1e6 do end", "return #s")
	require.Equal(t, ":1000000", f.call("g"))
	require.Contains(t, f.logged, "lose their local variables")
}

func TestKilledUpdateLosesNoLibrary(t *testing.T) {
	f := newFollower(t)
	f.put("f", "for i = 1, 1e5 do end", "return 1")
	f.kills = true
	require.ErrorIs(t, f.update(), lua.ErrKilled)
	f.kills = false
	require.Equal(t, ":1", f.call("f"))
}

func TestLibraryOverTheLimitStopsNoOther(t *testing.T) {
	f := newFollower(t)
	f.put("f", "local s = ('x'):rep(1e7)", "")
	f.put("g", "", "return 1")
	require.Equal(t, "not found", f.call("f"))
	require.Equal(t, ":1", f.call("g"))
	require.Contains(t, f.logged, "The library f is stored, but its functions cannot run")
}

// A former leader loads its store again, and gets other records with the same LSNs (I14).
func TestStoreIsLoadedAgain(t *testing.T) {
	f := newFollower(t)
	f.put("lost", "", "return 1")
	require.Equal(t, ":1", f.call("lost"))
	f.store.Reset()
	f.put("kept", "", "return 2")
	require.Equal(t, "not found", f.call("lost"))
	require.Equal(t, ":2", f.call("kept"))
}
