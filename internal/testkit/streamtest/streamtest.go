// Package streamtest has a model of a stream, for tests. It is a map of elements, and does what
// docs/internals/format/records.md says about them.
package streamtest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/wal/op"
)

// Stream is what a stream should contain.
type Stream struct {
	Elements map[string]op.StreamElement // by their encoded names, without the state
	IDs      []op.StreamID               // of the entries
	State    op.StreamElement
}

// New returns an empty stream.
func New() *Stream {
	return &Stream{Elements: map[string]op.StreamElement{}, State: op.StreamElement{Part: op.StreamState}}
}

// Open returns the stream with these elements.
func Open(elements []byte) *Stream {
	s := New()
	var x op.StreamElement
	for rest := elements; len(rest) > 0; {
		rest, _ = op.NextStream(rest, &x)
		s.Add(x)
	}
	return s
}

func name(x op.StreamElement) string {
	var e op.Elements
	e.StreamName(&x)
	return string(e.Bytes)
}

func encoded(x op.StreamElement) string {
	var e op.Elements
	e.Stream(&x)
	return string(e.Bytes)
}

func (s *Stream) has(x op.StreamElement) bool {
	_, found := s.Elements[name(x)]
	return found
}

// Add adds an element, or replaces the one with this name. It ignores what does not fit.
func (s *Stream) Add(x op.StreamElement) {
	switch x.Part {
	case op.StreamState:
		s.State = x
		return
	case op.StreamEntry:
		if x.ID.Compare(s.State.Last) <= 0 {
			return
		}
		s.State.Last = x.ID
		s.State.Counts.Added++
		s.IDs = append(s.IDs, x.ID)
	case op.StreamConsumer:
		if !s.has(op.StreamElement{Part: op.StreamGroup, Group: x.Group}) {
			return
		}
	case op.StreamPending:
		if !s.has(op.StreamElement{Part: op.StreamConsumer, Group: x.Group, Consumer: x.Consumer}) {
			return
		}
	case op.StreamMessage:
		s.State.Counts.Messages++
	}
	s.Elements[name(x)] = x
}

// Remove removes the element with the name of x, and what belongs to it.
func (s *Stream) Remove(x op.StreamElement) {
	if i, found := slices.BinarySearchFunc(s.IDs, x.ID, op.StreamID.Compare); found && x.Part == op.StreamEntry {
		s.IDs = slices.Delete(s.IDs, i, i+1)
		if x.ID.Compare(s.State.Counts.Deleted) > 0 {
			s.State.Counts.Deleted = x.ID
		}
	}
	delete(s.Elements, name(x))
	if x.Part != op.StreamGroup && x.Part != op.StreamConsumer {
		return
	}
	maps.DeleteFunc(s.Elements, func(_ string, y op.StreamElement) bool {
		if y.Part != op.StreamConsumer && y.Part != op.StreamPending || !bytes.Equal(x.Group, y.Group) {
			return false
		}
		return x.Part == op.StreamGroup || bytes.Equal(x.Consumer, y.Consumer)
	})
}

// Cut removes the first n entries.
func (s *Stream) Cut(n int) {
	for _, id := range s.IDs[:n] {
		delete(s.Elements, name(op.StreamElement{ID: id}))
	}
	s.IDs = s.IDs[n:]
}

// Encode returns all elements, as a record could contain them.
func (s *Stream) Encode() string {
	all := []string{encoded(s.State)}
	for _, x := range s.Elements {
		all = append(all, encoded(x))
	}
	return inOrder(all)
}

// Sorted returns elements of a stream in the order of Encode.
func Sorted(elements []byte) string {
	var all []string
	var x op.StreamElement
	for rest := elements; len(rest) > 0; {
		b := rest
		rest, _ = op.NextStream(rest, &x)
		all = append(all, string(b[:len(b)-len(rest)]))
	}
	return inOrder(all)
}

// inOrder joins elements: entries in the order of their ids, then groups, consumers and so on, and the
// state at the end.
func inOrder(all []string) string {
	slices.SortFunc(all, func(a, b string) int {
		var x, y op.StreamElement
		op.NextStream([]byte(a), &x)
		op.NextStream([]byte(b), &y)
		if x.Part != y.Part {
			return place(x.Part) - place(y.Part)
		}
		if x.Part == op.StreamEntry {
			return x.ID.Compare(y.ID)
		}
		return strings.Compare(a, b)
	})
	return strings.Join(all, "")
}

func place(p op.Part) int {
	if p == op.StreamState {
		return 100
	}
	return int(p)
}

// Old returns an id that an entry has or had. n returns a random number below its argument.
func (s *Stream) Old(n func(int) int) op.StreamID {
	if len(s.IDs) > 0 && n(8) > 0 {
		return s.IDs[n(len(s.IDs))]
	}
	return op.StreamID{Milli: uint64(n(int(s.State.Last.Milli) + 2))}
}

// Next returns an id for another entry.
func (s *Stream) Next(n func(int) int) op.StreamID {
	last := s.State.Last
	if n(3) == 0 {
		return op.StreamID{Milli: last.Milli, Seq: last.Seq + 1}
	}
	return op.StreamID{Milli: last.Milli + uint64(n(300)), Seq: uint64(n(3))}
}

// Element returns a random element. Few names are used, so that elements belong to each other.
func (s *Stream) Element(n func(int) int) op.StreamElement {
	short := func(most int) []byte { return bytes.Repeat([]byte("n"), n(most)) }
	x := op.StreamElement{Part: []op.Part{0, 0, 0, 0, 2, 3, 3, 4, 4, 4, 5, 5}[n(12)]}
	switch x.Part {
	case op.StreamEntry:
		var e op.Elements
		x.ID = s.Next(n)
		for range 1 + n(3) {
			e.Pair([]byte{'a' + byte(n(3))}, bytes.Repeat([]byte("v"), []int{0, 5, 5, 5, 30, 200, 1500}[n(7)]))
			x.Count++
		}
		if n(50) == 0 {
			e.Pair(bytes.Repeat([]byte("f"), n(700)), nil)
			x.Count++
		}
		x.Fields = e.Bytes
	case op.StreamGroup:
		x.Group, x.Last, x.Read = short(3), s.Old(n), int64(n(5)-1)
	case op.StreamConsumer:
		x.Group, x.Consumer, x.TimeMilli, x.ActiveMilli = short(3), short(4), int64(n(100)), int64(n(100)-1)
	case op.StreamPending:
		x.Group, x.Consumer, x.ID, x.TimeMilli, x.Count = short(3), short(4), s.Old(n), int64(n(100)), uint64(n(9))
	case op.StreamMessage:
		x.Producer, x.Message, x.Last, x.TimeMilli = short(4), fmt.Append(nil, n(300)), s.Old(n), int64(n(1000))
	}
	return x
}
