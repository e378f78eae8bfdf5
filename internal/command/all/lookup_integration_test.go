//go:build integration

package all

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// TestUnknownAgainstRedis sends commands that neither server knows.
func TestUnknownAgainstRedis(t *testing.T) {
	t.Parallel()
	ask := commandtest.StartRedis(t)
	for _, words := range [][]string{
		{"foo"},
		{"foo", "", "a b", "c\r\nd", "e\x00f", "\xff"},
		{"foo", strings.Repeat("y", 120), strings.Repeat("z", 120), "q"},
		{"foo", strings.Repeat("y", 126), "q"},
		{"foo", strings.Repeat("y", 125), "q"},
		{strings.Repeat("c", 129), "q"},
		{"fo\no", "q\n"},
		{"client", "n\ro"},
		{"config", strings.Repeat("c", 140)},
		{"config"},
		{"get"},
		{"memory", "usage"},
	} {
		_, err := Commands.Resolve(commandtest.Args(words...))
		require.Error(t, err)
		require.Equal(t, ask(words...), "-"+err.Error(), "%q", words)
	}
}
