package resp

// inline continues a request that is a line of words, as people type it. LF ends it,
// with or without CR.
func (p *Parser) inline(buf []byte) (n int, err error) {
	lf, err := p.find(buf, '\n', errBigInline)
	if lf < 0 || err != nil {
		return 0, err
	}
	line := buf[:lf]
	if lf > 0 && line[lf-1] == '\r' {
		line = line[:lf-1]
	}
	for at := skipSpace(line, 0); at < len(line); at = skipSpace(line, at) {
		word, next, ok := splitWord(line, at)
		if !ok {
			return 0, errQuotes
		}
		p.args = append(p.args, word)
		at = next
	}
	return lf + 1, nil
}

// splitWord reads the word that begins at line[at], and returns it and the offset of
// its end. A quoted part may follow the beginning of a word, but after the closing
// quote there must be a space or the end of the line. Removing quotes never makes a
// word longer, so it is done in place.
func splitWord(line []byte, at int) (word []byte, next int, ok bool) {
	start := at
	for at < len(line) && !endsWord(line[at]) && line[at] != '"' && line[at] != '\'' {
		at++
	}
	if at == len(line) || endsWord(line[at]) {
		return line[start:at:at], at, true
	}

	word = line[start:at]
	for at < len(line) && !endsWord(line[at]) {
		switch c := line[at]; c {
		case '"':
			word, at, ok = doubleQuoted(word, line, at+1)
		case '\'':
			word, at, ok = singleQuoted(word, line, at+1)
		default:
			word = append(word, c)
			at++
			continue
		}
		if !ok || at < len(line) && !isSpace(line[at]) {
			return nil, at, false
		}
		break
	}
	return word[:len(word):len(word)], at, true
}

// doubleQuoted appends the rest of a string in double quotes. Its escapes are \xHH, \n,
// \r, \t, \b and \a. A backslash before any other character stands for that character.
func doubleQuoted(word, line []byte, at int) ([]byte, int, bool) {
	for at < len(line) {
		c := line[at]
		switch {
		case c == '"':
			return word, at + 1, true
		case c == '\\' && at+3 < len(line) && line[at+1] == 'x' && isHex(line[at+2]) && isHex(line[at+3]):
			word = append(word, hexValue(line[at+2])<<4|hexValue(line[at+3]))
			at += 4
		case c == '\\' && at+1 < len(line):
			word = append(word, unescape(line[at+1]))
			at += 2
		default:
			word = append(word, c)
			at++
		}
	}
	return word, at, false
}

// singleQuoted appends the rest of a string in single quotes. Its only escape is \'.
func singleQuoted(word, line []byte, at int) ([]byte, int, bool) {
	for at < len(line) {
		c := line[at]
		switch {
		case c == '\'':
			return word, at + 1, true
		case c == '\\' && at+1 < len(line) && line[at+1] == '\'':
			word = append(word, '\'')
			at += 2
		default:
			word = append(word, c)
			at++
		}
	}
	return word, at, false
}

func skipSpace(line []byte, at int) int {
	for at < len(line) && isSpace(line[at]) {
		at++
	}
	return at
}

// isSpace returns true for a character that separates words.
func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

// endsWord returns true for a character that ends a word outside quotes. Vertical tab
// and form feed do not.
func endsWord(c byte) bool { return c == ' ' || c == '\t' || c == '\n' || c == '\r' }

func isHex(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'f' || c >= 'A' && c <= 'F'
}

func hexValue(c byte) byte {
	switch {
	case c >= 'a':
		return c - 'a' + 10
	case c >= 'A':
		return c - 'A' + 10
	}
	return c - '0'
}

func unescape(c byte) byte {
	switch c {
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	case 'b':
		return '\b'
	case 'a':
		return '\a'
	}
	return c
}

// Words splits a line as an inline request is split. It returns false if the quotes are unbalanced.
func Words(text string) (words []string, ok bool) {
	line := []byte(text)
	for at := skipSpace(line, 0); at < len(line); at = skipSpace(line, at) {
		var word []byte
		if word, at, ok = splitWord(line, at); !ok {
			return nil, false
		}
		words = append(words, string(word))
	}
	return words, true
}
