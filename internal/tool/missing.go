package tool

import (
	"github.com/hapaxkv/hapax/internal/snapshot/results"
	"github.com/hapaxkv/hapax/internal/wal/op"
)

// MissingResult is a key that has a placeholder, because a save or a rescue could not read its record. No file is
// damaged, so it is no problem for Check.
type MissingResult struct {
	DB int `json:"db"`
	keyJSON
}

// missingKeys are the keys with a placeholder. They have no result file.
type missingKeys lostKeys

// add takes the key of an entry of a snapshot, or of a Put, if its value is a placeholder.
func (m missingKeys) add(o *op.Op) {
	if results.IsPlaceholder(o.Value) {
		m[dbKey{o.DB, string(o.Key)}] = ""
	}
}

// follow applies a record of the log. A Put can bring a placeholder, as after RENAME or a move of its slot.
func (m missingKeys) follow(o *op.Op) {
	lostKeys(m).follow(o)
	if o.Code == op.Put {
		m.add(o)
	}
}

func (m missingKeys) sorted() (all []MissingResult) {
	for _, l := range lostKeys(m).sorted() {
		all = append(all, MissingResult{l.DB, l.keyJSON})
	}
	return all
}

// missingCounter is a Sink that counts the placeholders of a snapshot.
type missingCounter struct {
	ignore
	placeholders int64
}

// Entries implements snapshot.Sink; it is called from one goroutine.
func (c *missingCounter) Entries(ops []op.Op) error {
	for i := range ops {
		if results.IsPlaceholder(ops[i].Value) {
			c.placeholders++
		}
	}
	return nil
}
