package server

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// An XREADGROUP with CLAIM that waits gets an entry when it is released, or has become old enough.
func TestGroupWaitsToClaim(t *testing.T) {
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v)
		ann, bob := l.dial(), l.dial()
		claim := func(idleMilli, timeoutMilli string) {
			bob.send(wire("XREADGROUP", "GROUP", "g", "bob", "CLAIM", idleMilli, "BLOCK", timeoutMilli, "STREAMS", "s", ">"))
		}
		require.Equal(t, "+OK", ann.do("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM"))
		require.Equal(t, "1-1", ann.do("XADD", "s", "1-1", "n", "1"))
		require.Equal(t, "[[s [[1-1 [n 1]]]]]", ann.do("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">"))

		claim("3600000", "0")
		l.waitUntilBlocked(t, 1)
		require.Equal(t, ":1", ann.do("XNACK", "s", "g", "FAIL", "IDS", "1", "1-1"))
		require.Regexp(t, `^\[\[s \[\[1-1 \[n 1\] :\d+ :1\]\]\]\]$`, bob.reply())

		require.Equal(t, "[1-1]", ann.do("XCLAIM", "s", "g", "ann", "0", "1-1", "IDLE", "3599900", "JUSTID"))
		claim("3600000", "0")
		require.Regexp(t, `^\[\[s \[\[1-1 \[n 1\] :36\d{5} :2\]\]\]\]$`, bob.reply())

		// Nothing tells it of an entry that becomes pending meanwhile.
		require.Equal(t, ":1", ann.do("XACK", "s", "g", "1-1"))
		claim("0", "0")
		l.waitUntilBlocked(t, 1)
		require.Equal(t, "[1-1]", ann.do("XCLAIM", "s", "g", "ann", "0", "1-1", "FORCE", "JUSTID"))
		require.Contains(t, bob.reply(), "[1-1 [n 1]")

		// Looking again does not move the timeout.
		require.Equal(t, ":1", ann.do("XACK", "s", "g", "1-1"))
		claim("0", "250")
		require.Equal(t, ann.do("XREAD", "STREAMS", "s", "$"), bob.reply())
		l.noQueueIsLeft(t)
	})
}
