//go:build integration

package lua

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

// manyTimes makes a table that is much larger than the limit, if its string is copied.
const manyTimes = "local s, t = ('x'):rep(1e6), {} for i = 1, 200 do t[i] = s end "

// heapBytes is what Go's heap uses at the moment.
func heapBytes() int {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int(s.HeapAlloc + s.StackInuse)
}

// TestHostileScripts runs scripts that want to stop or exhaust the server. Each gets an error within
// the limits, and its memory comes back.
func TestHostileScripts(t *testing.T) {
	for _, s := range []struct{ name, source, want string }{
		{"loop", "while true do end", "killed"},
		{"loop in pcall", "while true do pcall(function() while true do end end) end", "killed"},
		{"loop in a coroutine", "coroutine.wrap(function() while true do end end)()", "killed"},
		{"long body", "local a = 0 for i = 1, 1e4 do " + strings.Repeat("a = a + 1 ", 2000) + "end", "killed"},
		{"long condition", "local a = 0 repeat a = a + 1 until a > 1e4" + strings.Repeat(" or a < 0", 2000), "killed"},
		{"long text to compile", "loadstring(('a = a '):rep(6e4))", "killed"},
		{"tail calls", "local function f() return f() end f()", "killed"},
		{"recursion in pcall", "local function f() return pcall(f) end while true do f() end", "killed"},
		{"pattern", "return string.find(string.rep('a', 1e5), string.rep('a*', 50) .. 'b')", "killed"},
		{"long set", "return string.find(string.rep('a', 1e6), '[' .. string.rep('b', 1e6) .. ']*[' .. string.rep('b', 1e6) .. ']')", "killed"},
		{"sort", "local t = {} for i = 1, 1e5 do t[i] = 0 end while true do table.sort(t) end", "killed"},
		{"gsub without end", "while true do string.gsub(string.rep('a', 1e6), '', 'b') end", "killed"},
		{"table.insert far below 1", "table.insert({}, -2^31, 1)", "killed"},
		{"next over a hole", "local t = {} for i = 1, 1e6 do t[i] = i end for i = 1, 1e6 - 1 do t[i] = nil end while true do next(t) end", "killed"},
		{"errors for lack of memory", "while true do pcall(string.rep, 'x', 31e6) end", "not enough memory"},

		{"string.rep", "return string.rep('x', 1e9)", "not enough memory"},
		{"string.rep of a long string", "return string.rep(string.rep('x', 1e6), 1e9)", "not enough memory"},
		{"doubled string", "local s = 'x' while true do s = s .. s end", "not enough memory"},
		{"growing table", "local t = {} while true do t[#t + 1] = {} end", "not enough memory"},
		{"growing map", "local t, i = {}, 0 while true do i = i + 1 t[i .. 'x'] = i end", "not enough memory"},
		{"closures", "local t = {} while true do t[#t + 1] = function() return t end end", "not enough memory"},
		{"concat", "local t = {} for i = 1, 1e5 do t[i] = 'x' end return table.concat(t, string.rep('x', 1e5))", "not enough memory"},
		{"format", "local s = string.rep('x', 3e6) return string.format(string.rep('%s', 20), s,s,s,s,s,s,s,s,s,s,s,s,s,s,s,s,s,s,s,s)", "not enough memory"},
		{"nested arguments", "local function f(s) return string.rep('x', 5e6), f(string.rep('x', 5e6)) end f()", "not enough memory"},
		{"no memory after a call has returned", "local function f() return type(1) end f() local a, b, c, t = 'aaaaaaaa', 1, 2 while true do t = {t} end", "not enough memory"},
		{"reply with one string many times", manyTimes + "return t", "not enough memory"},
		{"reply with one status many times", manyTimes + "for i = 1, #t do t[i] = {ok = s} end return {map = t}", "not enough memory"},
		{"reply that contains itself twice", "local t = {} t[1], t[2] = t, t return t", "not enough memory"},
		{"command with one string many times", manyTimes + "redis.call(unpack(t))", "not enough memory"},
		{"log with one string many times", manyTimes + "redis.log(0, unpack(t))", "$-1"},
		{"long error", "assert(false, ('x'):rep(2e7))", "xxx script"},
		{"long source", strings.Repeat("a() ", 2e5), "not enough memory"},
		{"struct.unpack", "return struct.unpack(('i0'):rep(1e6), '')", "too many results"},
		{"growing results", "local function f(n) if n > 0 then return " + strings.Repeat("1, ", 100) + "f(n - 1) end end f(400)", "stack overflow"},
		{"stacks of coroutines", "local function f(n) return n > 0 and f(n - 1)" + strings.Repeat("+1", 2000) + " or 0 end " +
			"for i = 1, 60 do coroutine.wrap(function() f(10) coroutine.yield() end)() end", "$-1"},
		{"varargs", "local function f(...) return f(1, ...) end f()", ""},
		{"loadstring", "local t = {} while true do t[#t + 1] = loadstring('return 1') end", ""},
		{"coroutines", "local t = {} while true do t[#t + 1] = coroutine.wrap(function() coroutine.yield() end) t[#t]() end", ""},

		{"recursion", "local function f() return 1 + f() end f()", "stack overflow"},
		{"recursion with deep expressions", "local function f() return 1" + strings.Repeat("+(1", 90) + "+f()" + strings.Repeat(")", 90) + " end f()", "stack overflow"},
		{"recursion in metamethods", "local t = {} setmetatable(t, {__index = function(t, k) return t[k + 1] end}) return t[1]", "stack overflow"},
		{"recursion in gsub", "local function f() return string.gsub('x', 'x', f) end f()", "stack overflow"},
		{"recursion in coroutines", "local function f() return coroutine.wrap(f)() end f()", ""},
		{"long chain of operators", "return 1" + strings.Repeat("+1", 1e5), "too many syntax levels"},
		{"long chain of fields", "local a = {} return a" + strings.Repeat(".a", 1e5), "too many syntax levels"},
		{"chains in nested functions", "return " + strings.Repeat("function() return ", 3) + strings.Repeat(" end"+strings.Repeat("+1", 1e4), 3), "too many syntax levels"},
		{"nested parentheses", "return " + strings.Repeat("(", 1e5), "too many syntax levels"},
		{"nested tables", "return " + strings.Repeat("{", 1e5), "too many syntax levels"},
		{"nested JSON", "return cjson.decode(string.rep('[', 1e6))", "nested"},
		{"nested MessagePack", "return cmsgpack.unpack(string.rep('\\145', 1e6))", "nested"},
		{"nested reply", "local t = {} for i = 1, 1e5 do t = {t} end return t", "reached lua stack limit"},
		{"reply that contains itself", "local t = {} t[1] = t return t", "reached lua stack limit"},
		{"deep pattern", "return string.find(string.rep('a', 1e5), string.rep('a?', 1e5))", "pattern too complex"},
	} {
		t.Run(s.name, func(t *testing.T) {
			runtime.GC()
			live, before, most, goroutines := liveBytes(), heapBytes(), 0, runtime.NumGoroutine()
			host := newTestHost()
			host.verdict = func(ticks int) Verdict {
				if ticks%32 == 0 {
					most = max(most, heapBytes())
				}
				if ticks > 600 && (s.want == "killed" || s.want == "") {
					return Kill
				}
				return GoOn
			}
			m := New(host, Limits{MemoryBytes: hostileLimit, Depth: DefaultLimits.Depth})
			result := make(chan string) // the stack of the run ends with its goroutine
			go func() { result <- eval(m, s.source, 2) }()
			got := <-result
			if !strings.Contains(got, s.want) || strings.Contains(got, "failed") {
				t.Errorf("%.200q instead of %q", got, s.want)
			}
			most = max(most, heapBytes()) - before
			if got := eval(m, "return 1", 2); got != ":1\r\n" {
				t.Errorf("the next script returns %q", got)
			}
			// An allocation in the background outlives a run that is killed while it waits for it.
			for began := time.Now(); runtime.NumGoroutine() > goroutines; time.Sleep(time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatal("a goroutine of the run does not end")
				}
			}
			runtime.GC()
			after := liveBytes() - live
			runtime.KeepAlive(m)
			t.Logf("%d ticks, at most %d MB, afterwards %d KB", host.ticks, most>>20, after>>10)
			if most > 3*hostileLimit || after > 2<<20 {
				t.Errorf("at most %d MB, afterwards %d KB", most>>20, after>>10)
			}
		})
	}
}
