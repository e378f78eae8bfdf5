package strs

import (
	"math"
	"math/big"
	"strconv"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

// This file implements INCREX, which is INCRBY and INCRBYFLOAT with bounds and a deadline.

var (
	errByInteger       error = command.Error("ERR Increment is not an integer or out of range")
	errByFloat         error = command.Error("ERR Increment is not a valid float")
	errByInfinity      error = command.Error("ERR BYFLOAT increment cannot be Infinity")
	errBounds          error = command.Error("ERR LBOUND can't be greater than UBOUND")
	errNothingToSet    error = command.Error("ERR ENX flag requires an expiration")
	errInfinite        error = command.Error("ERR value cannot be Infinity")
	errAppliedOverflow error = command.Error("ERR applied increment would overflow")
	errAppliedInfinity error = command.Error("ERR applied increment would be Infinity")
)

// incrEXOptions are the options of INCREX. Unlike those of SET, none may be repeated.
type incrEXOptions struct {
	by           int64
	byFloat      *big.Float // nil if the numbers are integers
	byGiven      bool
	lower, upper [][]byte // one argument, or nil if the option is not given
	saturate     bool
	onlyUnset    bool // ENX
	persist      bool
	expire       expireOption
}

func parseIncrEX(args [][]byte) (o incrEXOptions, err error) {
	o.by = 1
	for len(args) > 0 {
		taken, err := o.takeOne(args)
		if err != nil {
			return o, err
		}
		args = args[taken:]
	}
	return o, nil
}

// takeOne reads the option at the front of args, and returns how many arguments it took.
func (o *incrEXOptions) takeOne(args [][]byte) (taken int, err error) {
	option, timed := args[0], o.persist || o.expire.kind != noExpire
	switch {
	case command.Is(option, "saturate") && !o.saturate:
		o.saturate = true
		return 1, nil
	case command.Is(option, "enx") && !o.onlyUnset && !o.persist:
		o.onlyUnset = true
		return 1, nil
	case command.Is(option, "persist") && !o.onlyUnset && !timed:
		o.persist = true
		return 1, nil
	case len(args) < 2:
		return 0, command.ErrSyntax
	case command.Is(option, "lbound") && o.lower == nil:
		o.lower = args[1:2]
	case command.Is(option, "ubound") && o.upper == nil:
		o.upper = args[1:2]
	case expireKindOf(option) != noExpire && !timed:
		o.expire = expireOption{expireKindOf(option), args[1]}
	case (command.Is(option, "byint") || command.Is(option, "byfloat")) && !o.byGiven:
		o.byGiven = true
		err = o.readIncrement(args[1], command.Is(option, "byfloat"))
	default:
		return 0, command.ErrSyntax
	}
	return 2, err
}

func (o *incrEXOptions) readIncrement(text []byte, float bool) error {
	var ok bool
	if !float {
		if o.by, ok = command.ParseInt(text); !ok {
			return errByInteger
		}
		return nil
	}
	if o.byFloat, ok = command.ParseExtended(text); !ok {
		return errByFloat
	}
	if o.byFloat.IsInf() {
		return errByInfinity
	}
	return nil
}

// boundsOf parses LBOUND and UBOUND. The defaults are lowest and highest.
func boundsOf[T any](o *incrEXOptions, lowest, highest T, read func([]byte) (T, bool), kind string) (lower, upper T, err error) {
	lower, upper = lowest, highest
	var ok bool
	if o.lower != nil {
		if lower, ok = read(o.lower[0]); !ok {
			return lower, upper, command.Error("ERR LBOUND is not " + kind)
		}
	}
	if o.upper != nil {
		if upper, ok = read(o.upper[0]); !ok {
			return lower, upper, command.Error("ERR UBOUND is not " + kind)
		}
	}
	return lower, upper, nil
}

func incrEX(c *command.Ctx) error {
	o, err := parseIncrEX(c.Args[2:])
	if err != nil {
		return err
	}
	add := addWithin
	if o.byFloat != nil {
		add = addFloatWithin
	}
	return add(c, &o)
}

// stringToAdd does the remaining checks of the options. It returns the old string and the new
// deadline.
func (o *incrEXOptions) stringToAdd(c *command.Ctx) (old shard.Value, found bool, deadlineMilli int64, err error) {
	if o.onlyUnset && o.expire.kind == noExpire {
		return old, false, 0, errNothingToSet
	}
	if deadlineMilli, err = o.expire.deadline(c); err != nil {
		return old, false, 0, err
	}
	old, found, err = c.PeekString(&c.Keys[0])
	if o.keeps(old.DeadlineMilli) {
		deadlineMilli = old.DeadlineMilli
	}
	return old, found, deadlineMilli, err
}

// store stores the sum, and reports what happened to the deadline.
func (o *incrEXOptions) store(c *command.Ctx, sum []byte, oldMilli, newMilli int64) error {
	k := &c.Keys[0]
	if newMilli != 0 && newMilli <= c.NowMilli {
		c.Tx.Event(shard.EventDel)
	}
	if err := setUntil(c, k, sum, newMilli); err != nil {
		return err
	}
	switch {
	case o.persist && oldMilli != 0:
		c.Tx.AlsoEvent(k, shard.EventPersist)
	case !o.keeps(oldMilli) && newMilli > c.NowMilli:
		c.Tx.AlsoEvent(k, shard.EventExpire)
	}
	return nil
}

// keeps tells whether a key keeps this deadline.
func (o *incrEXOptions) keeps(deadlineMilli int64) bool {
	return o.expire.kind == noExpire && !o.persist || o.onlyUnset && deadlineMilli != 0
}

// addWithin executes INCREX for integers.
func addWithin(c *command.Ctx, o *incrEXOptions) error {
	lower, upper, err := boundsOf(o, math.MinInt64, math.MaxInt64, command.ParseInt, "an integer or out of range")
	if err != nil {
		return err
	}
	if lower > upper {
		return errBounds
	}
	old, found, deadlineMilli, err := o.stringToAdd(c)
	if err != nil {
		return err
	}
	var present int64
	if found {
		if present, err = command.IntArg(old.Bytes); err != nil {
			return err
		}
	}
	sum, within := present+o.by, false
	switch {
	case o.by > 0 && sum < present: // overflow
		sum = upper
	case o.by < 0 && sum > present:
		sum = lower
	default:
		within = sum >= lower && sum <= upper
		sum = min(max(sum, lower), upper)
	}
	c.Out.Array(2)
	if !within && !o.saturate {
		c.Out.Int(present)
		c.Out.Int(0)
		return nil
	}
	applied := sum - present
	if (applied < 0) != (sum < present) {
		return errAppliedOverflow
	}
	c.Out.Int(sum)
	c.Out.Int(applied)
	c.Scratch = strconv.AppendInt(c.Scratch[:0], sum, 10)
	c.Tx.Event(shard.EventIncrBy)
	return o.store(c, c.Scratch, old.DeadlineMilli, deadlineMilli)
}

// addFloatWithin executes INCREX for decimal numbers. It computes and prints them like
// INCRBYFLOAT.
func addFloatWithin(c *command.Ctx, o *incrEXOptions) error {
	lower, upper, err := boundsOf(o, command.NewExtended().Neg(command.MaxExtended), command.MaxExtended, command.ParseExtended, "a valid float")
	if err != nil {
		return err
	}
	if lower.Cmp(upper) > 0 {
		return errBounds
	}
	old, found, deadlineMilli, err := o.stringToAdd(c)
	if err != nil {
		return err
	}
	present, ok := command.NewExtended(), true
	if found {
		present, ok = command.ParseExtended(old.Bytes)
	}
	switch {
	case !ok:
		return command.ErrNotFloat
	case present.IsInf():
		return errInfinite
	}
	sum, within := command.AddExtended(present, o.byFloat)
	switch {
	case !within && o.byFloat.Sign() > 0 || within && sum.Cmp(upper) > 0:
		sum, within = upper, false
	case !within || sum.Cmp(lower) < 0:
		sum, within = lower, false
	}
	c.Out.Array(2)
	if !within && !o.saturate {
		c.Out.DoubleText(command.AppendExtended(nil, present))
		c.Out.DoubleText([]byte("0"))
		return nil
	}
	applied, finite := command.AddExtended(sum, command.NewExtended().Neg(present))
	if !finite {
		return errAppliedInfinity
	}
	b := command.AppendExtended(c.Scratch[:0], sum)
	c.Out.DoubleText(b)
	c.Out.DoubleText(command.AppendExtended(nil, applied))
	c.Tx.Event(shard.EventIncrByFloat)
	err = o.store(c, b, old.DeadlineMilli, deadlineMilli)
	c.KeepScratch(b)
	return err
}
