package jsonfield

import (
	"encoding/json"
	"strconv"
	"strings"
)

// This file is for requests with a key. There a field that is overlooked would let a request pass without protection,
// so these functions read objects and arrays of any length. Their text must be valid JSON.

// Only returns the one value at a path without *, or nil. ambiguous is as in Find, and is also true if the path can be
// read in two ways, as a.b in {"a.b": 1, "a": {"b": 2}}.
func Only(text json.RawMessage, path string) (value json.RawMessage, ambiguous bool) {
	seen := map[string]bool{}
	for i, m := range eachMember(text) {
		step, rest, last := cutStep(path, m.step(i))
		if !strings.EqualFold(step, m.step(i)) {
			continue
		}
		found := m.value
		if !last {
			found, ambiguous = Only(m.value, rest)
		}
		if ambiguous || step != m.step(i) || seen[step] || found != nil && value != nil {
			return nil, true
		}
		seen[step] = true
		if found != nil {
			value = found
		}
	}
	return value, false
}

// Without returns a copy of text that lacks the values at path. All other bytes stay. An element of an array becomes
// null, so that the others keep their indexes.
func Without(text json.RawMessage, path string) json.RawMessage {
	out, done, kept := make([]byte, 0, len(text)), 0, false
	for i, m := range eachMember(text) {
		separator := text[done:m.start]
		if i == 0 {
			out = append(out, separator...) // it has the opening bracket
		}
		done = m.end
		value := m.value
		switch step, rest, last := cutStep(path, m.step(i)); {
		case step != m.step(i) && (step != "*" || !m.inArray):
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

// step returns how a path names the member with this index.
func (m member) step(index int) string {
	if m.inArray {
		return strconv.Itoa(index)
	}
	return m.name
}

// cutStep splits off the start of path that has as many dots as name.
func cutStep(path, name string) (step, rest string, last bool) {
	end := 0
	for range strings.Count(name, ".") + 1 {
		dot := strings.IndexByte(path[end:], '.')
		if dot < 0 {
			return path, "", true
		}
		end += dot + 1
	}
	return path[:end-1], path[end:], false
}
