package main

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func secretFile(t *testing.T, content string) string {
	name := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

func TestTheGatewayReadsEachSecretFromAFile(t *testing.T) {
	check := func(variable, file string) (code int, said string) {
		t.Setenv(variable, "")
		t.Setenv(variable+"_FILE", file)
		var out strings.Builder
		root := newRoot()
		root.SetArgs([]string{"gateway", "--check-config", "--service", "shop", "--upstream", "http://127.0.0.1:1", "--scope", "authorization"})
		root.SetOut(&out)
		root.SetErr(&out)
		return execute(t.Context(), root), out.String()
	}
	values := []string{"redis://127.0.0.1:1", "new", "postgres://shop@127.0.0.1:1/shop", "old", "key=1", "key=2"}
	for i, variable := range slices.Concat(storeSecrets, traceSecrets) {
		for _, file := range []string{"", filepath.Join(t.TempDir(), "missing"), secretFile(t, "\n")} {
			code, said := check(variable, file)
			require.Equal(t, exitUsage, code, said)
			require.Contains(t, said, variable+"_FILE")
		}
		code, said := check(variable, secretFile(t, values[i]+"\n"))
		require.Zero(t, code, said)
		require.Equal(t, values[i], os.Getenv(variable))
	}
}

func TestTheProbeReadsHeadersFromAFile(t *testing.T) {
	header, err := probeHeaders([]string{"A: 1", "@" + secretFile(t, "B: 2\r\nC: 3\r\n")})
	require.NoError(t, err)
	require.Equal(t, http.Header{"A": {"1"}, "B": {"2"}, "C": {"3"}}, header)
	_, err = probeHeaders([]string{"@" + secretFile(t, "")})
	require.Error(t, err)
}
