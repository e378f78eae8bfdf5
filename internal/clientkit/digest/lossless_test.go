package digest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFingerprintLosesNoField(t *testing.T) {
	type payment struct {
		ID     string
		amount int
	}
	nested := map[string]any{"orders": []any{&payment{"a", 5}}}
	require.ErrorContains(t, CheckJSON(nested, true), "amount")
	require.NoError(t, CheckJSON(nested, false), "a result may have private fields")
	require.ErrorContains(t, CheckJSON(struct{ amount int }{5}, false), "amount")
}
