package jsonscan

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testjson"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// greatestDepth counts brackets byte by byte, as v0.14 did.
func greatestDepth(text []byte) (greatest int) {
	depth, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		}
		greatest = max(greatest, depth)
	}
	return greatest
}

func check(t *testing.T, text []byte) (valid bool) {
	valid = json.Valid(text)
	require.Equal(t, valid, Valid(text), "%q", text)
	depth := greatestDepth(text)
	require.False(t, DeeperThan(depth, text), "%q", text)
	require.True(t, DeeperThan(depth-1, text), "%q", text)
	if _, start := Next(text, 0); valid {
		require.Equal(t, bytes.TrimSpace(text), text[start:ValueEnd(text, start)])
	}
	return valid
}

func TestItReadsAsEncodingJSONDoes(t *testing.T) {
	random := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	count := map[bool]int{}
	for range testsize.Of(20_000, 2_000_000) {
		count[check(t, testjson.Text(random))]++
	}
	require.Greater(t, min(count[true], count[false]), 2000)
}

func TestTheLimitOfTheDepthIsThatOfEncodingJSON(t *testing.T) {
	for depth, valid := range map[int]bool{maxDepth: true, maxDepth + 1: false} {
		require.Equal(t, valid, check(t, []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth))))
		require.Equal(t, valid, check(t, []byte(strings.Repeat(`{"":`, depth)+"0"+strings.Repeat("}", depth))))
	}
}

func TestEachByteAtEachPlaceOfAString(t *testing.T) {
	for c := range 256 {
		for at := range 18 {
			text := []byte(`"aaaaaaaaa\u00e9aaa"`)
			text[1+at] = byte(c)
			check(t, text)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, text := range []string{"", ` { "a\"" : [1, {"b":"}\\"} ] ,"\u0063":-1.5e+3,"":null}`, `[true,false,[],{}]`, `[1,]`, `{"a":1,}`, "[]\x00", `]["[`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) { check(t, text) })
}
