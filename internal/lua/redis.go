package lua

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// openRedis makes the tables redis and server, which are the same.
func (m *Machine) openRedis() {
	t := m.openTable("redis", functions{
		"call":  func(m *Machine, args []Value) Value { return m.command(args, true) },
		"pcall": func(m *Machine, args []Value) Value { return m.command(args, false) },
		"error_reply": func(m *Machine, args []Value) Value {
			return m.replyTable(args, m.names.err, errorText)
		},
		"status_reply": func(m *Machine, args []Value) Value {
			return m.replyTable(args, m.names.ok, func(s string) string { return s })
		},
		"sha1hex": sha1Hex, "log": redisLog, "setresp": setResp,
	})
	m.register(t, moreRedisFunctions)
	t.setText(constant("REDIS_VERSION"), constant(m.limits.RedisVersion.String()).value())
	for name, n := range map[string]float64{
		"REDIS_VERSION_NUM": float64(m.limits.RedisVersion.Number()),
		"LOG_DEBUG":         0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3,
	} {
		t.setText(constant(name), number(n))
	}
	m.setGlobal("server", t.value())
}

// errorText makes the text of an error reply, which begins with a code word.
func errorText(s string) string {
	s = strings.TrimPrefix(shortened(s), "-")
	if !strings.Contains(s, " ") {
		return "ERR " + s
	}
	return s
}

func (m *Machine) replyTable(args []Value, field *text, change func(string) string) Value {
	if len(args) != 1 || !args[0].isString() {
		return m.errorTable("ERR wrong number or type of arguments")
	}
	t := m.newTable(0, 1)
	t.setText(field, m.newString(change(args[0].string())))
	return t.value()
}

func (m *Machine) errorTable(text string) Value {
	t := m.newTable(0, 1)
	t.setText(m.names.err, m.newString(text))
	return t.value()
}

// fail throws a table with err, or returns it for redis.pcall.
func (m *Machine) fail(text string, throw bool) Value {
	e := m.errorTable(text)
	if throw {
		m.throw(e)
	}
	return e
}

// callSteps is how many steps the shortest command counts.
const callSteps = 10

// TickSoon makes the machine call Host.Tick soon, because a command took long.
func (m *Machine) TickSoon() { m.steps = 0 }

// command is redis.call and redis.pcall.
func (m *Machine) command(args []Value, throw bool) Value {
	list, wrong := m.commandArguments(args)
	if wrong != "" {
		return m.fail(wrong, throw)
	}
	reply := m.host.Call(list, m.resp3)
	clear(list)
	m.work(len(reply) / valuesPerStep)
	if reply[0] == '-' {
		return m.fail(string(reply[1:len(reply)-2]), throw)
	}
	r := replyReader{m: m, b: reply}
	return r.value()
}

// commandArguments returns the arguments of a command, or the text of an error.
func (m *Machine) commandArguments(args []Value) (list [][]byte, wrong string) {
	if len(args) == 0 {
		return nil, "ERR Please specify at least one argument for this redis lib call"
	}
	list, size := m.arguments[:0], 0
	for _, v := range args {
		switch {
		case v.isString():
			list = append(list, bytesOf(v.string()))
			size += len(v.string())
		case v.isNumber():
			list = append(list, m.numberArgument(v.number()))
		default:
			return nil, "ERR Lua redis lib command arguments must be strings or integers"
		}
	}
	if size > m.limits.MemoryBytes { // one string may be there thousands of times
		m.endWithoutMemory()
	}
	m.work(callSteps + len(args) + size/bytesPerStep)
	m.arguments = list
	return list, ""
}

// numberArgument returns the text of a number for a command: whole numbers as integers, and others
// as the shortest text that reads back as the same number.
func (m *Machine) numberArgument(f float64) []byte {
	b := m.mem.bytes.take(&m.mem, 32)[:0]
	if i := int64(f); float64(i) == f && i >= -1<<62 && i <= 1<<62 {
		return strconv.AppendInt(b, i, 10)
	}
	if f != f {
		return appendNumber(b, f) // with its sign
	}
	return m.host.AppendDouble(b, f)
}

func sha1Hex(m *Machine, args []Value) Value {
	if len(args) != 1 {
		m.fail("ERR wrong number of arguments", true)
	}
	s := ""
	if args[0].isString() || args[0].isNumber() {
		s = m.stringArgument(args, 0)
	}
	h := sha1.New()
	for piece := range slices.Chunk(bytesOf(s), pieceBytes) {
		m.work(1 + len(piece)/bytesPerStep)
		h.Write(piece)
	}
	return m.newString(hex.EncodeToString(h.Sum(nil)))
}

// mostLogBytes is the longest message of redis.log.
const mostLogBytes = 4 << 10

func redisLog(m *Machine, args []Value) Value {
	f, isNumber := m.toNumber(argument(args, 0))
	level := toInt(f)
	switch {
	case len(args) < 2:
		m.fail("ERR redis.log() requires two arguments or more.", true)
	case !isNumber:
		m.fail("ERR First argument must be a number (log level).", true)
	case level < 0 || level > 3:
		m.fail("ERR Invalid debug level.", true)
	}
	var words []string
	for i, room := 1, mostLogBytes; i < len(args) && room > 0; i++ {
		if args[i].isString() || args[i].isNumber() {
			word := m.stringArgument(args, i)
			words = append(words, word[:min(len(word), room)])
			room -= len(word) + 1
		}
	}
	m.host.Log(level, oneLine(strings.Join(words, " "))) // a second line could look like one of the server
	m.tick()
	return none
}

func setResp(m *Machine, args []Value) Value {
	if len(args) != 1 {
		m.fail("ERR redis.setresp() requires one argument.", true)
	}
	f, _ := m.toNumber(args[0])
	version := toInt(f)
	if version != 2 && version != 3 {
		m.fail("ERR RESP version must be 2 or 3.", true)
	}
	m.resp3 = version == 3
	return none
}
