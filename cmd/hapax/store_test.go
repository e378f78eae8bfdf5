package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/store"
)

func TestAnEmptyVariableSelectsNoStore(t *testing.T) {
	socket := "unix://" + filepath.Join(t.TempDir(), "none")
	gateway := []string{"gateway", "--check-config", "--upstream", "http://127.0.0.1:1", "--scope", "authorization", "--service", "shop"}
	run := func(args ...string) (code int, said string) {
		var out strings.Builder
		root := newRoot()
		root.SetArgs(args)
		root.SetOut(&out)
		root.SetErr(&out)
		return execute(t.Context(), root), out.String()
	}
	want := func(wantCode int, text string, args ...string) {
		t.Helper()
		code, said := run(args...)
		require.Contains(t, said, text, args)
		require.Equal(t, wantCode, code, said)
	}
	// If a check is missing, the tools find this file, and do not go to the default port.
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir(store.DefaultDir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(store.DefaultDir, store.SocketName), nil, 0o600))

	for _, blank := range []string{"", " ", "\r\n"} {
		t.Setenv(store.URLVariable, blank)
		for _, args := range [][]string{gateway, {"ops", "list"}, {"inbox", "status"}, {"console", "--listen", "127.0.0.1:0"}} {
			want(exitUsage, "HAPAX_STORE is set but empty", args...)
		}
		for flag, value := range map[string]string{"--store": socket, "--dir": "data"} {
			want(0, "is valid", append(gateway, flag, value)...)
		}
		for _, flag := range []string{"--store", "--dir", "--old-store"} {
			want(exitUsage, "must not be empty", append(gateway, flag, blank)...)
		}
	}

	t.Setenv(store.URLVariable, socket)
	_, said := run(gateway...)
	require.NotContains(t, said, store.OldURLVariable)
	t.Setenv(store.OldURLVariable, "")
	want(0, "warning: HAPAX_OLD_STORE is set but empty", gateway...)
	want(exitFailed, "warning: HAPAX_OLD_STORE is set but empty", "ops", "list")
	t.Setenv(store.OldURLVariable, " ")
	want(exitUsage, "HAPAX_OLD_STORE has only white space", gateway...)
}
