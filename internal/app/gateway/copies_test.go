package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/app/gateway/memory"
	"github.com/hapaxkv/hapax/internal/app/gateway/settings"
)

func TestTheCopiesForTheStoreFitIntoASmallBudget(t *testing.T) {
	const budgetBytes, responseBytes = 16 << 20, 1 << 20
	var b budgets
	b.open()
	b.resize(&settings.Gateway{MaxBufferBytes: budgetBytes})
	responses := 0
	for someShare(&b.buffers).GrowTo(t.Context(), memory.Begun, memory.CostOf(responseBytes), 0) {
		responses++
	}
	require.Equal(t, budgetBytes, memory.CostOf(responses*responseBytes+writeBytes))
	require.Equal(t, budgetBytes, memory.CostOf(b.replies.FreeBytes(memory.Owner{})))
}
