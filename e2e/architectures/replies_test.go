//go:build integration && linux && amd64

package architectures

import (
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// edges are floats at which a conversion to an integer is out of range, or nearly.
var edges = strings.Fields(`0 -0 0.1 0.5 1 -1 -1.5 3 255 256 2147483648 -2147483649 4294967296 4503599627370495.5
	9007199254740993 4611686018427387904 9223372036854775807 9223372036854775808 -9223372036854775808 -1e19 1e19
	18446744073709551616 1e20 1e39 1e300 -1e300 5e-324 709.5 inf -inf`)

// expressions of Lua get the numbers a and b.
var expressions = strings.Split(`a % b; a ^ math.floor(b); a * b + a; a / b - b; math.fmod(a, b); math.modf(a)
	math.sqrt(a); math.deg(a); math.rad(a)
	math.ldexp(a, b); math.frexp(a); math.floor(a); math.ceil(a); math.randomseed(a) or math.random(b); math.random(a, b)
	tostring(a); string.format('%c', a); string.format('%d %x %o %u %e', a, a, a, a, a)
	('abc'):sub(a, b); ('abc'):byte(a, b); ('abc'):find('b', a); string.char(a); select(a, 1, 2); tonumber('11', a)
	({1, 2})[a]; next({[a] = b}); bit.tobit(a); bit.lshift(a, b); bit.tohex(a); cjson.encode({a, b}); cjson.encode({[a] = 1})
	cmsgpack.pack(a); struct.pack('>i8I8i4I4Bfd', a, a, a, a, a, a, a); redis.call('ECHO', a)`, "\n")

// roughExpressions may differ in their last bits. acos subtracts its result from π/2, so its error is that of a number
// near 1 also where the result is much smaller.
var roughExpressions = strings.Fields(`a^b math.sin(a) math.cos(a) math.tan(a) math.asin(a) 1+math.acos(a) math.atan(a)
	math.atan2(a,b) math.sinh(a) math.cosh(a) math.tanh(a) math.exp(a) math.log(a) math.log10(a)`)

// roughCommands returns the commands whose numbers may differ in their last bits. They follow floatCommands.
func roughCommands(a, b string) (commands [][]string) {
	for _, expression := range roughExpressions {
		commands = append(commands, []string{"EVAL", `local a, b = tonumber(ARGV[1]), tonumber(ARGV[2])
			return string.format('%.17g', ` + expression + `)`, "0", a, b})
	}
	return append(commands, strings.Fields("ZRANGE near 0 -1 WITHSCORES")) // distances that were stored without rounding
}

var decimal = regexp.MustCompile(`\d+(\.\d+)?(e[-+]\d+)?`)

// nearlyEqual reports whether two replies differ only from the 13th digit of their numbers on. A power has the largest
// error, because it multiplies that of a logarithm by up to 372.
func nearlyEqual(a, b string) bool {
	return decimal.ReplaceAllString(a, "0") == decimal.ReplaceAllString(b, "0") &&
		slices.EqualFunc(decimal.FindAllString(a, -1), decimal.FindAllString(b, -1), func(a, b string) bool {
			x, errX := strconv.ParseFloat(a, 64)
			y, errY := strconv.ParseFloat(b, 64)
			return a == b || errX == nil && errY == nil && math.Abs(x-y) <= 1e-12*x
		})
}

// floatCommands returns commands that compute with the floats a and b, or convert them.
func floatCommands(a, b string) (commands [][]string) {
	for _, line := range expressions {
		for expression := range strings.SplitSeq(line, ";") {
			// The reply has the result as it is, and a number also with all its digits.
			commands = append(commands, []string{"EVAL", `local a, b = tonumber(ARGV[1]), tonumber(ARGV[2]) local r = ` + expression +
				` return {r, type(r) == 'number' and string.format('%.17g', r)}`, "0", a, b})
		}
	}
	for line := range strings.Lines(strings.NewReplacer("$a", a, "$b", b).Replace(`DEL n h z y
		SET n $a
		INCRBYFLOAT n $b
		HINCRBYFLOAT h f $a
		HINCRBYFLOAT h f $b
		ZADD z $a m $b n
		ZADD y $b m
		ZUNION 2 z y WEIGHTS $b $a WITHSCORES
		ZINTER 2 z y WEIGHTS $b $a WITHSCORES
		ZCOUNT z ($a $b
		GEOPOS z m n
		GEOHASH z m n
		GEODIST z m n
		GEOSEARCH z FROMMEMBER m BYRADIUS $b km ASC WITHDIST WITHHASH
		ZINCRBY z $b m
		GEOADD places $a $b $a,$b
		ZSCORE places $a,$b
		GEOSEARCHSTORE near places FROMLONLAT $a $b BYRADIUS 9000 km ASC COUNT 5 STOREDIST
		GEOSEARCH places FROMLONLAT 10 20 BYBOX $a $b mi ASC COUNT 5 WITHCOORD WITHDIST
		PFADD seen $a $b
		PFCOUNT seen
		RPUSH list x
		BLPOP list $a`)) {
		commands = append(commands, strings.Fields(line))
	}
	return commands
}

func TestFloatsGetTheSameReplies(t *testing.T) {
	t.Parallel()
	start := func(p program) *harness.Wire {
		return harness.Dial(t, p.serve(t, t.TempDir(), "--appendfsync", "no").Server)
	}
	native, emulated := start(amd64(t)), start(arm64(t))
	rnd := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	random := func() string {
		return strconv.FormatFloat(math.Ldexp(2*rnd.Float64()-1, rnd.IntN(9)), 'g', -1, 64)
	}
	pairs := [][2]string{{"1", "0.1"}}
	for _, edge := range edges {
		pairs = append(pairs, [2]string{edge, edge}, [2]string{edge, "2"}, [2]string{"2", edge})
	}
	for range 300 {
		pairs = append(pairs, [2]string{random(), random()})
	}
	different := map[int]bool{} // so that each command is reported once
	for _, pair := range pairs {
		exact := floatCommands(pair[0], pair[1])
		commands := slices.Concat(exact, roughCommands(pair[0], pair[1]))
		var pipeline []byte
		for _, command := range commands {
			pipeline = append(pipeline, harness.Encode(command...)...)
		}
		native.Send(pipeline)
		emulated.Send(pipeline)
		for i, command := range commands {
			want, got := withoutSignOfNaN(native.Reply().String()), withoutSignOfNaN(emulated.Reply().String())
			if same := got == want || i >= len(exact) && nearlyEqual(want, got); !same && !different[i] {
				different[i] = true
				t.Errorf("%q\namd64: %s\narm64: %s", command, want, got)
			}
		}
	}
}

func withoutSignOfNaN(reply string) string { return strings.ReplaceAll(reply, "-nan", "nan") }
