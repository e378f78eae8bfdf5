package tree

import (
	"unsafe"

	"github.com/hapaxkv/hapax/internal/arena"
)

// Tail returns the pack of the last leaf below an encoded Root, with the capacity of its block. The caller
// may add one element, and must then call TailGrew. Tail returns nil if the tree is empty, or if a view
// may show it (I4).
func (s *Space) Tail(root []byte) []byte {
	var r Root
	if r.Open(root); r.Count == 0 || s.views > 0 {
		return nil
	}
	ref := r.ref
	for range r.height {
		ref = s.lastChild(ref).ref
	}
	b := s.leaf(ref)
	return unsafe.Slice(&b[0], s.Small.Units(ref)*arena.UnitBytes-headBytes)[:len(b)]
}

// TailGrew counts the new element, in root too.
func (s *Space) TailGrew(root []byte, packBytes int) {
	var r Root
	r.Open(root)
	r.Count++
	r.Put(root)
	ref := r.ref
	for range r.height {
		c := s.lastChild(ref)
		c.count++
		ref = c.ref
	}
	(*head)(s.Small.At(ref)).used = uint16(packBytes)
}

func (s *Space) lastChild(r arena.Ref) *child {
	x := (*node)(s.Small.At(r))
	return x.child(int(x.used) - 1)
}
