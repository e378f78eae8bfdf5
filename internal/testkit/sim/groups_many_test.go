//go:build integration && release

package sim

import (
	"testing"

	"github.com/hapaxkv/hapax/internal/slotmap"
)

func TestRandomManyGroups(t *testing.T) {
	happened := map[string]int{}
	runStorm(t, seedsOr(t, 1)[0], slotmap.MaxGroups, happened)
	t.Log(happened)
}
