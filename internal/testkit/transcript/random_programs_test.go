//go:build integration

package transcript

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// grammar has the forms of statements (S), numbers (N), texts (T), conditions (C) and any values (V).
// The small letters are the forms without parts. It leaves out what Lua does not define: the order of
// pairs and of operands, the length of tables with holes, addresses, and the signs of NaN and zero.
var grammar = map[string][]string{
	"n": {"a", "b", "1", "2", "3", "7", "(-1)", "(-4)", "0.5", "255", "#t", "#s"},
	"t": {"s", "ARGV[1]", "''", "'12'", "'a b'", `'x\n"y'`},
	"c": {"true", "false", "nil", "a < b"},
	"v": {"$n", "$t", "$c"},
	"s": {"note(a, b, s)", "a, b = b, a", "table.remove(t)", "table.sort(t)"},
	"N": {
		"$N + $N", "$N - $N", "($N * $N + 1)", "($N / 4)", "($N % 5)", "(($N % 9) ^ 3)", "math.floor($N)", "math.max($N, $N)",
		"#($T)", "bit.bxor($N % 99, $N % 99)", "(t[$N] or 1)", "($C and $N or $N)", "select('#', pass($V, $V))", "('3' + $N)",
		"(object + $N)", "(struct.unpack('>d', struct.pack('>d', $N)))", "(($T):find($T, 1, true) or 9)",
	},
	"T": {
		"$T .. $T", "($T .. $N)", "($T):sub($n % 7 - 3, $n % 7 - 3)", "($T):upper()", "($T):reverse()", "($T):rep(2)", "tostring($V)",
		"type($V)", "table.concat(t, $t)", "('%5.2f|%-4s|%q'):format($N, $t, $T)", "(($T):gsub('%w', '%0.', 3))",
		"(($T):match('%d+') or 'no')", "cjson.encode({$N, $T})", "cjson.decode(cjson.encode({k = $T})).k",
		"cmsgpack.unpack(cmsgpack.pack($T))", "object[$T]", "redis.call('ECHO', $T)",
	},
	"C": {"$N < $N", "$N >= $N", "($V) == ($V)", "$T ~= $T", "not ($V)", "$C and $C", "($C or $C)"},
	"V": {"$N", "$T", "$C", "(pass($V, $V))", "(($V) or $V)", "({$V, pass($V, $V)})[3]"},
	"S": {
		"$S; $S", "$S;\n$S", "a = ($N) % 1000", "s = ($T):sub(1, 20)", "local a, b = $N, $N", "note($V, pass($V, $V))",
		"t[#t + 1] = $N", "table.insert(t, 1, $N)", "if $C then $S elseif $C then $S else $S end",
		"for a = 1, 3 do $S; if $C then break end end", "for b, a in ipairs({$N, $N}) do $S end",
		"do local n = 1 repeat local over = n > 1; n = n + 1; $S until over end",
		"for b = 2, 1, -1 do later[b] = function() b = b + 1 return b, $V end end",
		"note((function(a, ...) $S; return a, ... end)($N, $V))", "note(pcall(function() $S; error($T) end))",
		"note(pcall(function() local v = $V return v + 1, v .. 'x', #v, v.x.y end))",
		"for v in coroutine.wrap(function() $S; coroutine.yield($N); $S end) do note(v) end",
	},
}

const programFrame = `local a, b, s, t, notes, later = 1, 2, 'text', {3, 1}, {}, {}
local function pass(...) return ... end
local function note(...) for i = 1, select('#', ...) do notes[#notes + 1] = tostring((select(i, ...))) end end
local object = setmetatable({}, {__add = function(_, n) return n + 5 end, __index = function(_, k) return k .. '!' end})
$S; $S; $S
for _, f in ipairs(later) do note(f()) note(f()) end
note(a, b, s, unpack(t))
return notes`

var grammarPart = regexp.MustCompile(`\$.`)

// expand replaces each part of form by a random one of its forms.
func expand(rnd *rand.Rand, form string, depth int) string {
	return grammarPart.ReplaceAllStringFunc(form, func(part string) string {
		if rnd.IntN(3) >= depth {
			part = strings.ToLower(part)
		}
		forms := grammar[part[1:]]
		return expand(rnd, forms[rnd.IntN(len(forms))], depth-1)
	})
}

// TestRandomPrograms runs the same random programs in Lua on Hapax and on redis-server.
func TestRandomPrograms(t *testing.T) {
	seed := testsize.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	p := dialPair(t, "a", 2, startMemory(t, localOptions{shards: 4, systemClock: true}), startOracle(t, "7.0"))
	for range 300 {
		program := expand(rnd, programFrame, 6)
		h, r, same := p.run(t, []string{"EVAL", program, "0", "argument"})
		require.True(t, same && r.Type == '*', "seed %d\n%s\nhapax: %s\nredis: %s", seed, program, h, r)
	}
}
