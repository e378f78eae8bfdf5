package postgres

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// namer stands between pgx and one connection, and gives names to the statements that pgx sends without one. PostgreSQL
// then parses each only once, and keeps its plan.
//
// pgx has such a cache too. But if a pooler loses one of its statements, the caller gets an error, perhaps in the middle
// of a transaction. Here, each transaction begins with a question for the marker, an empty statement that only the
// backend with our statements has. Any other backend skips the whole round trip, and gets it again as pgx wrote it.
type namer struct {
	from   *bufio.Reader
	to     io.Writer
	naming *naming

	conn    *pgconn.PgConn    // nil unless the connection is direct
	marker  string            // random, and the start of each name. So no name exists already, or means other SQL
	names   map[string]string // for the SQL and the types of its arguments
	count   int               // of the names that were given
	planned time.Time         // no plan is older
	marked  bool              // the current transaction has begun with the marker

	// These belong to the current round trip.
	original, renamed []byte
	first             bool        // it begins a transaction
	parsing           []statement // in the order in which PostgreSQL will confirm them
	awaited           bool        // its replies are still to be collected
	replies           bytes.Buffer
	readErr           error // follows the replies
}

type statement struct{ text, name string }

const (
	headerBytes = 5        // of a message: its type and its length
	keptBytes   = 64 << 10 // a larger buffer is freed after its use
	mostNames   = 256      // limits the memory of a backend. Further statements go without a name
)

// The types of messages to PostgreSQL, and from it.
const (
	parseMessage, bindMessage, describeMessage, closeMessage, syncMessage, queryMessage = 'P', 'B', 'D', 'C', 'S', 'Q'

	parseComplete, closeComplete, commandComplete, readyForQuery = '1', '3', 'C', 'Z'
	parameterDescription, noData, noticeResponse, errorResponse  = 't', 'n', 'N', 'E'
)

// Write gets all messages of one round trip.
func (n *namer) Write(p []byte) (int, error) {
	if !n.active() {
		return n.to.Write(p)
	}
	fit := runsUnnamed(p)
	n.first = n.conn.TxStatus() == 'I'
	if n.first {
		n.marked = fit
	}
	if !fit || !n.marked {
		return n.to.Write(p)
	}
	n.original, n.awaited = append(n.original[:0], p...), true
	n.rename()
	written, err := n.to.Write(n.renamed)
	if err != nil {
		return min(written, len(p)), err // with 0, pgx knows that nothing was sent
	}
	return len(p), nil
}

func (n *namer) active() bool { return n.conn != nil && !n.naming.ended.Load() }

// runsUnnamed reports whether a round trip binds each statement right after parsing it, all without a name, and ends
// with its only Sync. That is how pgx sends a query or a batch.
func runsUnnamed(p []byte) bool {
	var last byte
	for kind, body := range messages(p) {
		switch {
		case last == 0 && kind != parseMessage, last == syncMessage, kind == closeMessage,
			(last == parseMessage) != (kind == bindMessage),
			kind == bindMessage && !bytes.HasPrefix(body, []byte{0, 0}): // the names of the portal and of the statement
			return false
		}
		last = kind
	}
	return last == syncMessage
}

// rename translates the original.
func (n *namer) rename() {
	out, name := n.renamed[:0], ""
	n.parsing = n.parsing[:0]
	if n.first {
		out = appendMessage(out, describeMessage, "S", n.marker, nil)
	}
	for kind, body := range messages(n.original) {
		switch kind {
		case parseMessage:
			text := body[1:]
			if name = n.names[string(text)]; name != "" {
				out = appendMessage(out, closeMessage, "S", "", nil) // pgx expects a reply here, and this one costs nothing
				continue
			}
			if len(n.names) < mostNames {
				n.count++
				name = n.marker + "_" + strconv.Itoa(n.count)
			}
			n.parsing = append(n.parsing, statement{string(text), name})
			out = appendMessage(out, kind, "", name, text)
		case bindMessage:
			out = appendMessage(out, kind, "\x00", name, body[2:])
		default:
			out = append(binary.BigEndian.AppendUint32(append(out, kind), uint32(4+len(body))), body...)
		}
	}
	n.renamed = out
}

func (n *namer) Read(p []byte) (int, error) {
	if n.awaited {
		n.awaited = false
		n.readErr = n.collect()
		n.original, n.renamed = unlessLarge(n.original), unlessLarge(n.renamed)
	}
	if n.replies.Len() > 0 {
		read, _ := n.replies.Read(p) // it has some
		if n.replies.Len() == 0 && n.replies.Cap() > keptBytes {
			n.replies = bytes.Buffer{}
		}
		return read, nil
	}
	if n.readErr != nil {
		return 0, n.readErr
	}
	return n.from.Read(p)
}

// collect reads all replies of a round trip before pgx sees one, and makes them those of the original.
func (n *namer) collect() error {
	markerReplies, repeatable, lost := 0, n.first, false
	if n.first {
		markerReplies = 2
	}
	for {
		message, err := n.receive()
		if err != nil {
			return err
		}
		switch kind, body := message[0], message[headerBytes:]; {
		case markerReplies > 0 && (kind == parameterDescription || kind == noData):
			markerReplies--
			n.replies.Truncate(n.replies.Len() - len(message))
		case kind == closeComplete:
			message[0] = parseComplete
		case kind == parseComplete && len(n.parsing) > 0:
			if s := n.parsing[0]; s.name != "" {
				n.names[s.text] = s.name
			}
			n.parsing = n.parsing[1:]
		case kind == commandComplete && bytes.HasPrefix(body, []byte("COMMIT")):
			repeatable = false // a write must not be applied twice
		case kind == errorResponse:
			var refusal pgproto3.ErrorResponse
			lost = lost || refusal.Decode(body) == nil && n.naming.endsAfter(pgconn.ErrorResponseToPgError(&refusal))
		case kind == readyForQuery && lost && repeatable:
			return n.repeat(string(body) != "I")
		case kind == readyForQuery:
			return nil
		}
	}
}

// repeat sends the original of a round trip that has had no effect.
func (n *namer) repeat(inTransaction bool) error {
	if inTransaction {
		_, err := n.to.Write(appendMessage(nil, queryMessage, "", "ROLLBACK", nil))
		for message := []byte{0}; err == nil && message[0] != readyForQuery; {
			message, err = n.receive()
		}
		if err != nil {
			return err
		}
	}
	n.replies.Reset()
	// PostgreSQL may stop reading until its first replies have been read. If the write fails, so does the read.
	go func(original []byte) { _, _ = n.to.Write(original) }(n.original)
	return nil
}

// receive appends the next message to the replies, and returns it.
func (n *namer) receive() ([]byte, error) {
	header, err := n.from.Peek(headerBytes)
	if err != nil {
		return nil, err
	}
	size := messageBytes(header)
	for left := size; left > 0; {
		part, err := n.from.Peek(min(left, n.from.Size()))
		n.replies.Write(part)
		if err != nil {
			return nil, err
		}
		_, _ = n.from.Discard(len(part)) // they are buffered
		left -= len(part)
	}
	return n.replies.Bytes()[n.replies.Len()-size:], nil
}

func messageBytes(header []byte) int {
	return 1 + max(int(int32(binary.BigEndian.Uint32(header[1:]))), headerBytes-1) // pgx refuses a wrong length
}

// messages yields the type and the body of each message.
func messages(p []byte) iter.Seq2[byte, []byte] {
	return func(yield func(byte, []byte) bool) {
		for len(p) >= headerBytes {
			size := messageBytes(p)
			if size > len(p) || !yield(p[0], p[headerBytes:size]) {
				return
			}
			p = p[size:]
		}
	}
}

// appendMessage appends a message whose body has a string between two other parts.
func appendMessage(out []byte, kind byte, before, text string, after []byte) []byte {
	out = binary.BigEndian.AppendUint32(append(out, kind), uint32(4+len(before)+len(text)+1+len(after)))
	return append(append(append(append(out, before...), text...), 0), after...)
}

func unlessLarge(buffer []byte) []byte {
	if cap(buffer) > keptBytes {
		return nil
	}
	return buffer
}
