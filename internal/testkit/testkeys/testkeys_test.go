package testkeys

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeysAreDifferentAndHaveEveryForm(t *testing.T) {
	keys := map[string]bool{}
	for n := range 10 * AllForms {
		keys[Nth(n)] = true
	}
	require.Len(t, keys, 10*AllForms)

	parts := regexp.MustCompile(`^(order-)?(?:\d+:)?(.*[:{])?([0-9a-f]{32}|[0-9a-f]{64}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})(\}?)$`)
	forms := map[[4]any]bool{}
	for n := 0; n < AllForms; n += Twins {
		m := parts.FindStringSubmatch(Nth(n))
		require.NotNil(t, m, Nth(n))
		forms[[4]any{m[1], m[2], len(m[3]), m[4]}] = true
	}
	require.Len(t, forms, AllForms/Twins)
}
