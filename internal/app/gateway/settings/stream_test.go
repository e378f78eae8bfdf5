package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheRetryOfAStreamWaitsByDefault(t *testing.T) {
	for settings, want := range map[string]time.Duration{
		"stream: false": 0, "stream: true, stream-format: http": 30 * time.Second, "stream: true, stream-format: http, timeout: 2m": 2 * time.Minute,
		"stream: true, stream-format: http, wait: 5s": 5 * time.Second, "stream: true, stream-format: http, wait: 0s": 0,
	} {
		g, err := read(t, "routes:\n- {upstream: 'http://a', scope: shared, "+settings+"}")
		require.NoError(t, err, settings)
		require.Equal(t, want, g.Routes[0].Wait, settings)
	}
}

func TestOnlyARouteWithAScopeStreams(t *testing.T) {
	for _, kind := range []string{"pass: true", "webhook: github, secret-env: SECRET"} {
		_, err := read(t, "routes:\n- {upstream: 'http://a', stream: true, "+kind+"}")
		require.ErrorContains(t, err, "stream does not fit a route with")
	}
}

func TestMistakesInTheSettingsOfAStream(t *testing.T) {
	for settings, want := range map[string]string{
		"stream-end: end":                                     "stream-end needs stream",
		"stream-format: openai":                               "stream-format needs stream",
		"stream: true, stream-format: [openai, gemini]":       "stream-format must be one of anthropic, ollama, openai, http. For another API, set stream-end",
		"stream-idle: 1s":                                     "stream-idle needs stream",
		"stream-join: true":                                   "stream-join needs stream",
		"stream: true, stream-join: true, store-body: false":  "that store-body: false keeps from it",
		"stream: true, stream-format: [http, openai]":         "cannot have http beside another format",
		"stream: true, stream-format: http, stream-end: done": "cannot have http beside another format",
		"stream: true, stream-end: '(end'":                    "missing closing )",
		"stream: true, stream-end: 'end|'":                    "matches an empty line",
		"stream: true, stream-end: 'data: [DONE]'":            `Write \[DONE\]`,
	} {
		_, err := read(t, "routes:\n- {upstream: 'http://a', scope: shared, "+settings+"}")
		require.ErrorContains(t, err, want, settings)
	}
	g, err := read(t, "routes:\n- {upstream: 'http://a', scope: shared, stream: true, stream-format: http, stream-idle: 5m}")
	require.NoError(t, err)
	require.Contains(t, strings.Join(g.Warnings, "\n"), "stream-idle has no effect")
}

func TestWarningsOfAPatternForTheLastLine(t *testing.T) {
	const lineBreak, list = "stream-end needs a line break", "stream-end is a list for YAML"
	for value, want := range map[string]string{
		`'\[DONE\]\n\n'`: lineBreak, `"end\r"`: lineBreak, `'end[\r\n]+'`: lineBreak, `'(a\n|b\r){2}'`: lineBreak, `'end\r?\n'`: lineBreak,
		"|\n    ^end$|^stop$\n": lineBreak, "[DONE]": list, "[END]": list, "\n  - DONE": list,
		`'^end[^\n]*$'`: "", `'end(\n|$)'`: "", `'end\r?$'`: "", `'end\n*'`: "", `'end\n{0,2}'`: "", `'end[\n.]'`: "", `'end\s'`: "", `'end\\n'`: "",
		"|-\n    ^end$\n": "", "DONE": "", `['^end$']`: "", "\n  - ^end$": "",
	} {
		g, err := read(t, "routes:\n- upstream: http://a\n  scope: authorization\n  stream: true\n  stream-end: "+value)
		require.NoError(t, err, value)
		if warnings := strings.Join(g.Warnings, "\n"); want == "" {
			require.NotContains(t, warnings, "stream-end", value)
		} else {
			require.Contains(t, warnings, want, value)
		}
	}
}

func TestTheFlagsOfAStream(t *testing.T) {
	g, err := Read(Input{OwnStore: true, Flags: map[string][]string{
		"upstream": {"http://a"}, "scope": {"authorization"}, "stream": {"true"}, "stream-format": {"openai,ollama"}, "stream-end": {`end\n`},
	}})
	require.NoError(t, err)
	require.Len(t, g.Routes[0].StreamEndings.Formats, 2)
	require.Contains(t, strings.Join(g.Warnings, "\n"), "--stream-end needs a line break")
}
