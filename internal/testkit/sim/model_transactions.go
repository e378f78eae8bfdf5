package sim

import (
	"maps"
	"strconv"
	"strings"
)

// connection is the state of a connection that commands depend on.
type connection struct {
	db     int
	queues bool // MULTI was called
	queue  [][]string
	failed bool // a command was refused after MULTI

	watched map[place]int // the count of each watched key at WATCH, 0 if it did not exist; the map never changes
	changed bool          // a watched key was written since
}

var transactionCommands = map[string]func(c *call){
	"MULTI": func(c *call) {
		c.queues = true
		c.ok()
	},
	"DISCARD": func(c *call) {
		c.forget()
		c.ok()
	},
	"WATCH": modelWatch,
	"UNWATCH": func(c *call) {
		c.watched, c.changed = nil, false
		c.ok()
	},
	"EXEC": modelExec,
	"EVAL": modelEval,
}

// forget ends a transaction.
func (s *connection) forget() { *s = connection{db: s.db} }

// takes reports whether the command is queued and does not run now.
func (s *connection) takes(name string) bool {
	return s.queues && name != "EXEC" && name != "DISCARD"
}

// sees marks the transaction as failed if a command of any client has changed a watched key.
func (s *connection) sees(c *call) {
	for _, p := range c.written {
		if _, ok := s.watched[p]; ok {
			s.changed = true
		}
	}
	for p, was := range s.watched {
		if c.wrote && c.whole[p.db] && (was > 0 || c.holds(p)) {
			s.changed = true
		}
	}
}

// holds reports whether a key exists. Unlike find, it does not record that the reply depends on
// the key.
func (c *call) holds(p place) bool {
	e, ok := c.st[p.db][p.name]
	_, live, _ := e.at(c.now)
	return ok && live
}

// countIn returns the count of a key, 0 if it does not exist.
func (c *call) countIn(db int, name string) int {
	if e, there := c.findIn(db, name); there {
		return e.count()
	}
	return 0
}

func modelWatch(c *call) {
	watched := maps.Clone(c.watched)
	if watched == nil {
		watched = map[place]int{}
	}
	for _, name := range c.args[1:] {
		if _, twice := watched[place{c.db, name}]; !twice {
			watched[place{c.db, name}] = c.countIn(c.db, name)
		}
	}
	c.watched = watched
	c.ok()
}

// modelExec runs all queued commands as one step of the history, because after a crash either
// all of them are there or none.
func modelExec(c *call) {
	s := *c.connection
	c.forget()
	if s.failed {
		c.fail("EXECABORT Transaction discarded because of previous errors.")
		return
	}
	// changed reads the watched keys, which makes the reply depend on them. A replay of RUN does not call it.
	changed := func() bool {
		differs := s.changed
		for p, was := range s.watched {
			differs = c.countIn(p.db, p.name) != was || differs
		}
		return differs
	}
	if len(s.queue) > 0 && len(s.queue[0]) == 4 && isRun(s.queue[0]) {
		c.execCovered(s.queue, changed)
		return
	}
	if changed() {
		c.reply = "*-1\r\n"
		return
	}
	c.runAll(s.queue)
}

// unaudited begins the reply to a command that would change a record while the audit file cannot be written.
const unaudited = "-MISCONF The audit file "

// runAll runs commands as one. The reply has those of all.
func (c *call) runAll(queue [][]string) {
	exec, items, got := c.args, []string(nil), itemsOf(c.got)
	for i, args := range queue {
		c.args, c.reply, c.order, c.got = args, "", asItIs, ""
		if i < len(got) {
			c.got = got[i]
		}
		if strings.HasPrefix(c.got, unaudited) && !onlyReads[args[0]] {
			c.reply = c.got
		} else {
			commands[args[0]](c)
		}
		items = append(items, c.reply)
		c.orders = append(c.orders, c.order)
	}
	c.args, c.reply, c.order = exec, array(items...), asItIs
}

// scriptSource runs the commands in ARGV, each after the number of its words, and returns their
// replies.
const scriptSource = `
local replies, at = {}, 1
while at <= #ARGV do
	local last = at + ARGV[at]
	replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
	at = last + 1
end
return replies`

// scriptOf returns a request that runs commands in a script.
func scriptOf(queue [][]string) []string {
	request := []string{"EVAL", scriptSource, "0"}
	for _, args := range queue {
		request = append(append(request, strconv.Itoa(len(args))), args...)
	}
	return request
}

func modelEval(c *call) {
	var queue [][]string
	for rest := c.args[3:]; len(rest) > 0; {
		n, _ := strconv.Atoi(rest[0])
		queue, rest = append(queue, rest[1:n+1]), rest[n+1:]
	}
	db := c.db
	c.runAll(queue)
	c.reply = strings.ReplaceAll(c.reply, "*-1\r\n", "$-1\r\n") // Lua does not know which null it was
	c.db = db
}
