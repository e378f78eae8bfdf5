package jsonscan

import "bytes"

// This file passes over values without checking them.

// ValueEnd returns the end of the value or name that begins at this index of valid JSON.
func ValueEnd(text []byte, at int) int {
	switch c := text[at]; c {
	case '"':
		return stringEnd(text, at)
	case '{', '[':
		for depth := 0; ; {
			var step int
			at, step = afterBracket(text, at)
			if depth += step; depth == 0 || step == 0 { // a text that ends too early must not cause an endless loop
				return at
			}
		}
	default:
		return scalarEnd(text, at, c)
	}
}

// DeeperThan reports whether more than limit brackets are open anywhere in a text, which need not be valid.
func DeeperThan(limit int, text []byte) bool {
	if len(text) <= limit || bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) <= limit {
		return false
	}
	depth := 0
	for at, step := 0, 0; at < len(text) && depth <= limit; depth += step {
		at, step = afterBracket(text, at)
	}
	return depth > limit
}

// afterBracket passes the next bracket outside of strings, and returns how it changes the depth. That is 0 if the text
// ends first.
func afterBracket(text []byte, at int) (end, step int) {
	for at < len(text) {
		switch text[at] {
		case '"':
			at = stringEnd(text, at)
		case '{', '[':
			return at + 1, 1
		case '}', ']':
			return at + 1, -1
		default:
			at++
		}
	}
	return at, 0
}

// stringEnd takes the index of the opening quote. A string without a closing quote ends with the text.
func stringEnd(text []byte, at int) int {
	for {
		n := bytes.IndexByte(text[at+1:], '"')
		if n < 0 {
			return len(text)
		}
		at += 1 + n
		backslashes := 0
		for text[at-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}
