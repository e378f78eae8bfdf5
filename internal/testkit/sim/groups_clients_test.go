//go:build integration

package sim

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/quarantine"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/testkit/testkeys"
)

// thing is one or two keys in a slot, and the only client that uses them. So it knows what they may contain.
type thing struct {
	kind *thingKind
	keys []string
	slot int

	// The keys contain one of history[floor:]. A restore lowers the floor.
	history []contents
	floor   int
	shaken  bool  // a restore or TAKESLOTS has hit its slot
	fence   int64 // the last one that it has got

	at     *site // where it expects its slot
	asked  *exchange
	change func(contents) contents // what asked does. nil if it reads
}

// contents are the words of each key of a thing, with spaces between them.
type contents [2]string

// anything stands for all contents.
var anything = contents{"?"}

var wordsInReply = regexp.MustCompile(`\bv[0-9]+x*\b|\bpending\b`)

// thingKind is a way to use keys. The reply to look has the words of a key.
type thingKind struct {
	name    string
	look    string // % is the key
	ordered bool
	// write returns requests, and their effect. word is new, and has a time in the near future as its number.
	write func(t *thing, now contents, word string, rnd *rand.Rand) ([]string, func(contents) contents)
	// fade returns what may be left of words at T.
	fade func(words []string, tMilli int64) []string
}

func setTo(c contents) func(contents) contents { return func(contents) contents { return c } }

func milliOf(word string) int64 {
	n, _ := strconv.ParseInt(strings.Trim(word, "vx"), 10, 64)
	return n
}

func appending(i int, word string) func(contents) contents {
	return func(c contents) contents {
		c[i] = strings.TrimSpace(c[i] + " " + word)
		return c
	}
}

// collectionKind adds and removes elements, and renames or copies the key. In add and remove, $ is the element.
func collectionKind(name, look, add, remove string) *thingKind {
	write := func(t *thing, now contents, word string, rnd *rand.Rand) ([]string, func(contents) contents) {
		i := rnd.IntN(2)
		if now[i] == "" {
			i = 1 - i
		}
		fill := func(text, word string) []string {
			return []string{strings.NewReplacer("%", t.keys[i], "$", word).Replace(text)}
		}
		next := now
		switch first, rest, _ := strings.Cut(now[i], " "); {
		case first != "" && rnd.IntN(5) == 0:
			next[i], next[1-i] = "", now[i]
			return []string{"RENAME " + t.keys[i] + " " + t.keys[1-i]}, setTo(next)
		case first != "" && rnd.IntN(20) == 0:
			return []string{"COPY " + t.keys[i] + " " + t.keys[1-i] + " REPLACE"}, setTo(contents{now[i], now[i]})
		case len(now[i]) > 300+rnd.IntN(600):
			next[i] = rest
			return fill(remove, first), setTo(next)
		}
		return fill(add, word), appending(i, word)
	}
	return &thingKind{name: name, look: look, ordered: name == "list", write: write}
}

var (
	// ballast is written once, so a scan must find it.
	ballast = &thingKind{name: "ballast", look: "GET %", write: func(t *thing, now contents, word string, _ *rand.Rand) ([]string, func(contents) contents) {
		if now[0] != "" {
			return nil, nil
		}
		return []string{"SET " + t.keys[0] + " " + word}, setTo(contents{word})
	}}

	// fencing deletes its claim, so that the record does not carry the fence along.
	fencing = &thingKind{name: "fence", look: "GET %", write: func(t *thing, _ contents, _ string, _ *rand.Rand) ([]string, func(contents) contents) {
		return []string{"DEDUP " + t.keys[0] + " CLAIM 1000", "DEL " + t.keys[0]}, setTo(contents{})
	}}

	thingKinds = []*thingKind{
		ballast, ballast, fencing,
		collectionKind("list", "LRANGE % 0 -1", "RPUSH % $", "LPOP %"),
		collectionKind("hash", "HKEYS %", "HSET % $ 1", "HDEL % $"),
		collectionKind("set", "SMEMBERS %", "SADD % $", "SREM % $"),
		collectionKind("sorted", "ZRANGE % 0 -1", "ZADD % 1 $", "ZREM % $"),
		{name: "string", look: "GET %", ordered: true, write: func(t *thing, now contents, word string, _ *rand.Rand) ([]string, func(contents) contents) {
			if len(now[0]) > 300 {
				return []string{"SET " + t.keys[0] + " " + word}, setTo(contents{word})
			}
			return []string{"APPEND " + t.keys[0] + " ," + word}, appending(0, word)
		}},
		{name: "idem", look: "IDEM % AWAIT digest 0", write: func(t *thing, now contents, word string, rnd *rand.Rand) ([]string, func(contents) contents) {
			i, request := rnd.IntN(2), ""
			switch now[i] {
			case "":
				request, now[i] = "IDEM % BEGIN digest owner 86400000", "pending"
			case "pending":
				now[i] = word + strings.Repeat("x", 200)
				request = "IDEM % COMPLETE digest owner " + now[i]
			default:
				request, now[i] = "DEL %", ""
			}
			return []string{strings.Replace(request, "%", t.keys[i], 1)}, setTo(now)
		}},
		{name: "dedup", look: "DEDUP % INFO WITHTOKENS", write: func(t *thing, now contents, word string, rnd *rand.Rand) ([]string, func(contents) contents) {
			const accept = "return(redis.call('DEDUP',KEYS[1],'ACCEPT',redis.call('DEDUP',KEYS[1],'CLAIM',1000)[2],'RESULT',ARGV[1]))"
			i := rnd.IntN(2)
			if now[i] != "" { // in one transaction with the claim, DEL would also run in quarantine
				now[i] = ""
				return []string{"DEL " + t.keys[i]}, setTo(now)
			}
			now[i] = word + strings.Repeat("x", 200)
			return []string{"EVAL " + accept + " 1 " + t.keys[i] + " " + now[i]}, setTo(now)
		}},
		{ // the key ends at the time of its last word
			name: "expiring", look: "LRANGE % 0 -1", ordered: true,
			write: func(t *thing, _ contents, word string, _ *rand.Rand) ([]string, func(contents) contents) {
				return []string{"RPUSH " + t.keys[0] + " " + word, fmt.Sprint("PEXPIREAT ", t.keys[0], " ", milliOf(word))}, appending(0, word)
			},
			fade: func(words []string, tMilli int64) []string {
				if milliOf(words[len(words)-1]) <= tMilli {
					return []string{""}
				}
				return nil
			},
		},
		{ // each field ends at its time
			name: "fields", look: "HKEYS %",
			write: func(t *thing, _ contents, word string, _ *rand.Rand) ([]string, func(contents) contents) {
				return []string{fmt.Sprint("HSETEX ", t.keys[0], " PXAT ", milliOf(word), " FIELDS 1 ", word, " 1")}, appending(0, word)
			},
			fade: func(words []string, tMilli int64) (left []string) {
				for i := 0; i < len(words) && milliOf(words[i]) <= tMilli; i++ {
					left = append(left, strings.Join(words[i+1:], " "))
				}
				return left
			},
		},
	}
)

// crowd is the clients of a fleet. They follow MOVED.
type crowd struct {
	*fleet
	things    []*thing
	busy      []*thing
	lastMilli int64 // of a word
	scan      scanner

	replies, redirects, scans int
}

func newCrowd(f *fleet, tags int) *crowd {
	c := &crowd{fleet: f}
	for n := range tags {
		tag := fmt.Sprintf("{%d}", f.rnd.IntN(1e6))
		for i, kind := range thingKinds {
			name := fmt.Sprint(tag, kind.name, i)
			keys := []string{name + "a", name + "b"}
			if f.onDisk && n%3 > 0 && (kind.name == "idem" || kind.name == "dedup") {
				first := len(c.things) * testkeys.Twins
				keys = []string{tag + testkeys.Nth(first), tag + testkeys.Nth(first+1+n%(testkeys.Twins-1))}
			}
			c.things = append(c.things, &thing{kind: kind, keys: keys, slot: int(shard.MakeKey([]byte(tag)).Slot), history: []contents{{}}})
		}
	}
	return c
}

func (f *fleet) anySite() *site {
	g := f.groups[f.rnd.IntN(len(f.groups))]
	return g.nodes[f.rnd.IntN(len(g.nodes))].site
}

// use sends the next request about t. It reads if it is not sure of the contents.
func (c *crowd) use(t *thing, writes bool) {
	if t.asked != nil {
		return
	}
	if t.at == nil || c.rnd.IntN(30) == 0 {
		t.at = c.anySite()
	}
	var texts []string
	now := t.history[t.floor]
	if t.change = nil; writes && t.sure() {
		c.lastMilli = max(c.lastMilli+1, c.nowMilli()+400)
		texts, t.change = t.kind.write(t, now, fmt.Sprint("v", c.lastMilli, strings.Repeat("x", c.rnd.IntN(40))), c.rnd)
	}
	if t.change == nil {
		texts = []string{strings.Replace(t.kind.look, "%", t.keys[0], 1), strings.Replace(t.kind.look, "%", t.keys[1], 1)}
	}
	if len(texts) > 1 {
		texts = slices.Concat([]string{"MULTI"}, texts, []string{"EXEC"})
	}
	var requests [][]string
	for _, text := range texts {
		requests = append(requests, strings.Fields(text))
	}
	if t.asked = t.at.send(requests...); t.asked == nil {
		t.at = nil
		return
	}
	c.busy = append(c.busy, t)
}

func (t *thing) sure() bool { return t.floor == len(t.history)-1 && t.history[t.floor] != anything }

// possible returns what the keys may contain at T.
func (t *thing) possible(tMilli int64) (all []contents) {
	for _, c := range t.history[t.floor:] {
		if all = append(all, c); t.kind.fade != nil && c[0] != "" && c != anything {
			for _, left := range t.kind.fade(strings.Fields(c[0]), tMilli) {
				all = append(all, contents{left})
			}
		}
	}
	return all
}

// changed notes what the request on its way has made of the keys, if it has run by T.
func (t *thing) changed(tMilli int64) {
	for _, c := range t.possible(tMilli) {
		t.history = append(t.history, t.change(c))
	}
}

// giveUp ends a request whose outcome stays unknown.
func (t *thing) giveUp() {
	if t.asked != nil && t.change != nil {
		t.changed(t.asked.tMilli)
	}
	t.asked, t.at = nil, nil
}

// shake says that the keys may have any contents that they have had since floor.
func (t *thing) shake(floor int) {
	if t.asked != nil {
		t.asked.hangUp()
	}
	t.giveUp()
	t.floor, t.shaken, t.fence = min(t.floor, floor), true, 0
}

// listen reads and judges the replies that have arrived.
func (c *crowd) listen() {
	c.busy = slices.DeleteFunc(c.busy, func(t *thing) bool {
		if t.asked == nil {
			return true
		}
		switch replies, over := t.asked.poll(); {
		case replies != nil:
			c.judge(t, replies)
		case over:
			t.giveUp()
		case c.realNano-t.asked.askedNano > 20*tickNano:
			t.asked.hangUp()
			t.giveUp()
		}
		return t.asked == nil
	})
}

// turnedAway tells whether a request has not run, and returns where to send it. Other errors, such as ASK and
// TRYAGAIN, fail the test.
func (c *crowd) turnedAway(replies []string) (to *site, is bool) {
	for _, reply := range replies {
		switch words := strings.Fields(reply); {
		case words[0] == "-MOVED":
			c.redirects++
			return c.sites[words[2]], true
		case words[0] == "-CLUSTERDOWN", words[0] == "-LOADING", words[0] == "-READONLY", words[0] == "-MISCONF", strings.HasPrefix(reply, abortedForRoom):
			return nil, true
		case strings.HasPrefix(reply, "*2\r\n-MISCONF ") && strings.HasSuffix(reply, quarantine.Advice+"\r\n:0\r\n"): // a claim, and a DEL of nothing
			return nil, true
		case reply[0] == '-' || strings.Contains(reply, "\r\n-"):
			c.fail("a client gets %q", replies)
		}
	}
	return nil, false
}

func (c *crowd) judge(t *thing, replies []string) {
	x := t.asked
	t.asked = nil
	if to, is := c.turnedAway(replies); is {
		t.at = to
		return
	}
	c.replies++
	floor, last := len(t.history), replies[len(replies)-1]
	switch {
	case t.change == nil:
		var got contents
		for i, reply := range itemsOf(last) {
			words := wordsInReply.FindAllString(reply, -1)
			if !t.kind.ordered {
				slices.Sort(words)
			}
			if t.kind.name == "dedup" && len(words) == 0 && reply != "$-1\r\n" {
				words = []string{"claim"} // lost slots can have half a move, which ends between CLAIM and ACCEPT
			}
			got[i] = strings.Join(words, " ")
		}
		if possible := t.possible(x.tMilli); !slices.Contains(possible, got) && !slices.Contains(possible, anything) {
			c.noteMaps()
			c.fail("at T %d, %s says that %s in slot %d are\n%q\ninstead of one of\n%q", x.tMilli, x.to.address, t.keys, t.slot, got, possible)
		}
		t.history = append(t.history, got)
	case t.kind == fencing:
		fence, _ := strconv.ParseInt(strings.Trim(itemsOf(itemsOf(last)[0])[2], ":\r\n"), 10, 64)
		if fence <= t.fence {
			c.fail("%s gives %s the fence %d after %d", x.to.address, t.keys[0], fence, t.fence)
		}
		t.fence = fence
		fallthrough
	default:
		t.changed(x.tMilli)
	}
	t.floor = floor
}

// scanner goes through all groups with a cluster cursor, again and again.
type scanner struct {
	cursor  string
	at      *site
	asked   *exchange
	missing []*thing
}

func (c *crowd) scanOn() {
	s := &c.scan
	if s.cursor == "" {
		s.cursor = strconv.Itoa(shard.ClusterCursor)
		s.missing = slices.DeleteFunc(slices.Clone(c.things), func(t *thing) bool { return t.kind != ballast || !t.sure() || t.history[t.floor][0] == "" })
	}
	if s.asked == nil {
		if s.at == nil || !s.at.Role().Serving {
			s.at = c.groups[c.rnd.IntN(len(c.groups))].server()
		}
		if s.at == nil {
			return
		}
		if s.asked = s.at.send([]string{"SCAN", s.cursor, "COUNT", "5"}); s.asked == nil {
			s.at = nil
			return
		}
	}
	replies, over := s.asked.poll()
	if !over {
		return
	}
	s.asked = nil
	if _, away := c.turnedAway(replies); away || replies == nil || textOf(itemsOf(replies[0])[0]) == s.cursor {
		s.at = nil
		return
	}
	s.missing = slices.DeleteFunc(s.missing, func(t *thing) bool { return t.shaken || strings.Contains(replies[0], "\n"+t.keys[0]+"\r") })
	if s.cursor = textOf(itemsOf(replies[0])[0]); s.cursor == "0" {
		if len(s.missing) > 0 {
			c.fail("a scan has not found %s in slot %d", s.missing[0].keys[0], s.missing[0].slot)
		}
		s.cursor = ""
		c.scans++
	}
}
