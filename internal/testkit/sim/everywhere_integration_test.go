//go:build integration

package sim

import (
	"fmt"
	"testing"

	"github.com/hapaxkv/hapax/internal/wal/journal"
)

func TestCrashEverywhere(t *testing.T) {
	for _, s := range scripts() {
		for _, way := range []struct {
			policy journal.Policy
			direct bool
		}{{journal.Always, false}, {journal.Always, true}, {journal.Never, false}} {
			s.o.policy, s.o.direct = way.policy, way.direct
			t.Run(fmt.Sprintf("%s/%d/%v", s.name, way.policy, way.direct), func(t *testing.T) {
				t.Parallel()
				crashEverywhere(t, s)
			})
		}
	}
}
