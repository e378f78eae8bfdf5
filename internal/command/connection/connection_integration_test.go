//go:build integration

package connection

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/testkit/commandtest"
)

// TestClientLineHasRedisFields compares the names and their order.
func TestClientLineHasRedisFields(t *testing.T) {
	t.Parallel()
	ask := commandtest.StartRedis(t)
	names := func(line string) (names []string) {
		for field := range strings.FieldsSeq(line) {
			name, _, _ := strings.Cut(field, "=")
			names = append(names, name)
		}
		return names
	}
	h := newHarness(t)
	threeClients(h)
	ours := names(h.Reply("CLIENT", "INFO").(string))
	require.Equal(t, append(names(ask("CLIENT", "INFO")), "lib-name", "lib-ver"), ours, "the last two are new in 7.2")
}
