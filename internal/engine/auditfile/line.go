package auditfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hapaxkv/hapax/internal/wal/journal"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// line is a line of the file without its chain. It is a transition, unless Begin or
// Missing is set.
type line struct {
	LSN journal.LSN `json:"lsn"`
	T   string      `json:"t"` // "" if the log has no record yet

	User      string `json:"user"`
	Peer      string `json:"peer"`
	Action    string `json:"action"` // "" if this is not a transition
	Outcome   string `json:"outcome"`
	DB        int    `json:"db"`
	OtherDB   int    `json:"other_db"` // only for outcomeSwapped
	Key       string `json:"key"`
	KeyBase64 string `json:"key_base64"` // instead of Key, if the key is not valid UTF-8
	KeyBytes  int    `json:"key_bytes"`  // this and the next only if the line shows only a part of the key
	KeySHA256 string `json:"key_sha256"`
	Deadline  string `json:"deadline"`
	Fence     int64  `json:"fence"`
	Change    string `json:"change"` // only for outcomeSlots

	Begin   *begin `json:"begin"`
	Missing *span  `json:"missing"`
}

// begin is the content of the first line of a file.
type begin struct {
	Format int    `json:"format"`
	File   int64  `json:"file"`  // the file's number, which is appended to its name when the next file begins
	Log    string `json:"log"`   // the log's number
	After  chain  `json:"after"` // chain of the last line of the file before
}

// span is a range of records for which the file has no lines. They may include
// transitions.
type span struct {
	From journal.LSN `json:"from"`
	To   journal.LSN `json:"to"`
}

const (
	format = 1

	// maxKeyBytes is how much of a key a line shows. It limits the length of a line.
	maxKeyBytes  = 4096
	maxLineBytes = 64 << 10

	timeLayout = "2006-01-02T15:04:05.000Z"
)

// chain is at the end of each line. It is the SHA-256, in hex, of the chain of the line
// before and the text of this line up to its own chain.
type chain string

// noChain is the chain before the very first line.
var noChain = chain(strings.Repeat("0", hexBytes))

const (
	hexBytes   = 2 * sha256.Size
	chainStart = `,"chain":"`
	chainEnd   = "\"}\n"
	chainBytes = len(chainStart) + hexBytes + len(chainEnd)
)

func (c chain) next(text []byte) chain {
	sum := sha256.Sum256(append([]byte(c), text...))
	return chain(hex.EncodeToString(sum[:]))
}

// appendLine appends l to dst. before is the chain of the line before it.
func appendLine(dst []byte, l *line, before chain) ([]byte, chain) {
	// The chain before is only written to dst to be hashed together with the text.
	start := len(dst)
	dst = l.append(append(dst, before...))
	sum := sha256.Sum256(dst[start:])
	dst = append(dst[:start], dst[start+len(before):]...)
	dst = append(dst, chainStart...)
	dst = hex.AppendEncode(dst, sum[:])
	c := chain(dst[len(dst)-hexBytes:])
	return append(dst, chainEnd...), c
}

// append appends l as JSON without the last brace. It does not use encoding/json, which
// took three times as long, because a server writes a line for each transition.
func (l *line) append(dst []byte) []byte {
	dst = strconv.AppendUint(append(dst, `{"lsn":`...), uint64(l.LSN), 10)
	if l.T != "" {
		dst = appendField(dst, "t", l.T)
	}
	switch {
	case l.Begin != nil:
		dst = strconv.AppendInt(append(dst, `,"begin":{"format":`...), int64(l.Begin.Format), 10)
		dst = strconv.AppendInt(append(dst, `,"file":`...), l.Begin.File, 10)
		dst = appendField(dst, "log", l.Begin.Log)
		return append(appendField(dst, "after", string(l.Begin.After)), '}')
	case l.Missing != nil:
		dst = strconv.AppendUint(append(dst, `,"missing":{"from":`...), uint64(l.Missing.From), 10)
		return append(strconv.AppendUint(append(dst, `,"to":`...), uint64(l.Missing.To), 10), '}')
	}
	dst = appendField(dst, "user", l.User)
	dst = appendField(dst, "peer", l.Peer)
	dst = appendField(dst, "action", l.Action)
	dst = appendField(dst, "outcome", l.Outcome)
	switch l.Outcome {
	case outcomeFlushedAll:
		return dst
	case outcomeSlots:
		return appendField(dst, "change", l.Change)
	}
	dst = strconv.AppendInt(append(dst, `,"db":`...), int64(l.DB), 10)
	switch l.Outcome {
	case outcomeFlushed:
		return dst
	case outcomeSwapped:
		return strconv.AppendInt(append(dst, `,"other_db":`...), int64(l.OtherDB), 10)
	}
	if l.KeyBase64 != "" {
		dst = appendField(dst, "key_base64", l.KeyBase64)
	} else {
		dst = appendField(dst, "key", l.Key)
	}
	if l.KeyBytes > 0 {
		dst = strconv.AppendInt(append(dst, `,"key_bytes":`...), int64(l.KeyBytes), 10)
		dst = appendField(dst, "key_sha256", l.KeySHA256)
	}
	if l.Deadline != "" {
		dst = appendField(dst, "deadline", l.Deadline)
	}
	if l.Fence != 0 {
		dst = strconv.AppendInt(append(dst, `,"fence":`...), l.Fence, 10)
	}
	return dst
}

func appendField(dst []byte, name, value string) []byte {
	dst = append(append(append(dst, `,"`...), name...), `":`...)
	for i := range len(value) {
		if c := value[i]; c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			return appendQuoted(dst, value)
		}
	}
	return append(append(append(dst, '"'), value...), '"')
}

// appendQuoted appends a value that needs escapes.
func appendQuoted(dst []byte, value string) []byte {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // encoding a string never fails
	return append(dst, bytes.TrimSuffix(text.Bytes(), []byte("\n"))...)
}

// splitLine splits a complete line into its text and its chain. ok is false if it is not
// a line of an audit file.
func splitLine(text []byte) (body []byte, c chain, ok bool) {
	n := len(text) - chainBytes
	if n < 1 || !bytes.HasPrefix(text[n:], []byte(chainStart)) || !bytes.HasSuffix(text, []byte(chainEnd)) {
		return nil, "", false
	}
	return text[:n], chain(text[n+len(chainStart) : len(text)-len(chainEnd)]), true
}

// parseLine parses a complete line.
func parseLine(text []byte) (l line, c chain, ok bool) {
	_, c, ok = splitLine(text)
	return l, c, ok && json.Unmarshal(text, &l) == nil
}

// formatT formats T. It returns "" for T 0, which means that there is no time.
func formatT(tMilli int64) string {
	if tMilli == 0 {
		return ""
	}
	return time.UnixMilli(tMilli).UTC().Format(timeLayout)
}

// note is a record of the log that describes the transition in the next record.
type note struct {
	action     op.Action // 0 for none
	command    string    // with op.OtherCommand
	user, peer string
}

// legible replaces bytes that are not valid UTF-8, because JSON cannot contain them. The
// path of a Unix socket may have some, and so may a truncated name.
func legible(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return string([]rune(s))
}

// transition returns the line for record o, which n describes.
func transition(lsn journal.LSN, tMilli int64, n *note, o *op.Op) *line {
	l := &line{
		LSN: lsn, T: formatT(tMilli), User: legible(n.user), Peer: legible(n.peer),
		Action: n.action.Command(), Outcome: n.action.Outcome(), DB: o.DB, Deadline: formatT(o.DeadlineMilli), Fence: o.Fence,
	}
	key := o.Key
	if n.action == op.OtherCommand {
		key = l.describeChange(n.command, o)
	}
	if len(key) > maxKeyBytes {
		sum := sha256.Sum256(key)
		l.KeyBytes, l.KeySHA256 = len(key), hex.EncodeToString(sum[:])
		key = key[:maxKeyBytes]
	}
	if utf8.Valid(key) {
		l.Key = string(key)
	} else {
		l.KeyBase64 = base64.StdEncoding.EncodeToString(key)
	}
	return l
}
