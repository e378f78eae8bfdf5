package command

import (
	"cmp"
	"math"

	"github.com/hapaxkv/hapax/internal/resp"
	"github.com/hapaxkv/hapax/internal/shard"
)

const (
	errTimeout      = Error("ERR timeout is not a float or out of range")
	errMilliTimeout = Error("ERR timeout is not an integer or out of range")
	errTimeoutRange = Error("ERR timeout is out of range")
	errTimeoutSign  = Error("ERR timeout is negative")
	errUnblocked    = Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
)

// TimeoutArg reads a timeout in seconds, which may have a fraction. It returns the deadline,
// or 0 for none. It counts from the first time that the command ran.
func (c *Ctx) TimeoutArg(arg []byte) (deadlineMilli int64, err error) {
	seconds, ok := ParseFloat(arg)
	if !ok {
		return 0, errTimeout
	}
	milli := math.Ceil(seconds * MilliPerSecond)
	switch {
	case milli > math.MaxInt64/2:
		return 0, errTimeoutRange
	case milli < 0:
		return 0, errTimeoutSign
	case milli == 0:
		return 0, nil
	}
	return c.Start() + int64(milli), nil
}

// MilliTimeoutArg is TimeoutArg for a timeout in whole milliseconds. It also works while
// c.NowMilli stands still.
func (c *Ctx) MilliTimeoutArg(arg []byte) (deadlineMilli int64, err error) {
	nowMilli := cmp.Or(c.Since, c.Process.UnixMicro()/1000)
	timeoutMilli, ok := ParseInt(arg)
	switch {
	case !ok:
		return 0, errMilliTimeout
	case timeoutMilli < 0:
		return 0, errTimeoutSign
	case timeoutMilli == 0:
		return 0, nil
	case timeoutMilli > math.MaxInt64-nowMilli:
		return 0, errTimeoutRange
	}
	return nowMilli + timeoutMilli, nil
}

// Start returns T at which the command ran first. A command that waits for keys runs several
// times.
func (c *Ctx) Start() int64 {
	if c.Since != 0 {
		return c.Since
	}
	return c.NowMilli
}

// Wait makes the command wait for a value of type t under one of keys, and then run again. If
// there is still none at the deadline, the function none writes the reply. Without keys, the
// command only waits for the deadline. A command that calls Wait has
// not replied yet.
func (c *Ctx) Wait(t shard.Type, keys []shard.Key, deadlineMilli int64, none func(out *resp.Writer)) {
	c.Block = &Block{Keys: keys, Type: t, DeadlineMilli: deadlineMilli, Done: func(out *resp.Writer, why Wake) error {
		if why == WakeUnblockError {
			return errUnblocked
		}
		none(out)
		return nil
	}}
}
