package idempotency

import (
	"bytes"
	"strconv"

	"github.com/hapaxkv/hapax/internal/acl"
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/engine/search"
	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

const (
	errSearchOptions = command.Error("ERR WORD and UNLIKE cannot be combined with STATE or OLDER")
	errSinceAlone    = command.Error("ERR SINCE needs WORD or UNLIKE")
)

// searchRecords is IDEM SCAN and DEDUP SCAN with WORD or UNLIKE. These need the labels, which may be on disk.
func searchRecords(c *command.Ctx, kind results.Kind, cursor uint64, o *command.ScanOptions) error {
	if o.State != nil || o.OlderMilli != 0 {
		return errSearchOptions
	}
	q := search.Query{Filter: o.Filter, Kind: kind, Cursor: cursor, Count: o.Count, Pattern: bytes.Clone(o.Pattern), MayRead: mayAskInfo(c)}
	return c.Searches.Search(q, func(out *resp.Writer, p search.Page) {
		out.Array(2)
		out.BulkString(strconv.FormatUint(p.Cursor, 10))
		out.Array(len(p.Keys))
		for _, key := range p.Keys {
			out.Bulk(key)
		}
	})
}

// mayAskInfo returns whether the user may run INFO on a key, which shows its label. It returns nil if the user may do everything.
func mayAskInfo(c *command.Ctx) func(key []byte) bool {
	cmd, rights := c.Cmd, c.Sess.User.Rights()
	if rights.Full {
		return nil
	}
	args := [][]byte{[]byte(cmd.Name), nil, []byte("info")}
	return func(key []byte) bool {
		args[1] = key
		why, _ := cmd.Check(rights, args)
		return why == acl.Allowed
	}
}
