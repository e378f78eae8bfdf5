package command

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/engine/search"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
)

// This file is what SCAN, HSCAN, SSCAN, ZSCAN, IDEM SCAN and DEDUP SCAN have in common.

// ScanOptions are the parsed options of SCAN and its relatives.
type ScanOptions struct {
	Count    int
	Type     []byte // only of SCAN. nil for all; an unknown type matches nothing
	noValues bool   // only of HSCAN and ZSCAN
	Pattern  []byte // nil for all

	// Only of IDEM SCAN and DEDUP SCAN.
	State      []byte // nil for all
	OlderMilli int64
	Filter     search.Filter // it borrows nothing from the request
	Redacts    bool          // MONITOR must not show the options
}

// Matches reports whether MATCH selects this name.
func (o *ScanOptions) Matches(name []byte) bool {
	return o.Pattern == nil || glob.Match(o.Pattern, name)
}

// scanDefaultCount is how many names a call tries to return without COUNT.
const scanDefaultCount = 10

// scanMaxCount limits COUNT, so that additions cannot overflow. No collection is larger.
const scanMaxCount = math.MaxInt32

// ParseScan reads the options after the cursor. own is the option that only this command
// has: "type" for SCAN, "novalues" for HSCAN, "noscores" for ZSCAN, "state" for IDEM and
// DEDUP, which also have "older", "word", "unlike", "since" and "redact".
func ParseScan(args [][]byte, own string) (ScanOptions, error) {
	o := ScanOptions{Count: scanDefaultCount}
	for ; len(args) > 0; args = args[1:] {
		if (own == "novalues" || own == "noscores") && Is(args[0], own) {
			o.noValues = true
			continue
		}
		if own == "state" && Is(args[0], "redact") {
			o.Redacts = true
			continue
		}
		if len(args) == 1 {
			return o, ErrSyntax
		}
		option := args[0]
		args = args[1:]
		switch {
		case Is(option, "count"):
			n, err := IntArg(args[0])
			if err != nil {
				return o, err
			}
			if n < 1 {
				return o, ErrSyntax
			}
			o.Count = int(min(n, scanMaxCount))
		case Is(option, "match"):
			o.Pattern = args[0]
			if string(args[0]) == "*" {
				o.Pattern = nil
			}
		case own == "type" && Is(option, own):
			o.Type = args[0]
		case own == "state" && Is(option, own):
			o.State = args[0]
		case own == "state" && Is(option, "older"):
			n, err := RangeArg(args[0], 0, math.MaxInt64, nil)
			if err != nil {
				return o, err
			}
			o.OlderMilli = n
		case own == "state" && Is(option, "since"):
			n, err := RangeArg(args[0], 1, math.MaxInt64, nil)
			if err != nil {
				return o, err
			}
			o.Filter.SinceMilli = n
		case own == "state" && Is(option, "word"):
			o.Filter.Words = append(o.Filter.Words, bytes.Clone(args[0]))
		case own == "state" && Is(option, "unlike") && len(args) > 1:
			o.Filter.Unlike = &search.Unlike{KeyPattern: bytes.Clone(args[0]), LabelRegexp: string(args[1])}
			args = args[1:]
		default:
			return o, ErrSyntax
		}
	}
	return o, nil
}

// ParseCursor reads a cursor like C's strtoul, because existing clients were tested with
// that. A sign is allowed, a minus counts from the end of the range, and an empty cursor is
// 0.
func ParseCursor(b []byte) (uint64, error) {
	if len(b) == 0 {
		return 0, nil
	}
	digits, negative := b, b[0] == '-'
	if negative || b[0] == '+' {
		digits = b[1:]
	}
	n, ok := parseDigits(digits)
	if !ok || len(digits) == 0 {
		return 0, Error("ERR invalid cursor")
	}
	if negative {
		n = -n
	}
	return n, nil
}

// ScanCollection is the whole of HSCAN, SSCAN and ZSCAN.
func (c *Ctx) ScanCollection(t shard.Type) error {
	cursor, err := ParseCursor(c.Args[2])
	if err != nil {
		return err
	}
	var all shard.Collection
	if err := c.Tx.ReadCollection(&c.Keys[0], t, &all); err != nil {
		return err
	}
	mark := len(c.Out.Buf)
	if all.Len() == 0 { // Redis does not check the options then
		c.ScanReply(mark, 0, 0)
		return nil
	}
	own := ""
	switch t {
	case shard.Hash:
		own = "novalues"
	case shard.SortedSet:
		own = "noscores"
	}
	o, err := ParseScan(c.Args[3:], own)
	if err != nil {
		return err
	}
	n := 0
	visit := func(name, value []byte) {
		if !o.Matches(name) {
			return
		}
		c.Out.Bulk(name)
		n++
		switch {
		case t == shard.Set || o.noValues:
			return
		case t == shard.SortedSet:
			var digits [32]byte
			value = resp.AppendDouble(digits[:0], all.ScoreIn(value))
		}
		c.Out.Bulk(value)
		n++
	}
	next := uint64(0)
	if t == shard.Set && c.IsIntset(&all) {
		for member := range c.Members(&all) {
			visit(member, nil)
		}
	} else {
		next = all.Scan(cursor, o.Count, visit)
	}
	c.ScanReply(mark, next, n)
	return nil
}

// ScanReply completes the reply of a scan. The n strings from c.Out.Buf[mark:] on were found.
func (c *Ctx) ScanReply(mark int, next uint64, n int) {
	c.InsertHeader(mark, func() {
		var digits [20]byte
		c.Out.Array(2)
		c.Out.Bulk(strconv.AppendUint(digits[:0], next, 10))
		c.Out.Array(n)
	})
}

// InsertHeader inserts what write appends to c.Out in front of c.Out.Buf[mark:]. It is for
// commands that know the length of their reply only after they wrote it.
func (c *Ctx) InsertHeader(mark int, write func()) {
	end := len(c.Out.Buf)
	write()
	c.Scratch = append(c.Scratch[:0], c.Out.Buf[end:]...)
	c.Out.Buf = slices.Insert(c.Out.Buf[:end], mark, c.Scratch...)
}
