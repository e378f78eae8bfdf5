package lua

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// TestLongWorkTicks checks that the host is asked during one long operation, not only after it.
func TestLongWorkTicks(t *testing.T) {
	const setup = `local s, t, n = (' '):rep(1.5e6), {}, ('1'):rep(4000)
		local quoted, set, empty = '"' .. s .. '"', '[' .. s .. ']', ('%0'):rep(1e4)
		for i = 1, 1e4 do t[i] = i end
		redis.log(0, 'begin') `
	host := newTestHost()
	ticks := 0
	host.verdict = func(int) Verdict {
		ticks += len(host.logged)
		return GoOn
	}
	m := New(host, DefaultLimits)
	for _, work := range []string{
		"s:upper()", "s:reverse()", "s:rep(1)", "s = s .. 1", "s:format()", "('%q'):format(s)", "redis.sha1hex(s)",
		"s:find('x')", "n:find(s)", "s:find('%s*')", "s:find('^%b x')", "('x'):find(set)", "('x'):gsub('', empty)",
		"pcall(cjson.decode, s)", "cjson.decode(quoted)", "cjson.encode(s)", "cmsgpack.pack(s)", "struct.size(s)",
		"table.foreach(t, redis.debug)", "table.sort(t, rawequal)", "loadstring(('a() '):rep(1000))",
		"s = n + n + n + n + n + n + n", "for i = 1, 20 do math.fmod(1e308, 3e-308) end",
		"for i = 1, 40 do ('%.99f'):format(1e-308) end", "for i = 1, 20 do redis.log(0, 'x') end",
		"(function(...) for i = 1, 20 do select('#', ...) end end)(unpack(t, 1, 7000))",
		strings.Repeat("n = 1 ", 1e4), "n = 1" + strings.Repeat("+1", 15000),
		"if s" + strings.Repeat(" and s", 1e4) + " then end",
	} {
		ticks, host.logged = 0, nil
		if got := eval(m, setup+"; "+work, 2); got != "$-1\r\n" || ticks < 6 {
			t.Errorf("%.60s: %d ticks, reply %.100q", work, ticks, got)
		}
	}
}

// TestSearch finds texts that lie across the end of a piece.
func TestSearch(t *testing.T) {
	m := New(newTestHost(), DefaultLimits)
	for _, text := range []string{"", "b", "ab", "b" + strings.Repeat("a", 50), strings.Repeat("a", 50) + "b", "c"} {
		for n := pieceBytes - 2; n < pieceBytes+55; n++ {
			s := strings.Repeat("a", n) + "b" + strings.Repeat("a", 50)
			if got, want := m.search(s, text), strings.Index(s, text); got != want {
				t.Fatalf("%q after %d bytes: %d instead of %d", text, n, got, want)
			}
		}
	}
}

// TestKeysAreSpread checks that lookups are short, because they count no steps.
func TestKeysAreSpread(t *testing.T) {
	numbers, texts := map[uint32]bool{}, map[uint32]bool{}
	for i := range 2000 {
		numbers[hashOf(number(float64(-i)))%256] = true
		texts[hashOf(constant(fmt.Sprint(i)).value())%256] = true
	}
	if len(numbers) < 200 || len(texts) < 200 {
		t.Errorf("numbers use %d of 256 buckets, strings %d", len(numbers), len(texts))
	}
}

// TestCollectionKeepsArguments lets the collector run while a call is being prepared.
func TestCollectionKeepsArguments(t *testing.T) {
	runtime.GC()
	m := New(newTestHost(), Limits{MemoryBytes: 2 << 20, Depth: DefaultLimits.Depth})
	const setup = `local t = {('x'):rep(1000):byte(1, -1)}
		local function f(a, b, c, d, e, g, h, i, j, k, l, last, ...) return ..., assert(last) end
		local function tail() return f(unpack(t, 1, 190)) end `
	for _, work := range []string{"for i = 1, 300 do f(unpack(t)) end", "for i = 1, 2000 do tail() end"} {
		if got := eval(m, setup+work, 2); got != "$-1\r\n" {
			t.Errorf("%s: %q", work, got)
		}
	}
}

// TestLimitDoesNotGrow checks that the garbage of one run does not raise the limit of the next.
func TestLimitDoesNotGrow(t *testing.T) {
	runtime.GC()
	host := newTestHost()
	m := New(host, Limits{MemoryBytes: 16 << 20, Depth: DefaultLimits.Depth})
	for run := range 3 {
		host.logged = nil
		eval(m, "local t = {} while true do t[#t + 1] = ('x'):rep(2^20) redis.log(0, '') end", 2)
		if len(host.logged) > 20 {
			t.Errorf("run %d got %d MB", run, len(host.logged))
		}
	}
}
