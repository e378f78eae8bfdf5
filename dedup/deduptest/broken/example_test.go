package broken_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/hapaxkv/hapax/dedup/deduptest"
	"github.com/hapaxkv/hapax/dedup/deduptest/broken"
)

// The failures of a store that forgets accepted keys.
func Example() {
	for _, fault := range broken.Faults() {
		if !slices.Contains(fault.Trips, "durable-accept") {
			continue
		}
		fmt.Println("It", fault.What)
		for _, failure := range deduptest.Conformance(context.Background(), fault.Harness()) {
			fmt.Println(failure)
		}
	}
	// Output:
	// It keeps accepted keys in memory
	// durable-accept: claim of a key that was accepted before reopening: got claimed, want duplicate
}
