package lua

import (
	"fmt"
	"strings"
)

type token uint8

const (
	tokEOF token = iota
	tokName
	tokString
	tokNumber
	tokEq     // ==
	tokNe     // ~=
	tokLe     // <=
	tokGe     // >=
	tokConcat // ..
	tokDots   // ...

	tokAnd // keywords from here on
	tokBreak
	tokDo
	tokElse
	tokElseif
	tokEnd
	tokFalse
	tokFor
	tokFunction
	tokIf
	tokIn
	tokLocal
	tokNil
	tokNot
	tokOr
	tokRepeat
	tokReturn
	tokThen
	tokTrue
	tokUntil
	tokWhile

	tokNegate // only in the tree: the unary minus
	// A token of one character is that character. All are greater than these.
)

var tokenNames = [...]string{"<eof>", "<name>", "<string>", "<number>", "==", "~=", "<=", ">=", "..", "...",
	"and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil",
	"not", "or", "repeat", "return", "then", "true", "until", "while"}

var keywords = func() map[string]token {
	m := map[string]token{}
	for t := tokAnd; t <= tokWhile; t++ {
		m[tokenNames[t]] = t
	}
	return m
}()

func (t token) String() string {
	if int(t) < len(tokenNames) {
		return tokenNames[t]
	}
	return string(rune(t))
}

// syntaxError ends a compilation. It is the text for the client.
type syntaxError string

// lexer cuts a text into tokens.
type lexer struct {
	name  string // of the chunk
	s     string
	i     int
	line  int
	pacer *pacer

	tok      token
	start    int     // where tok begins in s
	text     string  // of a name or string
	number   float64 // of a number
	tokLine  int     // line of tok
	lastLine int     // line of the token before
}

// fail reports an error near a token, given by its text.
func (l *lexer) fail(near, format string, args ...any) {
	text := fmt.Sprintf("%s:%d: %s", l.name, l.line, fmt.Sprintf(format, args...))
	if near != "" {
		text += " near '" + shortened(near) + "'"
	}
	panic(syntaxError(text))
}

// near returns how errors show the current token.
func (l *lexer) near() string {
	switch l.tok {
	case tokName, tokString, tokNumber:
		return l.s[l.start:l.i]
	}
	return l.tok.String()
}

func (l *lexer) peek(n int) byte {
	if l.i+n < len(l.s) {
		return l.s[l.i+n]
	}
	return 0
}

// isAhead reports whether t follows the current token.
func (l *lexer) isAhead(t token) bool {
	ahead := *l
	ahead.next()
	return ahead.tok == t
}

// next reads the next token.
func (l *lexer) next() {
	l.pacer.step()
	l.lastLine = l.tokLine
	l.tok = l.scan()
	l.tokLine = l.line
}

func (l *lexer) scan() token {
	l.skipSpace()
	l.start = l.i
	if l.i >= len(l.s) {
		return tokEOF
	}
	c := l.s[l.i]
	switch {
	case isLetter(c) || c == '_':
		for l.i < len(l.s) && (isLetter(l.s[l.i]) || isDigit(l.s[l.i]) || l.s[l.i] == '_') {
			l.i++
		}
		l.text = l.s[l.start:l.i]
		if k, ok := keywords[l.text]; ok {
			return k
		}
		return tokName
	case isDigit(c) || c == '.' && isDigit(l.peek(1)):
		return l.scanNumber()
	case c == '"' || c == '\'':
		return l.scanString(c)
	case c == '[' && l.longBracket() >= 0:
		l.text = l.scanLong(l.longBracket(), "string")
		return tokString
	}
	for t := tokDots; t >= tokEq; t-- {
		if name := tokenNames[t]; strings.HasPrefix(l.s[l.i:], name) {
			l.i += len(name)
			return t
		}
	}
	l.i++
	switch {
	case c < ' ' || c == 0x7F:
		l.fail(fmt.Sprintf("char(%d)", c), "unexpected symbol")
	case c > '~':
		l.fail(l.s[l.start:l.i], "unexpected symbol")
	}
	return token(c)
}

func (l *lexer) skipSpace() {
	for l.i < len(l.s) {
		switch c := l.s[l.i]; {
		case c == '\n' || c == '\r':
			l.newline()
		case c == ' ' || c == '\t' || c == '\v' || c == '\f':
			l.i++
		case c == '-' && l.peek(1) == '-':
			l.i += 2
			if level := l.longBracket(); level >= 0 {
				l.start = l.i
				l.scanLong(level, "comment")
				continue
			}
			for l.i < len(l.s) && l.s[l.i] != '\n' && l.s[l.i] != '\r' {
				l.i++
			}
		default:
			return
		}
	}
}

// newline skips one line end: \n, \r, \r\n or \n\r.
func (l *lexer) newline() {
	if next := l.peek(1); (next == '\n' || next == '\r') && next != l.s[l.i] {
		l.i++
	}
	l.i++
	l.line++
}

// longBracket returns the number of = in an opening long bracket, or -1 if there is none.
func (l *lexer) longBracket() int {
	if l.peek(0) != '[' {
		return -1
	}
	n := 1
	for l.peek(n) == '=' {
		n++
	}
	if l.peek(n) != '[' {
		if n > 1 {
			l.fail(l.s[l.i:l.i+n], "invalid long string delimiter")
		}
		return -1
	}
	return n - 1
}

func (l *lexer) scanLong(level int, what string) string {
	l.i += level + 2
	if c := l.peek(0); c == '\n' || c == '\r' {
		l.newline()
	}
	end := "]" + strings.Repeat("=", level) + "]"
	var b strings.Builder
	for l.i < len(l.s) {
		switch c := l.s[l.i]; {
		case c == ']' && strings.HasPrefix(l.s[l.i:], end):
			l.i += len(end)
			return b.String()
		case c == '\n' || c == '\r':
			l.newline()
			b.WriteByte('\n')
		default:
			b.WriteByte(c)
			l.i++
		}
	}
	l.fail("<eof>", "unfinished long %s", what)
	return ""
}

func (l *lexer) scanNumber() token {
	for l.i < len(l.s) {
		c := l.s[l.i]
		if (c == '+' || c == '-') && !strings.ContainsRune("eE", rune(l.s[l.i-1])) {
			break
		}
		if !isDigit(c) && !isLetter(c) && c != '_' && c != '.' && c != '+' && c != '-' {
			break
		}
		l.i++
	}
	f, ok := parseNumber(l.s[l.start:l.i])
	if !ok {
		l.fail(l.s[l.start:l.i], "malformed number")
	}
	l.number = f
	return tokNumber
}

var escapes = map[byte]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func (l *lexer) scanString(quote byte) token {
	var b []byte
	for l.i++; ; {
		if l.i >= len(l.s) {
			l.fail("<eof>", "unfinished string")
		}
		c := l.s[l.i]
		switch c {
		case quote:
			l.i++
			l.text = string(b)
			return tokString
		case '\n', '\r':
			l.fail(l.s[l.start:l.i], "unfinished string")
		case '\\':
			l.i++
			b = l.scanEscape(b)
		default:
			b = append(b, c)
			l.i++
		}
	}
}

// scanEscape appends what follows a backslash.
func (l *lexer) scanEscape(b []byte) []byte {
	if l.i >= len(l.s) {
		return b // the caller finds the end of the text
	}
	c, backslash := l.s[l.i], l.i-1
	switch {
	case c == '\n' || c == '\r':
		l.newline()
		return append(b, '\n')
	case isDigit(c):
		n := 0
		for digits := 0; digits < 3 && isDigit(l.peek(0)); digits++ {
			n = n*10 + int(l.s[l.i]-'0')
			l.i++
		}
		if n > 255 {
			l.fail(l.s[l.start:backslash], "escape sequence too large")
		}
		return append(b, byte(n))
	}
	l.i++
	if e, ok := escapes[c]; ok {
		c = e
	}
	return append(b, c)
}

func isDigit(c byte) bool  { return c-'0' < 10 }
func isLetter(c byte) bool { return c|0x20-'a' < 26 }
