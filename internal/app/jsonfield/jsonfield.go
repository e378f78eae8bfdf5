// Package jsonfield finds values in JSON by a path such as data.id, for webhooks, tokens and keys. It never
// changes a number, because two long ids could become the same float.
package jsonfield

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Find returns the values at path, or none. A step is a name, which may itself have dots, the index of an
// element, or * for all elements. With *, every element must have the rest of the path.
//
// ambiguous is true if an object has a name of the path twice, or in another case. Parsers disagree
// about such JSON.
func Find(text json.RawMessage, path string) (values []json.RawMessage, ambiguous bool) {
	if !json.Valid(text) {
		return nil, false
	}
	var s search
	values = s.find(text, strings.Split(path, "."))
	return values, s.ambiguous
}

// Replace returns a copy of text in which change has replaced each value at path. All other bytes stay.
func Replace(text json.RawMessage, path string, change func(value json.RawMessage) json.RawMessage) (changed json.RawMessage) {
	values, _ := Find(text, path)
	done := 0
	for _, value := range values {
		start := cap(text) - cap(value) // the values are slices of text, in its order
		changed = append(append(changed, text[done:start]...), change(slices.Clip(value))...)
		done = start + len(value)
	}
	return append(changed, text[done:]...)
}

// Text returns a string or a number as text, and "" for any other value.
func Text(value json.RawMessage) string {
	var word string
	if json.Unmarshal(value, &word) == nil {
		return word
	}
	var number json.Number
	_ = json.Unmarshal(value, &number) // it stays empty for any other type
	return number.String()
}

type search struct{ ambiguous bool }

func (s *search) find(text json.RawMessage, steps []string) []json.RawMessage {
	if len(steps) == 0 {
		return []json.RawMessage{text}
	}
	members, isArray := membersOf(text)
	if isArray {
		return s.inArray(members, steps)
	}
	for n := 1; n <= len(steps); n++ {
		if value := s.member(members, strings.Join(steps[:n], ".")); value != nil {
			if found := s.find(value, steps[n:]); found != nil {
				return found
			}
		}
	}
	return nil
}

func (s *search) inArray(elements []member, steps []string) (all []json.RawMessage) {
	if steps[0] != "*" {
		i, err := strconv.Atoi(steps[0])
		if err != nil || i < 0 || i >= len(elements) {
			return nil
		}
		elements = elements[i : i+1]
	}
	for _, element := range elements {
		found := s.find(element.value, steps[1:])
		if found == nil {
			return nil
		}
		all = append(all, found...)
	}
	return all
}

// member is a field of an object, or an element of an array.
type member struct {
	name       string
	value      json.RawMessage
	inArray    bool
	start, end int // of the name and the value together, in the text of the object or array
}

// member returns the last value with this name, as most parsers do.
func (s *search) member(members []member, name string) (value json.RawMessage) {
	for _, m := range slices.Backward(members) {
		if m.name == name && value == nil {
			value = m.value
		} else if strings.EqualFold(m.name, name) {
			s.ambiguous = true
		}
	}
	return value
}

// maxMembers bounds the memory that a body takes, whose signature may not be checked yet.
const maxMembers = 10_000

// membersOf returns nothing unless text, which is valid JSON, is an object or an array with at most maxMembers.
func membersOf(text json.RawMessage) (all []member, isArray bool) {
	for i, m := range eachMember(text) {
		if i == maxMembers {
			return nil, false
		}
		all, isArray = append(all, m), m.inArray
	}
	return all, isArray
}

// eachMember yields the members of valid JSON with their indexes. It uses no json.Decoder, which would copy each value.
func eachMember(text json.RawMessage) iter.Seq2[int, member] {
	return func(yield func(int, member) bool) {
		rest := skip(text, "")
		isArray := rest[0] == '['
		if !isArray && rest[0] != '{' {
			return
		}
		rest = skip(rest[1:], "")
		for i := 0; rest[0] != ']' && rest[0] != '}'; i++ {
			m := member{inArray: isArray, start: len(text) - len(rest)}
			if !isArray {
				name, after := cutValue(rest)
				m.name, rest = nameIn(name), skip(after, ":")
			}
			m.value, rest = cutValue(rest)
			m.end = len(text) - len(rest)
			if !yield(i, m) {
				return
			}
			rest = skip(rest, ",")
		}
	}
}

func skip(text []byte, separator string) []byte { return bytes.TrimLeft(text, " \t\r\n"+separator) }

func nameIn(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return string(quoted[1 : len(quoted)-1])
	}
	return Text(quoted)
}

// cutValue splits the inside of a valid object or array after its first value or name.
func cutValue(text []byte) (value, rest []byte) {
	for i, depth := 0, 0; ; i++ {
		switch c := text[i]; {
		case c == '"':
			for i++; text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[':
			depth++
		case depth == 0 && strings.IndexByte(",:]} \t\r\n", c) >= 0:
			return text[:i], text[i:]
		case c == '}' || c == ']':
			depth--
		}
	}
}
