//go:build integration

package transcript

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestCrash runs every script with a power cut after every step. Data that was not synced
// is lost, kept or torn. The server starts with the rest, and the script continues as if
// nothing had happened. The test also compares the whole state, because a script sees only
// the keys that it asks for.
func TestCrash(t *testing.T) {
	forEachScript(t, func(t *testing.T, s *Script) {
		if s.NoCrash != "" {
			t.Skip("not with crashes: " + s.NoCrash)
		}
		proto := 2 // TestCrashBehindSnapshots uses the other one
		if s.Resp != 0 {
			proto = s.Resp
		}
		target := startMemory(t, localOptions{shards: 4, role: s.Role})
		seed := seedOf(t.Name())
		r := Runner{Target: target, Proto: proto, Crash: func() error {
			seed++
			return target.crash(seed)
		}}
		require.NoError(t, r.Run(s))
	})
}
