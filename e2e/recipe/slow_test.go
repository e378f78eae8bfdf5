package recipe

import (
	"testing"

	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

func TestRubyWithSlowFaults(t *testing.T) {
	testsize.OnlyLong(t)
	t.Parallel()
	runFaults(t, ruby(t), slow)
}

func TestPHPWithSlowFaults(t *testing.T) {
	testsize.OnlyLong(t)
	t.Parallel()
	runFaults(t, php(t), slow)
}
