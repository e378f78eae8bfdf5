//go:build release

package deploy

import "testing"

func TestStreamsThatEndTogetherStayBelowTheMemoryLimit(t *testing.T) {
	const limitBytes = 256 << 20
	m, g := startStreamingUnder(t, inCgroup(t, 2, limitBytes)...)
	open := openStreams(t, g, 1000, 100<<10)
	wantPeakBelow(g.Server, "the gateway with open streams", limitBytes)
	endTogether(m, open)
	wantPeakBelow(g.Server, "the gateway", limitBytes)
}
