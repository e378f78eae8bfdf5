package deploy

import (
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

func TestProductionFromTheLastRelease(t *testing.T) {
	t.Parallel()
	release := harness.LastRelease(t)
	goToProduction(t, harness.ProgramOfRelease(t, release, "./cmd/hapax"), harness.ProgramOfRelease(t, release, "./cmd/server"))
}
