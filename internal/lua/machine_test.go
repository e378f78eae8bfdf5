package lua

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// TestSuspendedRunGoesOn suspends a run at every tick, also inside of coroutines.
func TestSuspendedRunGoesOn(t *testing.T) {
	host := newTestHost()
	pauses := 0
	host.verdict, host.suspend = func(int) Verdict { return Yield }, func() { pauses++ }
	m := New(host, DefaultLimits)
	got := eval(m, `
		local function count(n) local s = 0 for i = 1, n do s = s + 1 end return s end
		local outer = coroutine.wrap(function()
			local inner = coroutine.wrap(function() coroutine.yield(count(30000)) return count(20000) end)
			coroutine.yield(inner() + count(30000))
			return inner()
		end)
		return outer() + outer() + count(50000)`, 2)
	if got != ":130000\r\n" {
		t.Errorf("got %q", got)
	}
	if host.ticks < 12 || pauses != host.ticks {
		t.Errorf("%d ticks, %d pauses", host.ticks, pauses)
	}
}

// TestKill checks that neither pcall nor a coroutine keeps a run from its end.
func TestKill(t *testing.T) {
	host := newTestHost()
	host.verdict = func(ticks int) Verdict { return Kill }
	m := New(host, DefaultLimits)
	for _, source := range []string{
		"while true do end",
		"while true do pcall(function() while true do end end) end",
		"while true do xpcall(function() while true do end end, function() end) end",
		"while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
	} {
		c, err := m.Compile("user_script", source)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Run(c, nil, nil, &reply{}); !errors.Is(err, ErrKilled) {
			t.Errorf("%s: %v", source, err)
		}
	}
	host.verdict = nil
	if got := eval(m, "return 1", 2); got != ":1\r\n" {
		t.Errorf("the next run returns %q", got)
	}
}

// The server stops while a script waits inside a coroutine.
func TestGoroutineEndsDuringASuspendedRun(t *testing.T) {
	host := newTestHost()
	host.verdict, host.suspend = func(int) Verdict { return Yield }, runtime.Goexit
	m := New(host, DefaultLimits)
	var run sync.WaitGroup
	run.Go(func() { t.Error(eval(m, "pcall(coroutine.wrap(function() while true do end end))", 2)) })
	run.Wait()
	if len(m.threads) != 0 {
		t.Errorf("%d coroutines go on", len(m.threads))
	}
}

// TestRunsShareNothing checks that a run finds nothing of the one before.
func TestRunsShareNothing(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	first := eval(m, "cjson.encode_max_depth(1) redis.setresp(3) return tostring(math.random())", 2)
	if again := eval(m, "return tostring(math.random())", 2); again == first { // but this goes on
		t.Errorf("random numbers: %q, then %q", first, again)
	}
	if got := eval(m, "return {cjson.encode({{1}}), tostring(redis.call('get', 'x'))}", 2); got != "*2\r\n$5\r\n[[1]]\r\n$5\r\nfalse\r\n" {
		t.Errorf("got %q", got)
	}
}

// TestCoroutinesAreLimited keeps coroutines that have not ended. Ended ones do not count.
func TestCoroutinesAreLimited(t *testing.T) {
	m := New(newTestHost(), Limits{MemoryBytes: hostileLimit, Depth: 100*threadUnits + 1000})
	const wrap = "for i = 1, %s do local f = coroutine.wrap(function() %s end) f() end return 1"
	if got := eval(m, fmt.Sprintf(wrap, "1000", ""), 2); got != ":1\r\n" {
		t.Errorf("got %q", got)
	}
	if got := eval(m, fmt.Sprintf(wrap, "1000", "coroutine.yield()"), 2); !strings.Contains(got, "too many coroutines") {
		t.Errorf("got %q", got)
	}
}

// TestStackOfTheRunBefore needs a second segment of the stack in two runs. The first one takes it from memory
// that the second one uses for KEYS.
func TestStackOfTheRunBefore(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	const deep = "local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end local n = f(1700) "
	c, err := m.Compile("user_script", deep)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Run(c, nil, nil, &reply{}); err != nil {
		t.Fatal(err)
	}
	if got := eval(m, deep+"return KEYS[1] .. n", 2); got != "$6\r\nk11700\r\n" {
		t.Errorf("got %q", got)
	}
}

// TestChunkRunsAgain runs one compiled chunk with other arguments.
func TestChunkRunsAgain(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	c, err := m.Compile("user_script", "return KEYS[1] .. ARGV[1]")
	if err != nil {
		t.Fatal(err)
	}
	for _, arg := range []string{"a", "b"} {
		var out reply
		if err := m.Run(c, [][]byte{[]byte("k")}, [][]byte{[]byte(arg)}, &out); err != nil {
			t.Fatal(err)
		}
		if got := string(out.Buf); got != "$2\r\nk"+arg+"\r\n" {
			t.Errorf("got %q", got)
		}
	}
}

// TestShortScriptsAllocateNothing runs a script that takes a lock.
func TestShortScriptsAllocateNothing(t *testing.T) {
	host := &benchHost{values: map[string][]byte{"k": []byte("token")}}
	m := New(host, DefaultLimits)
	c, err := m.Compile("user_script", benchScripts[1].source)
	if err != nil {
		t.Fatal(err)
	}
	var out reply
	keys, argv := [][]byte{[]byte("k")}, [][]byte{[]byte("token"), []byte("30000")}
	n := testing.AllocsPerRun(100, func() {
		out.Buf = out.Buf[:0]
		if err := m.Run(c, keys, argv, &out); err != nil || string(out.Buf) != ":1\r\n" {
			t.Fatalf("%q, %v", out.Buf, err)
		}
	})
	if n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// TestReplies converts replies of commands to Lua and back, in both versions of the protocol.
func TestReplies(t *testing.T) {
	for _, s := range []struct{ raw, script, want string }{
		{"+OK\r\n", "return reply", "+OK\r\n"},
		{":5\r\n", "return reply + 1", ":6\r\n"},
		{"$-1\r\n", "return reply == false", "#t\r\n"},
		{"*-1\r\n", "return reply == false", "#t\r\n"},
		{"*2\r\n$1\r\na\r\n*1\r\n:1\r\n", "return reply", "*2\r\n$1\r\na\r\n*1\r\n:1\r\n"},
		{"*3\r\n$1\r\na\r\n$-1\r\n-ERR x\r\n", "return reply", "*3\r\n$1\r\na\r\n#f\r\n-ERR x\r\n"},
		{"_\r\n", "return reply == nil", "#t\r\n"},
		{"#t\r\n", "return tostring(reply)", "$4\r\ntrue\r\n"},
		{"#f\r\n", "return tostring(reply)", "$5\r\nfalse\r\n"},
		{",1.5\r\n", "return reply", ",1.5\r\n"},
		{",1.5\r\n", "return reply.double * 2", ":3\r\n"},
		{"(12345678901234567890\r\n", "return reply", "(12345678901234567890\r\n"},
		{"=7\r\ntxt:abc\r\n", "return reply", "=7\r\ntxt:abc\r\n"},
		{"=7\r\ntxt:abc\r\n", "return reply.verbatim_string.format", "$3\r\ntxt\r\n"},
		{"%1\r\n+a\r\n:1\r\n", "return type(reply.map)", "$5\r\ntable\r\n"},
		{"%1\r\n$1\r\na\r\n:1\r\n", "return reply", "%1\r\n$1\r\na\r\n:1\r\n"},
		{"~2\r\n$1\r\na\r\n:1\r\n", "return reply", "~2\r\n:1\r\n$1\r\na\r\n"},
		{"~1\r\n$1\r\na\r\n", "return tostring(reply.set.a)", "$4\r\ntrue\r\n"},
	} {
		m := New(newTestHost(), DefaultLimits)
		raw := strings.ReplaceAll(s.raw, "\r\n", `\r\n`)
		source := "redis.setresp(3) local reply = redis.call('raw', '" + raw + "') " + s.script
		if got := eval(m, source, 3); got != s.want {
			t.Errorf("%q, %s: got %q, want %q", s.raw, s.script, got, s.want)
		}
	}
}

// TestLog checks redis.log.
func TestLog(t *testing.T) {
	host := newTestHost()
	eval(New(host, DefaultLimits), "redis.log(redis.LOG_WARNING, 'a', 5, 'b')", 2)
	if len(host.logged) != 1 || host.logged[0] != "3 a 5 b" {
		t.Errorf("logged %q", host.logged)
	}
}

func TestALongArgumentIsNotCopied(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	c, err := m.Compile("user_script", "return #ARGV[1]")
	if err != nil {
		t.Fatal(err)
	}
	var out reply
	var before, after runtime.MemStats
	argv := [][]byte{make([]byte, 8<<20)}
	runtime.ReadMemStats(&before)
	err = m.Run(c, nil, argv, &out)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || string(out.Buf) != ":8388608\r\n" || allocated > 4<<20 {
		t.Errorf("%q and %v, with %d bytes", out.Buf, err, allocated)
	}
}

func TestAFunctionKeepsACopyOfALongArgument(t *testing.T) {
	m, registry := NewForLibraries(newTestHost(), DefaultLimits), Registry{}
	err := m.Load("local kept redis.register_function('f', function(_, args) kept = kept or args[1] return kept:byte(1) end)", registry)
	if err != nil {
		t.Fatal(err)
	}
	argv := [][]byte{make([]byte, 2*pieceBytes)}
	for range 2 {
		var out reply
		if err := m.Run(registry["f"].Chunk, nil, argv, &out); err != nil || string(out.Buf) != ":0\r\n" {
			t.Errorf("%q, %v", out.Buf, err)
		}
		argv[0][0]++ // the server reads its next request into these bytes
	}
}
