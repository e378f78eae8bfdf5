package digest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCanonicalJSON(t *testing.T) {
	for _, test := range []struct{ in, want string }{
		{` { "b" : 1 , "a" : [ true , false , null ] } `, `{"a":[true,false,null],"b":1}`},
		{`{}`, `{}`},
		{`[]`, `[]`},
		{"\t[\n]\r ", `[]`},
		{`"x"`, `"x"`},
		{`{"a":{"d":1,"c":{}}}`, `{"a":{"c":{},"d":1}}`},
		// Strings: unnecessary escapes are removed, and necessary ones have their shortest
		// form.
		{`"\u20ac$\u000F\u000aA'\u0042\u0022\u005c\\\"\/"`, `"€$\u000f\nA'B\"\\\\\"/"`},
		{`"\b\f\n\r\t\u007f\u2028"`, "\"\\b\\f\\n\\r\\t\u007f\u2028\""},
		{`"\ud83d\ude00"`, `"😀"`},
		// Numbers.
		{`[1.0,1e2,4.50,2e-3,0.000000000000000000000000001,1E30]`, `[1,100,4.5,0.002,1e-27,1e+30]`},
		{`[-0,0.0,-0e5,0E-999999999999999999999]`, `[0,0,0,0]`},
		{`[1e21,1e20,0.000001,0.0000001]`, `[1e+21,100000000000000000000,0.000001,1e-7]`},
		{`9007199254740992`, `9007199254740992`},
		{`0.1`, `0.1`},
		// Names are sorted by their UTF-16 code units, as in RFC 8785, section 3.2.3. So the
		// emoji comes before U+FB33.
		{`{"\u20ac":1,"\r":2,"\ufb33":3,"1":4,"\ud83d\ude00":5,"\u0080":6,"\u00f6":7}`,
			`{"\r":2,"1":4,"` + "\u0080" + `":6,"ö":7,"€":1,"😀":5,"` + "\ufb33" + `":3}`},
		{strings.Repeat("[", 129) + strings.Repeat("]", 129), strings.Repeat("[", 129) + strings.Repeat("]", 129)},
	} {
		got, ok := CanonicalJSON([]byte(test.in))
		assert.True(t, ok, test.in)
		assert.Equal(t, test.want, string(got), test.in)
	}
}

// The characters are those at which UTF-8 or UTF-16 changes its length or its first byte.
func TestNamesAreOrderedAsInUTF16(t *testing.T) {
	edges := []rune{0, 'a', 0x7f, 0x80, 0xee, 0xef, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xefff, 0xf000, 0xffff, 0x10000, 0x3ffff, 0x40000, 0x10ffff}
	names := [][]rune{{}}
	for _, first := range edges {
		names = append(names, []rune{first})
		for _, second := range edges {
			names = append(names, []rune{first, second})
		}
	}
	for _, a := range names {
		for _, b := range names {
			want, got := slices.Compare(utf16.Encode(a), utf16.Encode(b)), compareAsUTF16([]byte(string(a)), []byte(string(b)))
			require.Equal(t, want, cmp.Compare(got, 0), "%U and %U", a, b)
		}
	}
}

// A document takes at most a few times its own size in memory, however deep it is and however
// its names are sorted.
func TestCanonicalJSONMemory(t *testing.T) {
	long := `"` + strings.Repeat("x", 1<<20) + `"`
	for what, end := range map[string]string{"sorted": `}`, "unsorted": `,"0":0}`} {
		in := []byte(strings.Repeat(`{"a":`, maxJSONDepth) + long + strings.Repeat(end, maxJSONDepth))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, ok := CanonicalJSON(in)
		runtime.ReadMemStats(&after)
		assert.True(t, ok)
		assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(10*len(in)), what)
	}
}

func TestNoCanonicalJSON(t *testing.T) {
	for _, in := range []string{
		"", " ", "{", "[", "[1,]", "[1 2]", "{,}", `{"a"}`, `{"a":}`, `{"a":1,}`, `{a:1}`, `{"a":1 "b":2}`,
		"tru", "nul", "True", "[1]x", "1 2", `"a`, `"\`, `"\x"`, `"\u12"`, `"\u12g4"`, "\"\x01\"", "\"a\nb\"",
		"01", "-", "+1", ".5", "1.", "1e", "1e+", "0x1", "NaN", "Infinity", "--1",
		"\x00", "\"\xff\"", "\"\xed\xa0\x80\"", // not UTF-8
		`"\ud800"`, `"\udc00"`, `"\ud800\u0041"`, `"\ud800x"`, // half of a surrogate pair
		`{"a":1,"a":1}`, `{"a":1,"\u0061":2}`, `{"a":1,"b":2,"a":3}`, // duplicate names
		"9007199254740993", "0.10000000000000000001", "1e999", "-1e999", "1e-999", // cannot be stored exactly as a 64-bit float
		"333333333.33333329", // RFC 8785 rounds it to 333333333.3333333
		strings.Repeat("[", 130) + strings.Repeat("]", 130), // too deep
	} {
		got, ok := CanonicalJSON([]byte(in))
		assert.False(t, ok, "%q became %q", in, got)
	}
}

// The values are from RFC 8785, appendix B.
func TestECMANumbers(t *testing.T) {
	for bits, want := range map[uint64]string{
		0x0000000000000000: "0", 0x8000000000000000: "0",
		0x0000000000000001: "5e-324", 0x8000000000000001: "-5e-324",
		0x7fefffffffffffff: "1.7976931348623157e+308", 0xffefffffffffffff: "-1.7976931348623157e+308",
		0x4340000000000000: "9007199254740992", 0xc340000000000000: "-9007199254740992",
		0x4430000000000000: "295147905179352830000",
		0x44b52d02c7e14af5: "9.999999999999997e+22", 0x44b52d02c7e14af6: "1e+23", 0x44b52d02c7e14af7: "1.0000000000000001e+23",
		0x444b1ae4d6e2ef4e: "999999999999999700000", 0x444b1ae4d6e2ef4f: "999999999999999900000", 0x444b1ae4d6e2ef50: "1e+21",
		0x3eb0c6f7a0b5ed8c: "9.999999999999997e-7", 0x3eb0c6f7a0b5ed8d: "0.000001",
		0x41b3de4355555553: "333333333.3333332", 0x41b3de4355555554: "333333333.33333325",
		0x41b3de4355555555: "333333333.3333333", 0x41b3de4355555556: "333333333.3333334", 0x41b3de4355555557: "333333333.33333343",
		0xbecbf647612f3696: "-0.0000033333333333333333", 0x43143ff3c1cb0959: "1424953923781206.2",
	} {
		got, _ := CanonicalJSON(strconv.AppendFloat(nil, math.Float64frombits(bits), 'e', -1, 64))
		assert.Equal(t, want, string(got))
	}
}

// The canonical form is that of v0.14, and has the same meaning as the input. Its own canonical form is the same text.
func FuzzCanonicalJSON(f *testing.F) {
	for _, s := range []string{`{"b":[1,2.50,-0],"a":"\u00e9\n"}`, `[1e21,1e-7]`, `"\ud83d\ude00"`, `{"a":1,"a":2}`, "123456789012345678"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		compareWithReference(t, text)
		canonical, ok := CanonicalJSON(text)
		if !ok {
			return
		}
		var want, got any
		require.NoError(t, json.Unmarshal(text, &want), "%q", text)
		require.NoError(t, json.Unmarshal(canonical, &got), "%q", canonical)
		assert.Equal(t, want, got)
		again, ok := CanonicalJSON(canonical)
		assert.True(t, ok)
		assert.Equal(t, canonical, again)
		var compact bytes.Buffer
		require.NoError(t, json.Compact(&compact, canonical))
		assert.Equal(t, compact.Bytes(), canonical, "white space is left")
	})
}
