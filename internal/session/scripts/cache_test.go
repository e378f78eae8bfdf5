package scripts

import (
	"crypto/sha1"
	"encoding/hex"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/lua"
	"github.com/hapaxkv/hapax/internal/resp"
)

const plentyBytes = 1 << 30

// idleHost is enough for scripts that ask nothing of the server.
type idleHost struct{ lua.Host }

func (idleHost) Tick() lua.Verdict { return lua.GoOn }
func (idleHost) PauseCompiler()    {}
func (idleHost) Compiled(int)      {}

func newRuntime() *Runtime {
	rt := &Runtime{}
	rt.Init(idleHost{}, 0)
	return rt
}

func byText(t *testing.T, rt *Runtime, text string) *Script {
	t.Helper()
	sc, err := rt.ByText([]byte(text), plentyBytes)
	require.NoError(t, err, text)
	return sc
}

// The server keeps the scripts of EVAL that were used last, and all of SCRIPT LOAD.
func TestScriptsAreForgotten(t *testing.T) {
	rt := newRuntime()
	_, err := rt.Load([]byte("return 'loaded'"), plentyBytes)
	require.NoError(t, err)
	byText(t, rt, "return 'first'")
	byText(t, rt, "return 'second'")
	for i := range recentScripts - 1 {
		byText(t, rt, "return 'first'")
		byText(t, rt, "return "+strconv.Itoa(i))
	}
	var st command.ScriptStats
	rt.AddStats(&st)
	require.EqualValues(t, recentScripts+1, st.Count)
	for text, known := range map[string]bool{"return 'loaded'": true, "return 'first'": true, "return 'second'": false, "return 0": true} {
		sum := sha1.Sum([]byte(text))
		require.Equal(t, known, rt.Find([]byte(hex.EncodeToString(sum[:]))) != nil, text)
	}
}

// Compiled scripts take no more than script-max-memory. Those that were dropped still run.
func TestChunksAreDropped(t *testing.T) {
	const memoryBytes = 1 << 20
	rt := newRuntime()
	for _, spaces := range []int{0, 10_000, 10_001} {
		_, err := rt.Load([]byte("return 1"+strings.Repeat(" ", spaces)), memoryBytes)
		require.NoError(t, err)
	}
	first := rt.byText["return 1"]
	require.Nil(t, first.chunk)
	sc, err := rt.BySHA([]byte(first.Name), memoryBytes)
	require.NoError(t, err)
	out := resp.Writer{Proto: 2}
	require.NoError(t, rt.Run(sc, nil, nil, &out))
	require.Equal(t, ":1\r\n", string(out.Buf))
}

func TestBriefScripts(t *testing.T) {
	rt := newRuntime()
	for want, texts := range map[bool][]string{
		true: {
			"return 1",
			"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.pcall('DEL', KEYS[1]) else return 0 end",
			"local n = redis.call('incr', KEYS[1]) if not (n > 1) then redis.call('pexpire', KEYS[1], ARGV[1]) end return n",
			strings.Repeat("redis.call('set', 'k', 1) ", 8),
		},
		false: {
			strings.Repeat("redis.call('set', 'k', 1) ", 9),
			"return ARGV[1]" + strings.Repeat(" == ARGV[2]", 9),
			"return 1" + strings.Repeat(" ", 1024),
			"while true do end", "if ARGV[1] then repeat until false end", "if ARGV[1] then else for i = 1, 1e9 do end end",
			"if f() then end", "local x = f()", "return -f()", "return f() + 1", "return 1 + f()", "return ARGV[f()]",
			"return {}", "return ARGV[1] .. ARGV[1]", "return ARGV[1]:rep(1e9)", "return _G._G",
			"redis.call('keys', '*')", "redis.call(ARGV[1])", "redis.call('nothing')", "redis.call()", "redis.call('get', f())",
			"redis.sha1hex('get')", "redis.call:f('get')", "local redis = ARGV[1] redis.call('get')",
		},
	} {
		for _, text := range texts {
			require.Equal(t, want, byText(t, rt, text).Brief, text)
		}
	}
}
