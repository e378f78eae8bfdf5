package broken_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/audit/audittest"
	"github.com/hapaxkv/hapax/audit/audittest/broken"
)

func TestRightSinkConforms(t *testing.T) {
	right := broken.Whole()
	audittest.Run(t, right)
	require.Empty(t, audittest.Conformance(t.Context(), right))
	require.Empty(t, audittest.LeftOut(right))
}

// Each fault makes exactly one check fail.
func TestFaults(t *testing.T) {
	var found []string
	for _, f := range broken.Cases() {
		found = append(found, f.Check)
		t.Run(f.Check, func(t *testing.T) {
			t.Parallel()
			var failed []string
			for _, x := range audittest.Conformance(t.Context(), f.Harness) {
				failed = append(failed, x.Check)
				require.NotEmpty(t, x.Detail)
			}
			require.Equal(t, []string{f.Check}, failed, f.Mistake)
		})
	}
	require.Equal(t, audittest.Checks(), found)
}
