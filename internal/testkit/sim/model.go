package sim

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The model is written from the documentation: databases with keys, each with a value of some
// kind, and perhaps a deadline. It shares no code with the server. It also has its own
// encoding for the records of IDEM, ONCE and LIMIT (model_native.go).

const databases = 4

// startMilli is T at the beginning of a test.
const startMilli = 1_800_000_000_000

// entry is the value of a key. A deadline of 0 means none. The value of a collection lists
// its elements in order, see pack. So equal ones have the same value.
type entry struct {
	value    string
	deadline int64
	kind     string
	edited   bool // the string was changed in place, by APPEND or SETRANGE. An edited record may be evicted
}

// until returns e with another deadline.
func (e entry) until(deadline int64) entry {
	e.deadline = deadline
	return e
}

// The kinds of values, named as TYPE does, except for strings.
const (
	aString    = ""
	aHash      = "hash"
	aSet       = "set"
	aList      = "list"
	aSortedSet = "zset"
	aStream    = "stream"
)

// place is a key in a database.
type place struct {
	db   int
	name string
}

// state is the content of a whole store. Its maps never change: a change creates a new map, so
// old states can be kept.
type state [databases]map[string]entry

func (s *state) set(p place, e entry) {
	db := maps.Clone(s[p.db])
	if db == nil {
		db = map[string]entry{}
	}
	db[p.name] = e
	s[p.db] = db
}

func (s *state) drop(p place) {
	db := maps.Clone(s[p.db])
	delete(db, p.name)
	s[p.db] = db
}

// lines returns the keys that are live at now, one per line, sorted.
func (s *state) lines(now int64) []string {
	var out []string
	for db := range s {
		for name, e := range s[db] {
			if e, live, _ := e.at(now); live {
				out = append(out, line(db, name, e))
			}
		}
	}
	slices.Sort(out)
	return out
}

func line(db int, name string, e entry) string {
	if e.kind != aString {
		return fmt.Sprintf("%d %s %d %s %s", db, name, e.deadline, e.kind, short(itemsOf(e.value)))
	}
	return fmt.Sprintf("%d %s %d %q edited=%t", db, name, e.deadline, brief([]byte(e.value)), e.edited)
}

// equal compares two states, including expired keys.
func (s *state) equal(o *state) bool {
	for db := range s {
		if !maps.Equal(s[db], o[db]) {
			return false
		}
	}
	return true
}

// call is a command that the model runs, with its effects.
type call struct {
	*connection
	st   *state // changed by replacing its maps
	now  int64
	args []string
	// secrets has the tokens and fences of all CLAIMs. Each CLAIM that writes adds one.
	secrets *secrets

	// got is the reply of the server, as far as it is known. The model uses it only to learn
	// which members SPOP has chosen.
	got string

	reply   string
	order   order
	orders  []order // of the replies within the reply to EXEC
	looked  []place // keys that the reply depends on
	written []place
	whole   [databases]bool // databases that the reply depends on as a whole
	gone    int64           // the latest deadline that the reply treats as passed
	wrote   bool

	needsRoom   bool // a first RUN, even if its command fails
	claimsAgain bool // a CLAIM has started the lease of its own attempt again
}

// run runs the command args at T now. got is the reply of the server, or "" if it is unknown.
func run(st *state, secrets *secrets, now int64, s *connection, args []string, got string) *call {
	c := &call{connection: s, st: st, now: now, args: args, secrets: secrets, got: got}
	if s.takes(args[0]) {
		s.queue = append(s.queue, args)
		c.args, c.reply = append([]string{"QUEUED"}, args...), "+QUEUED\r\n"
		return c
	}
	f, ok := commands[args[0]]
	if !ok {
		panic("the model knows no " + args[0])
	}
	f(c)
	return c
}

var commands = map[string]func(c *call){}

func init() {
	for _, family := range []map[string]func(c *call){stringCommands, hashCommands, fieldCommands, setCommands, listCommands, sortedCommands, streamCommands, keyCommands, databaseCommands, nativeCommands, transactionCommands} {
		maps.Copy(commands, family)
	}
}

// find returns the value of a key in the selected database, as the server would at now.
func (c *call) find(name string) (entry, bool) { return c.findIn(c.db, name) }

func (c *call) findIn(db int, name string) (entry, bool) {
	c.looked = append(c.looked, place{db, name})
	e, ok := c.st[db][name]
	if !ok {
		return e, false
	}
	e, live, gone := e.at(c.now)
	if c.gone = max(c.gone, gone); !live {
		return entry{}, false
	}
	return e, true
}

func (c *call) put(name string, e entry) { c.putIn(c.db, name, e) }

func (c *call) putIn(db int, name string, e entry) {
	at := place{db, name}
	c.looked, c.written = append(c.looked, at), append(c.written, at)
	c.st.set(at, e)
	c.wrote = true
}

func (c *call) drop(name string) {
	at := place{c.db, name}
	c.written = append(c.written, at)
	c.st.drop(at)
	c.wrote = true
}

func (c *call) ok()               { c.reply = "+OK\r\n" }
func (c *call) null()             { c.reply = "$-1\r\n" }
func (c *call) int(n int64)       { c.reply = ":" + strconv.FormatInt(n, 10) + "\r\n" }
func (c *call) fail(text string)  { c.reply = "-" + text + "\r\n" }
func (c *call) bulk(value string) { c.reply = bulk(value) }
func (c *call) flag(yes bool) {
	if yes {
		c.int(1)
	} else {
		c.int(0)
	}
}

// found replies with the value, or with null.
func (c *call) found(e entry, ok bool) {
	if ok {
		c.bulk(e.value)
	} else {
		c.null()
	}
}

func bulk(value string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(value), value) }

func array(items ...string) string {
	return fmt.Sprintf("*%d\r\n%s", len(items), strings.Join(items, ""))
}

func (c *call) number(i int) int64 {
	n, err := strconv.ParseInt(c.args[i], 10, 64)
	if err != nil {
		panic(fmt.Sprintf("the model is given %q", c.args))
	}
	return n
}

// has reports whether a word is among the options.
func (c *call) has(word string) bool { return slices.Contains(c.args[2:], word) }

// option returns the number after a word. It returns false if the word is missing.
func (c *call) option(word string) (int64, bool) {
	i := slices.Index(c.args, word)
	if i < 0 {
		return 0, false
	}
	return c.number(i + 1), true
}

// deadlineOption returns the deadline that EX, PX, EXAT or PXAT gives, or 0.
func (c *call) deadlineOption() int64 {
	for word, unit := range map[string]int64{"EX": 1000, "PX": 1, "EXAT": 1000, "PXAT": 1} {
		n, ok := c.option(word)
		switch {
		case !ok:
		case strings.HasSuffix(word, "AT"):
			return n * unit
		default:
			return c.now + n*unit
		}
	}
	return 0
}

const (
	errNotInteger = "ERR value is not an integer or out of range"
	errOverflow   = "ERR increment or decrement would overflow"
	errNoSuchKey  = "ERR no such key"
	errSame       = "ERR source and destination objects are the same"
	errWrongType  = "WRONGTYPE Operation against a key holding the wrong kind of value"
)

// addOverflows reports whether a+b does not fit in 64 bits.
func addOverflows(a, b int64) bool {
	return b > 0 && a > math.MaxInt64-b || b < 0 && a < math.MinInt64-b
}

var onlyReads = map[string]bool{"GET": true, "MGET": true, "STRLEN": true, "EXISTS": true, "TYPE": true,
	"HGET": true, "HMGET": true, "HGETALL": true, "HKEYS": true, "HLEN": true, "HEXISTS": true,
	"SMEMBERS": true, "SISMEMBER": true, "SCARD": true, "SINTER": true, "SUNION": true, "SDIFF": true,
	"LLEN": true, "LRANGE": true, "ZCARD": true, "ZRANGE": true, "ZSCORE": true, "ZRANK": true,
	"PTTL": true, "PEXPIRETIME": true, "KEYS": true, "SELECT": true, "PING": true,
	"MULTI": true, "DISCARD": true, "WATCH": true, "UNWATCH": true}
