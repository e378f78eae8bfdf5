package sim

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Recorder collects what concurrent clients see. Times are from one monotonic clock.
type Recorder struct {
	diskReads int64 // of the servers of the test

	// Pause is the longest time that a client waits between two pipelines.
	Pause time.Duration
	// Renamed: the server gets other names for the keys. ReadAll then skips the records of RUN, whose digests cover names.
	// Clients use no long keys.
	Renamed bool

	start   time.Time
	mu      sync.Mutex
	history []operation
	tokens  map[string]string // latest token that a client got for each key
	replies atomic.Int64
	enough  chan struct{} // closed after want replies
	want    int64
}

// readerID is the client of ReadAll.
const readerID = 1000

// NewRecorder returns a Recorder for clients of an empty store.
func NewRecorder() *Recorder { return &Recorder{start: time.Now(), tokens: map[string]string{}} }

// Linearizable reports whether there is an order of all commands that explains all replies.
func (r *Recorder) Linearizable() bool { return linearizable(r.history) }

// Unexplained returns "" if there is an order of all commands that explains all replies. Otherwise it lists the
// commands of one key for which there is none.
func (r *Recorder) Unexplained() string { return unexplained(r.history) }

// Replies returns how many commands were answered.
func (r *Recorder) Replies() int64 { return r.replies.Load() }

func (r *Recorder) now() int64 { return int64(time.Since(r.start)) }

func (r *Recorder) add(o operation) {
	r.mu.Lock()
	r.history = append(r.history, o)
	if token, _, ok := claimReply(o.reply); ok && o.args[0] == "DEDUP" {
		r.tokens[o.args[1]] = token
	}
	r.mu.Unlock()
	if o.reply != "" && r.replies.Add(1) == r.want {
		close(r.enough)
	}
}

// Client sends small pipelines until the connection ends, or until the server refuses a command
// because it does not lead its cluster. A refused command must have had no effect.
func (r *Recorder) Client(c net.Conn, id int, rnd *rand.Rand) {
	in := bufio.NewReader(c)
	for goesOn := true; goesOn; {
		if rnd.IntN(6) == 0 && !r.replace(c, in, id, rnd) {
			return
		}
		if !r.Renamed && rnd.IntN(6) == 0 && !r.useLongKey(c, in, id, rnd) {
			return
		}
		goesOn = r.pipeline(c, in, id, rnd)
		if r.Pause > 0 {
			time.Sleep(time.Duration(rnd.Int64N(int64(r.Pause))))
		}
	}
}

func (r *Recorder) pipeline(c net.Conn, in *bufio.Reader, id int, rnd *rand.Rand) (goesOn bool) {
	var batch []operation
	for range 1 + rnd.IntN(3) {
		batch = append(batch, operation{client: id, args: r.command(rnd, id)})
	}
	return r.ask(c, in, batch)
}

// ask sends some commands at once. It returns false if the connection ended or a command was refused.
func (r *Recorder) ask(c net.Conn, in *bufio.Reader, batch []operation) (goesOn bool) {
	var text strings.Builder
	for _, o := range batch {
		text.WriteString(o.wire())
	}
	from := r.now()
	_, err := io.WriteString(c, text.String())
	goesOn = true
	for _, o := range batch {
		o.from, o.till = from, endless
		if err == nil {
			if o.reply, err = o.read(in); err == nil {
				o.till = r.now()
			}
		}
		if refused(o.reply) {
			goesOn = false
			continue
		}
		r.add(o)
	}
	return goesOn && err == nil
}

// ReadAll reads every key, and then tries to acquire each operation and message. It returns false if the
// connection ended or a command was refused.
func (r *Recorder) ReadAll(c net.Conn) (complete bool) {
	in, runs := bufio.NewReader(c), append([]string{"MGET"}, linearRuns...)
	if r.Renamed {
		runs = []string{"GET", "r2"}
	}
	return r.ask(c, in, readerAsks(
		[]string{"GET", "s0"}, []string{"GET", "s1"}, append([]string{"MGET"}, accounts...), []string{"EXISTS", "o0"}, []string{"EXISTS", "o1"},
		[]string{"HGETALL", "h0"}, []string{"HGETALL", "h1"}, []string{"SMEMBERS", "q0"}, []string{"SMEMBERS", "q1"}, []string{"SMEMBERS", "q2"},
		[]string{"LRANGE", "b0", "0", "-1"}, []string{"LRANGE", "b1", "0", "-1"}, []string{"LRANGE", "b2", "0", "-1"},
		[]string{"XRANGE", "x0", "-", "+"}, runs,
	)) && r.ask(c, in, readerAsks(
		[]string{"IDEM", "i0", "BEGIN", "f", "reader", "600000"}, []string{"IDEM", "i1", "BEGIN", "f", "reader", "600000"},
		[]string{"DEDUP", "d0", "CLAIM", "600000", "HOLD"}, []string{"DEDUP", "d1", "CLAIM", "600000"},
		consume("c0", "0-0"), consume("c1", "0-0"), consume("c0", ">"),
	)) && (r.Renamed || r.retryLongKeys(c, in))
}

func readerAsks(commands ...[]string) (batch []operation) {
	for _, args := range commands {
		batch = append(batch, operation{client: readerID, args: args})
	}
	return batch
}

// refused reports whether a node of a cluster says that it does not run a command. MISCONF comes from a leader
// whose disk has failed during a snapshot, in the moment before its log fails too.
func refused(reply string) bool {
	word, _, _ := strings.Cut(reply, " ")
	switch word {
	case "-MOVED", "-CLUSTERDOWN", "-READONLY", "-MASTERDOWN", "-LOADING", "-EXECABORT", "-MISCONF":
		return true
	}
	return false
}

// replace changes an account with optimistic locking: WATCH, GET, MULTI, SET, EXEC. If EXEC
// succeeds, the value had not changed since GET. So both count as one transaction at that
// moment. It returns false if the connection is closed, or if the server refuses a command.
func (r *Recorder) replace(c net.Conn, in *bufio.Reader, id int, rnd *rand.Rand) bool {
	key := accounts[rnd.IntN(len(accounts))]
	ask := func(replies int, commands ...[]string) (last string, err error) {
		var text strings.Builder
		for _, args := range commands {
			text.WriteString(wire(args))
		}
		_, err = io.WriteString(c, text.String())
		for i := 0; i < replies && err == nil; i++ {
			if last, err = readReply(in); i == 0 && refused(last) { // a slot may arrive between a refused WATCH and the GET
				break
			}
		}
		return last, err
	}
	seen, err := ask(2, []string{"WATCH", key}, []string{"GET", key})
	if err != nil || refused(seen) {
		return false
	}
	set := "SET " + key + " " + strconv.Itoa(rnd.IntN(1000))
	o := operation{client: id, args: []string{"EXEC", key, "GET " + key, set}, from: r.now(), till: endless}
	reply, err := ask(3, []string{"MULTI"}, strings.Fields(set), []string{"EXEC"})
	switch {
	case err != nil:
	case reply == "*-1\r\n":
		return true // EXEC has changed nothing
	case refused(reply):
		return false
	default:
		o.reply, o.till = "*2\r\n"+seen+strings.TrimPrefix(reply, "*1\r\n"), r.now()
	}
	r.add(o)
	return err == nil
}

// command returns a command for one of a few keys, or a transaction on several.
func (r *Recorder) command(rnd *rand.Rand, id int) []string {
	switch rnd.IntN(16) {
	case 15:
		return []string{"EXEC", "r1", "IDEM r1 RUN 600000", "INCR r2", "GET r2"}
	case 13, 14:
		return linearStreamCommand(rnd)
	case 11, 12:
		return linearListCommand(rnd)
	case 8:
		return linearHashCommand(rnd)
	case 9, 10:
		return linearSetCommand(rnd)
	case 0, 1:
		return r.dedupCommand(rnd)
	case 2:
		return append([]string{"MGET"}, accounts...)
	case 3:
		from, to, amount := accounts[rnd.IntN(len(accounts))], accounts[rnd.IntN(len(accounts))], strconv.Itoa(1+rnd.IntN(9))
		return []string{"EXEC", from, "DECRBY " + from + " " + amount, "INCRBY " + to + " " + amount}
	}
	return linearCommand(rnd, id)
}

func (r *Recorder) latestToken(key string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.tokens[key], "none")
}

// dedupCommand returns a claim, or a command with the latest token.
func (r *Recorder) dedupCommand(rnd *rand.Rand) []string {
	key := "d" + strconv.Itoa(rnd.IntN(2))
	token := r.latestToken(key)
	switch rnd.IntN(12) {
	case 0:
		return []string{"DEDUP", key, "ACCEPT", token}
	case 1, 6:
		return []string{"DEDUP", key, "ACCEPT", token, "RESULT", strings.Repeat(strconv.Itoa(rnd.IntN(10)), 1+rnd.IntN(600))}
	case 2, 3:
		return []string{"DEDUP", key, "ABANDON", token}
	case 4:
		return []string{"DEDUP", key, "RENEW", token, "600000"}
	case 5:
		return []string{"DELEX", key}
	}
	claim := []string{"DEDUP", key, "CLAIM", "600000"}
	for _, option := range [][]string{
		{"FINGERPRINT", "f" + strconv.Itoa(rnd.IntN(4)/3)}, {"ATTEMPT", "attempt-number-" + strconv.Itoa(rnd.IntN(3))}, {"HOLD", "LABEL", "pay"},
	} {
		if rnd.IntN(2) == 0 {
			claim = append(claim, option...)
		}
	}
	return claim
}

// linearCommand returns a command for one of a few keys.
func linearCommand(rnd *rand.Rand, id int) []string {
	k, owner := strconv.Itoa(rnd.IntN(2)), fmt.Sprintf("c%d-%d", id, rnd.IntN(3))
	switch rnd.IntN(16) {
	case 12, 13:
		return []string{"IDEM", "r" + k, "RUN", "600000", "INCRBY", "r2", strconv.Itoa(1 + rnd.IntN(4)/3)}
	case 14:
		return []string{"DEL", "r" + k}
	case 15:
		return []string{"GET", "r2"}
	case 0, 1:
		return []string{"SET", "s" + k, strconv.Itoa(rnd.IntN(1000))}
	case 2, 3:
		return []string{"GET", "s" + k}
	case 4:
		return []string{"INCR", "s" + k}
	case 5:
		return []string{"DEL", []string{"s", "i", "o"}[rnd.IntN(3)] + k}
	case 6, 7, 8:
		return []string{"IDEM", "i" + k, "BEGIN", "f", owner, "600000"}
	case 9, 10:
		return []string{"IDEM", "i" + k, "COMPLETE", "f", owner, owner}
	}
	return []string{"ONCE", "o" + k, "600000"}
}

// longElement returns one of a few names. Most of them together make a tree.
func longElement(rnd *rand.Rand) string { return strings.Repeat(string(rune('a'+rnd.IntN(6))), 900) }

func linearHashCommand(rnd *rand.Rand) []string {
	key, field := "h"+strconv.Itoa(rnd.IntN(2)), longElement(rnd)
	switch rnd.IntN(8) {
	case 0:
		return []string{"HGETALL", key}
	case 1:
		return []string{"HDEL", key, field, longElement(rnd)}
	case 2:
		return []string{"HGET", key, field}
	case 3, 4:
		return []string{"HINCRBY", key, field, "1"}
	case 5:
		return []string{"HSETNX", key, field, "7"}
	}
	return []string{"HSET", key, field, strconv.Itoa(rnd.IntN(1000)), longElement(rnd), "0"}
}

func linearSetCommand(rnd *rand.Rand) []string {
	key, other, member := linearSets[rnd.IntN(3)], linearSets[rnd.IntN(3)], longElement(rnd)
	switch rnd.IntN(12) {
	case 0, 1:
		return []string{"SMEMBERS", key}
	case 2:
		return []string{"SREM", key, member}
	case 3, 4:
		return []string{"SPOP", key}
	case 5:
		return []string{"SMOVE", key, other, member}
	case 6:
		return []string{"EXEC", key, "SMOVE " + key + " " + other + " " + member, "SADD " + key + " " + longElement(rnd)}
	case 7:
		return []string{"SUNION", key, other}
	case 8:
		return []string{"SINTERSTORE", key, key, other}
	}
	return []string{"SADD", key, member, longElement(rnd)}
}

func linearListCommand(rnd *rand.Rand) []string {
	key, other := linearLists[rnd.IntN(3)], linearLists[rnd.IntN(3)]
	switch rnd.IntN(9) {
	case 0:
		return []string{"LRANGE", key, "0", "-1"}
	case 1:
		return []string{"LPOP", key}
	case 2, 3:
		return []string{"BLPOP", key, "0.01"}
	case 4, 5:
		return []string{"BLMOVE", key, other, tail, head, "0.01"}
	case 6:
		return []string{"EXEC", key, "LMOVE " + key + " " + other + " LEFT LEFT", "RPOP " + key}
	}
	return []string{"RPUSH", key, strconv.Itoa(rnd.IntN(1000))}
}

// linearStreamCommand returns a command of a producer or consumer. The stream is deleted from time to
// time, so that its ids stay small and XACK can guess them.
func linearStreamCommand(rnd *rand.Rand) []string {
	consumer := "c" + strconv.Itoa(rnd.IntN(2))
	id := func() string { return "0-" + strconv.Itoa(1+rnd.IntN(8)) }
	switch rnd.IntN(20) {
	case 0:
		return []string{"DEL", "x0"}
	case 1, 2, 3:
		return []string{"XGROUP", "CREATE", "x0", "g", "0-0", "MKSTREAM"}
	case 4, 5, 6, 7:
		return consume(consumer, ">")
	case 8, 9:
		return consume(consumer, "0-0")
	case 10, 11, 12:
		return []string{"XACK", "x0", "g", id(), id()}
	}
	return []string{"XADD", "x0", "0-*", "f", "v"}
}

func consume(consumer, id string) []string {
	return []string{"XREADGROUP", "GROUP", "g", consumer, "COUNT", "2", "STREAMS", "x0", id}
}

// readReply returns the bytes of one reply.
func readReply(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", err
	}
	n, _ := strconv.Atoi(strings.TrimSuffix(line[1:], "\r\n"))
	switch line[0] {
	case '$':
		body := make([]byte, max(n+2, 0))
		if n >= 0 {
			_, err = io.ReadFull(r, body)
		} else {
			body = nil
		}
		return line + string(body), err
	case '*':
		for range n {
			item, err := readReply(r)
			if err != nil {
				return "", err
			}
			line += item
		}
	}
	return line, nil
}
