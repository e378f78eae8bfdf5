package keys

import (
	"errors"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
	"github.com/hapaxkv/hapax/internal/snapshot/rdb"
)

var (
	errBusyKey    error = command.Error("BUSYKEY Target key name already exists.")
	errPayload    error = command.Error("ERR DUMP payload version or checksum are wrong")
	errBadFormat  error = command.Error("ERR Bad data format")
	errInvalidTTL error = command.Error("ERR Invalid TTL value, must be >= 0")

	// errNoRecords protects the promise of IDEM, ONCE and DEDUP. Between DUMP and RESTORE the
	// operation can be completed. If the old record came back, it would run again.
	errNoRecords error = command.Error("ERR Records of IDEM, ONCE and DEDUP have no DUMP and RESTORE: " +
		"an old record could make an operation run twice. To copy them, use hapax server backup and restore")
)

func dump(c *command.Ctx) error {
	k := &c.Keys[0]
	v, found := c.Tx.Get(k)
	switch {
	case !found:
		c.Out.Null()
		return nil
	case v.IsRecord():
		return errNoRecords
	case v.Type != shard.String:
		var all shard.Collection
		if err := c.Tx.PeekCollection(k, v.Type, &all); err != nil {
			return err
		}
		e := c.Tx.Elements()
		all.AppendTo(e)
		v.Bytes = e.Bytes
	}
	payload := rdb.AppendDump(c.Scratch[:0], uint8(v.Type), v.Bytes)
	c.KeepScratch(payload)
	if int64(len(payload)) > c.MaxBulk() {
		return command.ErrReplyTooLong
	}
	c.Out.Bulk(payload)
	return nil
}

// restoreOptions are the options of RESTORE. idleSec and freq are -1 if they are not given.
type restoreOptions struct {
	replace, absolute bool
	idleSec, freq     int64
}

func restoreArgs(args [][]byte) (o restoreOptions, err error) {
	o.idleSec, o.freq = -1, -1
	for i := 0; i < len(args); i++ {
		more := i+1 < len(args)
		switch {
		case command.Is(args[i], "replace"):
			o.replace = true
		case command.Is(args[i], "absttl"):
			o.absolute = true
		case command.Is(args[i], "idletime") && more && o.freq == -1:
			i++
			if o.idleSec, err = command.IntArg(args[i]); err == nil && o.idleSec < 0 {
				err = command.Error("ERR Invalid IDLETIME value, must be >= 0")
			}
		case command.Is(args[i], "freq") && more && o.idleSec == -1:
			i++
			if o.freq, err = command.IntArg(args[i]); err == nil && (o.freq < 0 || o.freq > 255) {
				err = command.Error("ERR Invalid FREQ value, must be >= 0 and <= 255")
			}
		default:
			err = command.ErrSyntax
		}
		if err != nil {
			return o, err
		}
	}
	return o, nil
}

func restore(c *command.Ctx) error {
	o, err := restoreArgs(c.Args[4:])
	if err != nil {
		return err
	}
	k := &c.Keys[0]
	if !o.replace && c.Tx.Touch(k) {
		return errBusyKey
	}
	deadlineMilli, err := command.IntArg(c.Args[2])
	if err != nil {
		return err
	}
	if deadlineMilli > 0 && !o.absolute {
		deadlineMilli += c.NowMilli // a sum that overflows is negative
	}
	if deadlineMilli < 0 {
		return errInvalidTTL
	}
	v, err := restored(c, c.Args[3])
	if err != nil {
		return err
	}
	if v.DeadlineMilli = deadlineMilli; v.IsRecord() {
		return errNoRecords
	}
	if deadlineMilli != 0 && deadlineMilli <= c.NowMilli {
		c.Tx.Delete(k)
		return c.Say("OK")
	}
	if err := c.Room.ToGrow(max(len(v.Bytes)-len(c.Args[3]), 0)); err != nil {
		return err
	}
	c.Tx.Event(shard.EventRestore)
	if err := c.Tx.Put(k, v); err != nil {
		return err
	}
	c.Tx.SetAccess(k, o.idleSec, o.freq)
	return c.Say("OK")
}

// restored decodes a payload of DUMP.
func restored(c *command.Ctx, payload []byte) (shard.Value, error) {
	e := c.Tx.Elements()
	v, err := rdb.ReadDump(payload, e, c.MaxBulk())
	switch {
	case errors.Is(err, rdb.ErrPayload):
		return shard.Value{}, errPayload
	case errors.Is(err, rdb.ErrTooLong):
		return shard.Value{}, command.ErrTooLong
	case errors.Is(err, rdb.ErrLongName):
		return shard.Value{}, command.Error("ERR " + err.Error())
	case err != nil:
		return shard.Value{}, errBadFormat
	case v.Type == uint8(shard.String):
		return shard.Value{Bytes: v.Bytes}, nil
	}
	return shard.Value{Type: shard.Type(v.Type), Bytes: e.Bytes}, nil
}
