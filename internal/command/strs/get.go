package strs

import (
	"cmp"
	"math"
	"slices"

	"github.com/hapaxkv/hapax/internal/command"
	"github.com/hapaxkv/hapax/internal/shard"
)

func get(c *command.Ctx) error {
	_, err := replyString(c, &c.Keys[0])
	return err
}

// replyString replies with the string of k, or null. It reports whether there is a string.
func replyString(c *command.Ctx, k *shard.Key) (found bool, err error) {
	var v shard.Value
	found, err = c.ReadString(k, &v)
	switch {
	case err != nil:
		return false, err
	case !found:
		c.Out.Null()
		return false, nil
	}
	c.ReplyBulk(k, v.Bytes)
	return true, nil
}

// All values of one MGET together have the same limit as a single value. A request can name
// one long value any number of times. Without a limit, a short request could allocate any
// amount of memory (I12).
var errReplyTooLong error = command.Error("ERR the values together exceed the maximum string size (proto-max-bulk-len)")

// mGetUnsizedBytes is how much MGET writes before it computes the size of the rest. Most
// replies are smaller, and need only one lookup per key. For large replies the buffer grows
// only once, and replies that are too long are refused before their values are copied.
const mGetUnsizedBytes = 256 << 10

func mGet(c *command.Ctx) error {
	leftBytes := c.MaxBulk()
	sizedBelow := leftBytes - mGetUnsizedBytes
	c.Out.Array(len(c.Keys))
	var v shard.Value
	for i := range c.Keys {
		if !c.Tx.Read(c.Key(i), &v) || v.Type != shard.String {
			c.Out.Null()
			continue
		}
		if leftBytes-int64(len(v.Bytes)) < sizedBelow {
			sizedBelow = math.MinInt64
			if !mGetRoom(c, c.Keys[i:], leftBytes) {
				return errReplyTooLong
			}
		}
		leftBytes -= int64(len(v.Bytes))
		c.ReplyBulk(&c.Keys[i], v.Bytes)
	}
	return nil
}

// mGetRoom reserves room for the values of keys in one step. It returns false if they are
// longer than leftBytes.
func mGetRoom(c *command.Ctx, keys []shard.Key, leftBytes int64) bool {
	size, copied := int64(0), 0
	for i := range keys {
		v, found := c.Tx.Peek(&keys[i])
		if !found || v.Type != shard.String {
			continue
		}
		if size += int64(len(v.Bytes)); size > leftBytes {
			return false
		}
		if len(v.Bytes) < command.LentBytes {
			copied += len(v.Bytes)
		}
	}
	const headBytes = 16 // "$536870912\r\n" and "\r\n", or a null
	c.Out.Buf = slices.Grow(c.Out.Buf, copied+len(keys)*headBytes)
	return true
}

func strLen(c *command.Ctx) error {
	var v shard.Value
	if _, err := c.ReadString(&c.Keys[0], &v); err != nil {
		return err
	}
	c.Out.Int(int64(len(v.Bytes)))
	return nil
}

func getRange(c *command.Ctx) error {
	start, err := command.IntArg(c.Args[2])
	if err != nil {
		return err
	}
	end, err := command.IntArg(c.Args[3])
	if err != nil {
		return err
	}
	var v shard.Value
	if _, err := c.ReadString(&c.Keys[0], &v); err != nil {
		return err
	}
	c.ReplyBulk(&c.Keys[0], part(v.Bytes, start, end))
	return nil
}

// part returns b from start to end, both included. Negative positions count from the end of
// b. Positions outside of b are ignored.
func part(b []byte, start, end int64) []byte {
	length := int64(len(b))
	if start < 0 && end < 0 && start > end {
		return nil // also if both would move to the first byte
	}
	if start < 0 {
		start = max(length+start, 0)
	}
	if end < 0 {
		end = max(length+end, 0)
	}
	end = min(end, length-1)
	if start > end {
		return nil
	}
	return b[start : end+1]
}

func getSet(c *command.Ctx) error {
	if _, err := replyString(c, &c.Keys[0]); err != nil {
		return err
	}
	return c.PutString(&c.Keys[0], c.Args[2], 0)
}

func getDel(c *command.Ctx) error {
	found, err := replyString(c, &c.Keys[0])
	if found {
		c.Tx.Delete(&c.Keys[0])
	}
	return err
}

// getEX checks the expire time only if there is a string, as Redis 7 does. So a wrong
// number is an error only if the key exists.
func getEX(c *command.Ctx) error {
	o, err := parseGetEX(c.Args[2:])
	if err != nil {
		return err
	}
	k := &c.Keys[0]
	var v shard.Value
	found, err := c.ReadString(k, &v)
	switch {
	case err != nil:
		return err
	case !found:
		c.Out.Null()
		return nil
	}
	deadlineMilli, err := o.expire.deadline(c)
	if err != nil {
		return err
	}
	if deadlineMilli != 0 {
		if err := cmp.Or(c.CheckExpire(), c.CheckDeadline(deadlineMilli)); err != nil {
			return err
		}
	}
	c.ReplyBulk(k, v.Bytes) // before the write, which may move the value
	switch {
	case deadlineMilli != 0 && deadlineMilli <= c.NowMilli:
		c.Tx.Delete(k)
	case deadlineMilli != 0 || o.persist && v.DeadlineMilli != 0:
		if !c.Tx.SetDeadline(k, deadlineMilli) { // the key exists, so the reason is a lack of memory
			return shard.ErrNoMemory
		}
	}
	return nil
}
