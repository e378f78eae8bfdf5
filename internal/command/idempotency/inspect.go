package idempotency

import (
	"bytes"
	"slices"
	"strings"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/idem"
	"github.com/hapaxkv/hapax/internal/idem/claim"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/results"
)

// This file shows records to people: IDEM key INFO, IDEM SCAN, and what DEDUP shares with them.

// isScan reports whether the request is "IDEM SCAN cursor". In "IDEM scan BEGIN", scan is a key. A
// cursor begins with a digit, and no action does.
func isScan(args [][]byte) bool {
	return len(args) > 2 && command.Is(args[1], "scan") && len(args[2]) > 0 && args[2][0] >= '0' && args[2][0] <= '9'
}

// onlyReads reports whether a request of IDEM or DEDUP changes no record.
func onlyReads(args [][]byte) bool {
	return isScan(args) || len(args) > 2 && command.Is(args[2], "info")
}

// withTokens reads the only option of INFO. Tokens are secrets of those who hold a record, so
// they are shown only on request.
func withTokens(c *command.Ctx) (bool, error) {
	switch {
	case len(c.Args) == 3:
		return false, nil
	case len(c.Args) > 4:
		return false, command.WrongArity(c.Cmd)
	case !command.Is(c.Args[3], "withtokens"):
		return false, command.ErrSyntax
	}
	return true, nil
}

func infoNumber(c *command.Ctx, name string, n int64) {
	c.Out.BulkString(name)
	c.Out.Int(n)
}

func infoBytes(c *command.Ctx, name string, b []byte) {
	c.Out.BulkString(name)
	c.Out.Bulk(b)
}

// idemStates are the states of a record, by their numbers in the format.
var idemStates = []string{idem.Pending: "pending", idem.Completed: "completed"}

func idemInfo(c *command.Ctx) error {
	tokens, err := withTokens(c)
	if err != nil {
		return err
	}
	var stored idem.Stored
	if err := idemStored(c, &stored); err != nil {
		return err
	}
	if !stored.Live {
		c.Out.Null()
		return nil
	}
	var r idem.Record
	if stored.Read(&r) != nil {
		return errIdemRecord
	}
	fields := 5
	if tokens {
		fields += 2
	}
	c.Out.Map(fields)
	c.Out.BulkString("state")
	c.Out.BulkString(idemStates[r.State])
	infoNumber(c, "age_ms", c.Tx.AgeMilli(&c.Keys[0]))
	infoNumber(c, "ttl_ms", stored.DeadlineMilli-c.NowMilli)
	infoNumber(c, "record_bytes", int64(len(stored.Bytes)))
	infoNumber(c, "result_bytes", int64(len(r.Result)))
	if tokens {
		infoBytes(c, "fingerprint", r.Fingerprint)
		infoBytes(c, "owner", r.Owner)
	}
	return nil
}

func idemScan(c *command.Ctx) error {
	return scanRecords(c, results.Idem, idemStates[idem.Pending:], func(k *shard.Key, v *shard.Value) (state string, ageMilli int64) {
		if v.OnDisk == results.Idem {
			return idemStates[idem.Completed], c.Tx.AgeMilli(k)
		}
		stored, r := idem.Stored{Live: true, Bytes: v.Bytes, DeadlineMilli: v.DeadlineMilli}, idem.Record{}
		if stored.Read(&r) != nil {
			return "", 0
		}
		return idemStates[r.State], c.Tx.AgeMilli(k)
	})
}

var magics = map[results.Kind][]byte{results.Idem: []byte(idem.Magic), results.Dedup: []byte(claim.Magic)}

// openStates are the states for which the store has an index.
var openStates = []string{idemStates[idem.Pending], stateOpen, stateClaimed, stateUnknown}

const errOtherKeys = command.Error("NOPERM No permissions to access a key")

// scanRecords returns the next keys whose values are records. read returns the state of a
// record, or "" for another string.
func scanRecords(c *command.Ctx, kind results.Kind, states []string, read func(k *shard.Key, v *shard.Value) (state string, ageMilli int64)) error {
	cursor, err := command.ParseCursor(c.Args[2])
	if err != nil {
		return err
	}
	o, err := command.ParseScan(c.Args[3:], "state")
	if err != nil {
		return err
	}
	if o.Redacts {
		if o.Filter.Words == nil {
			return command.ErrSyntax
		}
		defer command.Redact(c.Args[3:])
	}
	wanted := strings.ToLower(string(o.State))
	if o.State != nil && !slices.Contains(states, wanted) {
		return command.ErrSyntax
	}
	if !c.ReadsAnyKey() { // it would show the names of keys that the user may not read
		return errOtherKeys
	}
	if o.Filter.Words != nil || o.Filter.Unlike != nil {
		return searchRecords(c, kind, cursor, &o)
	}
	if o.Filter.SinceMilli != 0 {
		return errSinceAlone
	}
	mark, n := len(c.Out.Buf), 0
	emit := func(key []byte, v shard.Value) {
		if !o.Matches(key) {
			return
		}
		k := shard.MakeKey(key)
		state, ageMilli := read(&k, &v)
		if state != "" && isWanted(state, wanted) && ageMilli >= o.OlderMilli {
			c.Out.Bulk(key)
			n++
		}
	}
	if magic := magics[kind]; slices.Contains(openStates, wanted) {
		cursor = c.Tx.ScanOpen(cursor, o.Count, kind, emit)
	} else {
		cursor = c.Tx.ScanRecords(cursor, o.Count, func(value []byte) bool { return bytes.HasPrefix(value, magic) }, emit)
	}
	c.ScanReply(mark, cursor, n)
	return nil
}

func isWanted(state, wanted string) bool {
	return wanted == "" || wanted == state || wanted == stateOpen && (state == stateClaimed || state == stateUnknown)
}
