//go:build release

package core

import "testing"

func TestProductionFromTheLastRelease(t *testing.T) {
	t.Parallel()
	goToProduction(t, programOfRelease(t, "v0.5", "./cmd/hapax"), programOfRelease(t, "v0.5", "./cmd/server"))
}
