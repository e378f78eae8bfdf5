package memory

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheCopiesForTheStoreFitIntoASmallBudget(t *testing.T) {
	const budgetBytes, responseBytes = 16 << 20, 1 << 20
	var b Budgets
	b.Open(slog.Default())
	b.Resize(budgetBytes, 0)
	responses := 0
	for (&Share{Budget: &b.Buffers, Owner: &Owner{}}).GrowTo(t.Context(), Begun, CostOf(responseBytes), 0) {
		responses++
	}
	require.Equal(t, budgetBytes, CostOf(responses*responseBytes+writeBytes))
	require.Equal(t, budgetBytes, CostOf(b.Replies.FreeBytes(Owner{})))
}
