package sim

import (
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/session"
	"github.com/hapaxkv/hapax/internal/wal/journal"
)

// client is a connection with all requests that have no reply yet.
type client struct {
	connection // the model's view of the connection
	id         int
	mem        *session.Direct
	sent       [][]string // the server has not run these yet
	expected   []answer   // replies that the model expects for commands that have run
	bytes      int        // total length of the expected replies
	last       string     // the latest reply
}

// answer is a reply that the model expects.
type answer struct {
	c       *call
	promise promise
	age     int // age of the key when the command ran, see ledger
}

// send sends a command to the server. It may run at once or wait for earlier ones. The number
// of reply bytes in the session shows which commands have run.
func (w *world) send(c *client, args ...string) {
	w.t.Helper()
	if w.full {
		if !waits[args[0]] {
			w.sendAlone(c, args)
		}
		return
	}
	w.feed(c, args)
	out := slices.Clone(c.mem.Output())
	w.follow(c, out)
	if w.eng.Err() != nil {
		w.runAll(c) // nothing more runs after the log has failed, and no reply is sent
	}
	w.arrived(c, out)
}

// follow runs in the model what the server has run. out are the replies that the session has
// released since the last time.
func (w *world) follow(c *client, out []byte) {
	w.t.Helper()
	replies := string(out) + string(c.mem.Held())
	for len(replies) > c.bytes && len(c.sent) > 0 {
		got, _ := cut(replies[c.bytes:])
		w.runNextAt(c, w.now(), got)
	}
	if len(replies) > c.bytes && w.eng.Err() == nil {
		w.fail("client %d: %d reply bytes more than the model expects", c.id, len(replies)-c.bytes)
	}
}

func (w *world) feed(c *client, args []string) {
	w.note("%d> %s", c.id, short(args))
	c.sent = append(c.sent, args)
	if err := c.mem.Feed([]byte(wire(args))); err != nil {
		w.fail("client %d: %v", c.id, err)
	}
}

// sendAlone replaces send while the disk may be full. A write may then be refused, so the test
// waits for each reply before it sends the next command. If there is no space even for the
// record of an expiry, T stands still at the last T in the log.
func (w *world) sendAlone(c *client, args []string) {
	w.t.Helper()
	if w.settle(c) != nil {
		return
	}
	frozen := min(w.now(), w.eng.Log().LastT())
	w.feed(c, args)
	err := c.mem.Commit()
	out := slices.Clone(c.mem.Output())
	got := string(out) + string(c.mem.Held())
	now := w.now()
	switch {
	case err == nil && (strings.HasPrefix(string(out), "-MISCONF ") || strings.HasPrefix(string(out), abortedForRoom)):
		w.refused(c, out, frozen)
		return
	case err == nil && w.stoodStill(c, frozen, now, out):
		now = frozen // perhaps T did not stand still; the test then expects less than it could
	}
	w.runNextAt(c, now, got)
	w.arrived(c, out)
}

// abortedForRoom is the beginning of the reply to an EXEC for which there is no space.
const abortedForRoom = "-EXECABORT Transaction discarded because of: MISCONF "

// stoodStill reports whether out can be the reply at a T that stood still, so that nothing was
// written. A write at now may give the same reply, as when IDEM RUN runs again after its record
// has expired. Then only the log's T shows whether there was space.
func (w *world) stoodStill(c *client, frozen, now int64, out []byte) bool {
	still, moved := w.dryRun(c, frozen, string(out)), w.dryRun(c, now, string(out))
	if still.wrote || moved.wrote && moved.answers(string(out)) && w.eng.Log().LastT() >= now {
		return false
	}
	_, same := w.sameReply(still, string(out))
	return same
}

// dryRun returns what the client's next command would do at t. It changes nothing.
func (w *world) dryRun(c *client, t int64, got string) *call {
	st, s := w.history.now, c.connection
	return run(&st, w.secrets.copy(), t, &s, c.sent[0], got)
}

// refused checks that the server was allowed to refuse the command. Reads are never refused,
// and neither are calls of Hapax's own commands that write nothing.
func (w *world) refused(c *client, out []byte, frozen int64) {
	w.note("%d< %q", c.id, brief(out))
	switch name := c.sent[0][0]; {
	case onlyReads[name]:
		w.fail("client %d: %s only reads, but was refused", c.id, short(c.sent[0]))
	case nativeCommands[name] != nil && !w.dryRun(c, w.now(), "").mayWrite() && !w.dryRun(c, frozen, "").mayWrite():
		w.fail("client %d: %s writes nothing, but was refused", c.id, short(c.sent[0]))
	}
	if c.sent[0][0] == "EXEC" {
		c.forget()
	}
	c.failed = c.queues
	c.sent = nil
	total.refused.Add(1)
}

func (c *call) mayWrite() bool { return c.wrote || c.needsRoom }

// runAll runs all waiting commands of a client in the model.
func (w *world) runAll(c *client) {
	for len(c.sent) > 0 {
		w.runNextAt(c, w.now(), "")
	}
}

// runNextAt runs the client's next command in the model. got is its reply, if it is known.
func (w *world) runNextAt(c *client, t int64, got string) {
	args := c.sent[0]
	c.sent = c.sent[1:]
	total.run.Add(1)
	call := run(&w.history.now, w.secrets, t, &c.connection, args, got)
	for _, other := range w.clients {
		other.sees(call)
	}
	c.expected = append(c.expected, answer{call, w.history.add(call), w.ledger.ran(call)})
	c.bytes += len(call.reply)
}

// settle commits what the client waits for, and reads its replies. It returns the error of the
// log.
func (w *world) settle(c *client) error {
	w.t.Helper()
	w.note("%d settles", c.id)
	err := c.mem.Commit()
	out := slices.Clone(c.mem.Output())
	w.follow(c, out)
	if !c.waits() {
		w.runAll(c)
	}
	w.arrived(c, out)
	if err == nil && len(c.expected) > 0 {
		w.fail("client %d: no reply to %s", c.id, short(c.expected[0].c.args))
	}
	return err
}

// waits reports whether the client's next command has run and waits for an element.
func (c *client) waits() bool {
	return c.mem.Blocked() && len(c.sent) > 0 && waits[c.sent[0][0]]
}

// settleAll settles all clients. Afterwards nobody waits for an element that is there.
func (w *world) settleAll() {
	waiting := true
	for range len(w.clients) + 1 { // an element that one client leaves is for the next one
		if !waiting {
			return
		}
		waiting = false
		for _, c := range w.clients {
			if w.settle(c) != nil {
				return
			}
			waiting = waiting || c.waits()
		}
	}
	for _, c := range w.clients {
		if c.waits() && w.dryRun(c, w.now(), "").wrote {
			w.fail("client %d waits, but there is an element for %s", c.id, short(c.sent[0]))
		}
	}
}

// collectAll reads all replies that the server has sent.
func (w *world) collectAll() {
	for _, c := range w.clients {
		w.collect(c)
	}
}

func (w *world) collect(c *client) { w.arrived(c, slices.Clone(c.mem.Output())) }

// arrived compares the received bytes with the model. From now on, a crash must not undo what
// these replies have shown.
func (w *world) arrived(c *client, out []byte) {
	w.t.Helper()
	if len(out) > 0 {
		w.note("%d< %q", c.id, brief(out))
	}
	for len(out) > 0 {
		if len(c.expected) == 0 {
			w.fail("client %d: unexpected reply %q", c.id, out)
		}
		a := c.expected[0]
		n := min(len(a.c.reply), len(out))
		news, same := w.sameReply(a.c, string(out[:n]))
		if !same {
			w.fail("client %d: %s at T %d answered\n%q, the model says\n%q", c.id, short(a.c.args), a.c.now, brief(out), a.c.reply)
		}
		if err := w.secrets.learn(news); err != nil {
			w.fail("client %d: %s answered %q: %v", c.id, short(a.c.args), brief(out), err)
		}
		c.last, out = string(out[:n]), out[n:]
		w.remember(a.c, c.last)
		c.expected = c.expected[1:]
		c.bytes -= n
		total.acknowledged.Add(1)
		if err := w.ledger.acknowledge(a.c, a.age, c.last); err != nil {
			w.fail("client %d: %v", c.id, err)
		}
		if w.o.memoryOnly {
			continue // only data in a snapshot is promised
		}
		w.history.kill.raise(a.promise)
		if w.o.policy == journal.Always {
			w.history.power.raise(a.promise)
		}
	}
	w.history.forget()
}

// sameReply compares a reply with the model. It returns the tokens and fences that the reply
// reveals.
func (w *world) sameReply(c *call, got string) (map[int]seen, bool) {
	return w.secrets.match(c.sorted(c.reply), c.sorted(got))
}

// remember keeps the token of a successful claim, so that a later command can use it.
func (w *world) remember(c *call, reply string) {
	if c.args[0] == "DEDUP" && c.args[2] == "CLAIM" && strings.Contains(reply, "claimed\r\n") {
		w.tokens[c.args[1]] = append(w.tokens[c.args[1]], strings.Split(reply, "\r\n")[4])
	}
}

// token returns the latest token that a client got for key.
func (w *world) token(key string) string {
	if known := w.tokens[key]; len(known) > 0 {
		return known[len(known)-1]
	}
	return "none"
}

// do runs a command and returns its reply. The test fails if the model expects another one.
func (w *world) do(c *client, args ...string) string {
	w.t.Helper()
	w.send(c, args...)
	if err := w.settle(c); err != nil {
		w.fail("%s: %v", short(args), err)
	}
	return c.last
}
