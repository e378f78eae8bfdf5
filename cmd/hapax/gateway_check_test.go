package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckConfigShowsAPathThatGets400(t *testing.T) {
	const routes = `routes: [{upstream: "http://127.0.0.1:3000", pass: true}, {upstream: "http://127.0.0.1:3000", path: "/orders/{id}", scope: shared}]`
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	require.NoError(t, os.WriteFile(file, []byte(routes), 0o600))
	var out strings.Builder
	root := newRoot()
	root.SetArgs([]string{"gateway", "--check-config", "--config", file})
	root.SetOut(&out)
	root.SetErr(&out)
	require.Zero(t, execute(t.Context(), root))
	require.Regexp(t, `^note: POST /orders/ gets 400.*optional: true.*\nthe configuration is valid\n$`, out.String())
}
