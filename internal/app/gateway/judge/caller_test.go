package judge

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

func TestTheGatewayRefusesTheCallersThatTheLibrariesRefuse(t *testing.T) {
	var table struct {
		Callers struct {
			Words                     map[string][]string
			Refused, Warned, Accepted []string
		}
	}
	text, err := os.ReadFile("../../../../conformance/testdata/situations.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &table))
	c := table.Callers
	require.NotEmpty(t, c.Refused)
	for _, word := range slices.Concat(slices.Collect(maps.Values(c.Words))...) {
		for _, form := range slices.Concat(c.Refused, c.Warned, c.Accepted) {
			rt := &Route{Route: &settings.Route{}}
			err := rt.checkCaller(strings.ReplaceAll(form, "$", word))
			require.Equal(t, slices.Contains(c.Refused, form), err != nil, "%s with %s", form, word)
		}
	}
}

func TestALabelShowsNamesButNoCredentials(t *testing.T) {
	t.Parallel()
	shown := func(header, value string) bool {
		rt := NewRoute(&settings.Route{CallerHeader: header}, nil)
		return rt.shownCaller(value) == value
	}
	for _, name := range []string{"ann", "acct_17", "Zoë", "ann.lee@example.com", "acme-corp", "ACME", "McDonald", "4711", "tenant42", "mickey"} {
		require.True(t, shown("X-Account", name) && shown("X-Auth-Request-User", name), name)
	}
	for _, value := range []string{
		"sk_live_abc", "my-secret", "9f86d081884c7d659a2feaa0c55ad015", "8e03978e-40d5-43e8-bc93-6894a57f9324", "dGhpcyBpcyBpdA==", "xK9mQ2vL", "eyJhbGci.eyJzdWIi.c2ln",
	} {
		require.False(t, shown("X-Account", value), value)
	}
	for _, header := range []string{"X-Api-Key", "Apikey", "X-Auth", "Private-Token", "X-Session-Id", "X-Password"} {
		require.False(t, shown(header, "ann"), header)
	}
}
