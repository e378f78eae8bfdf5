package resp

import (
	"bytes"
	"math"
)

// Parser reads requests incrementally. It continues where it stopped, so a request that
// arrives in pieces takes linear time. Its memory is proportional to the received bytes
// (I12). The zero value is ready to use.
//
// The bytes may move between calls, so the state consists of offsets from the request's
// first byte:
//
//  1. The first byte tells an array (*) from an inline request.
//  2. In an array, at is the offset of the next length line or bulk string. count is
//     the declared number of arguments, and left is how many are still missing.
//  3. In a length line or an inline request, scanned is where the search for the
//     line's end continues.
//  4. When the array is complete, collect goes through the length lines again and
//     returns the arguments. So no list of their offsets is needed, and the parser
//     holds no memory between calls.
//
// A usual request that is already complete takes a short way without any state. That
// halves the time of a GET.
type Parser struct {
	Limits Limits

	args [][]byte // the caller's list, during Next
	base int      // index in args of the present request's first argument

	started bool  // an earlier call has read a part of the present request
	at      int   // see 2. above
	scanned int   // see 3. above
	first   int   // offset of the first argument's length line
	count   int64 // 0 until it is known
	left    int64
	bulk    int64 // length of the bulk string at offset at
	inBulk  bool
}

// Next parses one request from buf. Until the request is complete, every call must pass
// it from its first byte. Between calls the bytes may move, and more may be appended.
//
// Next returns args with the request's arguments appended, so that a caller can keep
// all arguments of a pipeline in one list. They point into buf. n is the number of
// bytes used, 0 if more are needed. An empty request (a blank line, *0 or *-1) uses
// bytes and has no arguments. Quotes in an inline request are removed in buf itself.
// err is a ProtocolError.
func (p *Parser) Next(args [][]byte, buf []byte) (all [][]byte, n int, err error) {
	p.args, p.base = args, len(args)
	n, err = p.next(buf)
	all, p.args = p.args, nil
	return all, n, err
}

func (p *Parser) next(buf []byte) (n int, err error) {
	if len(buf) == 0 {
		return 0, nil
	}
	switch {
	case buf[0] != '*':
		n, err = p.inline(buf)
	case !p.started && !p.Limits.Unauthenticated:
		if n = p.completeArray(buf); n > 0 {
			return n, nil
		}
		p.args = p.args[:p.base]
		n, err = p.array(buf)
	default:
		n, err = p.array(buf)
	}
	if n > 0 {
		p.restart()
		return n, nil
	}
	p.args = p.args[:p.base]
	p.started = true
	if err != nil {
		p.restart()
	}
	return 0, err
}

// Want returns how long buf must be before the present request can make progress, 0 if
// unknown. With it, the reader can let its buffer grow towards the size of a large bulk
// string while the bytes arrive.
func (p *Parser) Want() int {
	if !p.inBulk {
		return 0
	}
	if p.bulk > math.MaxInt-int64(p.at)-2 {
		return math.MaxInt
	}
	return p.at + int(p.bulk) + 2
}

// BytesBehind estimates how much of the present request follows its incomplete bulk string, if the remaining arguments
// are as long as that string. The estimate is at most what has arrived before the string.
func (p *Parser) BytesBehind() int {
	if !p.inBulk {
		return 0
	}
	const framingBytes = 16
	return int(min(float64(p.left-1)*(float64(p.bulk)+framingBytes), float64(p.at))) // an integer could overflow
}

// InBulk returns true while a bulk string of the present request is incomplete.
func (p *Parser) InBulk() bool { return p.inBulk }

// Reset forgets an unfinished request. The caller will pass its bytes again, from an
// earlier offset.
func (p *Parser) Reset() { p.restart() }

// restart prepares the parser for a new request.
func (p *Parser) restart() {
	p.started, p.inBulk = false, false
	p.at, p.scanned, p.first = 0, 0, 0
	p.count, p.left, p.bulk = 0, 0, 0
}

// completeArray reads an array that is complete in buf, if all its lengths have the
// short form and are within the limits. It returns 0 for anything else.
func (p *Parser) completeArray(buf []byte) (n int) {
	count, at := shortLength(buf, 1)
	if at == 0 || count == 0 || p.Limits.checkCount(count) != nil {
		return 0
	}
	maxBulk := p.Limits.maxBulk()
	args := p.args
	for range count {
		if at >= len(buf) || buf[at] != '$' {
			break
		}
		bulk, begin := shortLength(buf, at+1)
		if begin == 0 || bulk > maxBulk || int64(len(buf)-begin-2) < bulk {
			break
		}
		end := begin + int(bulk)
		args = append(args, buf[begin:end:end])
		at = end + 2
	}
	p.args = args
	if int64(len(args)-p.base) < count {
		return 0
	}
	return at
}

// array continues a request of the form *count, followed by count times $length and the
// bytes.
func (p *Parser) array(buf []byte) (n int, err error) {
	if p.count == 0 {
		count, ok, err := p.length(buf, errBigCount, errCount)
		if !ok || err != nil {
			return 0, err
		}
		if err := p.Limits.checkCount(count); err != nil {
			return 0, err
		}
		if count <= 0 {
			return p.at, nil
		}
		p.count, p.left, p.first = count, count, p.at
	}
	for p.left > 0 {
		if !p.inBulk {
			ok, err := p.bulkLength(buf)
			if !ok || err != nil {
				return 0, err
			}
		}
		if int64(len(buf)-p.at-2) < p.bulk {
			return 0, nil
		}
		// Two bytes end the line after a bulk string. Like Redis, the parser does not check them.
		p.at += int(p.bulk) + 2
		p.scanned = p.at
		p.inBulk = false
		p.left--
	}
	p.collect(buf)
	return p.at, nil
}

// bulkLength reads a line with $length. It returns false if the line is incomplete.
func (p *Parser) bulkLength(buf []byte) (ok bool, err error) {
	kind := p.at
	n, ok, err := p.length(buf, errBigBulkLength, errBulkLength)
	if ok || err == errBulkLength {
		if c := buf[kind]; c != '$' {
			return false, ProtocolError("expected '$', got '" + string([]byte{c}) + "'")
		}
	}
	if !ok || err != nil {
		return false, err
	}
	if err := p.Limits.checkBulk(n); err != nil {
		return false, err
	}
	p.bulk, p.inBulk = n, true
	return true, nil
}

// length reads the line at p.at: a byte for the type, an integer, CR, and another byte
// that need not be LF. It moves p.at behind the line. ok is false if the line is
// incomplete. The error is tooBig for a line that is too long, and invalid if there is
// no valid integer.
func (p *Parser) length(buf []byte, tooBig, invalid ProtocolError) (n int64, ok bool, err error) {
	if n, next := shortLength(buf, p.at+1); next > 0 {
		p.at, p.scanned = next, next
		return n, true, nil
	}
	cr, err := p.find(buf, '\r', tooBig)
	if cr < 0 || err != nil {
		return 0, false, err
	}
	if cr+1 >= len(buf) {
		return 0, false, nil
	}
	n, ok = parseInteger(buf[min(p.at+1, cr):cr])
	if !ok {
		return 0, false, invalid
	}
	p.at, p.scanned = cr+2, cr+2
	return n, true, nil
}

// find searches for the end of the line at p.at. It continues where the last call
// stopped. It returns -1 if the end has not arrived, and tooBig if the line is too
// long.
func (p *Parser) find(buf []byte, end byte, tooBig ProtocolError) (at int, err error) {
	limit := min(len(buf), p.at+maxLineBytes+1)
	if i := bytes.IndexByte(buf[p.scanned:limit], end); i >= 0 {
		p.scanned += i
		return p.scanned, nil
	}
	p.scanned = limit
	if limit-p.at > maxLineBytes {
		return -1, tooBig
	}
	return -1, nil
}

// collect goes through the length lines of a complete, valid array again and appends
// the arguments.
func (p *Parser) collect(buf []byte) {
	at := p.first
	for range p.count {
		n, next := shortLength(buf, at+1)
		if next == 0 {
			// Not in the short form. It was found valid at the first reading.
			cr := at + bytes.IndexByte(buf[at:], '\r')
			n, _ = parseInteger(buf[at+1 : cr])
			next = cr + 2
		}
		end := next + int(n)
		p.args = append(p.args, buf[next:end:end])
		at = end + 2
	}
}

// shortDigits limits the numbers that shortLength reads, to 999,999,999.
const shortDigits = 9

// shortLength reads a length in its usual form from buf[at:]: a few digits, CR and
// another byte. next is the offset behind them, or 0 if the line has another form or is
// incomplete.
func shortLength(buf []byte, at int) (n int64, next int) {
	if at >= len(buf) {
		return 0, 0
	}
	b := buf[at:]
	for i, c := range b[:min(len(b), shortDigits+1)] {
		if c == '\r' {
			if i == 0 || i+1 >= len(b) || i > 1 && b[0] == '0' {
				return 0, 0
			}
			return n, at + i + 2
		}
		digit := c - '0'
		if digit > 9 {
			return 0, 0
		}
		n = n*10 + int64(digit)
	}
	return 0, 0
}

// parseInteger reads a 64-bit integer as strictly as Redis does. It accepts no plus
// sign, leading zero, minus zero or other characters.
func parseInteger(b []byte) (n int64, ok bool) {
	negative := len(b) > 0 && b[0] == '-'
	digits := b
	if negative {
		digits = b[1:]
	}
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '0' && len(b) > 1 {
		return 0, false
	}
	var u uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		u = u*10 + uint64(c-'0')
	}
	switch {
	case negative && u <= 1<<63:
		return -int64(u), true
	case !negative && u <= math.MaxInt64:
		return int64(u), true
	}
	return 0, false
}
