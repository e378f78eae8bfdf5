package replica

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hapaxkv/hapax/internal/base/vfs"
)

// A snapshot does not tell which entries it replaces. So a node remembers the first and the last committed entry
// of each term, in a file of its own. They go with each offer of a snapshot. From them, a node that was away
// sees whether its own committed entries are among those in the snapshot (fork.go). Each of them is true by
// itself, so a missing one, or a missing file, only makes that check weaker.

// entryID names an entry. All logs that have it are the same up to there.
type entryID struct{ Index, Term uint64 }

const (
	entryIDBytes = 16
	keptEntryIDs = 512 // two for each change of the leader
)

// terms are these entries.
type terms struct {
	saving sync.Mutex
	list   atomic.Pointer[[]entryID] // ascending
}

func (t *terms) all() []entryID {
	if list := t.list.Load(); list != nil {
		return *list
	}
	return nil
}

// termsUpTo returns the entries before and after each change of the term, up to entry index.
func (s *storage) termsUpTo(index uint64) (ids []entryID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	term := s.base.Term
	for _, run := range s.runs {
		if run.term != term && run.index <= index {
			ids = append(ids, entryID{run.index - 1, term}, entryID{run.index, run.term})
		}
		term = run.term
	}
	return ids
}

// keepTerms adds committed entries, and writes the file if one of them is new.
func (g *Group) keepTerms(more []entryID) {
	t := &g.terms
	t.saving.Lock()
	defer t.saving.Unlock()
	list := slices.Concat(t.all(), more)
	slices.SortFunc(list, func(a, b entryID) int { return cmp.Compare(a.Index, b.Index) })
	list = slices.Compact(list)
	if list = list[max(len(list)-keptEntryIDs, 0):]; slices.Equal(list, t.all()) {
		return
	}
	t.list.Store(&list)
	text := appendTerms(nil, list)
	text = binary.LittleEndian.AppendUint32(text, g.termsChecksum(text))
	err := vfs.Replace(g.o.FS, g.o.TermsFile, func(f vfs.File) error {
		_, err := f.WriteAt(text, 0)
		return err
	})
	if err != nil {
		g.o.Logf("%s could not be written. No data is lost: %v", g.o.TermsFile, err)
	}
}

// loadTerms reads the file at a start. It ignores one that is damaged, or left from another node.
func (g *Group) loadTerms() {
	text, err := vfs.ReadSmall(g.o.FS, g.o.TermsFile, keptEntryIDs*entryIDBytes+crc32.Size)
	at := len(text) - crc32.Size
	if err == nil && at >= 0 && binary.LittleEndian.Uint32(text[at:]) == g.termsChecksum(text[:at]) {
		list := decodeTerms(text[:at])
		g.terms.list.Store(&list)
	}
}

func (g *Group) termsChecksum(text []byte) uint32 {
	return crc32.ChecksumIEEE(append(binary.LittleEndian.AppendUint64(nil, g.o.ID), text...))
}

func appendTerms(b []byte, ids []entryID) []byte {
	for _, id := range ids {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, id.Index), id.Term)
	}
	return b
}

func decodeTerms(b []byte) (ids []entryID) {
	for ; len(b) >= entryIDBytes; b = b[entryIDBytes:] {
		ids = append(ids, entryID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])})
	}
	return ids
}
