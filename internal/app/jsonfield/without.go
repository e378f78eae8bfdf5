package jsonfield

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// Without returns a copy of valid JSON that lacks the values at path. All other bytes stay. An element of an array becomes
// null, so that the others keep their indexes.
func Without(text json.RawMessage, path string) json.RawMessage {
	out, done, kept := make([]byte, 0, len(text)), 0, false
	for i, m := range eachMember(text, nil) {
		separator := text[done:m.start]
		if i == 0 {
			out = append(out, separator...) // it has the opening bracket
		}
		done = m.end
		value := m.value
		switch step, rest, last := cutStep(path, m.name); {
		case !m.isNamed(step, i):
		case !last:
			value = Without(value, rest)
		case m.inArray:
			value = json.RawMessage("null")
		default:
			continue
		}
		if kept {
			out = append(out, separator...)
		}
		out = append(out, text[m.start:m.end-len(m.value)]...)
		out, kept = append(out, value...), true
	}
	return append(out, text[done:]...)
}

// isNamed reports whether a step of a path names the member with this index.
func (m member) isNamed(step string, index int) bool {
	if !m.inArray {
		return step == string(m.name)
	}
	var digits [20]byte
	return step == "*" || step == string(strconv.AppendInt(digits[:0], int64(index), 10))
}

// cutStep splits off the start of path that has as many dots as name.
func cutStep(path string, name []byte) (step, rest string, last bool) {
	end := 0
	for range bytes.Count(name, []byte(".")) + 1 {
		dot := strings.IndexByte(path[end:], '.')
		if dot < 0 {
			return path, "", true
		}
		end += dot + 1
	}
	return path[:end-1], path[end:], false
}
