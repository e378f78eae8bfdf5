package jsonscan

// maxDepth is that of encoding/json.
const maxDepth = 10_000

// Valid is json.Valid. It does not recurse, because 10 KB of brackets would then take a stack of a megabyte.
func Valid(text []byte) bool {
	closers := make([]byte, 0, 32) // of the open objects and arrays
	for at := 0; at != Malformed; at = valueStart(text, at, closers[len(closers)-1]) {
		var c byte
		if c, at = Next(text, at); c == '{' || c == '[' {
			closer := c - '[' + ']' // the braces are as far apart in ASCII
			if closers = append(closers, closer); len(closers) > maxDepth {
				return false
			}
			if c, at = Next(text, at+1); c != closer {
				continue
			}
		} else if at = scalarEnd(text, at, c); at == Malformed {
			return false
		}
		for c, at = Next(text, at); len(closers) > 0 && c == closers[len(closers)-1]; c, at = Next(text, at+1) {
			closers = closers[:len(closers)-1]
		}
		if len(closers) == 0 || c != ',' {
			return len(closers) == 0 && at == len(text)
		}
		at++
	}
	return false
}

// valueStart takes the start of a member. In an object, it passes over the name and the colon.
func valueStart(text []byte, at int, closer byte) int {
	if closer == ']' {
		return at
	}
	c, at := Next(text, at)
	if c != '"' {
		return Malformed
	}
	if at = checkedStringEnd(text, at); at == Malformed {
		return Malformed
	}
	if c, at = Next(text, at); c != ':' {
		return Malformed
	}
	return at + 1
}

func scalarEnd(text []byte, at int, first byte) int {
	switch first {
	case '"':
		return checkedStringEnd(text, at)
	case 't', 'f', 'n':
		return WordEnd(text, at)
	}
	_, _, end := Number(text, at)
	return end
}

func checkedStringEnd(text []byte, at int) int {
	for at++; at != Malformed; _, at = Escape(text, at) {
		if at = PlainEnd(text, at); has(text, at, '"') {
			return at + 1
		}
	}
	return Malformed
}
