//go:build integration

package sim

import (
	"testing"

	"github.com/hapaxkv/hapax/internal/slotmap"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestRandomManyGroups(t *testing.T) {
	testsize.OnlyLong(t)
	happened := map[string]int{}
	runStorm(t, seedsOr(t, 1)[0], slotmap.MaxGroups, happened)
	t.Log(happened)
}
