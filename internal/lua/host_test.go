package lua

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/resp"
)

// testHost is a host with a few commands of Redis.
type testHost struct {
	data    map[string]string
	logged  []string
	ticks   int
	verdict func(ticks int) Verdict
	suspend func()
}

func newTestHost() *testHost { return &testHost{data: map[string]string{}, suspend: func() {}} }

func (h *testHost) Suspend() { h.suspend() }

func (h *testHost) Call(args [][]byte, resp3 bool) []byte {
	w := resp.Writer{Proto: 2}
	if resp3 {
		w.Proto = 3
	}
	switch name := strings.ToLower(string(args[0])); {
	case name == "set" && len(args) == 3:
		h.data[string(args[1])] = string(args[2])
		w.Simple("OK")
	case name == "get" && len(args) == 2:
		if v, ok := h.data[string(args[1])]; ok {
			w.BulkString(v)
		} else {
			w.Null()
		}
	case name == "incr" && len(args) == 2:
		n, err := strconv.ParseInt("0"+h.data[string(args[1])], 10, 64)
		if err != nil {
			w.Error("ERR value is not an integer or out of range")
			break
		}
		h.data[string(args[1])] = fmt.Sprint(n + 1)
		w.Int(n + 1)
	case name == "raw": // any reply
		w.Raw(args[1])
	case name == "set" || name == "get":
		w.Error("ERR Wrong number of args calling Redis command from script")
	default:
		w.Error("ERR Unknown Redis command called from script")
	}
	return w.Buf
}

func (h *testHost) Tick() Verdict {
	h.ticks++
	if h.verdict == nil {
		return GoOn
	}
	return h.verdict(h.ticks)
}

func (h *testHost) Log(level int, message string) {
	h.logged = append(h.logged, fmt.Sprint(level, " ", message))
}

func (h *testHost) Allows(args [][]byte) (allowed, known bool) {
	return string(args[0]) != "set", string(args[0]) != "none"
}

func (h *testHost) AppendDouble(b []byte, f float64) []byte { return resp.AppendDouble(b, f) }

func (h *testHost) Seconds() float64 { return 1.5 }

// reply is a writer for Run. The server's writer has no big numbers yet.
type reply struct{ resp.Writer }

func (r *reply) BigNumber(digits string) {
	if r.Proto == 3 {
		r.Raw([]byte("(" + digits + "\r\n"))
	} else {
		r.BulkString(digits)
	}
}

// eval runs a script and returns the reply that a client gets, as the server will write it.
func eval(m *Machine, source string, proto int) string {
	out := reply{resp.Writer{Proto: proto}}
	c, err := m.Compile("user_script", source)
	if err != nil {
		return "-ERR Error compiling script (new function): " + err.Error() + "\r\n"
	}
	err = m.Run(c, [][]byte{[]byte("k1"), []byte("k2")}, [][]byte{[]byte("a1"), []byte("a2")}, &out)
	if e, ok := err.(*Error); ok {
		out.Buf = nil
		out.Error(fmt.Sprintf("%s script: SHA, on %s:%d.", e.Text, e.Source, e.Line))
	} else if err != nil {
		return "! " + err.Error()
	}
	return string(out.Buf)
}
