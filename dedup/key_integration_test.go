//go:build integration

package dedup_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/dedup"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// The short program in docs/dedup.md gives the same key.
func TestKeyInPython(t *testing.T) {
	doc, err := os.ReadFile("../docs/dedup.md")
	require.NoError(t, err)
	want, err := dedup.Message{Protocol: "as2", SenderID: "ACME", MessageID: "<20261201.0001@acme.example>"}.Key()
	require.NoError(t, err)
	require.Contains(t, string(doc), want)
	_, rest, found := strings.Cut(string(doc), "```python\n")
	require.True(t, found, "the page has no program in Python")
	program, _, _ := strings.Cut(rest, "```")
	python := testserver.Need(t, "python3")
	out, err := exec.CommandContext(t.Context(), python, "-c", program).Output()
	require.NoError(t, err)
	require.Equal(t, want, strings.TrimSpace(string(out)))
}
