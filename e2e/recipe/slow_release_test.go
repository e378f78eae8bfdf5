//go:build release

package recipe

import "testing"

func TestRubyWithSlowFaults(t *testing.T) {
	t.Parallel()
	runFaults(t, ruby(t), slow)
}

func TestPHPWithSlowFaults(t *testing.T) {
	t.Parallel()
	runFaults(t, php(t), slow)
}
