package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/testkit/testsize"
)

// largeResultsOnDisk completes an operation for each key, and returns the results. That of the last key cannot be compressed.
func (l *lab) largeResultsOnDisk(p *peer, resultBytes int, keys ...string) map[string]string {
	results := map[string]string{}
	for i, key := range keys {
		result := []byte(strings.Repeat(key, resultBytes)[:resultBytes])
		if i == len(keys)-1 {
			_, _ = rand.NewChaCha8([32]byte{}).Read(result)
		}
		results[key] = string(result)
		require.Contains(l.t, p.do("IDEM", key, "BEGIN", "f", "me", "600000"), "acquired")
		require.Equal(l.t, ":1", p.do("IDEM", key, "COMPLETE", "f", "me", results[key]))
	}
	eventually(l.t, "no other snapshot runs", func() bool { return strings.Contains(p.do("BGREWRITEAOF"), "started") })
	eventually(l.t, "the checkpoint ends", func() bool { return !l.eng.Snapshots.Status().Running })
	require.EqualValues(l.t, len(keys), l.eng.ResultStatus().Records)
	return results
}

func replayOf(key string) string { return wire("IDEM", key, "BEGIN", "f", "other", "1000") }

func completedWith(result string) string {
	return fmt.Sprintf("*2\r\n$9\r\ncompleted\r\n$%d\r\n%s\r\n", len(result), result)
}

// A large record from the disk is sent from a buffer that serves other replays and large requests afterwards. They must
// not get it while a slow client still has to read from it.
func TestSlowReaderKeepsItsRecordsFromTheDisk(t *testing.T) {
	testsize.Slow(t)
	const resultBytes = 3 << 20 // the sockets cannot take three of these
	everywhere(t, func(t *testing.T, v variant) {
		l := serve(t, v, onDisk)
		other := l.dial()
		results := l.largeResultsOnDisk(other, resultBytes, "{t}a", "{t}b", "{t}c", "{t}d")
		slow := l.dialSlow()
		slow.send(wire("MULTI") + replayOf("{t}a") + replayOf("{t}b") + replayOf("{t}a") + wire("DEL", "{t}a") + wire("EXEC"))
		eventually(t, "the transaction", func() bool { return other.do("EXISTS", "{t}a") == ":0" })
		for range 2 {
			for _, key := range []string{"{t}c", "{t}d"} {
				other.send(replayOf(key))
				other.expect(completedWith(results[key]))
			}
			require.Equal(t, "+OK", other.do("SET", "k", strings.Repeat("k", resultBytes)))
		}
		slow.expect("+OK\r\n" + strings.Repeat("+QUEUED\r\n", 4) + "*4\r\n" +
			completedWith(results["{t}a"]) + completedWith(results["{t}b"]) + completedWith(results["{t}a"]) + ":1\r\n")
	})
}

// The replies of a pipeline wait together, each with its own buffer. These buffers are then used again.
func TestLargeRecordsFromTheDiskReuseTheirBuffers(t *testing.T) {
	l := serve(t, variants()[0], onDisk)
	keys := []string{"a", "b", "c"}
	results, m := l.largeResultsOnDisk(l.dial(), 40<<10, keys...), l.session()
	var pipeline, want string
	for _, key := range keys {
		pipeline, want = pipeline+replayOf(key), want+completedWith(results[key])
	}
	var idleBytes []int64
	for range 3 {
		require.NoError(t, m.Feed([]byte(pipeline)))
		require.NoError(t, m.Commit())
		require.True(t, want == string(m.Output()), "another reply")
		var st command.Stats
		l.srv.instance.AddStats(&st)
		idleBytes = append(idleBytes, st.Clients.IdleBufferBytes)
	}
	require.Greater(t, idleBytes[0], int64(len(keys)*64<<10))
	require.Equal(t, idleBytes[0], idleBytes[2])
}
