//go:build !race

package sim

import "github.com/hapaxkv/hapax/internal/testkit/testsize"

// The size of a usual test run. `make sim` runs more.
var ordinarySeeds, ordinaryNodeSeeds, ordinaryStride = func() (int, int, int) {
	if testsize.Long() {
		return 200, 300, 10
	}
	return 20, 20, 50
}()
