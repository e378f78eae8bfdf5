package hashes

import (
	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// getEx reads fields, and can give them another deadline.
func getEx(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	var o exOptions
	if err := o.parse(c); err != nil {
		return err
	}
	return getAnd(c, &hash, o.fields, o.timed || o.untimed, o.deadlineMilli)
}

// getDel reads fields and deletes them.
func getDel(c *command.Ctx) error {
	hash, err := c.ReadFirst(shard.Hash)
	if err != nil {
		return err
	}
	fields, err := fieldsArg(c.Args[2:])
	if err != nil {
		return err
	}
	return getAnd(c, &hash, fields, true, c.NowMilli)
}

// getAnd replies with the values of fields. If changes is set, they get this deadline then.
func getAnd(c *command.Ctx, hash *shard.Collection, fields [][]byte, changes bool, deadlineMilli int64) error {
	gone := deadlineMilli != 0 && deadlineMilli <= c.NowMilli
	changed, before, from := c.Tx.Elements(), newRepeats(fields), len(c.Out.Buf)
	c.Out.Array(len(fields))
	for _, field := range fields {
		value, present, found := hash.Field(field)
		if !found || gone && before.has(field) {
			c.Out.Null()
			continue
		}
		if c.Out.Bulk(value); int64(len(c.Out.Buf)-from) > c.MaxBulk() {
			return command.ErrReplyTooLong
		}
		if changes && (present != 0 || deadlineMilli != 0) && !before.has(field) {
			changed.Member(field)
			before.note(field)
		}
	}
	return redate(c, changed, deadlineMilli)
}

// exOptions are the options of HSETEX and HGETEX.
type exOptions struct {
	sets                 bool     // it is HSETEX
	newKey, oldKey       bool     // NX, XX
	newFields, oldFields bool     // FNX, FXX
	untimed              bool     // KEEPTTL of HSETEX, or PERSIST of HGETEX
	timed                bool     // there is a deadline
	deadlineMilli        int64    // 0 for none
	fields               [][]byte // in HSETEX, each is followed by its value
}

// parse reads the options and the fields, in any order.
func (o *exOptions) parse(c *command.Ctx) (err error) {
	for args := c.Args[2:]; len(args) > 0 && err == nil; {
		if command.Is(args[0], "fields") {
			args, err = o.parseFields(c, args[1:])
		} else {
			args, err = o.parseOption(c, args)
		}
	}
	if err == nil && o.fields == nil {
		return errMissingFields
	}
	return err
}

// parseOption reads the option at the front of args.
func (o *exOptions) parseOption(c *command.Ctx, args [][]byte) (rest [][]byte, err error) {
	word, errTwice := "persist", errTimeOrNone
	if o.sets {
		word, errTwice = "keepttl", errTimeOrKeep
	}
	deadline, timed, err := timeOption(c, args)
	switch untimed := command.Is(args[0], word); {
	case (timed || untimed) && (o.timed || o.untimed):
		return nil, errTwice
	case err != nil:
		return nil, err
	case untimed:
		o.untimed = true
		return args[1:], nil
	case timed:
		o.timed, o.deadlineMilli = true, deadline
		return args[2:], nil
	case o.sets:
		return args[1:], o.parseCondition(args[0])
	}
	return nil, unknownArgument(args[0])
}

func (o *exOptions) parseCondition(arg []byte) error {
	switch {
	case command.Is(arg, "fnx"), command.Is(arg, "fxx"):
		if o.newFields || o.oldFields {
			return errFieldsExist
		}
		o.newFields = command.Is(arg, "fnx")
		o.oldFields = !o.newFields
	case command.Is(arg, "nx"), command.Is(arg, "xx"):
		if o.newKey || o.oldKey {
			return errKeyExists
		}
		o.newKey = command.Is(arg, "nx")
		o.oldKey = !o.newKey
	default:
		return unknownArgument(arg)
	}
	return nil
}

// parseFields reads what follows FIELDS.
func (o *exOptions) parseFields(c *command.Ctx, args [][]byte) (rest [][]byte, err error) {
	width := int64(1)
	switch {
	case o.fields != nil:
		return nil, errFieldsTwice
	case len(args) == 0:
		return nil, command.WrongArity(c.Cmd)
	case o.sets:
		width = 2
	}
	o.fields, rest, err = countedFields(args, width, errFewToSet)
	return rest, err
}

// allows tells whether the fields may be set.
func (o *exOptions) allows(hash *shard.Collection) bool {
	if o.newKey && hash.Len() > 0 || o.oldKey && hash.Len() == 0 {
		return false
	}
	if o.newFields || o.oldFields {
		for i := 0; i < len(o.fields); i += 2 {
			if _, found := hash.Get(o.fields[i]); found != o.oldFields {
				return false
			}
		}
	}
	return true
}

// setEx sets fields with a deadline: all of them, or none because of a condition.
func setEx(c *command.Ctx) error {
	o := exOptions{sets: true}
	if err := o.parse(c); err != nil {
		return err
	}
	k := &c.Keys[0]
	var hash shard.Collection
	if err := c.Tx.PeekCollection(k, shard.Hash, &hash); err != nil {
		return err
	}
	if !o.allows(&hash) {
		c.Tx.Touch(k)
		c.Out.Int(0)
		return nil
	}
	c.Out.Int(1)
	e, gone := c.Tx.Elements(), o.timed && o.deadlineMilli <= c.NowMilli
	for i := 0; i < len(o.fields); i += 2 {
		if gone {
			e.Member(o.fields[i])
			continue
		}
		deadline := o.deadlineMilli
		if o.untimed {
			_, deadline, _ = hash.Field(o.fields[i])
		}
		e.Field(o.fields[i], o.fields[i+1], deadline)
	}
	if gone {
		_, err := c.Tx.Remove(k, shard.Hash, e)
		return err
	}
	_, err := c.Tx.Add(k, shard.Hash, e)
	if err == nil && o.timed {
		c.Tx.AlsoEvent(k, shard.EventHExpire)
	}
	return err
}
