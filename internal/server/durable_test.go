package server

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hapaxkv/hapax/internal/base/vfs/vfstest"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// (I5) without sockets. Feed does not commit, so Output after it returns only replies
// that were sent before anything more became durable.

func TestNoReplyBeforeDurable(t *testing.T) {
	stopTime(t)
	l := newLab(t)
	writer, reader := l.session(), l.session()
	require.Equal(t, "+OK\r\n", writer.do("SET", "old", "0"))
	require.Contains(t, writer.do("IDEM", "op", "BEGIN", "fp", "me", "60000"), "acquired")
	token := claimed(t, writer.do("DEDUP", "message", "CLAIM", "60000"))

	for _, c := range []struct {
		name, write, read, reply string
	}{
		{"own write", "SET v 1\r\n", "SET w 1\r\n", "+OK\r\n"},
		{"GET of another's write", "SET a 1\r\n", "GET a\r\n", "$1\r\n1\r\n"},
		{"SET NX that fails", "SET b 1\r\n", "SET b 2 NX\r\n", "$-1\r\n"},
		{"EXISTS of a deleted key", "DEL old\r\n", "EXISTS old\r\n", ":0\r\n"},
		{"DEL of nothing", "SET c 1\r\nDEL c\r\n", "DEL c\r\n", ":0\r\n"},
		{"IDEM pending", "IDEM p BEGIN fp me 60000\r\n", "IDEM p BEGIN fp me 60000\r\n", "*1\r\n$7\r\npending\r\n"},
		{"IDEM conflict", "IDEM q BEGIN fp me 60000\r\n", "IDEM q BEGIN no me 60000\r\n", "*1\r\n$8\r\nconflict\r\n"},
		{"IDEM completed", "IDEM op COMPLETE fp me done\r\n", "IDEM op BEGIN fp you 60000\r\n", "*2\r\n$9\r\ncompleted\r\n$4\r\ndone\r\n"},
		{"identical COMPLETE", "IDEM r BEGIN fp me 60000\r\nIDEM r COMPLETE fp me done\r\n", "IDEM r COMPLETE fp me done\r\n", ":1\r\n"},
		{"refused COMPLETE", "IDEM s BEGIN fp me 60000\r\n", "IDEM s COMPLETE fp you done\r\n", ":0\r\n"},
		{"DEDUP inflight", "DEDUP t CLAIM 60000\r\n", "DEDUP t CLAIM 60000\r\n", "*2\r\n$8\r\ninflight\r\n:60000\r\n"},
		{"DEDUP stale", "DEDUP u CLAIM 60000\r\n", "DEDUP u ACCEPT other\r\n", "-STALE The token does not hold this claim\r\n"},
		{"DEDUP duplicate", "DEDUP message ACCEPT " + token + "\r\n", "DEDUP message CLAIM 60000\r\n", "*1\r\n$9\r\nduplicate\r\n"},
		{"DEDUP settled", "PEXPIRE message 90000\r\n", "DEDUP message ACCEPT " + token + "\r\n",
			"-SETTLED The token has accepted this claim already\r\n"},
		{"DEDUP INFO of nothing", "DEL message\r\n", "DEDUP message INFO\r\n", "$-1\r\n"},
		{"TTL of another's EXPIRE", "SET d 1 PX 5000\r\n", "PTTL d\r\n", ":5000\r\n"},
		{"ONCE that comes second", "ONCE e 5000\r\n", "ONCE e 5000\r\n", ":0\r\n"},
		{"MGET with one such key", "SET f 1\r\n", "MGET none f\r\n", "*2\r\n$-1\r\n$1\r\n1\r\n"},
		{"key expired a moment ago", "SET g 1 PX 1\r\n@", "GET g\r\n", "$-1\r\n"},
		{"FCALL of another's library", wire("FUNCTION", "LOAD", testLibrary), "FCALL one 0\r\n", ":1\r\n"},
		{"FCALL of a deleted library", "FUNCTION DELETE test\r\n", "FCALL one 0\r\n", "-ERR Function not found\r\n"},
		{"FUNCTION LIST", "FUNCTION FLUSH\r\n", "FUNCTION LIST\r\n", "*0\r\n"},
		{"DBSIZE", "FLUSHALL\r\n", "DBSIZE\r\n", ":0\r\n"},
		{"KEYS", "SET h 1\r\n", "KEYS *\r\n", "*1\r\n$1\r\nh\r\n"},
		{"SCAN", "SET h 2\r\n", "SCAN 0 COUNT 1000\r\n", "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nh\r\n"},
		{"RANDOMKEY", "SET h 3\r\n", "RANDOMKEY\r\n", "$1\r\nh\r\n"},
	} {
		w, pass := strings.CutSuffix(c.write, "@")
		if pass { // the write is durable, but the expiry that the reader sees is not yet
			writer.ask(w)
			l.clock.AdvanceMilli(10)
		} else {
			writer.feed(w)
		}
		durable := l.eng.Durable()
		reader.feed(c.read)
		require.Greater(t, l.eng.Last(), durable, c.name)
		require.Empty(t, string(reader.Output()), c.name)
		require.NotEmpty(t, reader.Held(), c.name)
		require.Equal(t, durable, l.eng.Durable(), "a read does not make durable: %s", c.name)
		require.NoError(t, reader.Commit(), c.name)
		require.Equal(t, c.reply, string(reader.Output()), c.name)
		require.NoError(t, writer.Commit(), c.name)
		writer.Output()
	}
}

// A command that saw no waiting write gets its reply at once, whatever other clients
// write.
func TestOtherSlotsDoNotWait(t *testing.T) {
	l := newLab(t)
	writer, reader := l.session(), l.session()
	reader.do("SET", "mine", "1")
	writer.feed("SET theirs 1\r\n")
	reader.feed("GET mine\r\nPING\r\nECHO x\r\nGET none\r\n")
	require.Equal(t, "$1\r\n1\r\n+PONG\r\n$1\r\nx\r\n$-1\r\n", string(reader.Output()))
	require.Empty(t, string(writer.Output()))
}

// A client that never pauses gets its older replies as soon as their writes are
// durable.
func TestRepliesOfOlderWritesLeaveFirst(t *testing.T) {
	l := newLab(t)
	a, b := l.session(), l.session()
	a.feed("SET a 1\r\n")
	require.Empty(t, string(a.Output()))
	require.NoError(t, b.Commit()) // b itself has nothing to commit
	b.ask("SET b 1\r\n")           // commits a's write too
	a.feed("INCR a\r\n")
	require.Equal(t, "+OK\r\n", string(a.Output()))
	require.NoError(t, a.Commit())
	require.Equal(t, ":2\r\n", string(a.Output()))
}

// A command that is not grouped runs only when all earlier replies are durable.
func TestBarrierCommandWaits(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.feed("SET a 1\r\nDBSIZE\r\nSET a 2\r\n")
	require.EqualValues(t, 1, l.stats().Counters[command.CommandCalls])
	require.Equal(t, "$1\r\n1\r\n", l.session().do("GET", "a"), "later commands must wait too")
	require.NoError(t, m.Commit())
	require.Equal(t, "+OK\r\n:1\r\n+OK\r\n", string(m.Output()))
}

func TestMutedWriteHoldsTheBarrierToo(t *testing.T) {
	l := newLab(t)
	m := l.session()
	m.feed("CLIENT REPLY OFF\r\nSET a 1\r\nCLIENT REPLY ON\r\n")
	require.EqualValues(t, 2, l.stats().Counters[command.CommandCalls])
	require.NoError(t, m.Commit())
	require.Equal(t, "+OK\r\n", string(m.Output()))
	require.Equal(t, l.eng.Last(), l.eng.Durable())
}

// (I8) without sockets.
func TestPoisonReleasesNoReply(t *testing.T) {
	l := newLab(t)
	writer, reader := l.session(), l.session()
	reader.do("SET", "mine", "1")
	l.fs.Inject(vfstest.Fault{Op: vfstest.OpSync, Path: liveSegment, Err: errDisk, Sticky: true})
	writer.feed("SET a 1\r\n")
	reader.feed("GET a\r\n")
	require.ErrorIs(t, writer.Commit(), errDisk)
	require.Empty(t, string(writer.Output()))
	require.Error(t, reader.Commit())
	require.Empty(t, string(reader.Output()))
	require.ErrorIs(t, l.srv.instance.Err(), errDisk)
}

// With everysec and no, a reply waits for the write to the kernel, not for the disk.
func TestWeakPoliciesDoNotWaitForSync(t *testing.T) {
	for _, p := range []journal.Policy{journal.EverySec, journal.Never} {
		l := newLab(t, tuned(func(t *session.Tunables) { t.Fsync = p }))
		l.srv.connectLog()
		m := l.session()
		m.feed("SET a 1\r\n")
		require.Empty(t, string(m.Output()), "not even the kernel has it")
		require.NoError(t, m.Commit())
		require.Equal(t, "+OK\r\n", string(m.Output()))
	}
}

func TestMemoryOnlyNeverWaits(t *testing.T) {
	m := newLab(t, inMemory).session()
	m.feed("SET a 1\r\nDBSIZE\r\nGET a\r\n")
	require.NoError(t, m.Commit())
	require.Equal(t, "+OK\r\n:1\r\n$1\r\n1\r\n", string(m.Output()))
}
