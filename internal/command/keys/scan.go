package keys

import (
	"github.com/hapaxkv/hapax/internal/base/glob"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// keys lists all keys in one walk, with all shards locked. So it sees the store at one
// moment: a key that RENAME moves appears once, under its old or its new name.
func keys(c *command.Ctx) error {
	pattern := c.Args[1]
	all := string(pattern) == "*"
	mark, n := len(c.Out.Buf), 0
	emit := func(key []byte, _ shard.Value) {
		if all || glob.Match(pattern, key) {
			c.Out.Bulk(key)
			n++
		}
	}
	for cursor := uint64(0); ; {
		if cursor = c.Tx.Scan(cursor, keysStep, emit); cursor == 0 {
			break
		}
	}
	c.InsertHeader(mark, func() { c.Out.Array(n) })
	return nil
}

// keysStep is how many entries KEYS visits per call.
const keysStep = 1 << 20

func scan(c *command.Ctx) error {
	cursor, err := command.ParseCursor(c.Args[1])
	if err != nil {
		return err
	}
	o, err := command.ParseScan(c.Args[2:], "type")
	if err != nil {
		return err
	}
	mark, n := len(c.Out.Buf), 0
	next := c.Tx.Scan(cursor, o.Count, func(key []byte, v shard.Value) {
		if o.Matches(key) && (o.Type == nil || command.Is(o.Type, typeName(v.Type))) {
			c.Out.Bulk(key)
			n++
		}
	})
	if next == 0 && cursor < shard.ClusterCursor && c.Tx.Ownership().AwaitsVerdict() {
		// The source of a move may already name this group as the owner of slots that are still hidden here. A client
		// whose scan ended now would count them as scanned.
		next = shard.EndCursor
	}
	c.ScanReply(mark, next, n)
	return nil
}
