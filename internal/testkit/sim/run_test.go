package sim

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// runKey returns the key of a record of RUN. No covered command names it.
func (g *generator) runKey() string { return fmt.Sprintf("r%d", g.rnd.IntN(4)) }

// covered returns a write for RUN. There are few different ones, so that repeats are frequent.
func (g *generator) covered(record string) []string {
	if g.rnd.IntN(6) == 0 {
		record = g.runKey()
	}
	switch record {
	case "r0":
		return []string{"INCR", g.of("pk0", "pk0", "pk1")}
	case "r1":
		return []string{"GETSET", "pk1", g.of("7", "word", strings.Repeat("w", 2000))}
	case "r2":
		return []string{"MSET", "pk0", "1", "p{t}0", "2"}
	}
	return []string{"GETDEL", "pk1"}
}

// run returns a request of RUN, or another one for the key of its record.
func (g *generator) run() []string {
	k := g.runKey()
	if g.rnd.IntN(12) == 0 {
		return []string{"IDEM", k, "BEGIN", "f", "a", g.milli()}
	}
	return cat([]string{"IDEM", k, "RUN", g.milli()}, g.covered(k))
}

// cover sends a script or a transaction that RUN covers.
func (r *random) cover(c *client) {
	if !r.full && r.rnd.IntN(3) == 0 { // on a full disk, a script may find no space halfway
		r.send(c, cat([]string{"IDEM", r.gen.of("r6", "r3"), "RUN", r.gen.milli()}, scriptOf([][]string{{"INCR", "pk0"}, {"GETDEL", "pk1"}}))...)
		return
	}
	if !r.full && r.rnd.IntN(2) == 0 {
		r.send(c, "WATCH", "pk0")
		r.send(r.clients[r.rnd.IntN(len(r.clients))], "INCR", r.gen.of("pk0", "pk1"))
	}
	for _, args := range [][]string{{"MULTI"}, {"IDEM", r.gen.of("r4", "r4", "r5", "r0"), "RUN", r.gen.milli()}, {"INCR", "pk1"}, {"GET", "pk0"}, {"EXEC"}} {
		r.send(c, args...)
	}
}

// runs is the workload of RUN for TestCrashEverywhere. A crash leaves a command and its record, or neither.
func runs() []action {
	big := strings.Repeat("b", 3000)
	transaction := []action{cmd("MULTI"), cmd("IDEM", "r3", "RUN", "60000"), cmd("APPEND", "k1", big), cmd("INCR", "n"), acked("EXEC")}
	return join([]action{
		acked("IDEM", "r0", "RUN", "60000", "INCR", "n"),
		by(1, "IDEM", "r0", "RUN", "60000", "INCR", "n"),
		cmd("IDEM", "r1", "RUN", "50", "MSET", "k0", big, "k1", big, "{t}0", "c"),
		acked("IDEM", "r2", "RUN", "50", "GETDEL", "k0"),
		by(1, "IDEM", "r2", "RUN", "50", "GETDEL", "k0"),
		acked(cat([]string{"IDEM", "r4", "RUN", "60000"}, scriptOf([][]string{{"INCR", "n"}, {"SELECT", "2"}, {"SET", "k0", big}}))...),
	}, transaction, transaction, []action{
		pass(60),
		acked("IDEM", "r2", "RUN", "60000", "GETDEL", "k0"),
		acked("IDEM", "r5", "RUN", "50", "FLUSHDB"),
		settled(),
	})
}

// The audit file has one line for a RUN that has run, and none for a repeat, a conflict or a failure (I13).
func TestRunInTheAuditFile(t *testing.T) {
	t.Parallel()
	w := prepare(t, 1, options{clients: 1, shards: 4, segmentBytes: 64 << 10, audited: true})
	require.NoError(t, w.open())
	for _, request := range []string{"r0 RUN 1000 SET k v", "r0 RUN 1000 SET k v", "r0 RUN 1000 SET k w", "r1 RUN 1000 INCR k"} {
		w.do(w.clients[0], strings.Fields("IDEM "+request)...)
	}
	w.stepAudit()
	f, err := w.mem.OpenRead(auditFile)
	require.NoError(t, err)
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(text), `"action"`), "%s", text)
	require.Contains(t, string(text), `"action":"idem.run","outcome":"completed","db":0,"key":"r0","deadline":`)
	w.discard()
	w.prove()
}

// An EXEC that replays a RUN ignores the watched keys. So its reply does not wait for their writes to be synced.
func TestReplayDoesNotWaitForAWatchedKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, options{clients: 2, shards: 4, segmentBytes: 64 << 10})
	payer, other := w.clients[0], w.clients[1]
	pay := func() {
		for _, request := range []string{"MULTI", "IDEM r0 RUN 60000", "INCR pk1", "EXEC"} {
			w.send(payer, strings.Fields(request)...)
		}
	}
	pay()
	w.do(payer, "WATCH", "pk0")
	w.send(other, "INCR", "pk0")
	pay()
	w.collectAll()
	require.Empty(t, payer.expected, "the replay has not come")
	require.NotEmpty(t, other.expected, "the write is already acknowledged")
	w.restart(power)
}
