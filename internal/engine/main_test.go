package engine

import (
	"testing"

	"github.com/hapaxkv/hapax/internal/shard/keyhash"
)

// The hash secrets decide how many steps a snapshot takes, and the tests draw a write between any two steps. So with
// random secrets, a seed would not repeat its run. The simulation tests other secrets.
func TestMain(m *testing.M) {
	keyhash.Use(keyhash.FromSeed(1))
	m.Run()
}
