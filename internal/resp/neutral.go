package resp

import (
	"bytes"
	"strconv"
)

// Neutral is a value of Writer.Proto for replies that are saved. No client speaks it. Translate
// turns such a reply into exactly the bytes that the Writer would have written in RESP2 or RESP3.
//
// RESP3 alone is not enough for that. It has one null where RESP2 has two, and it does not show
// which arrays RESP2 flattens, or which maps RESP2 nests. So Neutral is RESP3 with the null array of
// RESP2 and four more types. It is in records of IDEM RUN, and frozen (docs/internals/format/idem-record.md).
const Neutral = 4

// The types that only Neutral has. Like those of other aggregates, their lines have a count.
const (
	neutralPairs   = 'P'
	neutralPair    = 'p'
	neutralEntries = 'E'
	neutralEntry   = 'e'
)

// SameInAll tells from its first byte that a neutral reply needs no translation.
func SameInAll(reply []byte) bool {
	return reply[0] == ':' || reply[0] == '+' || reply[0] == '-' || reply[0] == '$'
}

// Translate appends a neutral reply in the protocol of w. If the result would not be exactly one
// reply, it appends nothing and returns false. Any client may have stored the bytes, and more or less
// than one reply would answer later requests with the wrong ones.
func (w *Writer) Translate(reply []byte) bool {
	mark, missing := len(w.Buf), 1
	for missing > 0 {
		before := len(w.Buf)
		rest, ok := w.translateItem(reply)
		if !ok {
			break
		}
		if written := w.Buf[before:]; len(written) > 0 {
			missing += elementsOf(written) - 1
		}
		reply = rest
	}
	if missing != 0 || len(reply) > 0 {
		w.Buf = w.Buf[:mark]
		return false
	}
	return true
}

// elementsOf returns how many elements must follow an item that Writer has written.
func elementsOf(item []byte) int {
	width := 1
	switch item[0] {
	case '%':
		width = 2
	case '*', '~', neutralPairs, neutralPair, neutralEntries, neutralEntry:
	default:
		return 0
	}
	n, _ := count(item[1 : len(item)-2])
	return n * width
}

// count reads the length of a string or an aggregate. It returns 0 and false for anything else.
func count(digits []byte) (int, bool) {
	n, err := strconv.ParseUint(string(digits), 10, 40)
	if err != nil {
		return 0, false
	}
	return int(n), true
}

// translateItem translates the first value of b, or the header of its first aggregate.
func (w *Writer) translateItem(b []byte) (rest []byte, ok bool) {
	end := bytes.IndexByte(b, '\n')
	if end < 2 || bytes.IndexByte(b, '\r') != end-1 {
		return nil, false
	}
	kind, text, rest := b[0], b[1:end-1], b[end+1:]
	switch {
	case kind == '+', kind == '-':
		w.Raw(b[:end+1])
	case kind == ':':
		n, err := strconv.ParseInt(string(text), 10, 64)
		w.Int(n)
		return rest, err == nil
	case kind == '_':
		w.Null()
	case kind == '*' && string(text) == "-1":
		w.NullArray()
	case kind == ',':
		w.DoubleText(text)
	case kind == '#':
		w.Bool(string(text) == "t")
	case kind == '(':
		w.BigNumber(string(text))
	default:
		n, ok := count(text)
		if ok && (kind == '$' || kind == '=') {
			return w.translateString(kind, n, rest)
		}
		return rest, ok && w.translateHeader(kind, n)
	}
	return rest, true
}

func (w *Writer) translateHeader(kind byte, n int) bool {
	switch kind {
	case '*':
		w.Array(n)
	case '%':
		w.Map(n)
	case '~':
		w.Set(n)
	case neutralPairs:
		w.Pairs(n)
	case neutralPair:
		w.Pair()
	case neutralEntries:
		w.Entries(n)
	case neutralEntry:
		w.Entry()
	default:
		return false
	}
	return true
}

// translateString translates a bulk or verbatim string of n bytes, which b begins with.
func (w *Writer) translateString(kind byte, n int, b []byte) (rest []byte, ok bool) {
	switch {
	case len(b) < n+2 || string(b[n:n+2]) != "\r\n", kind == '=' && n <= verbatimFormatBytes:
		return nil, false
	case kind == '=':
		w.Verbatim(string(b[:verbatimFormatBytes]), string(b[verbatimFormatBytes+1:n]))
	default:
		w.Bulk(b[:n])
	}
	return b[n+2:], true
}
