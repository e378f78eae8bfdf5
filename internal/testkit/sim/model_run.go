package sim

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"
)

// The model of IDEM RUN, written from docs/commands/idempotency.md and docs/internals/format/idem-record.md. It
// covers only commands whose replies are made of strings, integers, nulls and arrays.

const (
	runOwner    = "\xF1RUN"
	runConflict = "CONFLICT The key has the record of a different request, so this command has not run"
)

func isRun(args []string) bool { return args[0] == "IDEM" && args[2] == "RUN" }

// runDigest returns the fingerprint of commands. before is what stands in front of them.
func runDigest(before string, commands ...[]string) string {
	b := []byte(before)
	word := func(s string) { b = append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	for _, args := range commands {
		if args[0] == "EVAL" {
			sum := sha1.Sum([]byte(args[1]))
			args = append([]string{"EVALSHA", hex.EncodeToString(sum[:])}, args[2:]...)
		}
		word(strings.ToLower(args[0]))
		b = binary.AppendUvarint(b, uint64(len(args)-1))
		for _, arg := range args[1:] {
			word(arg)
		}
	}
	sum := sha256.Sum256(b)
	return string(sum[:])
}

// withNull returns a reply in which each null string has another form.
func withNull(reply, from, to string) string {
	switch {
	case reply == from:
		return to
	case reply[0] != '*':
		return reply
	}
	text := reply[:strings.Index(reply, "\r\n")+2]
	for _, item := range itemsOf(reply) {
		text += withNull(item, from, to)
	}
	return text
}

// modelRun is RUN with a command.
func modelRun(c *call) {
	inner := c.args[4:]
	c.cover(runDigest("", inner), func() (failed bool) {
		c.args = inner
		commands[inner[0]](c)
		return c.reply[0] == '-'
	})
}

// execCovered is EXEC of a queue that begins with RUN. changed tells whether a watched key has changed.
func (c *call) execCovered(queue [][]string, changed func() bool) {
	exec := c.args
	c.args = queue[0]
	c.cover(runDigest("\x05multi", queue[1:]...), func() (failed bool) {
		if changed() {
			c.reply = "*-1\r\n"
			return true
		}
		c.runAll(queue[1:])
		items := itemsOf(c.reply)
		for _, item := range items {
			failed = failed || item[0] == '-'
		}
		c.reply, c.orders = array(append([]string{"+OK\r\n"}, items...)...), nil
		return failed
	})
	c.args = exec
}

// cover decides the RUN in c.args, and calls covered if it is the first.
func (c *call) cover(digest string, covered func() (failed bool)) {
	args, ttl := c.args, c.number(3)
	defer func() { c.args = append([]string{"RUN"}, args...) }() // the rules of the ledger are for BEGIN and COMPLETE
	if !c.isA(aString, args[1]) {
		return
	}
	if e, live := c.find(args[1]); live {
		switch r, ok := unpackIdem(e); {
		case !ok:
			c.fail(badIdem)
		case r.owner != runOwner || r.fingerprint != digest:
			c.fail(runConflict)
		default:
			c.reply = withNull(r.result, "_\r\n", "$-1\r\n")
		}
		return
	}
	c.needsRoom = true
	written := len(c.written)
	if covered() && len(c.written) == written {
		return
	}
	record := idemRecord{true, digest, runOwner, withNull(c.reply, "$-1\r\n", "_\r\n")}
	c.put(args[1], entry{value: record.pack(), deadline: c.now + ttl})
}
