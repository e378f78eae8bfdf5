package settings

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/testsender"
)

func readAs(t *testing.T, in Input, file string) (*Gateway, error) {
	in.File, in.Getenv = testsender.File(t, file), func(string) string { return "abcdef" }
	return Read(in)
}

func TestASharedStoreNeedsTheNameOfTheService(t *testing.T) {
	file := routes("path: /a, scope: shared, service: own", "path: /b, scope: shared", "path: /c, webhook: slack, secret-env: S")
	_, err := readAs(t, Input{}, file)
	require.ErrorContains(t, err, ":3: service is missing")
	require.NotContains(t, err.Error(), "\n", "one line cures all routes")

	names := func(in Input, file string) map[string]string {
		g, err := readAs(t, in, file)
		require.NoError(t, err)
		require.Empty(t, g.Warnings)
		byPath := map[string]string{}
		for _, p := range g.Layout() {
			byPath[p.Path] = p.Service
		}
		return byPath
	}
	require.Equal(t, map[string]string{"/a": "own", "/b": "top", "/c": "top"}, names(Input{}, "service: top\n"+file))
	require.Equal(t, map[string]string{"/a": "own", "/b": "shop", "/c": "shop"}, names(Input{Flags: named}, "service: top\n"+file))
	require.Equal(t, map[string]string{"/a": "own", "/b": "", "/c": ""}, names(Input{OwnStore: true}, file))
	require.Equal(t, map[string]string{"/": ""}, names(Input{}, routes("pass: true")))
}

func TestARouteMustChooseWhereNoDefaultIsSafe(t *testing.T) {
	for _, c := range []struct {
		route, refusal string
		cures          []string
	}{
		{"scope: authorization, key-from: digest, retention: 1m", "methods is missing.*POST, PATCH.*route with pass", []string{"methods: POST", "methods: [POST, PATCH]"}},
		{"scope: shared, stream: true", "stream needs stream-format or stream-end.*stream-format: http", []string{"stream-format: http", "stream-format: openai", "stream-end: done"}},
		{"webhook: adyen, secret-env: S", "id-version is missing.*1 keeps the ids", []string{"id-version: 1", "id-version: 2", "id: digest"}},
	} {
		_, err := readAs(t, Input{OwnStore: true}, routes(c.route))
		require.Error(t, err, c.route)
		require.Regexp(t, c.refusal, err.Error())
		for _, cure := range c.cures {
			_, err = readAs(t, Input{OwnStore: true}, routes(c.route+", "+cure))
			require.NoError(t, err, cure)
		}
		_, err = readAs(t, Input{NoStore: true}, routes(c.route))
		require.NoError(t, err, "to sign a test event, no choice is needed")
	}
}
