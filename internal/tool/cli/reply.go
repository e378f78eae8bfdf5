package cli

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/hapaxkv/hapax/internal/base/quotes"
)

// The first byte of a reply says what it is.
const (
	kindStatus    = '+'
	kindError     = '-'
	kindInteger   = ':'
	kindDouble    = ','
	kindBigNumber = '('
	kindBoolean   = '#'
	kindNull      = '_'
	kindString    = '$'
	kindVerbatim  = '='
	kindArray     = '*'
	kindSet       = '~'
	kindMap       = '%'
	kindPush      = '>'
)

// collections has the name of each kind with items, and the sign after the number of an item.
var collections = map[byte]struct{ name, sign string }{
	kindArray: {"array", ")"}, kindSet: {"set", "~"}, kindMap: {"hash", "#"}, kindPush: {"push", ")"},
}

// maxDepth keeps endless nesting from overflowing the stack.
const maxDepth = 10_000

// reply is a value of RESP2 or RESP3.
type reply struct {
	kind  byte
	text  string
	items []reply // of a map: a key, its value, the next key, and so on
}

func (r reply) isError() bool { return r.kind == kindError }

// readReply allocates memory only for the bytes that arrive, whatever length the server announces.
func readReply(in *bufio.Reader, depth int) (reply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	r := reply{kind: line[0], text: strings.TrimSuffix(line[1:], "\r\n")}
	switch r.kind {
	case kindStatus, kindError, kindInteger, kindDouble, kindBigNumber, kindBoolean, kindNull:
		return r, nil
	}
	_, isCollection := collections[r.kind]
	length, err := strconv.ParseInt(r.text, 10, 48)
	switch {
	case err != nil, depth > maxDepth, !isCollection && r.kind != kindString && r.kind != kindVerbatim:
		return r, fmt.Errorf("the reply %.40q is not in the protocol of Redis. Check the port, and whether it needs --tls", line)
	case length < 0:
		return reply{kind: kindNull}, nil
	case !isCollection:
		return readString(in, r.kind, length)
	case r.kind == kindMap:
		length *= 2
	}
	r.text = ""
	for range length {
		item, err := readReply(in, depth+1)
		if err != nil {
			return r, err
		}
		r.items = append(r.items, item)
	}
	return r, nil
}

func readString(in io.Reader, kind byte, lengthBytes int64) (reply, error) {
	var read strings.Builder
	if _, err := io.CopyN(&read, in, lengthBytes+int64(len("\r\n"))); err != nil {
		return reply{}, err
	}
	text := read.String()[:lengthBytes]
	if kind == kindVerbatim {
		_, text, _ = strings.Cut(text, ":") // it begins with its format, such as txt
	}
	return reply{kind: kind, text: text}, nil
}

// raw returns the bare values for a script, one in each line.
func (r reply) raw() string {
	switch {
	case r.isError():
		return r.text + "\n"
	case r.kind == kindBoolean:
		return fmt.Sprintf("(%t)", r.text == "t")
	case r.items == nil:
		return r.text
	}
	var out strings.Builder
	for i, item := range r.items {
		if r.kind == kindMap && i%2 == 1 {
			out.WriteByte(' ')
		} else if i > 0 {
			out.WriteByte('\n')
		}
		out.WriteString(item.raw())
	}
	return out.String()
}

var labels = map[byte]string{
	kindError: "(error) ", kindInteger: "(integer) ", kindDouble: "(double) ", kindBigNumber: "(big number) ", kindNull: "(nil)",
}

// formatted returns lines for a person. All but the first begin with indent spaces.
func (r reply) formatted(indent int) string {
	collection, isCollection := collections[r.kind]
	switch {
	case r.kind == kindString:
		return string(quotes.Append(nil, r.text)) + "\n"
	case r.kind == kindBoolean:
		return r.raw() + "\n"
	case !isCollection:
		return labels[r.kind] + r.text + "\n"
	case r.items == nil:
		return "(empty " + collection.name + ")\n"
	}
	step := 1
	if r.kind == kindMap {
		step = 2
	}
	digits := len(strconv.Itoa(len(r.items) / step))
	inner := indent + digits + len(") ")
	var entries []string
	for i := 0; i < len(r.items); i += step {
		text := r.items[i].formatted(inner)
		if r.kind == kindMap {
			value := r.items[i+1].formatted(inner)
			if strings.Count(value, "\n") > 1 {
				value = "\n" + strings.Repeat(" ", inner) + value
			}
			text = strings.TrimSuffix(text, "\n") + " => " + value
		}
		entries = append(entries, fmt.Sprintf("%*d%s %s", digits, i/step+1, collection.sign, text))
	}
	return strings.Join(entries, strings.Repeat(" ", indent))
}
